//! Reliable delivery: many seeds under faults, and the rules that a seed might take long to meet.

mod study;

use std::time::Duration;

use bytes::Bytes;

use self::study::{Plan, Studied, Study};
use crate::delivery::channel::{Channel, ConsumerReport, Ready, Silence};
use crate::delivery::inbound_channel::{HandlingState, InboundChannel, ReceivedMessage};
use crate::delivery::{
    ChannelId, Command, Config, ConsumerId, ConsumerOptions, Delivery, Event, Message, Order, Position,
    ProducerOptions, Record, Refusal, Reply, Sequence, StreamId, Ticket,
};
use crate::protocol::{Effect, Input, Outbox, Protocol, Recovered};
use crate::sim::{FaultKind, Step, World, WorldConfig};
use crate::types::{NodeId, SessionId, StoreId, Timestamp, Token, WriteId};

fn plan(seed: u64, order: Order, durable: bool) -> Plan {
    let in_hand = if order == Order::Sequential && !seed.is_multiple_of(4) { 1 } else { 3 };
    let (producers, consumers) = match seed % 3 {
        0 => (vec![1], vec![2, 3]),
        1 => (vec![1, 2], vec![2, 3]),
        _ => (vec![1], vec![1, 2, 3]),
    };
    Plan { order, durable, in_hand, producers, consumers, mortal: durable || seed.is_multiple_of(2) }
}

/// Runs a seed for each way to deliver; gives what all came to together.
fn studies(seeds: std::ops::Range<u64>) -> Studied {
    let mut sum = Studied::default();
    for seed in seeds {
        for (order, durable) in
            [(Order::Sequential, false), (Order::Sequential, true), (Order::Jobs, false), (Order::Jobs, true)]
        {
            let studied = Study::new(seed, plan(seed, order, durable)).run();
            sum.accepted += studied.accepted;
            sum.handed += studied.handed;
            sum.again += studied.again;
            sum.confirmed += studied.confirmed;
            sum.resent += studied.resent;
            sum.reassigned += studied.reassigned;
            sum.faults.merge(&studied.faults);
            for (path, count) in studied.reached {
                *sum.reached.entry(path).or_default() += count;
            }
        }
    }
    sum
}

/// `SYNOD_DELIVERY_SEEDS=A..B` runs others.
fn seeds() -> std::ops::Range<u64> {
    let given = std::env::var("SYNOD_DELIVERY_SEEDS").ok();
    let ends = given.as_deref().and_then(|given| given.split_once(".."));
    ends.map_or(0..8, |(first, end)| first.parse().expect("a number")..end.parse().expect("a number"))
}

#[test]
#[ignore = "slow"]
fn every_accepted_message_is_confirmed_whatever_strikes() {
    let sum = studies(seeds());
    println!("{sum:?}");
    assert!(sum.accepted > 8_000 && sum.handed >= sum.accepted, "{sum:?}");
    assert!(sum.again > 100 && sum.resent > 100 && sum.reassigned > 20, "{sum:?}");
    for kind in [
        FaultKind::Crash,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::OneWayPartition,
        FaultKind::Loss,
    ] {
        assert!(sum.faults.count(kind).injected > 0, "{kind} never struck");
    }
    for path in [
        "a message that had come before",
        "a message after a gap",
        "a message that was confirmed before",
        "a message that the handler has",
        "a message for a consumer that has gone",
        "a channel that the producer has given up",
        "a consumer was silent for too long",
        "another consumer on the same node",
        "a consumer gives jobs back",
        "a producer was silent for too long",
    ] {
        assert!(sum.reached.contains_key(path), "never: {path}; {:?}", sum.reached);
    }
    assert!(!sum.reached.contains_key("a producer sends more than it may"), "all of them are honest");
}

/// One machine, its time and what it wanted done since the last look.
struct Bench {
    machine: Delivery,
    now: Timestamp,
    token: Token,
    written: WriteId,
}

const PEER: NodeId = NodeId(2);
const JOBS: ProducerOptions =
    ProducerOptions { order: Order::Jobs, durable: true, messages_max: 4, bytes_max: 100 };

impl Bench {
    fn new(recovered: Recovered<Record>) -> Self {
        Self::on(StoreId(1), recovered)
    }

    fn on(store: StoreId, recovered: Recovered<Record>) -> Self {
        let machine = Delivery::restore(Config { store, ..Config::lan(NodeId(1)) }, 9, recovered);
        Self { machine, now: Timestamp(1_000), token: Token::ZERO, written: WriteId::ZERO }
    }

    fn step(&mut self, input: Input<Delivery>) -> Vec<Effect<Delivery>> {
        let mut out = Outbox::default();
        out.turn_to(self.written);
        self.machine.handle(self.now, input, &mut out);
        self.written = out.last_write();
        out.take()
    }

    /// Asks, and has no disk yet for what is written.
    fn ask_alone(&mut self, command: Command) -> Vec<Effect<Delivery>> {
        self.token = self.token.next();
        self.step(Input::Command { token: self.token, command })
    }

    /// Asks, and lets become durable what is written.
    fn ask(&mut self, command: Command) -> Vec<Effect<Delivery>> {
        let mut effects = self.ask_alone(command);
        effects.extend(self.step(Input::Persisted(self.written)));
        effects
    }

