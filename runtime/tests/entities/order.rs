//! Messages that persist only sometimes, panic, send and set reminders, under every fault: they take effect in the order in which they were sent.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use tokio::time::{Instant, sleep};

use crate::entities::ledger::Note;
use crate::entities::sweep::trouble;
use crate::entities::tape::{Play, Step, Tape, Tapes, kinds};
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_with};
use crate::seeds::seeds_or;
use crate::setup::{Disturbance, disturb};
use crate::sim_nodes::named;

/// What the clients of one run share. Each kind of client has a tape in each shard.
#[derive(Clone)]
struct Run {
    world: World,
    is_over: Rc<Cell<bool>>,
    breaches: Rc<RefCell<Vec<String>>>,
}

impl Run {
    fn tape(&self, node: &str, name: &str, shard: u32) -> ActorRef<Tapes> {
        self.world.entity(node, "tape", &id_in("tape", name, shard))
    }

    fn check(&self, holds: bool, breach: impl FnOnce() -> String) {
        if !holds {
            self.breaches.borrow_mut().push(breach());
        }
    }

    /// Waits a little, and says whether the client goes on.
    async fn goes_on(&self, rng: &mut Prng, most_ms: u64) -> bool {
        sleep(rng.duration(Duration::ZERO, Duration::from_millis(most_ms))).await;
        !self.is_over.get()
    }

    /// A tape when all is calm, with its notes in the order of their numbers.
    async fn play(&self, name: &str, shard: u32) -> Tape {
        let tape = self.tape("writer", name, shard).ask(Play).deadline(TIMEOUT).await.expect("all is calm");
        let wrong = tape.notes.windows(2).find(|pair| pair[0].number >= pair[1].number);
        self.check(wrong.is_none(), || format!("{name} {shard} has {wrong:?}: twice or out of order"));
        tape
    }
}

/// Sends bursts of asks, and compares each answer with the tape.
async fn ask_in_bursts(run: Run, shard: u32, mut rng: Prng) -> usize {
    let (tape, mut answers, mut numbers) = (run.tape("writer", "asked", shard), BTreeMap::new(), 0..);
    while run.goes_on(&mut rng, 12).await {
        let burst = numbers.by_ref().take(2 + rng.below(4) as usize).map(|number| {
            let step = rng.pick(&[Step::Add, Step::Offer, Step::Offer, Step::Risk]).expect("there are some");
            let ask = tape.ask(step(Note { writer: 0, number })).deadline(TIMEOUT);
            async move { (number, ask.await) }
        });
        answers.extend(join_all(burst.collect::<Vec<_>>()).await);
    }
    let notes = run.play("asked", shard).await.notes;
    for (number, answer) in &answers {
        let count = notes.partition_point(|note| note.number <= *number);
        let is_there = count > 0 && notes[count - 1].number == *number;
        let holds = match answer {
            Ok(answer) => *answer == (count as u32, is_there),
            Err(error) => error.outcome == Outcome::Unknown || !is_there,
        };
        run.check(holds, || {
            format!("asked {shard} answered {number} with {answer:?}, and has {count} notes by then")
        });
    }
    answers.len()
}

/// Adds a note through one node, and tells the tape of it through another one, whose way may lead to a replaced host.
async fn tell_after_ask(run: Run, shard: u32, mut rng: Prng) -> usize {
    let (near, far, mut told) =
        (run.tape("writer", "told", shard), run.tape("app", "told", shard), Vec::new());
    for note in (0..).map(|number| Note { writer: 0, number }) {
        if !run.goes_on(&mut rng, 400).await {
            break;
        }
        if near.ask(Step::Add(note)).deadline(TIMEOUT).await.is_ok() {
            let until = Instant::now() + Duration::from_secs(4);
            far.tell(Step::Confirm(note)).await.expect("there is room");
            sleep(Duration::from_millis(600)).await;
            // The answer to a later message shows that the tell was handled before its deadline.
            if far.ask(Play).deadline(TIMEOUT).await.is_ok() && Instant::now() < until {
                told.push(note);
            }
        }
    }
    let confirmed = run.play("told", shard).await.confirmed;
    let lost = told.iter().find(|note| !confirmed.contains(note));
    run.check(lost.is_none(), || format!("told {shard} has swallowed the tell of {lost:?}"));
    told.len()
}

/// Lets one tape send to another. A send that always fails comes first.
async fn send(run: Run, shard: u32, mut rng: Prng) -> usize {
    let (next, mut numbers) = ((shard + 1) % SHARDS, 0..);
    let (tape, mut steps) = (run.tape("writer", "sender", shard), vec![Step::Poison]);
    while run.goes_on(&mut rng, 80).await {
        for number in numbers.by_ref().take(3) {
            steps.push(rng.pick(&[Step::Add, Step::Offer]).expect("there are some")(Note {
                writer: 0,
                number,
            }));
        }
        let pass = Step::Pass(id_in("tape", "receiver", next), std::mem::take(&mut steps));
        // The sender's tape says what it has sent.
        let _ = tape.ask(pass).deadline(TIMEOUT).await;
    }
    sleep(TIMEOUT).await;
    let passed = run.play("sender", shard).await.passed;
    let notes: BTreeSet<Note> = run.play("receiver", next).await.notes.into_iter().collect();
    let lost = passed.iter().find(|note| !notes.contains(note));
    run.check(lost.is_none(), || format!("receiver {next} lacks {lost:?}"));
    passed.len()
}

