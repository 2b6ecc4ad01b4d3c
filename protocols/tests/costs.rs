//! Counts the cost of a committed entry in a group of three: messages, synced writes, records and copies sent. The counts are the same on
//! every machine, so an extra round, sync or copy fails here and not in a benchmark.
//!
//! Three machines are pumped on one thread, and time stands still: what is said beside the work itself, such as heartbeats, is not counted
//! because it must not be there.

use synod_protocols::raft::{Command, Config, Message, Raft, Record};
use synod_protocols::{Effect, LogWork};

use crate::pumped_group::{Group, Meter};

/// Entries in an append.
const MOST: usize = 1_000;

/// What all three nodes did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Costs {
    appends: usize,
    answers: usize,
    other_messages: usize,
    /// Entries in messages.
    carried: usize,
    /// Writes, each of which has to be synced unless a driver lets several share one.
    writes: usize,
    /// Entries in writes.
    written: usize,
    /// Cells in writes: terms, votes, configurations.
    cells: usize,
}

impl Meter for Costs {
    fn count(&mut self, effect: &Effect<Raft>) {
        match effect {
            Effect::Send { message: Message::Append { entries, .. }, .. } => {
                self.appends += 1;
                self.carried += entries.len();
            }
            Effect::Send { message: Message::AppendReply { .. }, .. } => self.answers += 1,
            Effect::Send { .. } => self.other_messages += 1,
            Effect::Persist { records, .. } => {
                self.writes += 1;
                let entries = records.iter().filter(|record| matches!(**record, Record::Entry(_))).count();
                self.written += entries;
                self.cells += records.len() - entries;
            }
            Effect::Truncate { .. } | Effect::Compact { .. } => self.writes += 1,
            Effect::Log(LogWork::Apply { .. }) | Effect::Reply { .. } | Effect::Emit { .. } => {}
            other => panic!("nothing else is asked for: {other:?}"),
        }
    }
}

/// A group that has warmed up, with the costs of `count` entries that were proposed at once.
fn after(count: usize) -> Group<Costs> {
    let mut group = Group::<Costs>::elected(|config| Config { max_append_entries: MOST, ..config });
    for _ in 0..3 {
        group.costs = Costs::default();
        group.commit(count);
    }
    group
}

/// One append to each follower and its answer; one write on each disk. That an entry is committed, followers hear with the next one.
#[test]
fn an_entry_costs_two_appends_two_answers_and_one_write_on_each_disk() {
    let expected = Costs { appends: 2, answers: 2, carried: 2, writes: 3, written: 3, ..Costs::default() };
    assert_eq!(after(1).costs, expected);
}

#[test]
fn entries_that_are_proposed_together_cost_as_many_messages_and_writes_as_one() {
    for count in [2, 64, MOST] {
        let together = Costs { appends: 2, answers: 2, writes: 3, ..Costs::default() };
        let expected = Costs { carried: 2 * count, written: 3 * count, ..together };
        assert_eq!(after(count).costs, expected, "{count} at once");
    }
}

/// However many entries wait, none of them travels twice, and each message carries as many as it may.
#[test]
fn a_backlog_is_cut_into_as_few_messages_as_hold_it() {
    let count = 4_000;
    let appends = 2 * count / MOST;
    let costs = after(count).costs;
    assert_eq!((costs.carried, costs.written), (2 * count, 3 * count));
    assert_eq!((costs.appends, costs.answers), (appends, appends));
    assert_eq!(costs.writes, 1 + appends, "one of the leader, one for each append of a follower");
    assert_eq!((costs.other_messages, costs.cells), (0, 0));
}

/// A read confirms that its leader leads with one round for all reads that wait, and writes nothing.
#[test]
fn reads_that_wait_together_share_one_round_and_no_write() {
    for count in [1, 64] {
        let mut group = after(1);
        group.costs = Costs::default();
        for _ in 0..count {
            group.command(Command::Read);
        }
        group.settle();
        // Two heartbeats and their answers.
        assert_eq!(group.costs, Costs { other_messages: 4, ..Costs::default() }, "{count} at once");
    }
}