    fn reply(&mut self, command: Command) -> Reply {
        let effects = self.ask(command);
        let reply = effects.iter().find_map(|effect| match effect {
            Effect::Reply { reply, .. } => Some(*reply),
            _ => None,
        });
        reply.expect("every command is answered at once here")
    }

    fn hear(&mut self, message: Message) -> Vec<Effect<Delivery>> {
        self.step(Input::Message { from: PEER, session: SessionId(1), message })
    }
}

fn send(text: &'static [u8]) -> Command {
    Command::Send(Bytes::from_static(text))
}

fn said(effects: &[Effect<Delivery>]) -> Vec<Message> {
    let said = effects.iter().filter_map(|effect| match effect {
        Effect::Send { message, .. } => Some(message.clone()),
        _ => None,
    });
    said.collect()
}

fn written(effects: &[Effect<Delivery>]) -> Vec<Record> {
    let records = effects.iter().filter_map(|effect| match effect {
        Effect::Persist { records, .. } => Some(records.clone().into_vec()),
        _ => None,
    });
    records.flatten().collect()
}

#[test]
fn a_durable_message_is_neither_accepted_nor_delivered_before_it_is_on_the_disk() {
    let mut bench = Bench::new(Recovered::default());
    bench.ask(Command::Produce(JOBS));
    bench.hear(Message::Ready { consumer: ConsumerId(7), messages: 8, bytes: 1_000, free: 0 });
    let effects = bench.ask_alone(send(b"one"));
    let write = effects.iter().find_map(|effect| match effect {
        Effect::Persist { id, .. } => Some(*id),
        _ => None,
    });
    let write = write.expect("it is written");
    assert!(write > WriteId::ZERO);
    let accepted = |effect: &Effect<Delivery>| match effect {
        Effect::Reply { after, reply: Reply::Accepted(Sequence(1)), .. } => *after == write,
        _ => false,
    };
    assert!(effects.iter().any(accepted) && said(&effects).is_empty(), "{effects:?}");
    assert!(said(&bench.step(Input::Timeout)).is_empty());
    let sent = said(&bench.step(Input::Persisted(write)));
    assert!(matches!(sent[..], [Message::Deliver { sequence: Sequence(1), .. }]), "{sent:?}");
}

#[test]
fn a_disk_that_was_repaired_gives_out_no_number_of_its_old_stream_again() {
    let settled = |store| Record::Settled {
        stream: StreamId(5),
        upto: Sequence(3),
        beyond: vec![(5, 5)],
        store,
        before: 0,
    };
    let left = |place| Record::Accepted { sequence: Sequence(place), payload: Bytes::from_static(b"left") };
    // Gives the stream, the numbers of what is delivered, the next one's number and place, and what is said of the stream on the disk.
    let on = |store, settled| {
        let log = (4..=6).map(left).collect();
        let mut bench = Bench::on(store, Recovered { cells: vec![settled], snapshot: None, log });
        let mut effects = bench.ask(Command::Produce(JOBS));
        effects.extend(bench.hear(Message::Ready {
            consumer: ConsumerId(7),
            messages: 8,
            bytes: 1_000,
            free: 0,
        }));
        let (mut stream, mut numbers) = (StreamId(0), Vec::new());
        for message in said(&effects) {
            if let Message::Deliver { stream: own, sequence, .. } = message {
                (stream, numbers) = (own, [numbers, vec![sequence.0]].concat());
            }
        }
        let next = bench.ask(send(b"next"));
        let number = next.iter().find_map(|effect| match effect {
            Effect::Reply { reply: Reply::Accepted(sequence), .. } => Some(sequence.0),
            _ => None,
        });
        (stream, numbers, number, written(&effects), written(&next))
    };
    let next = Record::Accepted { sequence: Sequence(7), payload: Bytes::from_static(b"next") };
    for store in [StoreId(1), StoreId(0)] {
        let same = on(StoreId(1), settled(store));
        assert_eq!(same, (StreamId(5), vec![4, 6], Some(7), vec![], vec![next.clone()]));
    }
    let (new, numbers, number, kept, next_kept) = on(StoreId(2), settled(StoreId(1)));
    assert_ne!(new, StreamId(5), "seven and more may have been said before the disk was damaged");
    assert_eq!((numbers, number), (vec![1, 2, 3], Some(4)), "from 1 on without gaps");
    assert_eq!(next_kept, std::slice::from_ref(&next), "its place in the log is the next one");
    let again = on(StoreId(2), kept[0].clone());
    assert_eq!(again, (new, vec![1, 2, 3], Some(4), vec![], vec![next]));
}

