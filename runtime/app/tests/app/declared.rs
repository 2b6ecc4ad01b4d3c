//! The state machines, registers and failure detector that an `App` declares, while an operator changes its cluster.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use synod::node::{Founders, RestoreOptions};
use synod::protocols::prng::Prng;
use synod::services::SerdeStateMachine;
use synod::services::backup::{BackupError, ClusterBackupOptions};
use synod::services::members::{Entry, TrustChange};
use synod::services::replicated::Change;
use synod::services::verdict::Absence;
use synod::sim::{Boot, SimCluster, for_each_seed};
use synod_app::prelude::*;
use tokio::time::{sleep, timeout};

const NODES: [&str; 5] = ["a", "b", "c", "d", "e"];
const DEADLINE: Duration = Duration::from_secs(60);

#[derive(Clone, Serialize, Deserialize)]
struct Counter {
    total: u64,
}

impl SerdeStateMachine for Counter {
    type Command = u64;
    type Reply = u64;

    fn update(&mut self, amount: u64) -> u64 {
        self.total += amount;
        self.total
    }
}

/// What a node runs at its next start.
#[derive(Clone, Copy)]
struct Deployment {
    voters: &'static [&'static str],
    witnesses: &'static [&'static str],
    app: fn() -> App,
}

const DECLARING: Deployment = Deployment { voters: &["a", "b", "c"], witnesses: &[], app: declaring };
const PLAIN: Deployment = Deployment { app: plain, ..DECLARING };

fn plain() -> App {
    let raft = RaftConfig { snapshot_entries: 8, keep_entries: 2, ..RaftConfig::default() };
    App::new("test").configure_node(move |node| node.raft(raft))
}

fn declaring() -> App {
    plain().state_machine("counter", Counter { total: 0 }).registers("totals").registers("other")
}

fn named(names: &[&str]) -> Vec<PeerName> {
    names.iter().map(|name| PeerName::new(name).unwrap()).collect()
}

struct Operator {
    cluster: SimCluster,
    deployment: Rc<Cell<Deployment>>,
    running: Vec<&'static str>,
    total: u64,
}

