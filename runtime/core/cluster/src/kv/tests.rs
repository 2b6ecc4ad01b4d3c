//! The map as a state machine: every command, by log index and log time, and what watchers hear of it.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt, StreamExt};
use synod_protocols::{LogIndex, LogTime};
use synod_wire::{Form, encode};

use super::command::{Answer, Command, Extension, Query, Reply};
use super::lease::{LEASE_KEYS, LEASE_LIMIT};
use super::limits::KvLimits;
use super::map::{Map, RANGE_BYTES, TXN_READ_BYTES};
use super::row::MapRow;
use super::watch::WatchLimits;
use super::*;
use crate::state_machine::{Applied, Objection, StateMachine};

/// A map and the log that is applied to it, one second per entry.
struct Log {
    map: Map,
    index: u64,
}

impl Log {
    fn new() -> Self {
        Self { map: Map::new(), index: 0 }
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.apply_at(command, self.index + 1)
    }

    /// As the host does: what has run out goes first.
    fn apply_at(&mut self, command: Command, second: u64) -> Reply {
        self.index += 1;
        let at = Applied { index: LogIndex(self.index), time: seconds(second), session: None };
        self.tick(at);
        let reply = self.map.apply(at, command);
        self.map.settled(at.index);
        reply
    }

    fn pass(&mut self, second: u64) {
        self.index += 1;
        self.tick(Applied { index: LogIndex(self.index), time: seconds(second), session: None });
        self.map.settled(LogIndex(self.index));
    }

    fn tick(&mut self, at: Applied) {
        if self.map.wake().is_some_and(|wake| wake <= at.time) {
            self.map.expire(at.index, at.time);
        }
    }

    fn put(&mut self, key: &str, value: &str) -> Reply {
        self.apply(put(key, value, Expect::Any, None))
    }

    fn get(&self, key: &str) -> Option<(String, u64)> {
        match self.map.query(Query::Get(key.into())) {
            Answer::Value(value) => value.map(|v| (String::from_utf8(v.value.to_vec()).unwrap(), v.index.0)),
            answer => panic!("a get is answered with {answer:?}"),
        }
    }

    fn keys(&self, prefix: &str, after: Option<&str>, limit: usize) -> Vec<String> {
        let range = Range { prefix: prefix.into(), after: after.map(Into::into), limit };
        match self.map.query(Query::Range(range)) {
            Answer::Rows(rows) => rows.into_iter().map(|row| row.key).collect(),
            answer => panic!("a range is answered with {answer:?}"),
        }
    }

    /// What a restart or another replica makes of a snapshot.
    fn restored(&self) -> Self {
        let mut bytes = Vec::new();
        self.map.snapshot().write_to(&mut bytes).unwrap();
        Self { map: Map::restore(&mut &bytes[..]).unwrap(), index: self.index }
    }
}

fn seconds(second: u64) -> LogTime {
    LogTime(second * 1_000_000_000)
}

fn put(key: &str, value: &str, expect: Expect, lease: Option<LeaseId>) -> Command {
    Command::Put(Put { key: key.into(), value: Bytes::copy_from_slice(value.as_bytes()), expect, lease })
}

fn text(value: &str) -> Bytes {
    Bytes::copy_from_slice(value.as_bytes())
}

fn heard(stream: &mut WatchStream) -> Vec<Result<(String, u64, EventKind), KvError>> {
    let mut events = Vec::new();
    while let Some(Some(item)) = stream.next().now_or_never() {
        events.push(item.map(|event| (event.key, event.index.0, event.kind)));
    }
    events
}

#[test]
fn the_systems_own_keys_are_listed_for_those_who_ask_for_them() {
    let mut log = Log::new();
    let all = log.map.watches.watch("", None).unwrap();
    let own = log.map.watches.watch(MEMBER_KEYS, None).unwrap();
    for key in ["a", "synod/groups/x", "synod/members/a", "synod/mine", "z"] {
        log.put(key, "v");
    }
    let listed = |prefix: &str| -> Vec<String> {
        let range = Range { prefix: prefix.to_owned(), after: None, limit: 10 };
        match log.map.query(Query::Range(range)) {
            Answer::Rows(rows) => rows.into_iter().map(|row| row.key).collect(),
            answer => unreachable!("a range is answered with {answer:?}"),
        }
    };
    assert_eq!(listed(""), ["a", "synod/groups/x", "synod/mine", "z"]);
    assert_eq!(listed("s"), ["synod/groups/x", "synod/mine"]);
    assert_eq!(listed("synod/"), ["synod/groups/x", "synod/members/a", "synod/mine"]);
    let told = |stream: WatchStream| stream.ready_chunks(10).next().now_or_never().flatten().unwrap().len();
    assert_eq!((told(all), told(own)), (4, 1));
}