#[test]
fn what_is_confirmed_behind_a_stuck_message_takes_a_bounded_number_of_bytes_on_the_disk() {
    let mut bench = Bench::new(Recovered::default());
    bench.ask(Command::Produce(JOBS));
    let ready = Message::Ready { consumer: ConsumerId(7), messages: 1_000, bytes: 1_000, free: 0 };
    bench.hear(ready);
    let (mut channel, mut accepted) = (ChannelId(0), 0);
    for place in 1..20 {
        let effects = bench.ask(Command::Send(vec![0; 40].into()));
        if let Some(Message::Deliver { channel: own, .. }) = said(&effects).first() {
            channel = *own;
        }
        let is_accepted =
            |effect: &Effect<Delivery>| matches!(effect, Effect::Reply { reply: Reply::Accepted(_), .. });
        if !effects.iter().any(is_accepted) {
            break;
        }
        accepted += 1;
        let (received, confirmed) = (Position(place), Position(0));
        let beyond = if place > 1 { vec![(2, place)] } else { vec![] };
        bench.hear(Message::State {
            channel,
            received,
            confirmed,
            beyond,
            upto: Position(99),
            missing: false,
            back: Vec::new(),
            waiting: 0,
            free: 0,
        });
    }
    assert_eq!(accepted, 10, "four times as many bytes as may be unconfirmed");
}

#[test]
fn what_is_confirmed_beyond_a_gap_is_not_sent_again_after_a_restart() {
    let accepted = |sequence: u64| Record::Accepted {
        sequence: Sequence(sequence),
        payload: Bytes::from(vec![sequence as u8]),
    };
    let settled = Record::Settled {
        stream: StreamId(5),
        upto: Sequence(3),
        beyond: vec![(5, 6), (8, 8)],
        store: StoreId(1),
        before: 0,
    };
    let recovered = Recovered { cells: vec![settled], snapshot: None, log: (2..=9).map(accepted).collect() };
    let mut bench = Bench::on(StoreId(1), recovered.clone());
    let volatile = ProducerOptions { durable: false, ..JOBS };
    assert_eq!(bench.reply(Command::Produce(volatile)), Reply::Refused(Refusal::Durable));
    let reply = bench.reply(Command::Produce(JOBS));
    assert_eq!(reply, Reply::Producing { stream: StreamId(5), unconfirmed: 3, messages: 1, bytes: 97 });
    let effects = bench.hear(Message::Ready { consumer: ConsumerId(7), messages: 8, bytes: 1_000, free: 0 });
    let sequences = said(&effects).into_iter().filter_map(|message| match message {
        Message::Deliver { sequence, payload, .. } => Some((sequence.0, payload[0])),
        _ => None,
    });
    assert_eq!(sequences.collect::<Vec<_>>(), [(4, 4), (7, 7), (9, 9)]);
    assert_eq!(bench.reply(send(b"ten")), Reply::Accepted(Sequence(10)));
    assert_eq!(bench.reply(send(b"eleven")), Reply::Refused(Refusal::Full));
    assert_eq!(bench.reply(Command::Produce(JOBS)), Reply::Refused(Refusal::Taken));
}

#[test]
fn what_a_full_producer_finds_on_its_disk_is_offered_until_somebody_takes_it() {
    let settled = Record::Settled {
        stream: StreamId(5),
        upto: Sequence(0),
        beyond: vec![],
        store: StoreId(1),
        before: 0,
    };
    let accepted =
        |number| Record::Accepted { sequence: Sequence(number), payload: Bytes::from_static(b"left") };
    let log = (1..=JOBS.messages_max as u64).map(accepted).collect();
    let mut bench = Bench::new(Recovered { cells: vec![settled], snapshot: None, log });
    bench.step(Input::Reachable { peer: PEER, session: SessionId(1) });
    assert_eq!(said(&bench.ask(Command::Produce(JOBS))), [Message::Offer]);
    // It was lost, and nobody can send anything that would remind of it.
    for _ in 0..3 {
        bench.now = bench.machine.next_deadline().expect("it is offered again");
        assert_eq!(said(&bench.step(Input::Timeout)), [Message::Offer]);
    }
}

#[test]
fn room_is_refused_in_messages_bytes_and_on_the_disk() {
    let mut bench = Bench::new(Recovered::default());
    assert_eq!(bench.reply(send(b"none")), Reply::Refused(Refusal::Idle));
    bench.ask(Command::Produce(JOBS));
    assert_eq!(bench.reply(Command::Send(vec![0; 101].into())), Reply::Refused(Refusal::TooLarge));
    assert_eq!(bench.reply(Command::Send(vec![0; 60].into())), Reply::Accepted(Sequence(1)));
    assert_eq!(bench.reply(Command::Send(vec![0; 60].into())), Reply::Refused(Refusal::Full));
    bench.step(Input::Space { available: false });
    let effects = bench.ask(send(b"small"));
    let told = effects.iter().filter_map(|effect| match effect {
        Effect::Emit { event, .. } => Some(event),
        _ => None,
    });
    assert_eq!(
        told.collect::<Vec<_>>(),
        [&Event::Room { messages: 1, bytes: 5 }],
        "whether anybody waits or not"
    );
    assert_eq!(bench.reply(send(b"small")), Reply::Refused(Refusal::NoSpace));
    bench.step(Input::Space { available: true });
    assert_eq!(bench.reply(send(b"small")), Reply::Accepted(Sequence(2)));
    assert_eq!(
        bench.reply(Command::Await { sequence: Sequence(3), asker: 1 }),
        Reply::Refused(Refusal::Unknown)
    );
    bench.step(Input::WriteFailed);
    assert_eq!(bench.reply(send(b"small")), Reply::Refused(Refusal::Failed));
}

