//! Live lists under writes, transactions, erasures, rebuilds and faults.
//!
//! No answer shows an uncommitted write, no entity goes back, and after each pause of the writers each last answer equals a new query.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join, join_all, select_all};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::{IndexError, ListQuery, LiveRead, LoadedPage};
use tokio::time::{Instant, sleep};

use crate::entities::indexes::items::kinds;
use crate::entities::lists::tickets::{
    Rebuilt, Ticket, TicketByAmount, TicketByDay, TicketByStatus, set, tickets, with_tickets,
};
use crate::entities::sweep::{trouble, trouble_while_shards_move};
use crate::entities::world::{HOSTS, NAMES, World, with_run_seeds};

/// Longer than any fault, so that each outcome is known.
const DEADLINE: Duration = Duration::from_secs(60);
/// The amount and the note in transactions that abort. All others grow.
const ABORTED: i64 = 1 << 40;

/// One list, with its answers as texts.
struct Reader<'a> {
    last: &'a RefCell<String>,
    query: Box<dyn Fn() -> LocalBoxFuture<'static, Result<String, IndexError>>>,
}

/// What the answers of one list have shown of each entity.
#[derive(Default)]
struct SeenEntities {
    /// The greatest amount and note.
    versions: BTreeMap<String, (i64, u64)>,
    /// The amounts that have left the list.
    gone: BTreeSet<(String, i64)>,
}

#[test]
#[ignore = "slow"]
fn each_list_ends_as_a_new_query_whatever_happens() {
    for seed in with_run_seeds(crate::seeds::seeds_or(1..3)) {
        with_tickets(seed, async |world| {
            let (lasts, answers) = (<[RefCell<String>; 9]>::default(), Cell::new(0));
            let (readers, reading) = open_lists(&world, &lasts, &answers).await;
            let (is_over, mut rng, version) = (Cell::new(false), Prng::fork(seed, 7), Cell::new(10));
            let writing = async {
                let mut pauses = 0;
                while !is_over.get() {
                    write_and_compare(&world, &mut rng, &version, &readers, DEADLINE).await;
                    pauses += 1;
                }
                world.rest().await;
                write_and_compare(&world, &mut rng, &version, &readers, DEADLINE).await;
                // Without faults, no reader asks again unless its watch fires.
                for _ in 0..20 {
                    write_and_compare(&world, &mut rng, &version, &readers, Duration::from_secs(3)).await;
                }
                pauses
            };
            let test = join(writing, inject_faults(&world, seed).map(|()| is_over.set(true)));
            let (pauses, ()) =
                tokio::select! { biased; result = test => result, _ = select_all(reading) => unreachable!() };
            println!("seed {seed}: {} answers, {pauses} pauses among faults", answers.get());
            assert!(answers.get() > 100 && pauses > 1, "seed {seed}");
        });
    }
}

async fn inject_faults(world: &World, seed: u64) {
    let hosts: &[&str] = if seed.is_multiple_of(2) {
        trouble(world, seed).await;
        &NAMES
    } else {
        trouble_while_shards_move(world, seed).await;
        &HOSTS
    };
    for (kinds, hosts) in
        [(kinds::<Rebuilt>(), &hosts[..1 + seed as usize / 2 % 3]), (kinds::<Ticket>(), hosts)]
    {
        world.deploy(kinds);
        for host in hosts {
            world.kill(host);
            world.start(host).await;
            sleep(Duration::from_secs(2)).await;
        }
    }
}

/// Gives the readers, and the futures that take their answers.
async fn open_lists<'a>(
    world: &World,
    lasts: &'a [RefCell<String>],
    answers: &'a Cell<u32>,
) -> (Vec<Reader<'a>>, Vec<LocalBoxFuture<'a, ()>>) {
    for number in 0..4 {
        set(world, &format!("{number}:0"), 0, number).await;
    }
    let (tickets, seed) = (tickets(world), world.simulation.seed());
    let (all, team) = (tickets.index(TicketByAmount), tickets.index(TicketByStatus).within("0"));
    let cursor = all.clone().limit(2).await.unwrap().next;
    let mut lists = Lists { lasts, answers, seed, readers: Vec::new(), reading: Vec::new() };
    let mut seen = SeenEntities::default();
    lists.add(all.clone().columns(&tickets, |it| it.view()), move |page| seen.check(page, seed));
    lists.add(all.clone().descending().limit(3).columns(&tickets, |it| it.view()), |_| ());
    lists.add(team.clone().prefix(1).limit(1).columns(&tickets, |it| it.view()), |_| ());
    lists.add(team.clone().sums(), |_| ());
    lists.add(all.clone().sum(), |_| ());
    lists.add(tickets.index(TicketByDay).limit(2).first_element().counts(), |_| ());
    for query in [all.clone().until(cursor.clone()), all.after(cursor).limit(2)] {
        lists.add_read(query.clone().live(), move || query.clone().into_future(), |_| ());
    }
    lists.add_read(team.clone().limit(2).live(), move || team.clone().limit(2).into_future(), |_| ());
    (lists.readers, lists.reading)
}