#[test]
fn a_put_says_whether_it_created_and_a_failed_expectation_changes_nothing() {
    let mut log = Log::new();
    assert_eq!(log.put("a", "1"), Reply::Put(PutOutcome::Created { index: LogIndex(1) }));
    assert_eq!(log.put("a", "2"), Reply::Put(PutOutcome::Replaced { index: LogIndex(2) }));
    let present = Some(Versioned { value: text("2"), index: LogIndex(2) });
    for expect in [Expect::Absent, Expect::Value(text("1")), Expect::Index(LogIndex(1))] {
        let index = LogIndex(log.index + 1);
        let conflict = Reply::Put(PutOutcome::Conflict { present: present.clone(), index });
        assert_eq!(log.apply(put("a", "x", expect.clone(), None)), conflict, "{expect:?}");
        assert_eq!(log.get("a"), Some(("2".into(), 2)));
    }
    let absent = Reply::Put(PutOutcome::Conflict { present: None, index: LogIndex(6) });
    assert_eq!(log.apply(put("b", "x", Expect::Value(text("")), None)), absent);
    for (expect, value) in [(Expect::Value(text("2")), "3"), (Expect::Index(LogIndex(7)), "4")] {
        let index = LogIndex(log.index + 1);
        assert_eq!(log.apply(put("a", value, expect, None)), Reply::Put(PutOutcome::Replaced { index }));
    }
    assert_eq!(
        log.apply(put("b", "", Expect::Absent, None)),
        Reply::Put(PutOutcome::Created { index: LogIndex(9) })
    );
}

#[test]
fn a_delete_knows_absence_from_conflict() {
    let mut log = Log::new();
    log.put("a", "1");
    let delete = |expect| Command::Delete { key: "a".into(), expect };
    let present = Some(Versioned { value: text("1"), index: LogIndex(1) });
    let conflict = DeleteOutcome::Conflict { present, index: LogIndex(2) };
    assert_eq!(log.apply(delete(Expect::Index(LogIndex(9)))), Reply::Delete(conflict));
    let deleted = DeleteOutcome::Deleted { index: LogIndex(3) };
    assert_eq!(log.apply(delete(Expect::Value(text("1")))), Reply::Delete(deleted));
    assert_eq!(log.apply(delete(Expect::Any)), Reply::Delete(DeleteOutcome::Absent { index: LogIndex(4) }));
    let conflict = DeleteOutcome::Conflict { present: None, index: LogIndex(5) };
    assert_eq!(log.apply(delete(Expect::Value(text("1")))), Reply::Delete(conflict));
}

#[test]
fn a_transaction_takes_one_branch_as_one_step() {
    let mut log = Log::new();
    log.put("from", "10");
    log.put("to", "0");
    let txn = |expected: &str| {
        Command::Txn(Txn {
            compare: vec![
                Compare { key: "from".into(), expect: Expect::Value(text(expected)) },
                Compare { key: "lock".into(), expect: Expect::Absent },
            ],
            then: vec![
                Operation::Put { key: "from".into(), value: text("0"), lease: None },
                Operation::Put { key: "to".into(), value: text("10"), lease: None },
                Operation::Get { key: "to".into() },
                Operation::Delete { key: "none".into() },
            ],
            otherwise: vec![Operation::Get { key: "from".into() }],
        })
    };
    let outcome = TxnOutcome {
        succeeded: true,
        results: vec![
            OperationResult::Put { created: false },
            OperationResult::Put { created: false },
            OperationResult::Get(Some(Versioned { value: text("10"), index: LogIndex(3) })),
            OperationResult::Delete { existed: false },
        ],
        index: LogIndex(3),
    };
    assert_eq!(log.apply(txn("10")), Reply::Txn(outcome));
    let results = vec![OperationResult::Get(Some(Versioned { value: text("0"), index: LogIndex(3) }))];
    assert_eq!(
        log.apply(txn("10")),
        Reply::Txn(TxnOutcome { succeeded: false, results, index: LogIndex(4) })
    );
    let unknown = Operation::Put { key: "x".into(), value: text("1"), lease: Some(LeaseId(99)) };
    let first = Operation::Put { key: "y".into(), value: text("1"), lease: None };
    let broken = Txn { compare: vec![], then: vec![first, unknown], otherwise: vec![] };
    assert_eq!(log.apply(Command::Txn(broken)), Reply::LeaseUnknown);
    assert_eq!(log.get("y"), None, "a transaction with an unknown lease changes nothing");
}