fn operate(seed: u64, nodes: &[&'static str], first: Deployment, test: impl AsyncFnOnce(Operator)) {
    let deployment = Rc::new(Cell::new(first));
    let current = deployment.clone();
    let start = move |boot: Boot| {
        let (Deployment { voters, witnesses, app }, mut entry) = (current.get(), Entry::default());
        if voters.contains(&boot.name()) || witnesses.contains(&boot.name()) {
            entry.founders = Founders { voters: named(voters), witnesses: named(witnesses) };
        }
        async move { app().start_built(boot.builder(), entry, "").await }
    };
    SimCluster::run(seed, nodes, start, async |cluster| {
        let operator = Operator { cluster, deployment, running: nodes.to_vec(), total: 0 };
        operator.settle().await;
        test(operator).await;
    });
}

impl Operator {
    /// Each running node reads the last writes, and writes once.
    async fn check(&mut self) {
        for name in &self.running {
            let node = self.cluster.node(name).await;
            let (counter, totals) =
                (node.state_machine::<Counter>("counter").unwrap(), node.registers_of("totals").unwrap());
            assert_eq!(counter.query(&(), DEADLINE).await.expect(name).0.total, self.total, "at {name}");
            let last = (self.total > 0).then(|| self.total.to_string().into());
            assert_eq!(totals.get("last").await.expect(name).value, last, "at {name}");
            self.total += 1;
            assert_eq!(counter.execute(&1, DEADLINE).await.expect(name), self.total);
            totals.put("last", self.total.to_string()).await.expect(name);
        }
    }

    async fn await_ready(&self, name: &str) {
        let node = self.cluster.node(name).await;
        for _ in 0..240 {
            if node.readiness().await.is_ok() {
                return;
            }
            sleep(Duration::from_millis(250)).await;
        }
        panic!("{name} is not ready: {:?}", node.readiness().await);
    }

    async fn settle(&self) {
        for name in &self.running {
            self.await_ready(name).await;
        }
        sleep(Duration::from_secs(3)).await;
        for name in &self.running {
            assert_eq!(self.cluster.node(name).await.problems().await, [], "at {name}");
        }
    }

    async fn roll_out(&self, deployment: Deployment) {
        self.restart_each(deployment).await;
        self.settle().await;
    }

    async fn restart_each(&self, deployment: Deployment) {
        self.deployment.set(deployment);
        for name in &self.running {
            self.cluster.restart(name);
            self.await_ready(name).await;
        }
        sleep(Duration::from_secs(3)).await;
    }

    async fn first_map(&self) -> Cluster {
        self.cluster.any_node().await.cluster().unwrap()
    }

    async fn drain(&mut self, name: &str) {
        let cluster = self.cluster.node(name).await.cluster().unwrap();
        cluster.drain(name).await.unwrap();
        timeout(DEADLINE, cluster.left()).await.expect("the node leaves");
        self.kill(name);
    }

    /// The operator re-adds a voter only to the first map.
    async fn replace_disk(&self, name: &str) {
        let voters = self.first_map().await.status().await.voters;
        let helper = voters.iter().find(|it| it.as_str() != name).unwrap();
        let map = self.cluster.node(helper.as_str()).await.cluster().unwrap().map().clone();
        self.cluster.lose_disk(name);
        self.cluster.restart(name);
        let (id, voters) =
            (self.cluster.node(name).await.id(), map.status().await.unwrap().membership.voters());
        if voters.contains(&id) {
            sleep(Duration::from_secs(3)).await;
            let change = Change { voters, replace: [id].into(), ..Change::default() };
            map.replicated().unwrap().change_members(&change, DEADLINE).await.unwrap();
        }
    }

    fn kill(&mut self, name: &str) {
        self.cluster.kill(name);
        self.running.retain(|it| *it != name);
    }
}

#[test]
#[ignore = "medium"]
fn declared_data_serves_at_a_node_without_a_vote_and_survives_each_disk() {
    operate(1, &NODES[..4], DECLARING, async |mut operator| {
        for name in ["a", "b"] {
            operator.check().await;
            operator.replace_disk(name).await;
            operator.settle().await;
        }
        operator.kill("c");
        sleep(Duration::from_secs(5)).await;
        operator.check().await;
        let node = operator.cluster.node("d").await;
        assert_eq!(node.registers_of("other").unwrap().get("last").await.unwrap().value, None);
    });
}

#[test]
#[ignore = "medium"]
fn a_state_machine_is_added_after_its_clusters_founder_has_left_and_follows_the_next_voter() {
    operate(2, &NODES[..3], Deployment { voters: &["a"], ..PLAIN }, async |mut operator| {
        operator.drain("a").await;
        operator.roll_out(Deployment { voters: &["a"], ..DECLARING }).await;
        operator.check().await;
        let voter = operator.first_map().await.status().await.voters.pop_first().unwrap();
        operator.drain(voter.as_str()).await;
        operator.check().await;
    });
}

#[test]
fn a_witness_keeps_a_state_machine_of_two_voters_available() {
    operate(
        3,
        &NODES[..3],
        Deployment { voters: &["a", "b"], witnesses: &["c"], ..DECLARING },
        async |mut operator| {
            operator.check().await;
            sleep(Duration::from_secs(1)).await;
            operator.kill("a");
            let counter = operator.cluster.node("c").await.state_machine::<Counter>("counter").unwrap();
            assert_eq!(counter.execute(&1, DEADLINE).await.unwrap(), 4);
        },
    );
}

#[test]
fn declared_data_is_restored_on_other_voters() {
    operate(4, &NODES[..3], Deployment { voters: &["a"], ..DECLARING }, async |mut operator| {
        operator.check().await;
        let node = operator.cluster.node("c").await;
        let (mut backup, mut file) =
            (node.backup_all(ClusterBackupOptions::default()).await.unwrap(), Vec::new());
        while let Some(piece) = backup.next().await.unwrap() {
            file.extend_from_slice(&piece);
        }
        operator.running.iter().for_each(|name| operator.cluster.lose_disk(name));
        let (simulation, voters) = (operator.cluster.simulation(), named(&["b", "c"]));
        for name in &voters {
            let env = simulation.boot(name);
            synod::sim::restore(&env, (name, &voters), &file[..], &RestoreOptions::default()).await.unwrap();
            simulation.kill(name);
        }
        operator.deployment.set(Deployment { voters: &["b", "c"], ..DECLARING });
        operator.running = vec!["b", "c"];
        operator.running.iter().for_each(|name| operator.cluster.restart(name));
        sleep(Duration::from_secs(10)).await;
        operator.settle().await;
        operator.check().await;
    });
}

#[test]
fn a_node_keeps_an_undeclared_state_machine_until_a_program_removes_it() {
    let with = |app| Deployment { voters: &["a"], witnesses: &[], app };
    operate(7, &NODES[..2], with(declaring), async |mut operator| {
        operator.check().await;
        operator.restart_each(with(plain)).await;
        let node = operator.cluster.node("a").await;
        assert!(node.backup_all(ClusterBackupOptions::default()).await.is_err());
        let cluster = node.cluster().unwrap();
        let reasons = node.verdict().await.may_stop(&["a"], Absence::Permanent).unwrap_err();
        assert!(reasons.concat().contains("last copy of writes to synod/machines/counter"), "{reasons:?}");
        cluster.drain("a").await.unwrap();
        assert!(timeout(Duration::from_secs(20), cluster.left()).await.is_err());
        assert!(format!("{:?}", node.problems().await).contains("this node stores synod/machines/counter"));
        cluster.cancel_drain("a").await.unwrap();
        operator
            .roll_out(with(|| {
                plain().on_start(async |node| {
                    Ok(node.remove_replicated("synod/machines/counter").await.map(drop)?)
                })
            }))
            .await;
        assert_eq!(
            operator
                .cluster
                .node("b")
                .await
                .backup_all(ClusterBackupOptions::default())
                .await
                .err()
                .map(|it| it.to_string()),
            None
        );
        operator.drain("a").await;
    });
}

#[test]
fn a_roll_back_over_a_new_field_is_a_problem_and_keeps_the_field() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Next {
        extra: u64,
        total: u64,
    }

    impl SerdeStateMachine for Next {
        type Command = u64;
        type Reply = u64;

        fn update(&mut self, amount: u64) -> u64 {
            self.total += amount;
            self.total
        }
    }

    let with = |app| Deployment { voters: &["a"], witnesses: &[], app };
    let next: fn() -> App = || plain().state_machine("counter", Next { extra: 7, total: 0 });
    operate(8, &NODES[..1], with(next), async |mut operator| {
        let back_up = async |node: Node| {
            let mut options = ClusterBackupOptions::default();
            options.timeout = Duration::from_secs(3);
            let mut backup = node.backup_all(options).await?;
            while backup.next().await?.is_some() {}
            Ok::<_, BackupError>(())
        };
        // It writes a snapshot.
        back_up(operator.cluster.node("a").await).await.unwrap();
        operator.restart_each(with(declaring)).await;
        operator.check().await;
        let node = operator.cluster.node("a").await;
        for text in [format!("{:?}", node.problems().await), format!("{:?}", back_up(node).await)] {
            assert!(text.contains("extra") && text.contains("the version that wrote it"), "{text}");
        }
        operator.roll_out(with(next)).await;
        let counter = operator.cluster.node("a").await.state_machine::<Next>("counter").unwrap();
        assert!(matches!(counter.query(&(), DEADLINE).await, Ok((Next { extra: 7, total: 1 }, _))));
    });
}

