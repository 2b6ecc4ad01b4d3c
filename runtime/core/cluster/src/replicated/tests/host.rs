//! Tests of how entries change a replica's state.

use std::io::{self, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use serde::{Deserialize, Serialize, Serializer};
use synod_protocols::log::{Body, Entries, Entry, SessionTag, SnapshotMeta};
use synod_protocols::session::{SessionLimits, Sessions};
use synod_protocols::{ClientId, LogIndex, LogTime, Term};

use crate::driver::{Frozen, Host};
use crate::kv;
use crate::kv::{Expect, Map, Operation, Put, Txn};
use crate::replicated::control_entry::ControlEntry;
use crate::replicated::local::host::{KEPT_BYTES, MARK, ReplicaHost};
use crate::replicated::local::shared::SharedReplica;
use crate::replicated::payload::{LogResult, pack, read};
use crate::state_machine::{Applied, StateMachine};

/// Adds up, and lets the sum fall to zero at a log time.
#[derive(Debug, Default)]
struct Sum {
    sum: u64,
    zero_at: Option<LogTime>,
    stopped: bool,
}

impl StateMachine for Sum {
    type Command = u64;
    type Reply = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, at: Applied, command: u64) -> u64 {
        self.sum = self.sum.checked_add(command).expect("a sum that is a number");
        self.zero_at.get_or_insert(LogTime(at.time.0 + 100));
        self.sum
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }

    fn snapshot(&self) -> Frozen {
        let sum = self.sum;
        Frozen::new(move |writer| writer.write_all(&sum.to_le_bytes()))
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        let mut bytes = [0; 8];
        reader.read_exact(&mut bytes)?;
        Ok(Self { sum: u64::from_le_bytes(bytes), zero_at: None, stopped: false })
    }

    fn expire(&mut self, _index: LogIndex, _time: LogTime) {
        (self.sum, self.zero_at) = (0, None);
    }

    fn wake(&self) -> Option<LogTime> {
        self.zero_at
    }

    fn stopped(&mut self) {
        self.stopped = true;
    }
}

fn host() -> (ReplicaHost<Sum>, Arc<SharedReplica<Sum>>) {
    let limits = SessionLimits { max_sessions: 2, ..SessionLimits::default() };
    let shared = Arc::new(SharedReplica::new(Sum::default(), limits));
    (ReplicaHost::new(Arc::clone(&shared), Arc::default()), shared)
}

fn entry(index: u64, time: u64, body: Body) -> Entry {
    Entry { term: Term(1), index: LogIndex(index), time: LogTime(time), body }
}

fn command(client: Option<(u64, u64)>, amount: u64) -> Body {
    let session = client.map(|(client, sequence)| SessionTag { client: ClientId(client), sequence });
    Body::Command { session, payload: pack(&amount).unwrap() }
}

fn reply(result: &Bytes) -> Option<u64> {
    match LogResult::read(result) {
        LogResult::Reply(reply) => read(&reply),
        LogResult::Unreadable
        | LogResult::Stale
        | LogResult::Expired
        | LogResult::Reused
        | LogResult::NotKept => None,
    }
}

#[test]
fn a_repeated_request_gets_the_first_reply_and_takes_effect_once() {
    let (mut host, shared) = host();
    let entries = vec![
        entry(1, 1, command(Some((7, 1)), 5)),
        entry(2, 2, command(None, 1)),
        entry(3, 3, command(Some((7, 1)), 5)),
        entry(4, 4, command(Some((7, 2)), 5)),
    ];
    let effected = host.apply(entries.into());
    let replies: Vec<_> =
        effected.results.iter().map(|(index, result)| (index.0, reply(result).unwrap())).collect();
    assert_eq!(replies, [(1, 5), (2, 6), (3, 5), (4, 11)]);
    assert_eq!(shared.state().application.machine.sum, 11);
    assert_eq!(shared.state().application.applied, LogIndex(4));
}