#[test]
fn a_transaction_that_would_read_more_than_an_answer_holds_changes_nothing() {
    let mut log = Log::new();
    log.put("large", &"x".repeat(TXN_READ_BYTES / 4));
    let get = || Operation::Get { key: "large".into() };
    let put = |value: &str| Operation::Put { key: "large".into(), value: text(value), lease: None };
    let txn = |then| Command::Txn(Txn { then, ..Txn::default() });
    let four = log.apply(txn(vec![get(), get(), get(), get()]));
    assert!(matches!(four, Reply::Txn(TxnOutcome { succeeded: true, .. })));
    let refused = log.apply(txn(vec![get(), get(), get(), get(), put("y"), get()]));
    assert_eq!(refused, Reply::ReadLimit(TXN_READ_BYTES as u64 + 1), "as the steps before leave it");
    assert_eq!(log.get("large").unwrap().1, 1);
}

#[test]
fn ranges_page_in_order_within_a_prefix() {
    let mut log = Log::new();
    for key in ["a", "b/1", "b/2", "b/22", "b/3", "c"] {
        log.put(key, "v");
    }
    assert_eq!(log.keys("b/", None, 2), ["b/1", "b/2"]);
    assert_eq!(log.keys("b/", Some("b/2"), 2), ["b/22", "b/3"]);
    assert_eq!(log.keys("b/", Some("b/3"), 2), [""; 0]);
    assert_eq!(log.keys("b/", Some("a"), 1), ["b/1"], "a start before the prefix misses nothing");
    assert_eq!(log.keys("", Some("b/20"), 9), ["b/22", "b/3", "c"], "the start need not exist");
    assert_eq!(log.keys("b/", None, 0), [""; 0]);
    let half = "x".repeat(RANGE_BYTES / 2);
    for key in ["d/1", "d/2", "d/3"] {
        log.put(key, &half);
    }
    assert_eq!(log.keys("d/", None, 9), ["d/1", "d/2"]);
    assert_eq!(log.keys("d/", Some("d/2"), 9), ["d/3"]);
}

#[test]
fn keys_vanish_when_log_time_reaches_the_end_of_their_lease() {
    let mut log = Log::new();
    let ttl = Duration::from_secs(10);
    assert_eq!(log.apply_at(Command::Grant { ttl }, 100), Reply::Granted(LeaseId(1)));
    log.apply_at(put("a", "1", Expect::Any, Some(LeaseId(1))), 100);
    log.apply_at(put("b", "1", Expect::Any, Some(LeaseId(1))), 100);
    log.apply_at(put("b", "2", Expect::Any, None), 101);
    assert_eq!(log.map.wake(), Some(seconds(110)));
    log.pass(109);
    assert!(log.get("a").is_some());
    assert_eq!(log.apply_at(Command::KeepAlive(LeaseId(1)), 109), Reply::Done);
    log.pass(118);
    assert!(log.get("a").is_some(), "kept alive until 119");
    let mut watch = log.map.watches.watch("", None).unwrap();
    let reply = log.apply_at(put("a", "late", Expect::Absent, None), 119);
    assert_eq!(
        reply,
        Reply::Put(PutOutcome::Created { index: LogIndex(log.index) }),
        "the lease ends before the command"
    );
    let index = log.index;
    assert_eq!(
        heard(&mut watch),
        [Ok(("a".into(), index, EventKind::Expire)), Ok(("a".into(), index, EventKind::Put))]
    );
    assert_eq!(log.get("b").unwrap().0, "2", "written again without the lease");
    assert_eq!(log.map.wake(), None);
    assert_eq!(log.apply(Command::KeepAlive(LeaseId(1))), Reply::LeaseUnknown);
    assert_eq!(log.apply(put("c", "", Expect::Any, Some(LeaseId(1)))), Reply::LeaseUnknown);
    assert_eq!(log.get("c"), None);
}

fn put_for(key: &str, seconds: u64, expect: Expect) -> Command {
    Command::PutFor { key: key.into(), value: text("v"), expect, ttl: Duration::from_secs(seconds) }
}

#[test]
fn a_key_that_vanishes_by_itself_has_one_lease_however_often_it_is_written() {
    let mut log = Log::new();
    for second in 100..110 {
        log.apply_at(put_for("a", 60, Expect::Any), second);
        log.apply_at(put_for("b", 5, Expect::Any), second);
        assert_eq!(log.map.leases.len(), 2);
    }
    let conflict = log.apply_at(put_for("a", 1, Expect::Absent), 110);
    assert!(matches!(conflict, Reply::Put(PutOutcome::Conflict { .. })));
    assert_eq!(log.map.leases.len(), 2, "a write that did not take place has none");
    let mut copy = log.restored();
    for log in [&mut log, &mut copy] {
        assert_eq!(log.map.wake(), Some(seconds(114)), "the last write counts");
        log.pass(114);
        assert_eq!((log.get("b"), log.map.wake()), (None, Some(seconds(169))));
        log.apply_at(put_for("c", 5, Expect::Any), 115);
        log.apply_at(Command::Delete { key: "c".into(), expect: Expect::Any }, 115);
        assert_eq!(log.map.leases.len(), 1, "a deleted key has none");
        log.apply_at(put("a", "for good", Expect::Any, None), 116);
        assert_eq!((log.map.leases.len(), log.map.wake()), (0, None));
    }
}

