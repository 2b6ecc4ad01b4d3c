//! Accounts on three nodes, and vaults in a pool on the node `far`. While that is down, a transaction with a vault keeps its locks.

use std::cell::Cell;
use std::ops::Deref;
use std::time::{Duration, SystemTime};

use synod::Node;
use synod::prelude::*;
use synod::services::entities::{Collection, OpenTransaction, Transactable, Transaction, TransactionError};
use synod::services::members::Cluster;
use synod::sim::simulate;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::entities::world::{NAMES, SHARDS, TIMEOUT, budgeted, id_in};
use crate::sim_nodes::{BoxedTest, SimNodes, boxed};

pub(super) const MEMBERS: [&str; 5] = ["core", "a", "b", "c", "far"];
pub(super) const SECOND: Duration = Duration::from_secs(1);
const TALLIES: Collection<u8, u64> = Collection::new("tallies");

thread_local! {
    /// 100, and one for each run of [`Account::stamp`].
    static RUNS: Cell<i64> = const { Cell::new(100) };
}

#[derive(Clone, Debug, PartialEq, Wire, Serialize, Deserialize)]
pub(crate) struct Lacks(pub(super) i64);

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Account {
    pub(super) entries: Vec<i64>,
}

#[entity("account", clients)]
impl Account {
    fn apply(&mut self, cents: i64) {
        self.entries.push(cents);
    }

    pub(crate) fn balance(&self) -> i64 {
        self.entries.iter().sum()
    }

    pub(crate) fn statement(account: &mut Live<Self>) -> Vec<i64> {
        assert_eq!(account.event_number(), account.entries.len() as u64);
        account.entries.clone()
    }

    pub(crate) fn deposit(account: &mut Live<Self>, cents: i64) -> i64 {
        account.persist(cents);
        assert_ne!(cents, 13, "a bug of the program");
        account.balance()
    }

    pub(crate) fn withdraw(account: &mut Live<Self>, cents: i64) -> Result<(), Lacks> {
        account.persist(-cents);
        if account.balance() < 0 { Err(Lacks(-account.balance())) } else { Ok(()) }
    }

    pub(crate) fn require(&self, balance: i64) -> Result<(), ()> {
        if self.balance() == balance { Ok(()) } else { Err(()) }
    }

    pub(crate) fn close(account: &mut Live<Self>) {
        account.delete();
    }

    pub(crate) fn shred(account: &mut Live<Self>) {
        account.erase_entity();
    }

    pub(crate) fn give(account: &mut Live<Self>, to: String, cents: i64) {
        Account::at(to).deposit(cents).send(account);
    }

    /// Doubles the balance at the cost of another account.
    pub(crate) fn match_from(account: &mut Live<Self>, payer: String) -> i64 {
        account.include(Account::at(payer).withdraw(account.balance()));
        account.persist(account.balance());
        account.balance()
    }

    /// Passes a cent along these accounts, each of which includes the next. The last one puts it into the vault.
    pub(crate) fn relay(account: &mut Live<Self>, mut later: Vec<String>) {
        account.persist(later.len() as i64);
        match later.pop() {
            Some(next) => account.include(Account::at(next).relay(later)),
            None => account.include(Vault::at("main").store(1)),
        }
    }

    /// Opens so many accounts with new ids, and gives those.
    pub(crate) fn branch(account: &mut Live<Self>, count: u32) -> Vec<String> {
        let ids = Vec::from_iter((0..count).map(|_| account.new_unique_id().to_string()));
        account.include(Vec::from_iter(ids.iter().map(|id| Account::at(id).deposit(1))));
        ids
    }

    /// Includes another message in each run.
    pub(crate) fn stamp(account: &mut Live<Self>, other: String) {
        account.persist(1);
        account.include(Account::at(other).deposit(RUNS.replace(RUNS.get() + 1)));
    }

    pub(crate) async fn match_later(flow: Workflow<Self>, payer: String) -> Result<i64, StepError> {
        Ok(flow.transact("match", Account::at(flow.entity_id()).match_from(payer)).await??)
    }

    pub(crate) fn deposit_at(account: &mut Live<Self>, date: SystemTime, cents: i64) {
        account.remind_at("deposit", date, AccountDeposit { cents });
    }

    pub(crate) fn begin_doubling(account: &mut Live<Self>) {
        account.this().double().send("double", account);
    }

    pub(crate) fn echo(&self, text: String) -> String {
        text.repeat(64)
    }

    pub(crate) fn tally(account: &mut Live<Self>) -> u64 {
        let count = TALLIES.get(account, 0_u8).unwrap_or_default() + 1;
        TALLIES.put(account, 0, count);
        count
    }

    pub(crate) async fn double(flow: Workflow<Self>) -> Result<(), StepError> {
        // A timer is a message, and would wait for a lock by itself.
        let wait = |_| async {
            sleep(2 * SECOND).await;
            Ok::<(), CallError>(())
        };
        flow.call("wait", wait).await?;
        flow.change("double", |account| account.persist(account.balance())).await
    }