#[test]
fn an_adopted_state_never_undoes_a_command() {
    let adopt = |after, sum: u64| {
        let state = Bytes::copy_from_slice(&sum.to_le_bytes());
        let payload = ControlEntry::Adopt { after: LogIndex(after), state, sessions: None }.pack();
        Body::Command { session: None, payload }
    };
    let (mut host, shared) = host();
    let overtaken =
        vec![entry(1, 1, command(None, 5)), entry(2, 2, command(None, 1)), entry(3, 3, adopt(1, 50))];
    host.apply(overtaken.into());
    assert_eq!(shared.state().application.machine.sum, 6);
    host.apply(vec![entry(4, 4, adopt(3, 60)), entry(5, 5, command(None, 1))].into());
    assert_eq!(shared.state().application.machine.sum, 61);
}

#[test]
fn a_state_in_which_the_state_machine_panicked_answers_nobody_who_relies_on_it() {
    let (mut host, shared) = host();
    host.apply(vec![entry(1, 1, command(None, 5))].into());
    assert_eq!(shared.ask(()).now_or_never(), Some(Ok((5, LogIndex(1)))));
    let too_much = vec![entry(2, 2, command(None, u64::MAX))];
    assert!(catch_unwind(AssertUnwindSafe(|| host.apply(too_much.into()))).is_err());
    assert_eq!(
        shared.ask(()).now_or_never(),
        None,
        "whoever asks elsewhere has to know that this one has stopped"
    );
    host.failed();
    assert_eq!(shared.ask(()).now_or_never(), Some(Err(())));
}

#[test]
fn another_command_under_a_used_tag_changes_nothing_and_does_not_get_the_first_ones_reply() {
    let (mut host, shared) = host();
    let entries = vec![
        entry(1, 1, command(Some((7, 1)), 5)),
        entry(2, 2, command(Some((7, 1)), 6)),
        entry(3, 3, command(Some((7, 1)), 5)),
    ];
    let effected = host.apply(entries.into());
    assert_eq!(LogResult::read(&effected.results[1].1), LogResult::Reused);
    assert_eq!(reply(&effected.results[2].1), Some(5));
    assert_eq!(shared.state().application.machine.sum, 5);
}

#[test]
fn a_forgotten_session_is_refused_and_changes_nothing() {
    let (mut host, shared) = host();
    host.apply((1..=3).map(|client| entry(client, client, command(Some((client, 1)), 1))).collect());
    let effected = host.apply(vec![entry(4, 4, command(Some((1, 2)), 1))].into());
    assert_eq!(LogResult::read(&effected.results[0].1), LogResult::Expired);
    assert_eq!(shared.state().application.machine.sum, 3);
}

/// A put of the map, as the only request of a client.
fn put(client: u64, value: usize, expect: Expect) -> Body {
    let put = Put { key: "k".into(), value: vec![7; value].into(), expect, lease: None };
    let session = Some(SessionTag { client: ClientId(client), sequence: 1 });
    Body::Command { session, payload: pack(&kv::Command::Put(put)).unwrap() }
}

#[test]
fn whoever_is_answered_at_length_does_not_push_out_what_others_rely_on() {
    let limits = SessionLimits { max_bytes: 64 << 10, ..SessionLimits::default() };
    let shared = Arc::new(SharedReplica::new(Map::new(), limits));
    let mut host = ReplicaHost::new(Arc::clone(&shared), Arc::default());
    let mut index = 0;
    let mut apply = |body: Body| {
        index += 1;
        LogResult::read(&host.apply(vec![entry(index, index, body)].into()).results[0].1)
    };
    let first = apply(put(1, 1, Expect::Any));
    apply(put(2, 16 << 10, Expect::Any));
    for client in 10..100 {
        let LogResult::Reply(conflict) = apply(put(client, 1, Expect::Absent)) else {
            panic!("it is answered")
        };
        assert!(conflict.len() > 16 << 10, "with what the key has");
    }
    assert_eq!(apply(put(1, 1, Expect::Any)), first, "a retry of the first write");
    assert_eq!(
        apply(put(10, 1, Expect::Absent)),
        LogResult::NotKept,
        "a retry of one that was answered at length"
    );
    assert_eq!(apply(put(10, 2, Expect::Absent)), LogResult::Reused);
    let kv::Answer::Value(value) = shared.state().application.machine.query(kv::Query::Get("k".into()))
    else {
        panic!("a get is answered with a value")
    };
    assert_eq!(value.expect("it was written").index, LogIndex(2));
}