#[test]
fn nobody_else_may_use_the_lease_of_a_key() {
    let mut log = Log::new();
    log.apply(put_for("a", 60, Expect::Any));
    for mut log in [log.restored(), log] {
        let own = LeaseId(1);
        assert_eq!(log.apply(Command::KeepAlive(own)), Reply::LeaseUnknown);
        assert_eq!(log.apply(Command::Revoke(own)), Reply::LeaseUnknown);
        assert_eq!(log.apply(put("b", "", Expect::Any, Some(own))), Reply::LeaseUnknown);
        assert_eq!((log.keys("", None, 9), log.map.wake()), (vec!["a".to_owned()], Some(seconds(61))));
    }
}

#[test]
fn where_there_are_as_many_leases_as_may_be_a_key_that_has_one_is_still_written() {
    let mut log = Log::new();
    for _ in 1..LEASE_LIMIT {
        log.apply_at(Command::Grant { ttl: Duration::from_secs(60) }, 1);
    }
    for _ in 0..2 {
        let written = log.apply_at(put_for("a", 60, Expect::Any), 1);
        assert!(matches!(written, Reply::Put(_)), "{written:?}");
        assert_eq!(log.apply_at(put_for("b", 60, Expect::Any), 1), Reply::LeaseLimit);
    }
    assert_eq!(log.keys("", None, 9), ["a"]);
}

impl Log {
    fn apply_uncounted(&mut self, command: Command) -> Reply {
        let mut bytes = BytesMut::new();
        encode(&Extension::Uncounted(command), Form::Compact, &mut bytes).unwrap();
        assert_eq!(Map::admit(&bytes), Ok(()));
        self.index += 1;
        let at = Applied { index: LogIndex(self.index), time: seconds(1), session: None };
        self.map.apply_encoded(at, &bytes).expect("it is readable")
    }

    /// Writes a key with a marked lease.
    fn put_marked(&mut self, key: &str, date: &str) -> LeaseId {
        let Reply::Granted(lease) = self.apply_at(Command::Grant { ttl: Duration::from_secs(9_999) }, 1)
        else {
            panic!("no lease");
        };
        self.apply_at(put(key, "", Expect::Any, Some(lease)), 1);
        self.apply_at(put(&lease.expiry_key(), date, Expect::Any, Some(lease)), 1);
        lease
    }
}

#[test]
#[ignore = "slow"]
fn times_to_live_do_not_count_for_an_uncounted_command() {
    let (mut log, grant) = (Log::new(), || Command::Grant { ttl: Duration::from_secs(60) });
    for number in 0..LEASE_LIMIT {
        log.apply_at(put_for(&number.to_string(), 60, Expect::Any), 1);
    }
    assert_eq!(log.apply_at(grant(), 1), Reply::LeaseLimit, "as in earlier versions");
    assert!(matches!(log.apply_uncounted(put_for("a", 60, Expect::Any)), Reply::Put(_)));
    assert!(matches!(log.apply_uncounted(grant()), Reply::Granted(_)));
    for mut log in [log.restored(), log] {
        assert_eq!((log.map.leases.granted(), log.map.leases.expiring()), (1, LEASE_LIMIT + 1));
        log.pass(61);
        assert_eq!((log.map.leases.len(), log.map.leases.expiring()), (0, 0));
        assert!(log.keys("", None, 9).is_empty());
    }
}

#[test]
fn a_marked_lease_is_spent_without_keys_or_at_its_date() {
    let mut log = Log::new();
    let (replaced, dated) = (log.put_marked("z", ""), log.put_marked("a", "5000"));
    log.put_marked("kept", "");
    log.put("z", "for good");
    for mut log in [log.restored(), log] {
        let leases = &log.map.leases;
        assert_eq!(leases.unused().collect::<Vec<_>>(), [replaced]);
        assert_eq!((leases.overdue(4_999).next(), leases.overdue(5_000).next()), (None, Some(dated)));
        assert_eq!((leases.granted(), leases.expiring()), (0, 2));
        log.apply(Command::Revoke(dated));
        log.apply_uncounted(put_for("b", 60, Expect::Any));
        assert_eq!((log.map.leases.len(), log.map.leases.overdue(u64::MAX).count()), (2, 0));
        assert_eq!(log.keys("", None, 9), ["b", "kept", "z"]);
    }
}