#[test]
fn mistakes_name_their_mend() {
    operate(5, &NODES[..2], Deployment { voters: &["a"], ..PLAIN }, async |operator| {
        let (voter, node) = (operator.cluster.node("a").await, operator.cluster.node("b").await);
        let declare = |node: &Node, name| node.host_state_machine(name, Counter { total: 0 });
        declare(&node, "counter").unwrap();
        let by_hand = voter.replicated("old", ["a"], Counter { total: 0 }).await.unwrap();
        by_hand.execute(&1, DEADLINE).await.unwrap();
        voter.registers("old", ["a"]).await.unwrap().put("key", "value").await.unwrap();
        sleep(Duration::from_secs(1)).await;
        for (result, mend) in [
            (declare(&node, "counter"), "declared twice"),
            (declare(&node, "A/b"), "no name"),
            (declare(&voter, "old"), "keep that call"),
            (node.declare_registers("old").await, "keep that call"),
            (node.declare_registers("default").await, "reserved"),
            (node.state_machine::<Counter>("typo").map(drop), "App::state_machine"),
            (node.registers_of("typo").map(drop), "App::registers"),
        ] {
            assert!(
                result.as_ref().is_err_and(|error| error.to_string().contains(mend)),
                "{mend}: {result:?}"
            );
        }
        sleep(Duration::from_secs(1)).await;
        let problems = format!("{:?}", node.problems().await);
        assert!(problems.contains("counter begins once") && problems.contains("declares it"), "{problems}");
    });
}

