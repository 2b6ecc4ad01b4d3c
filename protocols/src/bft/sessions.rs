//! The replicated state that the protocol keeps beside the application's: sessions, replies, approvals and time.
//!
//! It changes only by final blocks and their results, so it is the same on every honest member, and part of each snapshot.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, TryGetError};

use crate::bft::request::{RequestPayload, RequestVerdict, SessionKey, SignedRequest, barrier_sequence};
use crate::bft::signatures::{Hash256, PublicKey};
use crate::types::{LogIndex, LogTime};

/// Maximum size of the results that are kept for retries. The oldest go first.
const REPLY_BYTES_MAX: usize = 16 << 20;

/// Maximum number of approvals of one member in an epoch, so that it cannot keep the group busy with them.
const APPROVALS_MAX: u64 = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct SessionTable {
    /// The epoch whose blocks are executed next.
    pub(super) epoch: u64,
    /// The number of commands executed.
    pub(super) index: LogIndex,
    pub(super) time: LogTime,
    /// The number of requests executed.
    uses: u64,
    clients: BTreeMap<PublicKey, KeySessions>,
    /// Each member's last approval in this epoch: its sequence, and the digest of the committee.
    approvals: BTreeMap<PublicKey, (u64, Hash256)>,
    /// The sequence that each member's next barrier has to exceed.
    barriers: BTreeMap<PublicKey, u64>,
    /// The last reply of each session, oldest first.
    replies: BTreeMap<u64, CachedReply>,
    reply_of: BTreeMap<SessionKey, u64>,
    reply_bytes: usize,
}

#[derive(Clone, Debug, Default)]
struct KeySessions {
    /// The highest session that expired. None up to it begins again.
    floor: u64,
    /// The last sequence of each session, and when it was used.
    open: BTreeMap<u64, (u64, u64)>,
}

#[derive(Clone, Debug)]
struct CachedReply {
    session: SessionKey,
    fingerprint: Hash256,
    results: Vec<Bytes>,
}

impl SessionTable {
    pub(super) fn new(epoch: u64) -> Self {
        Self { epoch, ..Self::default() }
    }

    /// Whether the request would take effect now. Once false, it stays false.
    pub(super) fn is_fresh(&self, request: &SignedRequest) -> bool {
        let ((client, session), sequence) = (request.key(), request.content.sequence);
        if let RequestPayload::Approval(next) = &request.content.payload {
            let last = if next.epoch() == self.epoch + 1 { self.last_approval(&client) } else { 0 };
            return next.epoch() > self.epoch && sequence > last && sequence <= APPROVALS_MAX;
        }
        if request.content.payload == RequestPayload::Barrier {
            return sequence > self.last_barrier(&client);
        }
        let Some(sessions) = self.clients.get(&client) else { return true };
        match sessions.open.get(&session) {
            Some((last, _)) => sequence > *last,
            None => session > sessions.floor,
        }
    }

    /// Notes that a fresh request takes effect.
    pub(super) fn record(&mut self, request: &SignedRequest, sessions_max: usize) {
        let ((client, session), sequence) = (request.key(), request.content.sequence);
        if let RequestPayload::Approval(next) = &request.content.payload {
            self.approvals.insert(client, (sequence, next.digest()));
            return;
        }
        if request.content.payload == RequestPayload::Barrier {
            self.barriers.insert(client, sequence.max(barrier_sequence(self.time)));
            return;
        }
        self.uses += 1;
        let sessions = self.clients.entry(client).or_default();
        sessions.open.insert(session, (sequence, self.uses));
        if sessions.open.len() > sessions_max
            && let Some((&oldest, _)) = sessions.open.iter().min_by_key(|(_, (_, used))| *used)
        {
            sessions.open.remove(&oldest);
            sessions.floor = sessions.floor.max(oldest);
        }
    }

    pub(super) fn last_session(&self, client: &PublicKey) -> u64 {
        self.clients
            .get(client)
            .map_or(0, |it| it.open.last_key_value().map_or(0, |(last, _)| *last).max(it.floor))
    }

    pub(super) fn last_approval(&self, member: &PublicKey) -> u64 {
        self.approvals.get(member).map_or(0, |(sequence, _)| *sequence)
    }

    pub(super) fn last_barrier(&self, member: &PublicKey) -> u64 {
        self.barriers.get(member).copied().unwrap_or(0)
    }

    /// The highest number of members that approve one committee.
    pub(super) fn approvals(&self) -> usize {
        let count = |wanted: &Hash256| self.approvals.values().filter(|(_, digest)| digest == wanted).count();
        self.approvals.values().map(|(_, digest)| count(digest)).max().unwrap_or(0)
    }

    pub(super) fn approved(&self) -> BTreeMap<PublicKey, Hash256> {
        self.approvals.iter().map(|(member, (_, digest))| (*member, *digest)).collect()
    }

