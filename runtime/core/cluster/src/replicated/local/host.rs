//! The application side of a Raft machine: sessions first, then the state machine, entry by entry.
//!
//! A snapshot holds both: the length of the session table, the table, and whatever the state machine writes. What the table
//! remembers of a request is the mark of its command, then its result, or that it was too long.

use std::io::{self, Read};
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use synod_actors::env::Clock;
use synod_actors::overload::TURN;
use synod_protocols::log::{Body, Entries, Entry};
use synod_protocols::raft::{Event, Raft, Rejection};
use synod_protocols::session::{FrozenSessions, SessionLimits, Sessions, Verdict};
use synod_protocols::vec_map::VecMap;
use synod_protocols::{LogIndex, NodeId, Timestamp};
use synod_storage::RunSource;
use synod_wire::{Form, decode, encode};

use crate::driver::{Effected, Frozen, Host, Thaw, Thawed};
use crate::replicated::control_entry::ControlEntry;
use crate::replicated::digests::Digests;
use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::local::application::Application;
use crate::replicated::local::shared::{SharedReplica, State};
use crate::replicated::membership::names::{Names, SHARD_GROUPS};
use crate::replicated::payload::{LogResult, body};
use crate::state_machine::{Applied, StateMachine};

/// A session table above this was not written by us.
const SESSIONS_BYTES: u64 = 1 << 30;
/// Bytes of the mark of a command.
pub(crate) const MARK: usize = 8;
/// Of a longer result only that there was one is remembered: whoever asks for much would push out what others rely on. With shorter ones, as
/// many clients as the table holds by default fit into its bytes.
pub(crate) const KEPT_BYTES: usize = 2 << 10;
/// Bytes of results after which the entries that are left wait until those have gone to who asked.
const RESULTS_BYTES: usize = 4 << 20;

/// Applies a group's entries to one replica's state.
pub struct ReplicaHost<S: StateMachine> {
    shared: Arc<SharedReplica<S>>,
    names: Arc<Names>,
    /// In a box, because few of a node's thousands of replicas ever reject a message.
    rejected: Option<Box<Rejections>>,
    /// `None` outside a driver, where nothing else waits for the thread.
    clock: Option<Arc<dyn Clock>>,
}

/// Why messages of each peer were rejected last, and how many in a row.
#[derive(Default)]
struct Rejections(VecMap<NodeId, (Rejection, u64)>);

impl<S: StateMachine> ReplicaHost<S> {
    pub fn new(shared: Arc<SharedReplica<S>>, names: Arc<Names>) -> Self {
        Self { shared, names, rejected: None, clock: None }
    }

    /// Lets entries take effect until `hear` wants no more, or the thread's turn is over.
    ///
    /// `hear` gets the result of each command. In place of one that is longer than `most`, it gets a note that the result was not kept.
    fn run(
        &self,
        entries: Entries,
        most: usize,
        mut hear: impl FnMut(LogIndex, &[u8]) -> ControlFlow<()>,
    ) -> Effected {
        let (mut state, mut scratch) = (self.shared.state(), BytesMut::new());
        let (mut taken, mut is_stuck) = (0, false);
        let clock = self.clock.as_deref().filter(|_| entries.len() > 1);
        let turn = clock.map(|clock| (clock, clock.work_time_lately().after(TURN)));
        state.is_torn = true;
        for entry in &entries {
            let Ok(result) = state.take(entry, most, self.shared.digests.as_deref(), &mut scratch) else {
                let Names { node, service, .. } = &*self.names;
                tracing::error!(
                    node = &**node, service = &**service, index = %entry.index,
                    "this version does not know a command that was committed: the replica stops before it, and goes on when the node is upgraded"
                );
                is_stuck = true;
                break;
            };
            taken += 1;
            if result.is_some_and(|result| hear(entry.index, result).is_break()) {
                break;
            }
            if turn.is_some_and(|(clock, end)| clock.work_time_lately() >= end) {
                break;
            }
        }
        state.is_torn = false;
        state.is_stuck = is_stuck;
        let (wake, applied) = (state.application.machine.wake(), state.application.applied);
        if let Some(pin) = &self.shared.pin {
            let written = state.application.machine.last_lasting_change();
            pin.note_write(written.unwrap_or_else(|| last_command(&entries[..taken])));
        }
        drop(state);
        self.shared.reach(applied);
        Effected { results: Vec::new(), wake, left: entries.into_slice(taken..usize::MAX), is_stuck }
    }
}

