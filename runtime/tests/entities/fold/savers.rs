//! A bank whose money moves by sends and by transactions, with a state machine and a key of the first map beside it.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use synod::Node;
use synod::internal::ProgramMachines;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::SerdeStateMachine;
use synod::services::entities::Collection;
use synod::services::kv::{Call, Put};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::entities::world::{TIMEOUT, World};

pub(super) const MACHINE: &str = "turnover";
pub(super) const TOTAL: i64 = SAVERS as i64 * OPENING_CENTS;
const SAVERS: u64 = 8;
const OPENING_CENTS: i64 = 1_000;
const CLIENTS: u64 = 3;
const SUMS: Collection<u8, i64> = Collection::new("sums");
const LENT: u8 = 0;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Saver(i64);

#[entity("saver")]
impl Saver {
    fn apply(&mut self, cents: i64) {
        self.0 += cents;
    }

    pub(crate) fn balance(&self) -> i64 {
        self.0
    }

    pub(crate) fn deposit(saver: &mut Live<Self>, cents: i64) {
        saver.persist(cents);
    }

    pub(crate) fn withdraw(saver: &mut Live<Self>, cents: i64) -> Result<(), ()> {
        saver.persist(-cents);
        if saver.0 < 0 { Err(()) } else { Ok(()) }
    }

    pub(crate) fn give(saver: &mut Live<Self>, to: String, cents: i64) {
        saver.persist(-cents);
        Saver::at(to).deposit(cents).send(saver);
    }

    /// The money comes back by a reminder.
    pub(crate) fn lend(saver: &mut Live<Self>, cents: i64) {
        saver.persist(-cents);
        let lent = SUMS.get(saver, LENT).unwrap_or_default() + cents;
        SUMS.put(saver, LENT, lent);
        saver.this().call_in().remind(saver, Duration::from_millis(900));
    }

    pub(crate) fn call_in(saver: &mut Live<Self>) {
        let lent = SUMS.get(saver, LENT).unwrap_or_default();
        SUMS.put(saver, LENT, 0);
        saver.persist(lent);
    }

    #[index]
    pub(crate) fn by_balance(&self) -> i64 {
        self.0
    }
}

/// Sums the amounts that clients have tried to move. A changed program has another `FACTOR`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Turnover<const FACTOR: i64>(pub(super) i64);

impl<const FACTOR: i64> SerdeStateMachine for Turnover<FACTOR> {
    type Command = i64;
    type Reply = ();

    fn update(&mut self, cents: i64) {
        self.0 += FACTOR * cents;
    }
}

/// Clients that move money until they are stopped.
pub(super) struct Clients {
    is_over: Rc<Cell<bool>>,
    tasks: Vec<JoinHandle<()>>,
}

pub(super) fn kinds() -> Kinds {
    Kinds::default().entity::<Saver>().with_feed("saver")
}

pub(super) fn declare(node: &Node) {
    node.host_state_machine(MACHINE, Turnover::<1>::default()).expect("the name is free");
}

pub(super) fn machines<const FACTOR: i64>() -> ProgramMachines {
    let mut machines = ProgramMachines::default();
    machines.add::<Turnover<FACTOR>>(MACHINE);
    machines
}

/// Starts the hosts with these kinds and the state machine, and gives each saver its money.
pub(super) async fn open_bank(world: &World, kinds: Kinds) {
    world.rest().await;
    world.on_start(declare);
    declare(&world.node("writer"));
    world.restart(Some(kinds)).await;
    world.rest().await;
    let node = world.node("writer");
    for number in 0..SAVERS {
        saver(&node, number).deposit(OPENING_CENTS).deadline(TIMEOUT).await.expect("all is calm");
    }
    let turnover = node.state_machine::<Turnover<1>>(MACHINE).expect("it is declared");
    turnover.execute(&0, TIMEOUT).await.expect("all is calm");
}

/// The balances, once all sends, reminders and decisions have arrived.
pub(super) async fn balances(world: &World) -> Vec<i64> {
    let (node, mut balances) = (world.node("writer"), Vec::new());
    world.rest().await;
    sleep(Duration::from_secs(4)).await;
    for number in 0..SAVERS {
        balances.push(saver(&node, number).balance().deadline(TIMEOUT).await.expect("all is calm"));
    }
    balances
}

pub(super) async fn turnover(world: &World) -> i64 {
    let machine = world.node("writer").state_machine::<Turnover<1>>(MACHINE).expect("it is declared");
    machine.query(&(), TIMEOUT).await.expect("all is calm").0.0
}

impl Clients {
    /// Each pauses for up to `pace` between two requests.
    pub(super) fn start(world: &World, pace: Duration) -> Self {
        let (is_over, mut tasks) = (Rc::<Cell<bool>>::default(), Vec::new());
        for client in 0..CLIENTS {
            let (node, is_over) = (world.node("writer"), is_over.clone());
            let mut rng = Prng::fork(world.simulation.seed(), 200 + client);
            tasks.push(actix::spawn(async move {
                while !is_over.get() {
                    request(&node, &mut rng).await;
                    sleep(rng.duration(Duration::ZERO, pace)).await;
                }
            }));
        }
        Self { is_over, tasks }
    }

    pub(super) async fn stop(self) {
        self.is_over.set(true);
        for task in self.tasks {
            task.await.expect("no client panics");
        }
    }
}

/// The total holds whether it succeeds or not.
async fn request(node: &Node, rng: &mut Prng) {
    let (from, to, cents) = (saver(node, rng.below(SAVERS)), rng.below(SAVERS), 1 + rng.below(50) as i64);
    match rng.below(8) {
        0..3 => _ = node.transact((from.withdraw(cents), saver(node, to).deposit(cents))).await,
        3..5 => _ = from.give(to.to_string(), cents).await,
        5 => _ = from.lend(cents).await,
        6 => {
            let turnover = node.state_machine::<Turnover<1>>(MACHINE).expect("it is declared");
            _ = turnover.execute(&cents, TIMEOUT).await;
        }
        _ => {
            let map = node.cluster().expect("it is a member").map().clone();
            _ = map.put(Put::new(format!("last/{to}"), cents.to_string()), Call::default()).await;
        }
    }
}

fn saver(node: &Node, number: u64) -> SaverRef {
    node.entities_of::<Saver>().expect("it reaches entities").get(number.to_string())
}