#[test]
fn a_consumer_that_claims_what_was_never_sent_confirms_nothing() {
    let mut bench = Bench::new(Recovered::default());
    bench.ask(Command::Produce(ProducerOptions { durable: false, ..JOBS }));
    bench.hear(Message::Ready { consumer: ConsumerId(7), messages: u32::MAX, bytes: u32::MAX, free: 0 });
    let effects = bench.ask(send(b"one"));
    let channel = said(&effects).into_iter().find_map(|message| match message {
        Message::Deliver { channel, .. } => Some(channel),
        _ => None,
    });
    let channel = channel.expect("there is room for it");
    let state = |received: u64, confirmed: u64, beyond: &[(u64, u64)]| Message::State {
        channel,
        received: Position(received),
        confirmed: Position(confirmed),
        beyond: beyond.to_vec(),
        upto: Position(u64::MAX),
        missing: true,
        back: Vec::new(),
        waiting: 0,
        free: 0,
    };
    for lie in [
        state(2, 2, &[]),
        state(0, 1, &[]),
        state(u64::MAX, u64::MAX, &[]),
        state(1, 0, &[(0, 1)]),
        state(1, 0, &[(1, 2)]),
        state(1, 0, &[(1, 1), (1, 1)]),
        state(1, 0, &[(1, 0)]),
    ] {
        bench.hear(lie.clone());
        assert_eq!(bench.machine.unconfirmed(), 1, "{lie:?}");
    }
    let other = Message::State {
        channel: ChannelId(channel.0 ^ 1),
        received: Position(1),
        confirmed: Position(1),
        beyond: Vec::new(),
        upto: Position(9),
        missing: false,
        back: Vec::new(),
        waiting: 0,
        free: 0,
    };
    let effects = bench.hear(other);
    assert_eq!(said(&effects), [Message::Closed { channel: ChannelId(channel.0 ^ 1) }]);
    assert_eq!(bench.machine.unconfirmed(), 1);
    bench.hear(state(1, 0, &[(1, 1)]));
    assert_eq!(bench.machine.unconfirmed(), 0);
}

#[test]
fn a_producer_that_sends_more_than_it_may_or_over_a_channel_that_it_gave_up_is_not_heard() {
    let mut bench = Bench::new(Recovered::default());
    let options = ConsumerOptions { ahead: 2, bytes: 100, in_hand: 1 };
    let Reply::Consuming(consumer) = bench.reply(Command::Consume(options)) else { panic!("it consumes") };
    let deliver = |channel: u64, position: u64| Message::Deliver {
        stream: StreamId(1),
        consumer,
        channel: ChannelId(channel),
        position: Position(position),
        sequence: Sequence(position),
        payload: Bytes::from_static(b"word"),
        attempts: 0,
        stays: false,
        settled: None,
    };
    let handed = |effects: &[Effect<Delivery>]| {
        let hands =
            effects.iter().filter(|effect| matches!(effect, Effect::Emit { event: Event::Hand { .. }, .. }));
        hands.count()
    };
    assert_eq!(handed(&bench.hear(deliver(1, 1))), 1);
    assert_eq!(handed(&bench.hear(deliver(1, 1))), 0, "once");
    bench.hear(deliver(1, 2));
    let effects = bench.hear(deliver(1, 3));
    assert_eq!(said(&effects), [], "beyond what it was granted");
    let asked = bench.hear(Message::Probe {
        stream: StreamId(1),
        consumer,
        channel: ChannelId(1),
        free: 0,
        settled: None,
    });
    let expected = Message::State {
        channel: ChannelId(1),
        received: Position(2),
        confirmed: Position(0),
        beyond: Vec::new(),
        upto: Position(2),
        missing: true,
        back: Vec::new(),
        waiting: 0,
        free: 0,
    };
    assert_eq!(said(&asked), [expected]);
    // Another channel of the same stream: what the handler has is not handed out again, and the channel before is late.
    assert_eq!(handed(&bench.hear(deliver(2, 1))), 0);
    assert_eq!(said(&bench.hear(deliver(1, 2))), [Message::Gone { channel: ChannelId(1) }]);
    bench.hear(deliver(2, u64::MAX));
    // Other people's tickets are not this consumer's.
    let gone = bench.hear(Message::Probe {
        stream: StreamId(1),
        consumer: ConsumerId(consumer.0 ^ 1),
        channel: ChannelId(3),
        free: 0,
        settled: None,
    });
    assert_eq!(said(&gone)[0], Message::Gone { channel: ChannelId(3) });
}