struct Lists<'a> {
    lasts: &'a [RefCell<String>],
    answers: &'a Cell<u32>,
    seed: u64,
    readers: Vec<Reader<'a>>,
    reading: Vec<LocalBoxFuture<'a, ()>>,
}

impl<'a> Lists<'a> {
    fn add<T: Debug + 'static>(&mut self, query: ListQuery<T>, check: impl FnMut(&T) + 'a) {
        self.add_read(query.clone().live(), move || query.clone(), check);
    }

    fn add_read<T: Debug + 'static, F: Future<Output = Result<T, IndexError>> + 'static>(
        &mut self,
        mut read: LiveRead<T>,
        query: impl Fn() -> F + 'static,
        mut check: impl FnMut(&T) + 'a,
    ) {
        let (last, answers, seed) = (&self.lasts[self.readers.len()], self.answers, self.seed);
        let query = Box::new(move || query().map(|it| it.map(|answer| format!("{answer:?}"))).boxed_local());
        self.readers.push(Reader { last, query });
        self.reading.push(Box::pin(async move {
            loop {
                let answer =
                    read.next().await.unwrap().unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                check(&answer);
                last.replace(format!("{answer:?}"));
                // The first digits of any sum with that amount.
                assert!(!last.borrow().contains("1099511"), "seed {seed}: uncommitted in {answer:?}");
                answers.set(answers.get() + 1);
            }
        }));
    }
}

impl SeenEntities {
    fn check(&mut self, page: &LoadedPage<i64, u64>, seed: u64) {
        for entry in &page.entries {
            let (amount, note) = self.versions.entry(entry.id.clone()).or_default();
            // A deletion drops the note, and the columns may be newer than the key.
            let is_back = entry.key < *amount || (entry.answer < *note && entry.answer != 0);
            assert!(
                !is_back && !self.gone.contains(&(entry.id.clone(), entry.key)),
                "seed {seed}: {entry:?} is back"
            );
            (*amount, *note) = (entry.key, entry.answer.max(*note));
        }
        let absent = self.versions.iter().filter(|(id, _)| page.entries.iter().all(|it| it.id != **id));
        self.gone.extend(absent.map(|(id, (amount, _))| (id.clone(), *amount)));
    }
}

/// Three writers change their own entities a few times. Within `wait_max`, each reader then has the answer of a new query.
async fn write_and_compare(
    world: &World,
    rng: &mut Prng,
    version: &Cell<i64>,
    readers: &[Reader<'_>],
    wait_max: Duration,
) {
    let write = async |(writer, mut rng): (u64, Prng)| {
        for _ in 0..rng.below(4) {
            sleep(rng.duration(Duration::ZERO, Duration::from_millis(20))).await;
            change(world, writer, &mut rng, version.replace(version.get() + 1)).await;
        }
    };
    join_all([0, 1, 2].map(|writer| write((writer, Prng::new(rng.next_u64()))))).await;
    let (until, seed) = (Instant::now() + wait_max, world.simulation.seed());
    for (number, reader) in readers.iter().enumerate() {
        loop {
            let queried = (reader.query)().await;
            if queried.as_ref().is_ok_and(|it| *it == *reader.last.borrow()) {
                break;
            }
            assert!(
                Instant::now() < until,
                "seed {seed}, list {number}: {queried:?}, but live {:?}",
                reader.last
            );
            sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn change(world: &World, writer: u64, rng: &mut Prng, version: i64) {
    let (tickets, seed) = (tickets(world), world.simulation.seed());
    let [id, other] = [(); 2].map(|()| format!("{}:{writer}", rng.below(4)));
    let (ticket, status) = (tickets.get(&id), rng.below(3) as u8);
    let outcome = match rng.below(10) {
        0 => world.entities().erase("ticket@team", &id, DEADLINE).await.map_err(|_| Outcome::Unknown),
        1 => ticket.remove().deadline(DEADLINE).await.map_err(|it| it.outcome),
        2..4 => ticket.note(version as u64).deadline(DEADLINE).await.map_err(|it| it.outcome),
        4..7 => ticket.set(status, vec![version]).deadline(DEADLINE).await.map_err(|it| it.outcome),
        choice => {
            let version = if choice == 7 { ABORTED } else { version };
            let other = tickets.get(other);
            let calls = (
                ticket.set(status, vec![version]),
                other.note(version as u64),
                (choice == 7).then(|| other.refuse()),
            );
            world.node("writer").transact(calls).deadline(DEADLINE).await.map(drop).map_err(|it| it.outcome())
        }
    };
    assert_ne!(outcome, Err(Outcome::Unknown), "seed {seed}");
}