#[test]
fn a_key_that_no_handle_would_have_let_through_does_not_keep_the_map_from_coming_back() {
    let mut log = Log::new();
    let key = "k".repeat(2 * KEY_LIMIT);
    log.put(&key, "1");
    assert_eq!(log.restored().get(&key), log.get(&key));
}

#[test]
fn a_revoked_lease_takes_its_keys_along() {
    let mut log = Log::new();
    log.apply(Command::Grant { ttl: Duration::from_secs(1000) });
    for key in ["b", "a", "kept"] {
        log.apply(put(key, "", Expect::Any, Some(LeaseId(1))));
    }
    log.apply(Command::Delete { key: "kept".into(), expect: Expect::Any });
    log.put("kept", "by nobody's lease");
    let mut watch = log.map.watches.watch("", None).unwrap();
    assert_eq!(log.apply(Command::Revoke(LeaseId(1))), Reply::Done);
    let index = log.index;
    assert_eq!(
        heard(&mut watch),
        [Ok(("a".into(), index, EventKind::Expire)), Ok(("b".into(), index, EventKind::Expire))]
    );
    assert_eq!(log.keys("", None, 9), ["kept"]);
    assert_eq!(log.apply(Command::Revoke(LeaseId(1))), Reply::LeaseUnknown);
}

#[test]
fn a_snapshot_holds_rows_indexes_and_leases_and_stays_as_it_was() {
    let mut log = Log::new();
    for key in 0..1000 {
        log.put(&format!("k{key:04}"), &key.to_string());
    }
    let lease = LeaseId(log.index + 1);
    log.apply_at(Command::Grant { ttl: Duration::from_secs(60) }, 2000);
    log.apply_at(put("leased", "x", Expect::Any, Some(lease)), 2000);
    let frozen = log.map.snapshot();
    log.apply_at(put("k0000", "changed after", Expect::Any, None), 2001);
    let mut bytes = Vec::new();
    frozen.write_to(&mut bytes).unwrap();
    let mut copy = Log { map: Map::restore(&mut &bytes[..]).unwrap(), index: log.index };
    assert_eq!(copy.get("k0000"), Some(("0".into(), 1)));
    copy.apply_at(put("k0000", "changed after", Expect::Any, None), 2001);
    log.index = copy.index;
    assert_eq!(copy.map.wake(), Some(seconds(2060)));
    for log in [&mut log, &mut copy] {
        log.pass(2060);
        assert_eq!(log.get("leased"), None);
    }
    let (all, copied) = (log.restored(), copy.restored());
    let rows = |log: &Log| {
        let pair = |row: &MapRow| (row.key().to_owned(), row.value().to_vec());
        log.map.rows.iter().map(pair).collect::<Vec<_>>()
    };
    assert_eq!(rows(&all), rows(&copied));
    assert_eq!(all.map.len(), 1000);
}

#[test]
fn a_watch_cannot_begin_before_what_a_snapshot_has_taken_in_whatever_that_was() {
    let steps: [fn(&mut Log); 6] = [
        |log| drop(log.put("a", "1")),
        |log| drop(log.apply(Command::Delete { key: "lock".into(), expect: Expect::Any })),
        |log| drop(log.apply(Command::Revoke(LeaseId(1)))),
        // A put as it comes from the log.
        |log| {
            log.index += 1;
            let (mut encoded, at) = (BytesMut::new(), LogIndex(log.index));
            encode(&put("a", "2", Expect::Any, None), Form::Compact, &mut encoded).unwrap();
            let at = Applied { index: at, time: seconds(log.index), session: None };
            assert!(log.map.apply_encoded(at, &encoded).is_some());
        },
        // The lease of a lock runs out, and nothing else happens.
        |log| log.pass(100),
        |log| drop(log.apply_at(Command::KeepAlive(LeaseId(0)), 100)),
    ];
    for (number, step) in steps.into_iter().enumerate() {
        let mut log = Log::new();
        log.apply(Command::Grant { ttl: Duration::from_secs(10) });
        log.apply(put("lock", "mine", Expect::Any, Some(LeaseId(1))));
        step(&mut log);
        let mut watches = log.restored().map.watches;
        let oldest = LogIndex(log.index + 1);
        let refused = watches.watch("", Some(LogIndex(log.index))).err();
        assert_eq!(refused, Some(KvError::not_executed(KvCause::Compacted { oldest })), "step {number}");
        assert!(watches.watch("", Some(oldest)).is_ok(), "step {number}");
    }
}