#[test]
fn a_consumer_keeps_no_more_bytes_than_it_granted_but_for_one_message_of_any_size() {
    let mut bench = Bench::new(Recovered::default());
    let options = ConsumerOptions { ahead: 64, bytes: 100, in_hand: 64 };
    let Reply::Consuming(consumer) = bench.reply(Command::Consume(options)) else { panic!("it consumes") };
    let (stream, channel) = (StreamId(1), ChannelId(1));
    // Gives the ticket of a message that is kept.
    let deliver = |bench: &mut Bench, place: u64, size: usize| {
        let (position, sequence, payload) = (Position(place), Sequence(place), vec![0; size].into());
        let effects = bench.hear(Message::Deliver {
            stream,
            consumer,
            channel,
            position,
            sequence,
            payload,
            attempts: 0,
            stays: false,
            settled: None,
        });
        effects.iter().find_map(|effect| match effect {
            Effect::Emit { event: Event::Hand { ticket, .. }, .. } => Some(*ticket),
            _ => None,
        })
    };
    let large = deliver(&mut bench, 1, 1_000).expect("nothing else is there");
    assert_eq!(deliver(&mut bench, 2, 1), None);
    bench.ask(Command::Confirm(large));
    deliver(&mut bench, 2, 60).expect("there is room");
    assert_eq!(deliver(&mut bench, 3, 41), None);
    let small = deliver(&mut bench, 3, 40).expect("there is room for so much");
    assert_eq!(deliver(&mut bench, 4, 1), None);
    // Behind one that is not confirmed it counts no longer either.
    bench.ask(Command::Confirm(small));
    deliver(&mut bench, 4, 40).expect("there is room again");
}

#[test]
fn what_was_given_back_is_handed_out_in_time_also_when_something_comes_just_before() {
    let mut bench = Bench::new(Recovered::default());
    let options = ConsumerOptions { ahead: 2, bytes: 100, in_hand: 1 };
    let Reply::Consuming(consumer) = bench.reply(Command::Consume(options)) else { panic!("it consumes") };
    let (stream, channel) = (StreamId(1), ChannelId(1));
    let payload = Bytes::from_static(b"word");
    let (position, sequence) = (Position(1), Sequence(1));
    let effects = bench.hear(Message::Deliver {
        stream,
        consumer,
        channel,
        position,
        sequence,
        payload,
        attempts: 0,
        stays: false,
        settled: None,
    });
    let ticket = effects.iter().find_map(|effect| match effect {
        Effect::Emit { event: Event::Hand { ticket, .. }, .. } => Some(*ticket),
        _ => None,
    });
    bench.ask(Command::Return(ticket.expect("it is handed out")));
    let due = bench.machine.next_deadline().expect("it is handed out again");
    bench.now = due.after(Duration::from_secs(3));
    bench.hear(Message::Probe { stream, consumer, channel, free: 0, settled: None });
    assert_eq!(bench.machine.next_deadline(), Some(due), "the timer has not rung");
    let again = bench.step(Input::Timeout);
    let handed = |effect: &Effect<Delivery>| {
        matches!(effect, Effect::Emit { event: Event::Hand { attempt: 1, .. }, .. })
    };
    assert!(again.iter().any(handed), "{again:?}");
    assert_eq!(bench.machine.next_deadline(), None);
}

/// A job as a producer of jobs sends it.
fn job(consumer: ConsumerId, place: u64) -> Message {
    Message::Deliver {
        stream: StreamId(1),
        consumer,
        channel: ChannelId(1),
        position: Position(place),
        sequence: Sequence(place),
        payload: Bytes::from_static(b"word"),
        attempts: 0,
        stays: false,
        settled: Some(Position(0)),
    }
}

fn handed(effects: &[Effect<Delivery>]) -> Vec<Ticket> {
    let hands = effects.iter().filter_map(|effect| match effect {
        Effect::Emit { event: Event::Hand { ticket, .. }, .. } => Some(*ticket),
        _ => None,
    });
    hands.collect()
}

#[test]
fn a_message_that_is_set_aside_stays_unconfirmed_and_holds_up_no_other() {
    let mut bench = Bench::new(Recovered::default());
    bench.ask(Command::Produce(ProducerOptions { order: Order::Sequential, ..JOBS }));
    let options = ConsumerOptions { ahead: 1, bytes: 100, in_hand: 1 };
    bench.ask(Command::Consume(options));
    let first = handed(&bench.ask(send(b"one")))[0];
    bench.ask(send(b"two"));
    let second = handed(&bench.ask(Command::SetAside(first)))[0];
    assert_eq!(second.sequence, Sequence(2));
    assert_eq!(handed(&bench.ask(Command::Confirm(second))), []);
    let mut again = Vec::new();
    for _ in 0..20 {
        bench.now = bench.now.after(Duration::from_millis(500));
        again.extend(handed(&bench.step(Input::Timeout)));
    }
    assert_eq!(again, [first]);
    bench.ask(Command::SetAside(first));
    bench.ask(Command::Retire);
    assert_eq!(handed(&bench.ask(Command::Consume(options)))[0].sequence, Sequence(1));
}