/// The index of the last of these entries that may have changed the state, or zero.
fn last_command(entries: &[Entry]) -> LogIndex {
    let is_command = |entry: &&Entry| match &entry.body {
        Body::Command { payload, .. } if ControlEntry::is_in(payload) => {
            matches!(ControlEntry::unpack(payload), Some(ControlEntry::Adopt { .. }))
        }
        Body::Command { .. } => true,
        Body::Noop | Body::Configuration(_) | Body::Withheld => false,
    };
    entries.iter().rev().find(is_command).map_or(LogIndex::ZERO, |entry| entry.index)
}

/// A command that this version cannot read, and others can: to go on without it would be to have another state than they.
struct Unreadable;

impl<S: StateMachine> Host<Raft> for ReplicaHost<S> {
    fn apply(&mut self, entries: Entries) -> Effected {
        let (mut results, mut bytes) = (Vec::with_capacity(entries.len()), 0);
        let effected = self.run(entries, usize::MAX, |index, result| {
            bytes += result.len();
            results.push((index, Bytes::copy_from_slice(result)));
            if bytes < RESULTS_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        Effected { results, ..effected }
    }

    /// Of a result only as much is put together as may be remembered.
    fn apply_unheard(&mut self, entries: Entries) -> Effected {
        self.run(entries, KEPT_BYTES, |_, _| ControlFlow::Continue(()))
    }

    fn set_clock(&mut self, clock: &Arc<dyn Clock>) {
        self.clock = Some(clock.clone());
    }

    fn has_callers_that_retry(&self) -> bool {
        true
    }

    fn snapshot(&mut self) -> Frozen {
        if let Some(suspension) = self.shared.suspension() {
            let reason = format!("the log of {} is kept, because {suspension}", self.names.service);
            return Frozen::new(move |_| Err(io::Error::new(io::ErrorKind::InvalidData, reason)));
        }
        let mut state = self.shared.state();
        let (machine, read_merged) = match S::FILE_BACKING {
            Some(backing) => {
                let (machine, read_merged) = (backing.merge)(&mut state.application.machine);
                (machine, Some(read_merged))
            }
            None => (state.application.snapshot(&self.names.service), None),
        };
        let (sessions, older) = (state.sessions.freeze(), machine.older);
        let mut frozen = Frozen::new(move |writer| {
            write_sessions(&sessions, writer)?;
            machine.write_to(writer)
        });
        if let Some(read_merged) = read_merged {
            let shared = Arc::clone(&self.shared);
            frozen.older = older;
            frozen.read_back = Some(Box::new(move |content| {
                content.source = Some(source_of(&shared));
                read_sessions(content)?;
                let rebase = read_merged(content)?;
                Ok(Box::new(move || {
                    let replaced = rebase(&mut shared.state().application.machine);
                    drop(replaced);
                }))
            }));
        }
        frozen
    }

    fn thaw(&self) -> Thaw {
        let (shared, limits) = (Arc::clone(&self.shared), self.shared.state().sessions.limits());
        let mut thaw = Thaw::new(move |meta, reader| {
            let sessions = read_sessions_within(reader, limits)?;
            Ok(thawed(shared, Application::restore(reader, meta.index)?, sessions))
        });
        if let Some(backing) = S::FILE_BACKING {
            let shared = Arc::clone(&self.shared);
            thaw.open = Some(Box::new(move |meta, content| {
                content.source = Some(source_of(&shared));
                for older in &mut content.older {
                    read_sessions(older)?;
                }
                let sessions = read_sessions_within(content, limits)?;
                let mut restored = Application::new((backing.open)(content)?);
                restored.applied = meta.index;
                Ok(thawed(shared.clone(), restored, sessions))
            }));
        }
        thaw
    }

    fn stepped(&mut self, machine: &Raft) {
        self.shared.set_current_until(machine.current_until().unwrap_or_default());
    }

    fn retain_log(&mut self, machine: &mut Raft) {
        if let Some(pin) = &self.shared.pin {
            pin.apply(machine);
        }
    }

    fn failed(&mut self) {
        self.shared.set_current_until(Timestamp::ZERO);
        let standing = self.shared.standing().get();
        self.shared.stand(LeaderStatus { leader: None, has_stopped: true, ..standing });
        self.shared.state().application.stop();
    }

    fn event(&mut self, event: &Event) {
        let Names { node, service, .. } = &*self.names;
        let (node, service) = (&**node, &**service);
        // A node has hundreds of shards, whose leaders and voters change routinely.
        let is_shard = service.starts_with(SHARD_GROUPS);
        match event {
            Event::RoleChanged { role, term, leader } => {
                let leader_name = leader.map_or_else(|| "unknown".to_owned(), |leader| self.names.of(leader));
                if is_shard {
                    tracing::debug!(
                        node,
                        service,
                        ?role,
                        term = term.0,
                        leader = leader_name,
                        "role changed"
                    );
                } else {
                    tracing::info!(node, service, ?role, term = term.0, leader = leader_name, "role changed");
                }
                let has_stopped = self.shared.standing().get().has_stopped;
                self.shared.stand(LeaderStatus { role: *role, term: *term, leader: *leader, has_stopped });
            }
            Event::Rejected { from, reason } => {
                let (last, count) = self.rejected.get_or_insert_default().0.entry(*from, || (*reason, 0));
                *count = if last == reason { *count + 1 } else { 1 };
                *last = *reason;
                // A leader that was left behind is rejected with each heartbeat.
                if count.is_power_of_two() {
                    tracing::warn!(node, service, peer = self.names.of(*from), %reason, count, "a peer's message was rejected");
                }
            }
            Event::Reverted { last, acknowledged, named: true } => tracing::error!(
                node, service, %last, %acknowledged,
                "this node's disk was set back and bears its name still: it lacks what it had acknowledged, which the group does not tolerate"
            ),
            Event::Reverted { last, acknowledged, named: false } => tracing::info!(
                node, service, %last, %acknowledged,
                "this node's disk is another one than the one that acknowledged more: it is filled, and counts once the group has taken it in"
            ),
            Event::MembershipChanged { index, .. } if is_shard => {
                tracing::debug!(node, service, %index, "another configuration is in force");
            }
            Event::MembershipChanged { index, membership } => {
                let voters: Vec<_> =
                    membership.voters().into_iter().map(|voter| self.names.of(voter)).collect();
                tracing::info!(node, service, %index, ?voters, joint = membership.is_joint(), "another configuration is in force");
            }
            Event::Stranger { node: member, store, rejoin } => {
                let member = self.names.of(*member);
                tracing::warn!(
                    node, service, member, %store, rejoin,
                    "a member speaks from another disk than the group knows and has no vote until it is taken in again (synod status says how)"
                );
            }
            Event::SnapshotInstalled { index } => {
                tracing::info!(node, service, %index, "the state was replaced by a snapshot")
            }
        }
    }
}

fn source_of<S: StateMachine>(shared: &Arc<SharedReplica<S>>) -> RunSource {
    let shared = Arc::downgrade(shared);
    Arc::new(move || (S::FILE_BACKING?.runs)(&shared.upgrade()?.state().application.machine))
}

fn thawed<S: StateMachine>(
    shared: Arc<SharedReplica<S>>,
    restored: Application<S>,
    sessions: Sessions,
) -> Thawed {
    Thawed::new(move || {
        let index = restored.applied;
        let previous = shared.state().replace(restored, sessions);
        if let Some(digests) = &shared.digests {
            digests.reset();
        }
        if let Some(pin) = &shared.pin {
            pin.note_write(index);
        }
        shared.reach(index);
        previous
    })
}

pub(crate) fn read_sessions_within(reader: &mut dyn Read, limits: SessionLimits) -> io::Result<Sessions> {
    let sessions = read_sessions(reader)?;
    if sessions.limits() == limits { Ok(sessions) } else { Err(other_limits(sessions.limits(), limits)) }
}

impl<S: StateMachine> Drop for ReplicaHost<S> {
    fn drop(&mut self) {
        self.shared.set_current_until(Timestamp::ZERO);
        self.shared.end();
        self.shared.state().application.stop();
    }
}

impl<S: StateMachine> State<S> {
    /// Puts another state in place, and gives the one before.
    fn replace(&mut self, restored: Application<S>, sessions: Sessions) -> (S, Sessions) {
        self.is_torn = true;
        let previous = self.application.replace(restored);
        self.is_torn = false;
        (previous, std::mem::replace(&mut self.sessions, sessions))
    }

    /// Lets an entry take effect; gives the result of a command, or that it is not to be had when it is longer than `most`. `scratch` is where
    /// it is put together.
    fn take<'a>(
        &mut self,
        entry: &Entry,
        most: usize,
        digests: Option<&Digests>,
        scratch: &'a mut BytesMut,
    ) -> Result<Option<&'a [u8]>, Unreadable> {
        let &Entry { index, time, ref body, .. } = entry;
        self.application.begin(index, time);
        let result = match body {
            Body::Command { payload, .. } if ControlEntry::is_in(payload) => {
                self.control(index, payload, digests)?;
                Some(&scratch[..0])
            }
            Body::Command { session, payload } => {
                self.apply(Applied { index, time, session: *session }, payload, most, scratch)?;
                Some(&scratch[MARK..])
            }
            // A machine that holds data is never given what was withheld from it.
            Body::Noop | Body::Configuration(_) | Body::Withheld => None,
        };
        self.application.settle(index, time);
        Ok(result)
    }