#[test]
fn damaged_snapshots_are_refused_without_taking_memory() {
    let mut log = Log::new();
    log.put("a", "1");
    let mut bytes = Vec::new();
    log.map.snapshot().write_to(&mut bytes).unwrap();
    for length in 0..bytes.len() {
        assert!(Map::restore(&mut &bytes[..length]).is_err(), "cut at {length}");
    }
    let value_length = bytes.len() - 1 - 4;
    bytes[value_length..value_length + 4].copy_from_slice(&0x3FFF_FFFF_u32.to_le_bytes());
    assert!(Map::restore(&mut &bytes[..]).is_err(), "a gigabyte is claimed");
}

#[test]
fn a_watch_begins_at_an_index_and_misses_nothing() {
    let mut log = Log::new();
    for key in ["a/1", "b", "a/2"] {
        log.put(key, "v");
    }
    let mut from_two = log.map.watches.watch("a/", Some(LogIndex(2))).unwrap();
    let mut from_start = log.map.watches.watch("", Some(LogIndex(0))).unwrap();
    let mut from_later = log.map.watches.watch("a/", Some(LogIndex(5))).unwrap();
    let mut from_now = log.map.watches.watch("a/", None).unwrap();
    log.put("a/4", "v");
    log.apply(Command::Delete { key: "a/4".into(), expect: Expect::Any });
    let put = |key: &str, index| Ok((key.to_owned(), index, EventKind::Put));
    let deleted = Ok(("a/4".to_owned(), 5, EventKind::Delete));
    assert_eq!(heard(&mut from_two), [put("a/2", 3), put("a/4", 4), deleted.clone()]);
    assert_eq!(heard(&mut from_start).len(), 5);
    assert_eq!(heard(&mut from_later), std::slice::from_ref(&deleted));
    assert_eq!(heard(&mut from_now), [put("a/4", 4), deleted]);
}

#[test]
fn forgotten_history_is_refused_with_the_oldest_index() {
    let limits = WatchLimits { events: 4, bytes: 1 << 20 };
    let mut log = Log { map: Map::with_limits(limits), index: 0 };
    let pair = |key: &str| Operation::Put { key: key.into(), value: text("v"), lease: None };
    log.apply(Command::Txn(Txn { then: vec![pair("a"), pair("b")], ..Txn::default() }));
    for key in ["c", "d", "e"] {
        log.put(key, "v");
    }
    // Five events of which four fit: both events of the transaction go together.
    let error = log.map.watches.watch("", Some(LogIndex(1))).unwrap_err();
    assert_eq!(error, KvError::not_executed(KvCause::Compacted { oldest: LogIndex(2) }));
    assert_eq!(heard(&mut log.map.watches.watch("", Some(LogIndex(2))).unwrap()).len(), 3);
    let restored = log.restored();
    let mut map = restored.map;
    let error = map.watches.watch("", Some(LogIndex(4))).unwrap_err();
    assert_eq!(error, KvError::not_executed(KvCause::Compacted { oldest: LogIndex(5) }));
    assert!(map.watches.watch("", Some(LogIndex(5))).is_ok());
}

#[test]
fn a_slow_watch_ends_after_whole_indexes_and_holds_no_more() {
    let limits = WatchLimits { events: 2, bytes: 1 << 20 };
    let mut log = Log { map: Map::with_limits(limits), index: 0 };
    let mut slow = log.map.watches.watch("", None).unwrap();
    let mut other = log.map.watches.watch("z", None).unwrap();
    for key in ["a", "b", "c"] {
        log.put(key, "v");
    }
    let pair = |key: &str| Operation::Put { key: key.into(), value: text("v"), lease: None };
    log.apply(Command::Txn(Txn { then: vec![pair("d"), pair("e")], ..Txn::default() }));
    log.put("f", "v");
    let put = |key: &str, index| Ok((key.to_owned(), index, EventKind::Put));
    let end = Err(KvError::not_executed(KvCause::Slow { last: LogIndex(3) }));
    assert_eq!(heard(&mut slow), [put("a", 1), put("b", 2), put("c", 3), end]);
    assert_eq!(slow.next().now_or_never(), Some(None), "the end is said once");
    assert_eq!(heard(&mut other), [], "whoever is not concerned goes on");
    log.put("z", "v");
    assert_eq!(heard(&mut other), [put("z", 6)]);
}

