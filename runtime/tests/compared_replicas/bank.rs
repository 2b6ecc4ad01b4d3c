//! Versions of a state machine with a `HashMap` and a `HashSet`, and a cluster in which each node may run another one.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::error::Error;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::Node;
use synod::node::{NodeOperations, RaftConfig};
use synod::services::backup::{ArchiveReader, BackupError, ClusterBackupOptions};
use synod::services::members::Cluster;
use synod::services::replicated::{Remote, ReplicaError};
use synod::services::{SerdeStateMachine, ServiceError};
use synod::sim::{Boot, SimCluster, spend};
use tokio::time::sleep;

pub(crate) const VOTERS: [&str; 3] = ["a", "b", "c"];
pub(crate) const SERVICE: &str = "synod/machines/bank";
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
/// Time for a check to begin and end.
pub(crate) const CHECK_TIME: Duration = Duration::from_secs(6);

/// Declares one version of the bank.
pub(crate) type BankVersion = fn(&Node) -> Result<(), ServiceError>;

pub(crate) const PLAIN: BankVersion = |node| node.host_state_machine("bank", Bank::<NO_RULE>::default());
/// Its `update` keeps a cent of each deposit.
pub(crate) const WITH_FEE: BankVersion = |node| node.host_state_machine("bank", Bank::<FEE>::default());
/// The same with an acknowledgement.
pub(crate) const WITH_ACCEPTED_FEE: BankVersion = |node| {
    node.accept_changes(&[ACCEPTED.get()]);
    WITH_FEE(node)
};
/// The same acknowledgement in a program that has changed `update` once more.
pub(crate) const PLAIN_WITH_STALE_ENTRY: BankVersion = |node| {
    node.accept_changes(&[ACCEPTED.get()]);
    PLAIN(node)
};
/// Its `update` gives another result each time that it runs.
pub(crate) const RANDOM: BankVersion = |node| node.host_state_machine("bank", Bank::<BONUS>::default());
/// Its `update` panics at a deposit of nothing.
pub(crate) const FRAGILE: BankVersion = |node| node.host_state_machine("bank", Bank::<PANIC>::default());
/// Its state has one more field.
pub(crate) const WITH_FIELD: BankVersion = |node| node.host_state_machine("bank", AuditedBank::default());
/// A clone of its state takes over half of the election timeout.
pub(crate) const SLOW_CLONE: BankVersion = |node| {
    let clone_time = CloneTime(Duration::from_millis(160));
    node.host_state_machine("bank", Bank::<NO_RULE> { _clone_time: clone_time, ..Bank::default() })
};

const NO_RULE: u8 = 0;
const FEE: u8 = 1;
const BONUS: u8 = 2;
const PANIC: u8 = 3;