    /// Applies a control entry. A replica without `digests`, such as that of an offline tool, only adopts states.
    #[cold]
    fn control(
        &mut self,
        index: LogIndex,
        payload: &[u8],
        digests: Option<&Digests>,
    ) -> Result<(), Unreadable> {
        match (ControlEntry::unpack(payload).ok_or(Unreadable)?, digests) {
            (ControlEntry::Check, Some(digests)) => {
                digests.begin_check(index, &|| self.application.machine.snapshot());
            }
            (ControlEntry::Verify(leader), Some(digests)) => digests.set_leaders(leader),
            (ControlEntry::Adopt { after, state, sessions }, _) if after.next() == index => {
                let restored = Application::restore(&mut &state[..], index).map_err(|_| Unreadable)?;
                if let Some(sessions) = sessions {
                    self.sessions = read_sessions(&mut &sessions[..]).map_err(|_| Unreadable)?;
                }
                self.application.replace(restored);
                if let Some(digests) = digests {
                    digests.reset();
                }
            }
            (ControlEntry::Check | ControlEntry::Verify(_) | ControlEntry::Adopt { .. }, _) => {}
        }
        Ok(())
    }

    /// Puts a mark and the result into `scratch`.
    fn apply(
        &mut self,
        at: Applied,
        payload: &[u8],
        most: usize,
        scratch: &mut BytesMut,
    ) -> Result<(), Unreadable> {
        scratch.clear();
        scratch.extend_from_slice(&at.session.map_or([0; MARK], |_| mark(payload)));
        match at.session.map_or(Verdict::Fresh, |tag| self.sessions.judge(tag, at.time)) {
            Verdict::Fresh => return self.execute(at, payload, most, scratch),
            Verdict::Duplicate(remembered) => scratch.extend_from_slice(&first_result(&remembered, payload)),
            Verdict::Stale => scratch.extend_from_slice(&LogResult::stale()),
            Verdict::Expired => scratch.extend_from_slice(&LogResult::expired()),
        }
        Ok(())
    }