#[test]
fn what_runs_out_with_a_command_is_told_with_it() {
    let limits = WatchLimits { events: 2, bytes: 1 << 20 };
    let mut log = Log { map: Map::with_limits(limits), index: 0 };
    log.apply(put_for("brief", 2, Expect::Any));
    let mut slow = log.map.watches.watch("", None).unwrap();
    for key in ["a", "b", "c"] {
        log.apply_at(put(key, "v", Expect::Any, None), 1);
    }
    // Two changes, where there is room for one more: whoever goes on after index 4 is to hear both, once.
    log.apply_at(put("d", "v", Expect::Any, None), 60);
    let put = |key: &str, index| Ok((key.to_owned(), index, EventKind::Put));
    let end = Err(KvError::not_executed(KvCause::Slow { last: LogIndex(4) }));
    assert_eq!(heard(&mut slow), [put("a", 2), put("b", 3), put("c", 4), end]);
    let mut next = log.map.watches.watch("", Some(LogIndex(5))).unwrap();
    assert_eq!(heard(&mut next), [Ok(("brief".into(), 5, EventKind::Expire)), put("d", 5)]);
}

#[test]
fn a_lease_takes_a_limited_number_of_keys_and_tells_of_all_their_ends() {
    let mut log = Log::new();
    let Reply::Granted(lease) = log.apply(Command::Grant { ttl: Duration::from_secs(60) }) else {
        panic!("it is granted")
    };
    let write =
        |key: usize| Operation::Put { key: format!("{key:05}"), value: text("v"), lease: Some(lease) };
    let txn = |keys: &[usize]| {
        Command::Txn(Txn { then: keys.iter().copied().map(write).collect(), ..Txn::default() })
    };
    for key in 0..LEASE_KEYS - 1 {
        log.apply_at(txn(&[key]), 1);
    }
    assert_eq!(log.apply_at(txn(&[LEASE_KEYS, LEASE_KEYS + 1]), 1), Reply::LeaseFull);
    assert_eq!(log.map.len(), LEASE_KEYS - 1, "none of the two");
    let taken = log.apply_at(txn(&[0, LEASE_KEYS, LEASE_KEYS]), 1);
    assert!(matches!(taken, Reply::Txn(_)), "one more, and one that it has: {taken:?}");
    assert_eq!(log.apply_at(put("another", "v", Expect::Any, Some(lease)), 1), Reply::LeaseFull);
    let present = log.apply_at(put("00000", "w", Expect::Any, Some(lease)), 1);
    assert!(matches!(present, Reply::Put(PutOutcome::Replaced { .. })), "{present:?}");
    let mut watch = log.map.watches.watch("", None).unwrap();
    log.pass(100);
    assert_eq!((log.map.len(), heard(&mut watch).len()), (0, LEASE_KEYS));
}

#[test]
fn watchers_are_told_when_the_state_leaps_and_when_it_goes() {
    let mut ahead = Log::new();
    for key in ["a", "b", "c"] {
        ahead.put(key, "v");
    }
    let mut behind = Log::new();
    behind.put("a", "v");
    let mut watch = behind.map.watches.watch("", Some(LogIndex(1))).unwrap();
    let mut map = ahead.restored().map;
    map.adopt(&mut behind.map);
    let end = Err(KvError::not_executed(KvCause::Compacted { oldest: LogIndex(4) }));
    assert_eq!(heard(&mut watch), [Ok(("a".into(), 1, EventKind::Put)), end]);
    let mut watch = map.watches.watch("", None).unwrap();
    drop(map);
    assert_eq!(heard(&mut watch), [Err(KvError::not_executed(KvCause::Stopped))]);
}

#[test]
fn bad_keys_and_large_values_are_refused_before_they_cost_anything() {
    let limits = KvLimits { value_bytes: 10, txn_steps: 2 };
    let cause = |result: Result<(), KvError>| result.unwrap_err().cause;
    assert_eq!(cause(limits.check_key("")), KvCause::BadKey(BadKey::Empty));
    assert_eq!(cause(limits.check_key(&"k".repeat(1025))), KvCause::BadKey(BadKey::TooLong { size: 1025 }));
    assert_eq!(limits.check_key(&"k".repeat(1024)), Ok(()));
    for key in ["a\nb", "\u{0}", "\u{85}"] {
        assert_eq!(cause(limits.check_key(key)), KvCause::BadKey(BadKey::ControlCharacter));
    }
    let large =
        Put { key: "k".into(), value: Bytes::from_static(&[0; 11]), expect: Expect::Any, lease: None };
    assert_eq!(cause(limits.check(&Command::Put(large))), KvCause::TooLarge { size: 11, limit: 10 });
    let get = || Operation::Get { key: "k".into() };
    let txn = |then| Command::Txn(Txn { then, ..Txn::default() });
    assert_eq!(
        cause(limits.check(&txn(vec![get(), get(), get()]))),
        KvCause::TooManySteps { steps: 3, limit: 2 }
    );
    let put = Operation::Put { key: "kk".into(), value: Bytes::from_static(&[0; 9]), lease: None };
    assert_eq!(cause(limits.check(&txn(vec![put]))), KvCause::TooLarge { size: 11, limit: 10 });
}