    /// Gives why nothing was moved. The entity `clerk of ID` saves for the account `ID`.
    pub(crate) async fn save(flow: Workflow<Self>, cents: i64) -> Result<Option<String>, StepError> {
        let messages = (
            Account::at(flow.entity_id().trim_start_matches("clerk of ")).withdraw(cents),
            Vault::at("main").store(cents),
        );
        let moved = flow.with_retry(RetryPolicy::fail_after(2)).strict().transact("move", messages).await?;
        flow.without_cancel().sleep("rest", 3 * SECOND).await?;
        Ok(moved.err().map(|error| error.to_string()))
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Vault {
    pub(super) cents: i64,
}

#[entity("vault", transact_last)]
impl Vault {
    fn apply(&mut self, cents: i64) {
        self.cents += cents;
    }

    pub(crate) fn store(vault: &mut Live<Self>, cents: i64) -> i64 {
        assert_ne!(cents, 13, "a bug of the program");
        vault.persist(cents);
        vault.cents
    }
}

pub(super) struct Bank {
    nodes: SimNodes,
}

impl Deref for Bank {
    type Target = SimNodes;

    fn deref(&self) -> &SimNodes {
        &self.nodes
    }
}

pub(super) fn run<F: Future<Output = ()>>(seed: u64, test: impl FnOnce(Bank) -> F) {
    run_boxed(seed, boxed(test));
}

fn run_boxed(seed: u64, test: BoxedTest<'_, Bank>) {
    simulate(seed, &[&MEMBERS[..], &["app"]].concat(), |simulation| async move {
        let bank = Bank { nodes: SimNodes::new(simulation) };
        bank.start_all().await;
        test(bank).await;
    });
}

pub(super) fn id(name: &str, shard: u32) -> String {
    id_in("account", name, shard)
}

impl Bank {
    pub(super) async fn start_all(&self) {
        for name in MEMBERS {
            self.start(name).await;
        }
        sleep(4 * SECOND).await;
    }

    pub(super) async fn start(&self, name: &str) {
        let builder = self.builder(name, self.env(name), &["core"]);
        let node = builder.start().await.unwrap();
        if name == "core" {
            Cluster::found(&node, ["core"]).await.unwrap();
        } else {
            Cluster::join(&node).await.unwrap();
        }
        node.reach_pools();
        let kinds = budgeted(Kinds::default(), self.simulation.seed());
        let options = |shards| EntityOptions { shards, idle: 2 * SECOND, ..EntityOptions::default() };
        if NAMES.contains(&name) {
            let kinds = kinds.entity::<Account>().with_open_feed("account");
            node.host_pool("tellers", NAMES, kinds, options(SHARDS)).await.unwrap();
        } else if name != "core" {
            // By its name, this pool would come first.
            node.host_pool("safes", ["far"], kinds.entity::<Vault>(), options(1)).await.unwrap();
        }
        self.insert(name, node);
    }

    pub(super) async fn restart_tellers(&self) {
        NAMES.iter().for_each(|name| self.kill(name));
        for name in NAMES {
            self.start(name).await;
        }
        sleep(3 * SECOND).await;
    }

    pub(super) fn core(&self) -> Node {
        self.node("core")
    }

    pub(super) fn account(&self, name: &str, shard: u32) -> AccountRef {
        self.core().entities_of::<Account>().unwrap().get(id(name, shard))
    }

    pub(super) async fn funded(&self, name: &str, shard: u32, cents: i64) -> AccountRef {
        let account = self.account(name, shard);
        account.deposit(cents).deadline(TIMEOUT).await.unwrap();
        account
    }

    pub(super) fn vault(&self) -> VaultRef {
        self.core().entities_of::<Vault>().unwrap().get("main")
    }

    pub(super) fn transact<T: Transactable>(&self, messages: T) -> Transaction<T> {
        self.core().transact(messages).deadline(3 * TIMEOUT)
    }

    /// Begins a transaction that stays undecided until `far` starts again. It aborts then if `cents` is 13.
    pub(super) async fn stall<T: Transactable<Answers: 'static> + Send + 'static>(
        &self,
        messages: T,
        cents: i64,
    ) -> JoinHandle<Result<(T::Answers, i64), TransactionError>> {
        self.kill_if_running("far");
        let running = actix::spawn(self.transact((messages, self.vault().store(cents))).into_future());
        sleep(SECOND).await;
        running
    }

    pub(super) async fn open(&self) -> Vec<OpenTransaction> {
        sleep(2 * SECOND).await;
        self.core().reach_pools().open_transactions().await.unwrap()
    }

    /// The sum of a metric over all nodes and labels.
    pub(super) fn metric(&self, name: &str) -> u64 {
        let texts: String = self.running().iter().map(|node| node.metrics().render()).collect();
        texts
            .lines()
            .filter(|line| line.starts_with(name))
            .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
            .sum()
    }
}
