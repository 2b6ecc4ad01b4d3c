//! Applies stored entries to a state from a backup, without a node.
//!
//! A program with a changed `update` computes another state than the cluster had. The leader's digests in the log show that.

use std::io::{self, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use synod_protocols::LogIndex;
use synod_protocols::log::{Body, Entries, Entry};
use synod_protocols::raft::Raft;
use synod_wire::{ExaminedType, Form};

use crate::driver::Host;
use crate::replicated::control_entry::ControlEntry;
use crate::replicated::local::application::Application;
use crate::replicated::local::host::{ReplicaHost, read_sessions};
use crate::replicated::local::readback::unknown_part_reason;
use crate::replicated::local::shared::SharedReplica;
use crate::replicated::state_encoding::StateEncoding;
use crate::state_machine::StateMachine;

/// [`StateReplay::open`] for one type of state machine.
pub type OpenReplay = fn(&mut dyn Read, LogIndex) -> io::Result<StateReplay>;

/// A state in memory, with its sessions.
pub struct StateReplay {
    host: Box<dyn Host<Raft>>,
    /// Set if replicas compare this state.
    encoding: Option<StateEncoding>,
    /// The index of the last check, and this state's digest there.
    check: Option<(LogIndex, u64)>,
    /// Whether the leader had another state at a check.
    pub differs: bool,
}

impl StateReplay {
    /// Reads the snapshot of a service, which was taken at `index`.
    pub fn open<S: StateMachine>(snapshot: &mut dyn Read, index: LogIndex) -> io::Result<Self> {
        let sessions = read_sessions(snapshot)?;
        let restored = without_panic(|| Application::<S>::restore(snapshot, index))?;
        if let Some(unknown) = &restored.unknown {
            return Err(io::Error::other(unknown_part_reason(unknown)));
        }
        let shared = Arc::new(SharedReplica::new(restored.machine, sessions.limits()));
        shared.state().sessions = sessions;
        let mut encoding = None;
        if const { matches!(S::ANSWER_FORM, Form::Named) } {
            encoding = Some(StateEncoding::of(ExaminedType::of::<S::Answer>(), S::REMOVED));
        }
        let host = Box::new(ReplicaHost::new(shared, Arc::default()));
        Ok(Self { host, encoding, check: None, differs: false })
    }

    /// Applies the next entries. After an error the state is of no use.
    pub fn apply(&mut self, entries: Entries) -> io::Result<()> {
        without_panic(|| {
            let mut applied = 0;
            for (at, entry) in entries.iter().enumerate() {
                let Some(control) = control_in(entry) else { continue };
                replay_entries(&mut *self.host, entries.slice(applied..at + 1))?;
                applied = at + 1;
                self.compare(entry.index, control)?;
            }
            replay_entries(&mut *self.host, entries.slice(applied..usize::MAX))
        })
    }

    /// Writes the snapshot of the service.
    pub fn write_to(&mut self, out: &mut dyn io::Write) -> io::Result<()> {
        without_panic(|| self.host.snapshot().write_to(out))
    }

    fn compare(&mut self, index: LogIndex, control: ControlEntry) -> io::Result<()> {
        let Some(encoding) = &self.encoding else { return Ok(()) };
        match control {
            ControlEntry::Check => {
                let mut snapshot = Vec::new();
                self.host.snapshot().write_to(&mut snapshot)?;
                let mut state = &snapshot[..];
                read_sessions(&mut state)?;
                self.check = Some((index, encoding.digest(state)));
            }
            ControlEntry::Verify(leader) if encoding.is_encoding_of(leader.schema) => {
                self.differs |=
                    self.check.is_some_and(|(at, own)| at == leader.index && own != leader.digest);
            }
            ControlEntry::Adopt { after, .. } if after.next() == index => {
                self.check = None;
                self.differs = false;
            }
            ControlEntry::Verify(_) | ControlEntry::Adopt { .. } => {}
        }
        Ok(())
    }
}

/// Applies all of `entries` to a host that no driver runs.
pub fn replay_entries(host: &mut dyn Host<Raft>, entries: Entries) -> io::Result<()> {
    host.apply_unheard(entries).left.first().map_or(Ok(()), |entry| {
        let index = entry.index.0;
        Err(io::Error::other(format!("this program cannot read entry {index}: use the one that wrote it")))
    })
}

fn control_in(entry: &Entry) -> Option<ControlEntry> {
    let Body::Command { payload, .. } = &entry.body else { return None };
    ControlEntry::unpack(payload)
}

fn without_panic<T>(run: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err(io::Error::other("its code panicked")))
}