#[test]
#[ignore = "slow"]
fn no_seed_loses_declared_data() {
    for_each_seed(0..2, |seed| {
        operate(seed, &NODES, PLAIN, async |mut operator| {
            let mut rng = Prng::new(seed);
            operator.roll_out(DECLARING).await;
            for _ in 0..8 {
                operator.check().await;
                let name = *rng.pick(&operator.running).unwrap();
                match rng.below(6) {
                    0 => operator.running.iter().for_each(|name| operator.cluster.restart(name)),
                    1 => {
                        operator.restart_each(PLAIN).await;
                        operator.roll_out(DECLARING).await;
                    }
                    2 | 3 if operator.running.len() > 3 => operator.drain(name).await,
                    4 => {
                        operator.cluster.partition(&[name]);
                        sleep(rng.duration(Duration::ZERO, Duration::from_secs(12))).await;
                        operator.cluster.heal();
                        sleep(Duration::from_secs(15)).await;
                    }
                    _ => operator.replace_disk(name).await,
                }
                operator.settle().await;
            }
            // Any one node may still fail.
            operator.kill(rng.pick(&operator.running).copied().unwrap());
            sleep(Duration::from_secs(5)).await;
            operator.check().await;
        });
    });
}

/// Notes the changes at the node `a`.
struct Monitor(Option<Arc<Mutex<Vec<String>>>>);

#[actor("monitor")]
impl Monitor {
    pub(crate) fn fail(&self) {
        panic!("on purpose");
    }
}

impl Handler<TrustChange> for Monitor {
    type Result = ();

    fn handle(&mut self, change: TrustChange, _: &mut Context<Self>) {
        let Some(notes) = &self.0 else { return };
        notes.lock().unwrap().push(match change {
            TrustChange::Suspect(node) => format!("-{node}"),
            TrustChange::Trust(node) => format!("+{node}"),
            other => format!("{other:?}"),
        });
    }
}

#[test]
#[ignore = "slow"]
fn an_actor_learns_each_suspicion_and_its_end_once_also_without_a_majority() {
    let notes = Arc::<Mutex<Vec<String>>>::default();
    let shared = notes.clone();
    let start = move |boot: Boot| {
        let notes = (boot.name() == "a").then(|| shared.clone());
        App::new("test").failure_detector("monitor", move || Monitor(notes.clone())).start_simulated(boot, "")
    };
    SimCluster::run(6, &NODES[..3], start, async |cluster| {
        let changes_within = async |seconds| {
            sleep(Duration::from_secs(seconds)).await;
            let mut notes = std::mem::take(&mut *notes.lock().unwrap());
            notes.sort();
            notes.join(" ")
        };
        let node = cluster.node("a").await;
        let detector = node.failure_detector().unwrap();
        assert_eq!(changes_within(5).await, "+a +b +c");
        cluster.kill("c");
        assert_eq!(changes_within(4).await, "-c");
        assert_eq!(["b", "c", "typo"].map(|name| detector.trusts(name)), [true, false, false]);
        MonitorRef::from(node.lookup("monitor").await.unwrap()).fail().await.unwrap_err();
        assert_eq!(changes_within(8).await, "+a +b");
        cluster.pause("b");
        assert_eq!(changes_within(20).await, "-b");
        cluster.resume("b");
        cluster.restart("c");
        assert_eq!(changes_within(15).await, "+b +c");
        assert_eq!(Vec::from_iter(detector.trusted()), named(&NODES[..3]));
        cluster.pause("a");
        sleep(Duration::from_secs(12)).await;
        cluster.resume("a");
        assert!(!changes_within(10).await.contains('a'));
    });
}