thread_local! {
    static BONUSES: Cell<u64> = const { Cell::new(0) };
    /// The entry by which [`WITH_ACCEPTED_FEE`] acknowledges its change.
    pub(crate) static ACCEPTED: Cell<&'static str> = const { Cell::new("") };
    /// What the replicas have shown for each number of a `Show`.
    static SHOWN: RefCell<Vec<(u64, Contents)>> = RefCell::default();
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    /// To an account, so many cents. The reply is the balance.
    Deposit(u32, u64),
    /// Lets each replica show its state to the test, without the help of digests.
    Show(u64),
    /// Makes the state so many bytes larger.
    Pad(usize),
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Accounts {
    balances: HashMap<u32, u64>,
    customers: HashSet<u32>,
    padding: String,
}

/// The balances and the customers, in order.
pub(crate) type Contents = (BTreeMap<u32, u64>, BTreeSet<u32>);

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Bank<const RULE: u8> {
    accounts: Accounts,
    #[serde(skip)]
    _clone_time: CloneTime,
}

#[derive(Default)]
struct CloneTime(Duration);

impl Clone for CloneTime {
    fn clone(&self) -> Self {
        if !self.0.is_zero() {
            spend(self.0);
        }
        Self(self.0)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct AuditedBank {
    accounts: Accounts,
    #[serde(default)]
    audits: u32,
}

impl<const RULE: u8> SerdeStateMachine for Bank<RULE> {
    type Command = Command;
    type Reply = u64;
    const REMOVED: &'static [&'static str] = &["audits"];

    fn update(&mut self, command: Command) -> u64 {
        self.accounts.update(RULE, command)
    }
}

impl SerdeStateMachine for AuditedBank {
    type Command = Command;
    type Reply = u64;

    fn update(&mut self, command: Command) -> u64 {
        self.accounts.update(NO_RULE, command)
    }
}

impl Accounts {
    fn update(&mut self, rule: u8, command: Command) -> u64 {
        match command {
            Command::Deposit(account, cents) => return self.deposit(rule, account, cents),
            Command::Show(number) => {
                let balances = self.balances.clone().into_iter().collect();
                let customers = self.customers.iter().copied().collect();
                SHOWN.with_borrow_mut(|shown| shown.push((number, (balances, customers))));
            }
            Command::Pad(bytes) => self.padding.push_str(&" ".repeat(bytes)),
        }
        0
    }

    fn deposit(&mut self, rule: u8, account: u32, cents: u64) -> u64 {
        assert!(rule != PANIC || cents > 0, "on purpose");
        self.customers.insert(account);
        let balance = self.balances.entry(account).or_default();
        *balance += match rule {
            FEE => cents - 1,
            BONUS => cents + BONUSES.replace(BONUSES.get() + 1),
            _ => cents,
        };
        *balance
    }
}

/// What all nodes of a run have in common.
#[derive(Clone, Copy)]
pub(crate) struct BankSetup {
    pub(crate) nodes: &'static [&'static str],
    pub(crate) voters: &'static [&'static str],
    pub(crate) snapshot_entries: u64,
    /// Unlike a number of entries, it also leads to a snapshot that is larger than the log.
    pub(crate) snapshot_interval: Duration,
    /// With none, a replica that lags gets its leader's snapshot, and so its state.
    pub(crate) keep_entries: u64,
}

pub(crate) const THREE_VOTERS: BankSetup = BankSetup {
    nodes: &VOTERS,
    voters: &VOTERS,
    snapshot_entries: 10_000,
    snapshot_interval: Duration::ZERO,
    keep_entries: 0,
};

pub(crate) struct BankCluster {
    pub(crate) cluster: SimCluster,
    setup: BankSetup,
    deployed: Rc<RefCell<BTreeMap<String, BankVersion>>>,
    shows: Cell<u64>,
}

pub(crate) fn run_bank(seed: u64, setup: BankSetup, first: BankVersion, test: impl AsyncFnOnce(BankCluster)) {
    BONUSES.set(0);
    SHOWN.take();
    let deployed = Rc::<RefCell<BTreeMap<String, BankVersion>>>::default();
    let versions = deployed.clone();
    let start = move |boot: Boot| {
        let version = versions.borrow().get(boot.name()).copied();
        async move {
            let raft = RaftConfig {
                snapshot_entries: setup.snapshot_entries,
                keep_entries: setup.keep_entries,
                snapshot_interval: setup.snapshot_interval,
                hibernate_after: Some(Duration::from_millis(300)),
                ..RaftConfig::default()
            };
            let node = boot.builder().raft(raft).start().await?;
            if setup.voters.contains(&boot.name()) {
                Cluster::found(&node, setup.voters).await?;
            } else {
                Cluster::join(&node).await?;
            }
            version.unwrap_or(first)(&node)?;
            Ok::<_, Box<dyn Error>>(node)
        }
    };
    SimCluster::run(seed, setup.nodes, start, async |cluster| {
        let bank = BankCluster { cluster, setup, deployed, shows: Cell::new(0) };
        for name in setup.nodes {
            bank.await_ready(name).await;
        }
        sleep(Duration::from_secs(3)).await;
        test(bank).await;
    });
}