/// Reads the key of [`put`] so many times.
fn reads(client: u64, times: usize) -> Body {
    let then = vec![Operation::Get { key: "k".into() }; times];
    let txn = kv::Command::Txn(Txn { then, ..Txn::default() });
    let session = Some(SessionTag { client: ClientId(client), sequence: 1 });
    Body::Command { session, payload: pack(&txn).unwrap() }
}

#[test]
fn short_commands_with_long_replies_take_effect_a_few_at_a_time() {
    let shared = Arc::new(SharedReplica::new(Map::new(), SessionLimits::default()));
    let mut host = ReplicaHost::new(Arc::clone(&shared), Arc::default());
    let mut bodies = vec![put(1, 1 << 20, Expect::Any)];
    bodies.extend((2..10).map(|client| reads(client, 3)));
    let mut left: Entries = (1..).zip(bodies).map(|(index, body)| entry(index, index, body)).collect();
    let mut answered = Vec::new();
    while !left.is_empty() {
        let effected = host.apply(left);
        let bytes: usize = effected.results.iter().map(|(_, result)| result.len()).sum();
        assert!(bytes < 8 << 20, "{bytes} at once");
        answered.extend(effected.results.iter().map(|(index, _)| index.0));
        assert_eq!(shared.state().application.applied.0, answered.len() as u64);
        left = effected.left;
    }
    assert_eq!(answered, (1..10).collect::<Vec<_>>());
}

#[test]
fn a_replica_that_nobody_asks_answers_nothing_and_remembers_the_same() {
    let bodies =
        [put(1, 3_000, Expect::Any), reads(2, 1), reads(3, 0), put(4, 1, Expect::Absent), reads(2, 1)];
    let entries: Entries = (1..).zip(bodies).map(|(index, body)| entry(index, index, body)).collect();
    let [leads, follows] = [true, false].map(|leads| {
        let shared = Arc::new(SharedReplica::new(Map::new(), SessionLimits::default()));
        let mut host = ReplicaHost::new(shared, Arc::default());
        let effected = if leads { host.apply(entries.clone()) } else { host.apply_unheard(entries.clone()) };
        assert_eq!(effected.results.len(), if leads { entries.len() } else { 0 });
        let mut state = Vec::new();
        host.snapshot().write_to(&mut state).unwrap();
        state
    });
    assert!(leads == follows, "the session tables differ");
}

#[test]
fn as_many_keys_as_are_promised_fit_beside_the_longest_results_that_are_kept() {
    let limits = SessionLimits::default();
    let mut sessions = Sessions::new(limits);
    sessions.record(SessionTag { client: ClientId(1), sequence: 1 }, LogTime(1), &[0; MARK + KEPT_BYTES]);
    assert!(sessions.bytes() * limits.max_sessions <= limits.max_bytes);
}

/// Does what it is told and cannot speak of it.
struct Mute;

#[derive(Debug, Deserialize)]
struct Unspeakable;

impl Serialize for Unspeakable {
    fn serialize<S: Serializer>(&self, _serializer: S) -> Result<S::Ok, S::Error> {
        Err(serde::ser::Error::custom("there are no words for it"))
    }
}

impl StateMachine for Mute {
    type Command = ();
    type Reply = Unspeakable;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _at: Applied, (): ()) -> Unspeakable {
        Unspeakable
    }

    fn query(&self, (): ()) {}

    fn snapshot(&self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    fn restore(_reader: &mut dyn Read) -> io::Result<Self> {
        Ok(Self)
    }
}

#[test]
fn a_command_whose_reply_cannot_be_encoded_is_said_to_have_taken_effect() {
    let shared = Arc::new(SharedReplica::new(Mute, SessionLimits::default()));
    let mut host = ReplicaHost::new(shared, Arc::default());
    for index in [1, 2] {
        let session = Some(SessionTag { client: ClientId(1), sequence: 1 });
        let body = Body::Command { session, payload: pack(&()).unwrap() };
        let effected = host.apply(vec![entry(index, index, body)].into());
        assert_eq!(LogResult::read(&effected.results[0].1), LogResult::NotKept, "attempt {index}");
    }
}

