//! Messages that entities send each other: each arrives once and in order, whatever fails, and so do reminders.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::entities::{Entity, Live, Receive};
use tokio::time::sleep;

use crate::entities::sweep::{seeds, trouble, trouble_while_shards_move};
use crate::entities::world::{NAMES, TIMEOUT, World, run, run_cluster, with_run_seeds};

pub(crate) const PURSES: [&str; 4] = ["ann", "bob", "cid", "dot"];

/// Sends the next coin to another purse; gives its number.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u32")]
#[wire(id = "test.purse.Pay")]
pub(crate) struct Pay {
    pub(crate) to: String,
}

/// Arrives from another purse.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.purse.Coin")]
pub(crate) struct Coin {
    from: String,
    number: u32,
}

/// Comes some time after each payment.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.purse.Audit")]
pub(crate) struct Audit {
    number: u32,
}

/// Asks for everything that has happened.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Purse")]
#[wire(id = "test.purse.Open")]
pub(crate) struct Open;

interface!(pub(crate) Purses = "test.purses" { Pay, Coin, Audit, Open });

#[derive(Clone, Debug, Default, PartialEq, Eq, Wire, Serialize, Deserialize)]
pub(crate) struct Purse {
    /// Number of coins sent so far, and to whom each went.
    pub(crate) sent: Vec<String>,
    pub(crate) got: Vec<(String, u32)>,
    audits: Vec<u32>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Happened {
    Sent(String),
    Got(String, u32),
    Audited(u32),
}

impl Entity for Purse {
    type Event = Happened;

    fn apply(&mut self, event: Happened) {
        match event {
            Happened::Sent(to) => self.sent.push(to),
            Happened::Got(from, number) => self.got.push((from, number)),
            Happened::Audited(number) => self.audits.push(number),
        }
    }
}

impl Receive<Pay> for Purse {
    fn receive(purse: &mut Live<'_, Self>, Pay { to }: Pay) -> u32 {
        let (from, number) = (purse.id().to_owned(), purse.sent.len() as u32);
        purse.persist(Happened::Sent(to.clone()));
        purse.send::<Purses, _>("purse", &to, Coin { from, number });
        purse.remind(&format!("audit {number}"), Duration::from_millis(700), Audit { number });
        number
    }
}

impl Receive<Coin> for Purse {
    fn receive(purse: &mut Live<'_, Self>, Coin { from, number }: Coin) {
        purse.persist(Happened::Got(from, number));
    }
}

impl Receive<Audit> for Purse {
    fn receive(purse: &mut Live<'_, Self>, Audit { number }: Audit) {
        purse.persist(Happened::Audited(number));
    }
}

impl Receive<Open> for Purse {
    fn receive(purse: &mut Live<'_, Self>, Open: Open) -> Purse {
        (**purse).clone()
    }
}

async fn pay(world: World, seed: u64, payer: usize, pace: Duration, is_over: Rc<RefCell<bool>>) {
    let mut chance = Prng::fork(seed, 100 + payer as u64);
    let purse = world.entity::<Purses>("writer", "purse", PURSES[payer]);
    while !*is_over.borrow() {
        let to = (*chance.pick(&PURSES).expect("there are some")).to_owned();
        // Whether it was paid shows in the end.
        let _ = purse.ask(Pay { to }).await;
        sleep(chance.duration(Duration::ZERO, pace)).await;
    }
}

pub(crate) async fn open(world: &World) -> BTreeMap<&'static str, Purse> {
    let mut purses = BTreeMap::new();
    for id in PURSES {
        let purse = world.entity::<Purses>("writer", "purse", id).ask(Open).deadline(TIMEOUT).await;
        purses.insert(id, purse.expect("all is calm"));
    }
    purses
}

/// The coins from one purse to another.
fn coins(purses: &BTreeMap<&str, Purse>, from: &str, to: &str) -> (Vec<u32>, Vec<u32>) {
    let sent =
        (0..).zip(&purses[from].sent).filter(|(_, receiver)| *receiver == to).map(|(number, _)| number);
    let got = purses[to].got.iter().filter(|(sender, _)| sender == from).map(|(_, number)| *number);
    (sent.collect(), got.collect())
}

/// Each coin and each reminder has arrived once, and coins in order. Gives the number of coins.
pub(crate) fn check(purses: &BTreeMap<&str, Purse>, seed: u64) -> usize {
    for from in PURSES {
        for to in PURSES {
            let (sent, got) = coins(purses, from, to);
            assert_eq!(sent, got, "SYNOD_SEEDS={seed}..{} replays this: {from} to {to}", seed + 1);
        }
        let mut audits = purses[from].audits.clone();
        audits.sort_unstable();
        let all: Vec<u32> = (0..purses[from].sent.len() as u32).collect();
        assert_eq!(audits, all, "SYNOD_SEEDS={seed}..{} replays this: reminders of {from}", seed + 1);
    }
    purses.values().map(|purse| purse.sent.len()).sum()
}

#[test]
#[ignore = "slow"]
fn each_coin_arrives_once_and_in_order_and_each_reminder_too() {
    let mut paid = 0;
    // The first seed also runs with shards that move, which takes longer.
    for (seed, moves) in with_run_seeds(seeds()).map(|seed| (seed, false)).chain([(seeds().start, true)]) {
        let pace = Duration::from_millis(if moves { 120 } else { 40 });
        let story = |world: World| async move {
            let is_over = Rc::default();
            let payers: Vec<_> = (0..PURSES.len())
                .map(|payer| actix::spawn(pay(world.clone(), seed, payer, pace, Rc::clone(&is_over))))
                .collect();
            if moves {
                trouble_while_shards_move(&world, seed).await
            } else {
                trouble(&world, seed).await
            }
            world.simulation.weather(NetworkConfig::calm());
            is_over.replace(true);
            for payer in payers {
                payer.await.expect("no payer panics");
            }
            // Longer than a reminder and a message may take.
            sleep(TIMEOUT).await;
            open(&world).await
        };
        let purses = if moves { run_cluster(&NAMES, seed, story) } else { run(seed, story) };
        paid += check(&purses, seed);
        println!("seed {seed}: {paid} coins so far");
    }
    assert!(paid > 100, "{paid} coins");
}