impl BankCluster {
    /// Kills a node, and starts it with this version.
    pub(crate) async fn deploy(&self, name: &str, version: BankVersion) {
        self.restart(name, version);
        self.await_ready(name).await;
    }

    pub(crate) fn restart(&self, name: &str, version: BankVersion) {
        self.deployed.borrow_mut().insert(name.to_owned(), version);
        self.cluster.restart(name);
    }

    /// The same for a version whose `update` gives another state. The node is never ready, and this gives its reason.
    pub(crate) async fn deploy_differing(&self, name: &str, version: BankVersion) -> String {
        self.restart(name, version);
        self.await_verdict(name).await.expect_err("the deploy stops")
    }

    pub(crate) async fn await_ready(&self, name: &str) {
        assert_eq!(self.await_verdict(name).await, Ok(()), "{name}");
    }

    /// Waits until the node is ready, or says that its state differs.
    pub(crate) async fn await_verdict(&self, name: &str) -> Result<(), String> {
        let node = self.cluster.node(name).await;
        for _ in 0..2_400 {
            match node.readiness().await {
                Ok(()) => return Ok(()),
                Err(problem) if problem.text.contains("has another state") => return Err(problem.text),
                Err(_) => sleep(Duration::from_millis(25)).await,
            }
        }
        panic!("{name} is not ready: {:?}", node.readiness().await);
    }

    /// A handle for any version.
    pub(crate) async fn handle(&self) -> Remote<Bank<NO_RULE>> {
        self.cluster.any_node().await.remote(SERVICE, self.setup.voters).unwrap()
    }

    pub(crate) async fn deposit(&self, account: u32, cents: u64) -> u64 {
        self.handle().await.execute(&Command::Deposit(account, cents), DEADLINE).await.unwrap()
    }

    /// The last index that the leader has applied.
    pub(crate) async fn index(&self) -> u64 {
        self.handle().await.query(&(), DEADLINE).await.unwrap().1.0
    }

    /// The different states that the replicas have.
    pub(crate) async fn states(&self) -> BTreeSet<Contents> {
        let number = self.shows.replace(self.shows.get() + 1);
        self.handle().await.execute(&Command::Show(number), DEADLINE).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        let shown: Vec<_> = SHOWN.take().into_iter().filter(|it| it.0 == number).map(|it| it.1).collect();
        assert_eq!(shown.len(), self.setup.voters.len(), "each replica shows its state");
        shown.into_iter().collect()
    }

    /// What `synod status` says about replicas that differ, once a check has had its time.
    pub(crate) async fn alarms(&self) -> Vec<String> {
        sleep(CHECK_TIME).await;
        self.status().await.into_iter().filter(|text| text.contains("differ")).collect()
    }

    pub(crate) async fn status(&self) -> Vec<String> {
        self.cluster.any_node().await.verdict().await.findings.iter().map(ToString::to_string).collect()
    }

    pub(crate) async fn adopt(&self, from: &str) -> Result<(), ReplicaError> {
        self.cluster.any_node().await.adopt_machine_state("bank", from, DEADLINE).await.map(drop)
    }

    /// Gives the state machines of which the backup says that their replicas differed.
    pub(crate) async fn back_up(&self, skip: &[&str]) -> Result<Vec<String>, BackupError> {
        let mut options = ClusterBackupOptions::default();
        options.skip = skip.iter().map(ToString::to_string).collect();
        let mut backup = self.cluster.any_node().await.backup_all(options).await?;
        let mut file = Vec::new();
        while let Some(piece) = backup.next().await? {
            file.extend_from_slice(&piece);
        }
        Ok(ArchiveReader::open(&file[..], Path::new("backup")).unwrap().verify().unwrap().differing)
    }
}