#[test]
fn a_job_that_is_given_back_goes_back_to_its_producer_and_holds_up_no_other() {
    let mut bench = Bench::new(Recovered::default());
    let options = ConsumerOptions { ahead: 64, bytes: 100, in_hand: 1 };
    let Reply::Consuming(consumer) = bench.reply(Command::Consume(options)) else { panic!("it consumes") };
    let first = handed(&bench.hear(job(consumer, 1)))[0];
    bench.hear(job(consumer, 2));
    let effects = bench.ask(Command::Return(first));
    assert_eq!(handed(&effects)[0].sequence, Sequence(2), "the next one has its turn");
    let told = said(&effects).into_iter().find_map(|message| match message {
        Message::State { confirmed, beyond, back, .. } => Some((confirmed, beyond, back)),
        _ => None,
    });
    assert_eq!(told, Some((Position(0), vec![], vec![(1, 1)])));
    // Its place is kept until the producer is known to have it back.
    let second = handed(&effects)[0];
    let confirmed = |effects: &[Effect<Delivery>]| {
        said(effects).into_iter().find_map(|message| match message {
            Message::State { confirmed, .. } => Some(confirmed),
            _ => None,
        })
    };
    assert_eq!(confirmed(&bench.ask(Command::Confirm(second))), Some(Position(0)));
    let Message::Deliver { stream, channel, payload, .. } = job(consumer, 3) else { unreachable!() };
    let (position, sequence, settled) = (Position(3), Sequence(1), Some(Position(2)));
    let again = Message::Deliver {
        stream,
        consumer,
        channel,
        position,
        sequence,
        payload,
        attempts: 1,
        stays: false,
        settled,
    };
    let effects = bench.hear(again);
    assert_eq!(handed(&effects), [first], "nobody else was there");
    assert_eq!(confirmed(&bench.ask(Command::Confirm(first))), Some(Position(3)));
}

#[test]
fn what_waits_of_a_producer_that_is_out_of_reach_is_not_begun() {
    let mut bench = Bench::new(Recovered::default());
    let options = ConsumerOptions { ahead: 64, bytes: 100, in_hand: 1 };
    let Reply::Consuming(consumer) = bench.reply(Command::Consume(options)) else { panic!("it consumes") };
    let first = handed(&bench.hear(job(consumer, 1)))[0];
    bench.hear(job(consumer, 2));
    let patience = Config::lan(NodeId(1)).patience;
    bench.now = bench.now.after(patience - Duration::from_millis(1));
    assert_eq!(handed(&bench.ask(Command::Confirm(first))), [], "somebody else is about to have it");
    // It was a short while, or the producer would not speak of this channel.
    bench.hear(Message::Probe {
        stream: StreamId(1),
        consumer,
        channel: ChannelId(1),
        free: 0,
        settled: None,
    });
    assert_eq!(handed(&bench.step(Input::Timeout)).len(), 1);
}

#[test]
fn who_gives_up_waiting_for_a_confirmation_makes_room_for_others() {
    let mut bench = Bench::new(Recovered::default());
    bench.ask(Command::Produce(JOBS));
    let Reply::Accepted(sequence) = bench.reply(send(b"one")) else { panic!("there is room") };
    for asker in 0..70_000 {
        assert!(bench.ask(Command::Await { sequence, asker }).is_empty(), "it is not confirmed");
        let effects = bench.ask(Command::Forgo { sequence, asker });
        let answered = effects.iter().filter(|effect| matches!(effect, Effect::Reply { .. })).count();
        assert_eq!(answered, 2, "the question has its answer");
    }
}

#[test]
fn after_a_failed_write_it_refuses_at_once_and_takes_no_messages() {
    let mut bench = Bench::new(Recovered::default());
    bench.step(Input::Reachable { peer: PEER, session: SessionId(1) });
    let options = ConsumerOptions { ahead: 1, bytes: 100, in_hand: 1 };
    let Reply::Consuming(consumer) = bench.reply(Command::Consume(options)) else { panic!("it consumes") };
    bench.ask(Command::Produce(JOBS));
    assert_eq!(said(&bench.step(Input::WriteFailed)), [Message::Leave { consumer }]);
    for command in [send(b"one"), Command::Consume(options), Command::Produce(JOBS)] {
        let effects = bench.ask(command);
        let refused = |effect: &Effect<Delivery>| {
            let reply = Reply::Refused(Refusal::Failed);
            matches!(effect, Effect::Reply { after: WriteId::ZERO, reply: said, .. } if *said == reply)
        };
        assert!(effects.iter().any(refused), "{effects:?}");
    }
}