    pub(super) fn end_epoch(&mut self) {
        self.epoch += 1;
        self.approvals.clear();
    }

    /// What became of a request that is not fresh.
    pub(super) fn verdict(&self, request: &SignedRequest) -> RequestVerdict {
        let reply = self.reply_of.get(&request.key()).and_then(|order| self.replies.get(order));
        match reply.filter(|reply| reply.fingerprint == request.fingerprint()) {
            Some(reply) => RequestVerdict::Executed(reply.results.clone()),
            None => RequestVerdict::Expired,
        }
    }

    pub(super) fn keep_results(&mut self, request: &SignedRequest, results: Vec<Bytes>) {
        self.keep(CachedReply { session: request.key(), fingerprint: request.fingerprint(), results });
    }

    fn keep(&mut self, reply: CachedReply) {
        let order = self.replies.last_key_value().map_or(0, |(order, _)| order + 1);
        let replaced = self.reply_of.insert(reply.session, order).and_then(|old| self.replies.remove(&old));
        self.reply_bytes = self.reply_bytes + reply.size() - replaced.map_or(0, |old| old.size());
        self.replies.insert(order, reply);
        while self.reply_bytes > REPLY_BYTES_MAX
            && let Some((_, oldest)) = self.replies.pop_first()
        {
            self.reply_bytes -= oldest.size();
            self.reply_of.remove(&oldest.session);
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        let numbers = |out: &mut Vec<u8>, numbers: &[u64]| numbers.iter().for_each(|n| out.put_u64_le(*n));
        numbers(&mut out, &[self.epoch, self.index.0, self.time.0, self.uses, self.clients.len() as u64]);
        for (key, sessions) in &self.clients {
            out.put_slice(&key.0);
            numbers(&mut out, &[sessions.floor, sessions.open.len() as u64]);
            for (session, (sequence, used)) in &sessions.open {
                numbers(&mut out, &[*session, *sequence, *used]);
            }
        }
        numbers(&mut out, &[self.approvals.len() as u64]);
        for (key, (sequence, digest)) in &self.approvals {
            out.put_slice(&[key.0, digest.0].concat());
            numbers(&mut out, &[*sequence]);
        }
        numbers(&mut out, &[self.barriers.len() as u64]);
        for (key, sequence) in &self.barriers {
            out.put_slice(&key.0);
            numbers(&mut out, &[*sequence]);
        }
        for CachedReply { session: (key, session), fingerprint, results } in self.replies.values() {
            out.put_slice(&[key.0, fingerprint.0].concat());
            numbers(&mut out, &[*session, results.len() as u64]);
            for result in results {
                numbers(&mut out, &[result.len() as u64]);
                out.put_slice(result);
            }
        }
        out.into()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Result<Self, TryGetError> {
        let input = &mut bytes;
        let mut table = Self::new(input.try_get_u64_le()?);
        table.index = LogIndex(input.try_get_u64_le()?);
        table.time = LogTime(input.try_get_u64_le()?);
        table.uses = input.try_get_u64_le()?;
        for _ in 0..input.try_get_u64_le()? {
            let sessions = table.clients.entry(PublicKey(array(input)?)).or_default();
            sessions.floor = input.try_get_u64_le()?;
            for _ in 0..input.try_get_u64_le()? {
                let session = input.try_get_u64_le()?;
                sessions.open.insert(session, (input.try_get_u64_le()?, input.try_get_u64_le()?));
            }
        }
        for _ in 0..input.try_get_u64_le()? {
            let (key, digest) = (PublicKey(array(input)?), Hash256(array(input)?));
            table.approvals.insert(key, (input.try_get_u64_le()?, digest));
        }
        for _ in 0..input.try_get_u64_le()? {
            table.barriers.insert(PublicKey(array(input)?), input.try_get_u64_le()?);
        }
        while input.has_remaining() {
            let (key, fingerprint) = (PublicKey(array(input)?), Hash256(array(input)?));
            let session = (key, input.try_get_u64_le()?);
            let results = (0..input.try_get_u64_le()?).map(|_| sized(input)).collect::<Result<_, _>>()?;
            table.keep(CachedReply { session, fingerprint, results });
        }
        Ok(table)
    }
}

impl CachedReply {
    fn size(&self) -> usize {
        192 + self.results.iter().map(|result| 32 + result.len()).sum::<usize>()
    }
}

fn array(input: &mut &[u8]) -> Result<[u8; 32], TryGetError> {
    let mut array = [0; 32];
    input.try_copy_to_slice(&mut array).map(|()| array)
}

fn sized(input: &mut &[u8]) -> Result<Bytes, TryGetError> {
    let (requested, available) = (input.try_get_u64_le()? as usize, input.len());
    if requested > available {
        return Err(TryGetError { requested, available });
    }
    Ok(input.copy_to_bytes(requested))
}