    /// Lets a command take effect, puts its result behind the mark, and remembers both if the request bore a tag.
    fn execute(
        &mut self,
        at: Applied,
        payload: &[u8],
        most: usize,
        scratch: &mut BytesMut,
    ) -> Result<(), Unreadable> {
        let reply = body(payload).and_then(|command| self.application.apply(at, command));
        LogResult::put_reply(&reply.ok_or(Unreadable)?, most, scratch);
        if let Some(tag) = at.session {
            if scratch.len() <= MARK + KEPT_BYTES {
                self.sessions.record(tag, at.time, scratch);
            } else {
                self.sessions.record(tag, at.time, &[&scratch[..MARK], &LogResult::not_kept()].concat());
            }
        }
        Ok(())
    }
}

/// Checksum and length of a command: enough to notice that a tag was used for another one by mistake.
fn mark(payload: &[u8]) -> [u8; MARK] {
    (u64::from(crc32c::crc32c(payload)) << 32 | payload.len() as u64 & 0xFFFF_FFFF).to_le_bytes()
}

/// The result remembered under a tag, if it is that of this command: its caller must not take another one's for its own.
fn first_result(remembered: &Bytes, payload: &[u8]) -> Bytes {
    match remembered.split_first_chunk() {
        Some((first, _)) if *first == mark(payload) => remembered.slice(MARK..),
        Some(_) | None => LogResult::reused(),
    }
}

/// Replicas that remember differently would answer retries differently, and drift apart.
fn other_limits(found: SessionLimits, own: SessionLimits) -> io::Error {
    let reason = format!(
        "its sessions are limited to {found:?}, those of this node to {own:?}; give all members the same"
    );
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// Begins the snapshot of a service whose commands have no sessions.
pub fn write_no_sessions(writer: &mut dyn io::Write) -> io::Result<()> {
    write_sessions(&Sessions::new(SessionLimits::default()).freeze(), writer)
}

pub(crate) fn write_sessions(sessions: &FrozenSessions, writer: &mut dyn io::Write) -> io::Result<()> {
    let mut table = BytesMut::new();
    encode(sessions, Form::Compact, &mut table).map_err(io::Error::other)?;
    writer.write_all(&(table.len() as u64).to_le_bytes())?;
    writer.write_all(&table)
}

pub fn read_sessions(reader: &mut dyn Read) -> io::Result<Sessions> {
    let mut length = [0; 8];
    reader.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    if length > SESSIONS_BYTES {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a session table beyond its limit"));
    }
    // Grows with what is really there: a wrong length takes no memory.
    let mut table = Vec::new();
    if (reader.take(length).read_to_end(&mut table)? as u64) < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    decode(&table, SESSIONS_BYTES as usize).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
