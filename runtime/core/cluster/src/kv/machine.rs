//! The map as a [`StateMachine`]: which commands may stand in its log, and how it is saved, restored and expired.

use std::io::{self, Read};

use synod_protocols::raft::Restoration;
use synod_protocols::{LogIndex, LogTime};

use crate::driver::Frozen;
use crate::kv::command::{Answer, Command, Extension, Query, Reply};
use crate::kv::limits::KvLimits;
use crate::kv::map::Map;
use crate::kv::model::{
    DeleteOutcome, EventKind, LeaseId, OperationResult, PutOutcome, RESERVED_ROWS, ROW_KEYS, system_prefix,
};
use crate::kv::plain_put::PlainPut;
use crate::kv::row::RowBuilder;
use crate::kv::snapshot::Saved;
use crate::kv::watch::{PrefixWatches, WatchLimits};
use crate::kv::{owner, snapshot};
use crate::state_machine::{Applied, ClientCheck, Objection, StateMachine, decode_command};

impl StateMachine for Map {
    type Command = Command;
    type Reply = Reply;
    type Query = Query;
    type Answer = Answer;

    const IS_BUILT_IN: bool = true;

    const VERIFIES: bool = false;

    fn apply(&mut self, at: Applied, command: Command) -> Reply {
        self.execute(at, command)
    }

    fn admit(command: &[u8]) -> Result<(), Objection> {
        let rules = KvLimits::NONE;
        let kept = match PlainPut::read(command) {
            Some(PlainPut { key, .. }) => rules.check_key(key),
            None => rules.check(&decode_any(command)?),
        };
        kept.map_err(|broken| Objection::Forbidden(broken.to_string()))
    }

    fn admit_of_client(command: &[u8]) -> Result<(), Objection> {
        let forbidden = match PlainPut::read(command) {
            Some(PlainPut { key, .. }) => system_prefix(key),
            None => decode_any(command)?.written().into_iter().find_map(system_prefix),
        };
        let rule =
            |prefix| format!("keys that begin with {prefix} are the system's own, which members write");
        forbidden.map_or(Ok(()), |prefix| Err(Objection::Forbidden(rule(prefix))))
    }

    fn client_check(command: &[u8]) -> Option<ClientCheck<Query, Answer>> {
        owner::client_check(command)
    }

    /// No lease has this number: they are numbered by the indexes of their grants.
    fn blank() -> Option<Command> {
        Some(Command::KeepAlive(LeaseId(0)))
    }

    /// Nodes need their leases and their own rows to run.
    fn passes_write_closure(command: &[u8]) -> bool {
        decode_any(command).is_ok_and(|it| it.written().into_iter().all(is_needed_by_nodes))
    }

    fn is_open_to_readers(command: &Command) -> bool {
        matches!(command, Command::Txn(_)) && command.written().is_empty()
    }

    fn is_without_effect(reply: &Reply) -> bool {
        match reply {
            Reply::Put(outcome) => matches!(outcome, PutOutcome::Conflict { .. }),
            Reply::Delete(outcome) => !matches!(outcome, DeleteOutcome::Deleted { .. }),
            Reply::Txn(outcome) => outcome.results.iter().all(|it| matches!(it, OperationResult::Get { .. })),
            Reply::Granted(_) | Reply::Done => false,
            Reply::LeaseUnknown | Reply::LeaseLimit | Reply::ReadLimit(_) | Reply::LeaseFull => true,
        }
    }

    /// A plain put is copied once, into its row.
    fn apply_encoded(&mut self, at: Applied, command: &[u8]) -> Option<Reply> {
        let Some(PlainPut { key, value }) = PlainPut::read(command) else {
            return match decode_command(command) {
                Some(command) => Some(self.apply(at, command)),
                None => decode_command(command).map(|extension| self.extend(at, extension)),
            };
        };
        (self.applied, self.time) = (at.index, at.time);
        Some(self.put_plain(at.index, key, value, None))
    }

    fn query(&self, query: Query) -> Answer {
        match query {
            Query::Get(key) => Answer::Value(self.versioned(&key)),
            Query::Range(range) => Answer::Rows(self.range(&range)),
            Query::Several(keys) => Answer::Several(keys.iter().map(|key| self.leased(key)).collect()),
            Query::Count => Answer::Count(self.count()),
        }
    }

    fn snapshot(&self) -> Frozen {
        snapshot::freeze(&self.rows, &self.leases, self.applied)
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        let Saved { rows, leases, applied } = snapshot::read(reader)?;
        let watches = PrefixWatches::new(WatchLimits::default(), applied.next());
        Ok(Self { rows, leases, applied, time: LogTime::ZERO, watches, builder: RowBuilder::default() })
    }

    /// Of a restored group nobody knows what became of the indexes before: a watch from one of them has to begin anew.
    fn restored(&mut self, index: LogIndex) {
        if Restoration::parts(self.applied, index) {
            self.watches = PrefixWatches::new(WatchLimits::default(), index.next());
        }
    }

    fn expire(&mut self, index: LogIndex, time: LogTime) {
        let mut expired = false;
        while let Some(keys) = self.leases.run_out(time) {
            for key in keys {
                expired |= self.erase(index, &key, EventKind::Expire);
            }
        }
        if expired {
            self.applied = index;
        }
    }

    /// Watchers get all changes of an index together, so a watch never resumes in the middle of one.
    fn settled(&mut self, index: LogIndex) {
        self.watches.publish(index);
    }

    fn last_lasting_change(&self) -> Option<LogIndex> {
        Some(self.watches.last_lasting)
    }

    fn wake(&self) -> Option<LogTime> {
        self.leases.next_end()
    }

    fn stopped(&mut self) {
        self.watches.stop();
    }

    fn adopt(&mut self, previous: &mut Self) {
        previous.watches.leap(self.watches.oldest());
    }
}

/// Whether nodes write this key in order to run. The rows of programs and the documents of the configuration are data.
pub(crate) fn is_needed_by_nodes(key: &str) -> bool {
    match key.strip_prefix(ROW_KEYS).and_then(|rest| rest.split_once('/')) {
        Some(("synod-config", _)) => false,
        Some((name, _)) => name.starts_with("synod-") || RESERVED_ROWS.contains(&name),
        None => system_prefix(key).is_some(),
    }
}

/// A command, or the one in an extension. Others than those that take a lease would get past `client_check` there.
fn decode_any(command: &[u8]) -> Result<Command, Objection> {
    let extended = || decode_command(command).map(|Extension::Uncounted(command)| command);
    let takes_lease = |command: &Command| matches!(command, Command::Grant { .. } | Command::PutFor { .. });
    decode_command(command).or_else(|| extended().filter(takes_lease)).ok_or(Objection::Unreadable)
}