#[test]
fn jobs_go_round_a_worker_that_is_busy_with_another_producer() {
    // Two produce, two work, one job at a time. One job takes a minute, and all others a moment.
    let machines = [1, 2, 3, 4].map(|id| Config::lan(NodeId(id)));
    let mut world = World::<Delivery, ()>::new(5, WorldConfig::calm(), machines.into());
    let jobs = ProducerOptions { messages_max: 100, bytes_max: 10_000, ..JOBS };
    let one = ConsumerOptions { ahead: 1, bytes: 1_000, in_hand: 1 };
    for node in 1..=4 {
        let command = if node < 3 { Command::Produce(jobs) } else { Command::Consume(one) };
        world.submit(NodeId(node), command);
    }
    let (mut tickets, mut confirmed, mut sent) = (Vec::new(), 0, 0);
    world.alarm(Timestamp::ZERO.after(Duration::from_secs(1)), u64::MAX);
    loop {
        let step = world.step().expect("no rule is broken");
        for (node, event) in world.events().to_vec() {
            match event {
                Event::Hand { ticket, payload, .. } => {
                    let takes = if &payload[..] == b"long" { 60_000 } else { 5 };
                    tickets.push((node, ticket));
                    let alarm = tickets.len() as u64 - 1;
                    world.alarm(world.now().after(Duration::from_millis(takes)), alarm);
                }
                Event::Confirmed(count) => confirmed += count,
                _ => {}
            }
        }
        match step {
            Some(Step::Alarm(u64::MAX)) if sent < 100 => {
                let payload: &'static [u8] = if sent == 0 { b"long" } else { b"short" };
                world.submit(NodeId(1 + sent % 2), send(payload));
                sent += 1;
                world.alarm(world.now().after(Duration::from_millis(20)), u64::MAX);
            }
            Some(Step::Alarm(u64::MAX)) => {
                world.alarm(world.now().after(Duration::from_secs(1)), u64::MAX - 1);
            }
            Some(Step::Alarm(alarm)) if alarm == u64::MAX - 1 => break,
            Some(Step::Alarm(alarm)) => {
                let (node, ticket) = tickets[alarm as usize];
                world.submit(node, Command::Confirm(ticket));
            }
            Some(Step::Node(_) | Step::World) | None => {}
        }
    }
    assert_eq!(confirmed, 99, "all but the long one");
}

#[test]
fn what_a_disk_holds_is_delivered_before_anybody_sends() {
    let settled = Record::Settled {
        stream: StreamId(5),
        upto: Sequence(0),
        beyond: vec![],
        store: StoreId(1),
        before: 0,
    };
    let left = Record::Accepted { sequence: Sequence(1), payload: Bytes::from_static(b"left") };
    let log = [left].into_iter().collect();
    let mut bench = Bench::new(Recovered { cells: vec![settled], snapshot: None, log });
    let stream = StreamId(5);
    let resumed = bench.reply(Command::Resume(JOBS));
    assert_eq!(resumed, Reply::Producing { stream, unconfirmed: 1, messages: 0, bytes: 0 });
    assert_eq!(bench.reply(send(b"one")), Reply::Refused(Refusal::Full), "nobody was told of room");
    let effects = bench.hear(Message::Ready { consumer: ConsumerId(7), messages: 8, bytes: 1_000, free: 8 });
    assert!(matches!(said(&effects)[..], [Message::Deliver { sequence: Sequence(1), .. }]));
    let volatile = ProducerOptions { durable: false, ..JOBS };
    assert_eq!(bench.reply(Command::Produce(volatile)), Reply::Refused(Refusal::Durable));
    let ordered = ProducerOptions { order: Order::Sequential, ..JOBS };
    let adopted = bench.reply(Command::Produce(ordered));
    assert_eq!(adopted, Reply::Producing { stream, unconfirmed: 0, messages: 3, bytes: 96 });
    assert_eq!(bench.reply(Command::Produce(ordered)), Reply::Refused(Refusal::Taken));
    assert_eq!(bench.reply(send(b"two")), Reply::Accepted(Sequence(2)));
    assert_eq!(Bench::new(Recovered::default()).reply(Command::Resume(JOBS)), Reply::Refused(Refusal::Idle));
}

#[test]
fn a_producer_speaks_from_time_to_time_however_often_it_hears_of_confirmations() {
    let (retry, patience) = (Duration::from_millis(500), Duration::from_secs(5));
    let ready = Ready { consumer: ConsumerId(1), messages: 64, bytes: 1 << 20, free: 1 };
    let mut channel = Channel::new(Timestamp::ZERO, ChannelId(1), ready, retry);
    for number in 1..=40 {
        channel.assign(Timestamp::ZERO, Sequence(number), 1, retry);
    }
    let mut spoke = Vec::new();
    for number in 1..=39 {
        let now = Timestamp::ZERO.after(Duration::from_millis(100 * number));
        if channel.silence(now, patience) == Silence::Long {
            spoke.push(now);
        }
        let (received, confirmed, upto) = (Position(40), Position(number), Position(64));
        let (beyond, back) = (Vec::new(), Vec::new());
        let report =
            ConsumerReport { received, confirmed, beyond, upto, missing: false, back, waiting: 0, free: 0 };
        assert!(channel.hear(now, &report, retry).is_some());
    }
    assert!(spoke.windows(2).all(|two| two[1].since(two[0]) <= patience / 4), "{spoke:?}");
    assert!(spoke.len() >= 3, "{spoke:?}");
}

#[test]
fn a_job_that_was_given_back_before_stays_where_it_waits_for_a_while() {
    let mut inbound = InboundChannel::new(ChannelId(1), 64);
    let now = Timestamp::ZERO;
    inbound.hear(now, Some(Position(0)));
    for (number, attempts, stays) in [(1, 0, false), (2, 1, true), (3, 0, true), (4, 1, false)] {
        let (sequence, payload, stage) = (Sequence(number), Bytes::new(), HandlingState::Waiting(now));
        inbound.push(ReceivedMessage {
            position: Position(number),
            sequence,
            payload,
            attempts,
            stays,
            stage,
        });
    }
    assert_eq!((inbound.waiting(), inbound.spare_jobs(now)), (4, 1));
    inbound.spare(now, 4);
    assert_eq!((inbound.waiting(), inbound.spare_jobs(now)), (3, 0));
    // The handler is busy with something long.
    let later = now.after(Duration::from_secs(2));
    assert_eq!(inbound.spare_jobs(later), 3);
    inbound.spare(later, 2);
    assert_eq!((inbound.waiting(), inbound.spare_jobs(later)), (1, 1));
}

