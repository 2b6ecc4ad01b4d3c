//! Executes ordered operations on the state machine. Every input has a result, the same on all members, so no client can stop one.
//!
//! A snapshot is the length of its header, the header, and what the state machine writes.

use std::io::{self, Write};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use synod::internal::cluster::replicated::Application;
use synod::protocols::log::{Body, Entry, SessionTag};
use synod::protocols::session::{SessionLimits, Sessions, Verdict};
use synod::protocols::{ClientId, LogIndex};
use synod::services::{Applied, Frozen, Objection, StateMachine};
use synod::wire::Form;

use crate::operation::{Operation, OperationResult, pack, pack_own, unpack};

const REPLY_BYTES_MAX: usize = 256 << 10;
/// Of a longer result, a tag remembers only that there was one.
const KEPT_BYTES: usize = 2 << 10;
const TAGS_BYTES: usize = 32 << 20;

pub(crate) struct Executor<S> {
    pub(crate) application: Application<S>,
    /// Added to the protocol's indexes, which begin again after a restore.
    offset: u64,
    /// The results of `execute_once`, each behind a digest of its command.
    tags: Sessions,
}

#[derive(Serialize, Deserialize)]
struct SnapshotHeader<T> {
    offset: u64,
    applied: LogIndex,
    tags: T,
}

impl<S: StateMachine> Executor<S> {
    pub(crate) fn new(initial: S) -> Self {
        let limits = SessionLimits { max_bytes: TAGS_BYTES, ..SessionLimits::default() };
        Self { application: Application::new(initial), offset: 0, tags: Sessions::new(limits) }
    }

    /// The encoded result of the operation in `payload`, which `entry` carries.
    pub(super) fn execute(&mut self, entry: &Entry, payload: &[u8]) -> Bytes {
        let session = if let Body::Command { session, .. } = entry.body { session } else { None };
        let at =
            Applied { index: LogIndex(self.offset.saturating_add(entry.index.0)), time: entry.time, session };
        self.application.begin(at.index, at.time);
        let result = match unpack(payload) {
            Some(Operation::Execute(command)) => self.apply(at, &command),
            Some(Operation::Once(tag, command)) => self.apply_once(at, tag, &command),
            Some(Operation::Query(query)) => match unpack(&query) {
                Some(query) => done(at, &self.application.machine().query(query)),
                None => OperationResult::Unreadable,
            },
            None => OperationResult::Unreadable,
        };
        self.application.settle(at.index, at.time);
        pack_own(&result, Form::Compact)
    }

    pub(crate) fn snapshot(&self, group: &str) -> Frozen {
        let header = SnapshotHeader {
            offset: self.offset,
            applied: self.application.applied(),
            tags: self.tags.freeze(),
        };
        let state = self.application.snapshot(group);
        Frozen::new(move |writer: &mut dyn Write| {
            let header = pack_own(&header, Form::Compact);
            writer.write_all(&(header.len() as u64).to_le_bytes())?;
            writer.write_all(&header)?;
            state.write_to(writer)
        })
    }

    /// Replaces the state by a snapshot.
    pub(super) fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        let parts = snapshot.split_first_chunk().and_then(|(length, rest)| {
            let (header, state) =
                rest.split_at_checked(usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
            Some((unpack::<SnapshotHeader<Sessions>>(header)?, state))
        });
        let (header, mut state) = parts.ok_or_else(|| io::Error::other("its header cannot be read"))?;
        self.application.replace(Application::restore(&mut state, header.applied)?);
        (self.offset, self.tags) = (header.offset, header.tags);
        Ok(())
    }

    /// Begins a new incarnation with the snapshot of a backup. Its indexes continue above the backup's and above `floor`.
    pub(super) fn begin_with(&mut self, snapshot: &[u8], floor: u64) -> io::Result<()> {
        self.restore(snapshot)?;
        self.offset = self.application.applied().0.max(self.offset).max(floor);
        Ok(())
    }

    fn apply(&mut self, at: Applied, command: &[u8]) -> OperationResult {
        match self.admit(command).map(|()| self.application.apply(at, command)) {
            Ok(Some(reply)) => done(at, &reply),
            Ok(None) | Err(Objection::Unreadable) => OperationResult::Unreadable,
            Err(Objection::Forbidden(reason)) => OperationResult::Forbidden(reason),
        }
    }

    /// A leader is not trusted to check commands, so every member does, and takes every signer for a client.
    fn admit(&self, command: &[u8]) -> Result<(), Objection> {
        S::admit(command)?;
        S::admit_of_client(command)?;
        S::client_check(command)
            .map_or(Ok(()), |(query, decide)| decide(self.application.machine().query(query)))
    }

    fn apply_once(&mut self, at: Applied, tag: SessionTag, command: &[u8]) -> OperationResult {
        // Each key has tags of its own, so that no client can use up another's.
        let signer = at.session.map_or(0, |session| session.client.0);
        let client = short_digest(&[signer.to_le_bytes(), tag.client.0.to_le_bytes()].concat());
        let (tag, mark) =
            (SessionTag { client: ClientId(u64::from_le_bytes(client)), ..tag }, short_digest(command));
        match self.tags.judge(tag, at.time) {
            Verdict::Fresh => {}
            Verdict::Duplicate(remembered) => {
                return remembered.strip_prefix(&mark).and_then(unpack).unwrap_or(OperationResult::TagReused);
            }
            Verdict::Stale | Verdict::Expired => return OperationResult::TagExpired,
        }
        let result = self.apply(at, command);
        let kept = match &result {
            OperationResult::Unreadable | OperationResult::Forbidden(_) => return result,
            OperationResult::Done(_, reply) if reply.len() <= KEPT_BYTES => &result,
            _ => &OperationResult::NotKept,
        };
        self.tags.record(tag, at.time, &[&mark[..], &pack_own(kept, Form::Compact)].concat());
        result
    }
}

fn done(at: Applied, reply: &impl Serialize) -> OperationResult {
    let reply = pack(reply, Form::Compact).filter(|reply| reply.len() <= REPLY_BYTES_MAX);
    reply.map_or(OperationResult::NotKept, |reply| OperationResult::Done(at.index, reply))
}

fn short_digest(bytes: &[u8]) -> [u8; 8] {
    let digest = Sha256::digest(bytes);
    std::array::from_fn(|place| digest[place])
}
