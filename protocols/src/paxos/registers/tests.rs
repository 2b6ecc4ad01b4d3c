//! A proposer alone, whose acceptors are the test.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::paxos::ballot::Ballot;
use crate::paxos::registers::members::Members;
use crate::paxos::registers::{
    Change, Command, Condition, Config, Message, Refusal, Registers, Reply, Request,
};
use crate::protocol::{Effect, Input, KeyWork, Outbox, Protocol, Recovered};
use crate::types::{NodeId, SessionId, StoreId, Timestamp, Token};

const KEY: Bytes = Bytes::from_static(b"key");

struct Proposer {
    machine: Registers,
    out: Outbox<Registers>,
    now: Timestamp,
}

impl Proposer {
    /// One that is no member itself, and has found its disk empty.
    fn start(seed: u64) -> Self {
        let members: BTreeSet<_> = [1, 2, 3].map(NodeId).into();
        let config = Config::lan(NodeId(9), members, StoreId(9));
        let machine = Registers::restore(config, seed, Recovered::default());
        let mut it = Self { machine, out: Outbox::default(), now: Timestamp::ZERO };
        let asked = it.hear(Input::Timeout);
        let request = asked.iter().find_map(|effect| match effect {
            Effect::Keys(KeyWork::Get { request, .. }) => Some(*request),
            _ => None,
        });
        it.hear(Input::Fetched { request: request.expect("it reads who the members are"), record: None });
        it
    }

    fn hear(&mut self, input: Input<Registers>) -> Vec<Effect<Registers>> {
        self.machine.handle(self.now, input, &mut self.out);
        self.out.take()
    }

    fn ask(&mut self, token: u64, condition: Condition, value: &'static str) -> Vec<Effect<Registers>> {
        let change = Change { condition, value: Some(value.into()) };
        self.hear(Input::Command { token: Token(token), command: Command::Change { key: KEY, change } })
    }

    fn tell(&mut self, from: u64, message: Message) -> Vec<Effect<Registers>> {
        self.hear(Input::Message { from: NodeId(from), session: SessionId(1), message })
    }

    /// Lets time pass until the proposer has asked for promises again.
    fn prepare_again(&mut self) -> Ballot {
        loop {
            self.now = self.machine.next_deadline().expect("something is to be done").max(self.now);
            let effects = self.hear(Input::Timeout);
            if let Some(ballot) = prepared(&effects) {
                return ballot;
            }
        }
    }
}

fn asked(effects: &[Effect<Registers>]) -> impl Iterator<Item = &Request> {
    effects.iter().filter_map(|effect| match effect {
        Effect::Send { message: Message::Ask { key, request, .. }, .. } if *key == KEY => Some(request),
        _ => None,
    })
}

fn prepared(effects: &[Effect<Registers>]) -> Option<Ballot> {
    asked(effects)
        .find_map(|request| if let Request::Prepare(ballot) = request { Some(*ballot) } else { None })
}

fn promised(ballot: Ballot) -> Message {
    Message::Promised { key: KEY, ballot, accepted: None }
}

#[test]
fn a_proposer_that_has_restarted_uses_none_of_its_ballots_again() {
    let first = |seed| prepared(&Proposer::start(seed).ask(1, Condition::Always, "x")).expect("it prepares");
    assert_ne!(first(1), first(2));
}

#[test]
fn a_change_is_not_told_to_be_without_effect_while_a_minority_may_have_accepted_it() {
    let mut it = Proposer::start(1);
    let ballot = prepared(&it.ask(1, Condition::Absent, "x")).expect("it prepares");
    it.now = it.now.after(it.machine.config.patience / 2);
    it.ask(2, Condition::Value("x".into()), "y");
    it.tell(1, promised(ballot));
    let proposed = it.tell(2, promised(ballot));
    assert!(asked(&proposed).any(|request| matches!(request, Request::Accept { .. })));
    // Node 1 may have accepted both changes.
    for node in [2, 3] {
        it.tell(node, Message::Refused { key: KEY, ballot, promised: Ballot { round: 7, ..ballot } });
    }
    let ballot = it.prepare_again();
    // The first one is given up, and without it the second one has no effect.
    it.now = Timestamp::ZERO.after(it.machine.config.patience);
    it.hear(Input::Timeout);
    it.tell(2, promised(ballot));
    let proposed = it.tell(3, promised(ballot));
    assert!(asked(&proposed).any(|request| matches!(request, Request::Accept { .. })));
    assert!(!proposed.iter().any(|effect| matches!(effect, Effect::Reply { .. })), "{proposed:?}");
    it.tell(2, Message::Accepted { key: KEY, ballot });
    let told = it.tell(3, Message::Accepted { key: KEY, ballot });
    let is_void = |effect: &Effect<Registers>| matches!(effect, Effect::Reply { token: Token(2), reply: Reply::Holds(register), .. } if register.value.is_none());
    assert!(told.iter().any(is_void), "{told:?}");
}

/// Proposes a change that only node 1 accepts. Gives the effects once two nodes of a later epoch have promised without a value.
fn resumed_in(epoch: impl FnOnce(Members) -> Members) -> Vec<Effect<Registers>> {
    let mut it = Proposer::start(1);
    let ballot = prepared(&it.ask(1, Condition::Always, "x")).expect("it prepares");
    it.tell(1, promised(ballot));
    it.tell(2, promised(ballot));
    for node in [2, 3] {
        it.tell(node, Message::Refused { key: KEY, ballot, promised: Ballot { round: 7, ..ballot } });
    }
    let disks = || [1, 2, 3].map(|node| (NodeId(node), StoreId(node))).into();
    let second = Members::default().next(disks(), disks()).next(disks(), disks());
    let ballot = prepared(&it.tell(2, Message::Members(epoch(second)))).unwrap_or_else(|| it.prepare_again());
    it.tell(2, promised(ballot));
    it.tell(3, promised(ballot))
}

#[test]
fn a_change_is_not_made_again_if_the_tombstone_of_a_later_deletion_may_be_gone() {
    let is_refusal = |effect: &Effect<Registers>| {
        matches!(effect, Effect::Reply { token: Token(1), reply: Reply::Refused(Refusal::Overtaken), .. })
    };
    let writes =
        |request: &Request| matches!(request, Request::Accept { proposal, .. } if !proposal.value.is_mark());

    // Another proposer may have completed the change, and then deleted the key.
    let effects = resumed_in(|members| members.without_marks(2));
    assert!(effects.iter().any(is_refusal) && !asked(&effects).any(writes), "{effects:?}");

    let effects = resumed_in(|members| members);
    assert!(!effects.iter().any(is_refusal) && asked(&effects).any(writes), "{effects:?}");
}