/// Lets one node produce jobs and another work on several at once; gives how many were confirmed in the end.
fn work_through(jobs: u64, takes: impl Fn(u64, u32) -> Option<Duration>) -> u64 {
    let machines = [1, 2].map(|id| Config::lan(NodeId(id)));
    let mut world = World::<Delivery, ()>::new(5, WorldConfig::calm(), machines.into());
    let produce = ProducerOptions { messages_max: 2_000, bytes_max: 1 << 20, ..JOBS };
    let consume = ConsumerOptions { ahead: 1_000, bytes: 1 << 20, in_hand: 8 };
    world.submit(NodeId(1), Command::Produce(produce));
    world.submit(NodeId(2), Command::Consume(consume));
    let (mut tickets, mut confirmed, mut sent, mut room) = (Vec::new(), 0, 0, 1_000);
    world.alarm(Timestamp::ZERO.after(Duration::from_secs(1)), u64::MAX);
    while confirmed < jobs && world.now() < Timestamp::ZERO.after(Duration::from_secs(600)) {
        let step = world.step().expect("no rule is broken");
        for (node, event) in world.events().to_vec() {
            match event {
                Event::Hand { ticket, attempt, .. } => {
                    let time = takes(ticket.sequence.0, attempt);
                    tickets.push((node, ticket, time.is_some()));
                    let end = world.now().after(time.unwrap_or(Duration::from_secs(30)));
                    world.alarm(end, tickets.len() as u64 - 1);
                }
                Event::Confirmed(count) => {
                    confirmed += count;
                    room += count;
                }
                _ => {}
            }
        }
        match step {
            Some(Step::Alarm(u64::MAX)) => {
                while room > 0 && sent < jobs {
                    world.submit(NodeId(1), send(b"job"));
                    (room, sent) = (room - 1, sent + 1);
                }
                world.alarm(world.now().after(Duration::from_millis(20)), u64::MAX);
            }
            Some(Step::Alarm(alarm)) => {
                let (node, ticket, done) = tickets[alarm as usize];
                let word = if done { Command::Confirm(ticket) } else { Command::Return(ticket) };
                world.submit(node, word);
            }
            Some(Step::Node(_) | Step::World) | None => {}
        }
    }
    confirmed
}

#[test]
#[ignore = "slow"]
fn a_job_that_fails_after_many_others_does_not_shut_its_worker_off() {
    // More than a worker lets come behind the first one that is open.
    let jobs = (1 << 14) + 500;
    let takes = |number, attempt| (number != 1 || attempt > 0).then_some(Duration::from_millis(2));
    assert_eq!(work_through(jobs, takes), jobs);
}

#[test]
fn what_is_handed_out_does_not_wait_for_a_disk_without_room() {
    let mut bench = Bench::new(Recovered::default());
    let durable = ProducerOptions { durable: true, ..JOBS };
    bench.reply(Command::Produce(durable));
    let options = ConsumerOptions { ahead: 64, bytes: 100, in_hand: 1 };
    let Reply::Consuming(consumer) = bench.reply(Command::Consume(options)) else { panic!("it consumes") };
    let written =
        |effects: &[Effect<Delivery>]| effects.iter().any(|effect| matches!(effect, Effect::Persist { .. }));
    assert!(written(&bench.ask_alone(send(b"own"))), "and it is not on the disk yet");
    let effects = bench.hear(job(consumer, 1));
    let at_once = |effect: &Effect<Delivery>| {
        matches!(effect, Effect::Emit { event: Event::Hand { .. }, after: WriteId::ZERO })
    };
    assert!(effects.iter().any(at_once), "{effects:?}");
}

#[test]
fn a_message_that_the_disk_does_not_take_holds_up_none_that_it_has() {
    let mut bench = Bench::new(Recovered::default());
    bench.ask(Command::Produce(JOBS));
    bench.hear(Message::Ready { consumer: ConsumerId(7), messages: 8, bytes: 1_000, free: 1 });
    let sent = said(&bench.ask(send(b"one")));
    let [Message::Deliver { channel, .. }] = sent[..] else { panic!("{sent:?}") };
    assert!(said(&bench.ask_alone(send(b"refused for want of room"))).is_empty());
    // Its handler gives the first one back, and it comes again in the next place.
    let report = |received, back| Message::State {
        channel,
        received: Position(received),
        confirmed: Position(0),
        beyond: vec![],
        upto: Position(9),
        missing: false,
        back,
        waiting: 0,
        free: 1,
    };
    bench.hear(report(1, vec![(1, 1)]));
    bench.now = bench.now.after(Duration::from_secs(10));
    let again = said(&bench.step(Input::Timeout));
    let first = |message: &Message| {
        matches!(message, Message::Deliver { position: Position(2), sequence: Sequence(1), .. })
    };
    assert!(again.iter().any(first), "{again:?}");
}