#[test]
fn a_replica_stops_before_a_command_of_a_later_version() {
    /// What the version after this one writes instead of an amount.
    #[derive(Serialize)]
    struct Noted(u64, &'static str);

    let later = [
        Bytes::from_static(&[99, 1, 2, 3]),
        pack(&"text").unwrap(),
        pack(&Noted(5, "with a note")).unwrap(),
        Bytes::new(),
    ];
    for payload in later {
        for is_heard in [true, false] {
            let (mut host, shared) = host();
            let unknown = Body::Command { session: None, payload: payload.clone() };
            let entries: Entries =
                vec![entry(1, 1, command(None, 1)), entry(2, 2, unknown), entry(3, 3, command(None, 1))]
                    .into();
            let effected = if is_heard { host.apply(entries) } else { host.apply_unheard(entries) };
            assert_eq!((effected.is_stuck, effected.left[0].index), (true, LogIndex(2)));
            assert_eq!(effected.results.len(), usize::from(is_heard), "who came before is answered");
            assert_eq!(shared.state().application.machine.sum, 1);
            assert_eq!(shared.state().application.applied, LogIndex(1));
        }
    }
}

#[test]
fn log_time_runs_out_before_the_entry_that_brings_it() {
    let (mut host, _) = host();
    assert_eq!(host.apply(vec![entry(1, 10, command(None, 5))].into()).wake, Some(LogTime(110)));
    assert_eq!(host.apply(vec![entry(2, 109, command(None, 5))].into()).results.len(), 1);
    let effected = host.apply(vec![entry(3, 110, command(None, 1)), entry(4, 111, Body::Noop)].into());
    assert_eq!(reply(&effected.results[0].1), Some(1));
    assert_eq!(effected.wake, Some(LogTime(210)));
    let effected = host.apply(vec![entry(5, 210, Body::Noop)].into());
    assert_eq!((effected.results.len(), effected.wake), (0, None));
}

#[test]
fn a_snapshot_carries_the_sessions_along() {
    let (mut first, _) = host();
    first.apply(vec![entry(1, 1, command(Some((7, 1)), 5))].into());
    let frozen = first.snapshot();
    first.apply(vec![entry(2, 2, command(Some((8, 1)), 5))].into());
    let mut bytes = Vec::new();
    frozen.write_to(&mut bytes).unwrap();
    let meta =
        SnapshotMeta { index: LogIndex(1), term: Term(1), time: LogTime(1), configuration: Bytes::new() };
    let (mut second, shared) = host();
    second.thaw().read(&meta, &mut &bytes[..]).unwrap().put();
    assert_eq!(shared.state().application.machine.sum, 5);
    assert_eq!(shared.state().application.applied, LogIndex(1));
    let effected = second
        .apply(vec![entry(2, 2, command(Some((7, 1)), 5)), entry(3, 3, command(Some((8, 1)), 5))].into());
    assert_eq!(
        effected.results.iter().map(|(_, result)| reply(result)).collect::<Vec<_>>(),
        [Some(5), Some(10)]
    );
    for length in 0..bytes.len() {
        assert!(second.thaw().read(&meta, &mut &bytes[..length]).is_err(), "cut at {length}");
    }
}

#[test]
fn a_snapshot_of_a_replica_that_remembers_differently_is_refused() {
    let (mut first, _) = host();
    let mut bytes = Vec::new();
    first.snapshot().write_to(&mut bytes).unwrap();
    let meta =
        SnapshotMeta { index: LogIndex(1), term: Term(1), time: LogTime(1), configuration: Bytes::new() };
    let other = SessionLimits { max_sessions: 9, ..SessionLimits::default() };
    let second = ReplicaHost::new(Arc::new(SharedReplica::new(Sum::default(), other)), Arc::default());
    let refusal = second.thaw().read(&meta, &mut &bytes[..]).expect_err("it is refused").to_string();
    assert!(
        refusal.contains("max_sessions: 9") && refusal.contains("give all members the same"),
        "{refusal}"
    );
}

#[test]
fn the_state_hears_that_its_disk_has_failed_and_that_its_service_has_ended() {
    let (mut failing, shared) = host();
    failing.failed();
    assert!(shared.state().application.machine.stopped);
    let (ending, shared) = host();
    assert!(!shared.state().application.machine.stopped);
    drop(ending);
    assert!(shared.state().application.machine.stopped);
}