/// Sets reminders, and cancels or replaces them at about the time when they are due.
async fn remind(run: Run, shard: u32, mut rng: Prng) -> usize {
    let (tape, mut number) = (run.tape("writer", "alarm", shard), 0);
    while run.goes_on(&mut rng, 60).await {
        number += 1;
        let step =
            if rng.chance(0.3) { Step::Disarm } else { Step::Arm(Note { writer: 0, number }, rng.below(60)) };
        // The tape knows which reminder is to come.
        let _ = tape.ask(step).deadline(TIMEOUT).await;
    }
    sleep(TIMEOUT).await;
    let Tape { armed, strays, rung, .. } = run.play("alarm", shard).await;
    run.check(armed.is_none(), || format!("alarm {shard} still waits for {armed:?}"));
    run.check(strays.is_empty(), || format!("alarm {shard} got the cancelled reminders {strays:?}"));
    rung as usize
}

#[test]
#[ignore = "slow"]
fn each_message_keeps_its_order_also_if_it_persists_nothing() {
    for seed in seeds_or(0..3) {
        let (counts, breaches) = run_with(kinds(), 8 << 20, seed, |world| async move {
            world.start("app").await;
            let run = Run { world, is_over: Rc::default(), breaches: Rc::default() };
            let mut clients = Vec::new();
            for shard in 0..SHARDS {
                let rng = |kind: u32| Prng::fork(seed, u64::from(shard * 4 + kind));
                clients.push(actix::spawn(ask_in_bursts(run.clone(), shard, rng(0))));
                clients.push(actix::spawn(tell_after_ask(run.clone(), shard, rng(1))));
                clients.push(actix::spawn(send(run.clone(), shard, rng(2))));
                clients.push(actix::spawn(remind(run.clone(), shard, rng(3))));
            }
            trouble(&run.world, seed).await;
            run.is_over.set(true);
            let mut counts = [0; 4];
            for (place, client) in clients.into_iter().enumerate() {
                counts[place % 4] += client.await.expect("no client panics");
            }
            (counts, run.breaches.take())
        });
        println!("seed {seed}: asks, tells, sends and reminders: {counts:?}");
        assert_eq!(breaches, [""; 0], "SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        assert!(!counts.contains(&0), "seed {seed}: {counts:?}");
    }
}

#[test]
#[ignore = "medium"]
fn calls_that_wait_for_room_keep_their_order() {
    const CALLS: u32 = 12_000;
    run_with(kinds(), 8 << 20, 1, |world| async move {
        let run = Run { world, is_over: Rc::default(), breaches: Rc::default() };
        let (tape, mut asks) = (run.tape("writer", "crowded", 0), Vec::new());
        for number in 0..CALLS {
            // The first calls overfill the queue, and the later ones come while it gets room again.
            if number > CALLS * 3 / 4 && number % 100 == 0 {
                sleep(Duration::from_millis(1)).await;
            }
            let (tape, step) = (tape.clone(), Step::Add(Note { writer: 0, number }));
            asks.push(actix::spawn(async move { tape.ask(step).deadline(TIMEOUT).await }));
        }
        for (count, answer) in (1..).zip(join_all(asks).await) {
            assert_eq!(answer.unwrap(), Ok((count, true)));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_send_that_fails_for_long_takes_effect_once_when_it_can() {
    run_with(kinds(), 8 << 20, 1, |world| async move {
        let run = Run { world, is_over: Rc::default(), breaches: Rc::default() };
        let (sender, receiver) = (run.tape("writer", "sender", 0), run.tape("writer", "receiver", 1));
        let pass = |steps| sender.ask(Step::Pass(id_in("tape", "receiver", 1), steps)).deadline(TIMEOUT);
        let note = |number| Note { writer: 0, number };
        pass(vec![Step::Poison]).await.unwrap();
        for first in (0..6_000).step_by(500) {
            pass((first..first + 500).map(|number| Step::Add(note(number))).collect()).await.unwrap();
            sleep(Duration::from_millis(200)).await;
        }
        sleep(Duration::from_secs(2)).await;
        let receipts: u64 = run.world.gauge("a", "synod_entity_receipts");
        assert!((1..2_000).contains(&receipts), "{receipts}");
        run.world.restart(None).await;
        receiver.ask(Step::Confirm(note(0))).deadline(TIMEOUT).await.unwrap();
        sleep(TIMEOUT).await;
        let tape = run.play("receiver", 1).await;
        assert_eq!((tape.notes.len(), tape.strays.len()), (6_000, 1));
    });
}

#[test]
#[ignore = "slow"]
fn a_host_that_was_paused_and_replaced_swallows_no_tell() {
    for seed in seeds_or(0..2) {
        run_with(kinds(), 8 << 20, seed, |world| async move {
            world.start("app").await;
            let run = Run { world, is_over: Rc::default(), breaches: Rc::default() };
            let tell =
                |shard| actix::spawn(tell_after_ask(run.clone(), shard, Prng::fork(seed, u64::from(shard))));
            let (clients, mut rng) = (Vec::from_iter((0..SHARDS).map(tell)), Prng::new(seed));
            for name in NAMES.into_iter().cycle().take(18) {
                sleep(Duration::from_secs(3)).await;
                let lasts = rng.duration(Duration::from_millis(400), Duration::from_millis(1_800));
                disturb(&run.world.simulation, &mut rng, named(name), Disturbance::Pause, lasts).await;
            }
            run.is_over.set(true);
            assert!(join_all(clients).await.into_iter().all(|told| told.unwrap() > 0));
            assert_eq!(run.breaches.take(), [""; 0], "SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        });
    }
}