#[test]
fn a_command_that_was_checked_by_no_handle_is_admitted_only_if_it_keeps_the_rules() {
    let admit = |command: &Command| {
        let mut encoded = BytesMut::new();
        encode(command, Form::Compact, &mut encoded).unwrap();
        Map::admit(&encoded)
    };
    let long = "k".repeat(2_048);
    let txn = |key: &str| Txn { then: vec![Operation::Delete { key: key.into() }], ..Txn::default() };
    let forbidden = [
        put(&long, "v", Expect::Any, None),
        put(&long, "v", Expect::Absent, None),
        put("a\nb", "v", Expect::Any, None),
        Command::Delete { key: String::new(), expect: Expect::Any },
        Command::Txn(txn(&long)),
        put_for(&long, 1, Expect::Any),
        put_for("k", 0, Expect::Any),
        Command::Grant { ttl: Duration::ZERO },
    ];
    for command in forbidden {
        assert!(matches!(admit(&command), Err(Objection::Forbidden(_))), "{command:?}");
    }
    let allowed = [
        put("k", "v", Expect::Any, None),
        put("k", "v", Expect::Absent, None),
        Command::Txn(txn("k")),
        put_for("k", 1, Expect::Any),
        Command::Revoke(LeaseId(1)),
    ];
    for command in allowed {
        assert_eq!(admit(&command), Ok(()), "{command:?}");
    }
    assert_eq!(Map::admit(b"\xa4Wipe"), Err(Objection::Unreadable));
}

#[test]
fn clients_do_not_write_the_list_of_groups() {
    let admit = |command: &Command| {
        let mut encoded = BytesMut::new();
        encode(command, Form::Compact, &mut encoded).unwrap();
        Map::admit_of_client(&encoded)
    };
    let ended = "synod/groups/ended/node-1/kv";
    let operation = |key: &str| Operation::Put { key: key.into(), value: Bytes::new(), lease: None };
    let txn = |then, otherwise| Command::Txn(Txn { then, otherwise, ..Txn::default() });
    for command in [
        put(ended, "v", Expect::Any, None),
        put(ended, "v", Expect::Absent, None),
        put_for(ended, 1, Expect::Any),
        Command::Delete { key: ended.into(), expect: Expect::Any },
        txn(vec![operation("k"), operation(ended)], Vec::new()),
        txn(Vec::new(), vec![Operation::Delete { key: ended.into() }]),
    ] {
        assert!(matches!(admit(&command), Err(Objection::Forbidden(_))), "{command:?}");
    }
    let read = Operation::Get { key: ended.into() };
    for command in [put("k", "v", Expect::Any, None), txn(vec![operation("synod/k"), read], Vec::new())] {
        assert_eq!(admit(&command), Ok(()), "{command:?}");
    }
}

#[test]
fn watches_end_when_nothing_is_applied_any_more_and_none_begins() {
    let mut map = Map::new();
    let mut watch = map.watches.watch("", None).unwrap();
    assert!(watch.next().now_or_never().is_none());
    map.stopped();
    let end = watch.next().now_or_never().flatten().expect("it ended").unwrap_err();
    assert_eq!(end.cause, KvCause::Stopped);
    assert_eq!(watch.next().now_or_never(), Some(None));
    assert_eq!(map.watches.watch("", None).unwrap_err().cause, KvCause::Stopped);
}

#[test]
fn several_keys_are_read_with_what_is_left_of_their_leases() {
    let mut log = Log::new();
    log.put("a", "1");
    let ttl = Duration::from_secs(60);
    log.apply(Command::PutFor { key: "b".into(), value: "2".into(), expect: Expect::Any, ttl });
    log.apply(Command::Grant { ttl });
    log.apply(put("c", "3", Expect::Any, Some(LeaseId(3))));
    log.put("synod/members/a", "");
    let lease = |id, is_granted, left| {
        Some(LeaseState { id: LeaseId(id), is_granted, keys: 1, ttl, left: Duration::from_secs(left) })
    };
    let keys = ["a", "b", "c", "d"].map(str::to_owned).to_vec();
    let Answer::Several(found) = log.map.query(Query::Several(keys)) else { panic!("it was of several") };
    let leases: Vec<_> = found.iter().map(|found| found.as_ref().map(|found| found.lease)).collect();
    assert_eq!(leases, [Some(None), Some(lease(2, false, 57)), Some(lease(3, true, 58)), None]);
    assert_eq!(found[2].as_ref().map(|found| (&*found.value, found.index)), Some((&b"3"[..], LogIndex(4))));
    assert_eq!(log.map.query(Query::Count), Answer::Count(3), "but for the system's own");
}
