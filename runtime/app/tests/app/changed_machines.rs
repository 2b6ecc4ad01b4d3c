//! A declared state machine while its program changes: deploys, roll-backs, restores and exports.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::marker::PhantomData;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use synod::internal::ProgramMachines;
use synod::internal::entities::{ExportReport, ImportCheck};
use synod::node::{Founders, RestoreOptions};
use synod::services::backup::{ArchiveReader, ClusterBackupOptions};
use synod::services::entities::Kinds;
use synod::services::kv::{Call, Expect, Put};
use synod::services::members::Entry;
use synod::services::replicated::ReplicaError;
use synod::services::{Outcome, SerdeStateMachine};
use synod::sim::{Boot, SimCluster};
use synod_app::prelude::*;
use tokio::time::sleep;

const DEADLINE: Duration = Duration::from_secs(20);

trait Part: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Clone + Send + Sync + 'static> Part for T {}

trait Payment: Part {
    fn new(from: usize, to: usize) -> Self;
    fn accounts(self) -> (usize, usize);
}

macro_rules! payment {
    ($name:ident { $($field:ident),+ }) => {
        #[derive(Clone, Serialize, Deserialize)]
        struct $name { $($field: usize),+ }

        impl Payment for $name {
            fn new(from: usize, to: usize) -> Self {
                Self { from, to }
            }

            fn accounts(self) -> (usize, usize) {
                (self.from, self.to)
            }
        }
    };
}

payment!(First { from, to });
payment!(Swapped { to, from });

#[derive(Clone, Serialize, Deserialize)]
struct Bank<P> {
    balances: Vec<i64>,
    #[serde(skip)]
    payment: PhantomData<P>,
}

impl<P: Payment> SerdeStateMachine for Bank<P> {
    type Command = P;
    type Reply = ();

    fn update(&mut self, payment: P) {
        let (from, to) = payment.accounts();
        self.balances[from] -= 30;
        self.balances[to] += 30;
    }
}

/// Has `ACCOUNTS` that begin with `START`.
fn bank<P: Payment, const START: i64, const ACCOUNTS: usize>() -> App {
    let initial = Bank::<P> { balances: vec![START; ACCOUNTS], payment: PhantomData };
    App::new("test").state_machine("bank", initial).registers("seats")
}

const FIRST: fn() -> App = bank::<First, 100, 2>;
const SWAPPED: fn() -> App = bank::<Swapped, 100, 2>;
const RICHER: fn() -> App = bank::<First, 500, 2>;

/// What each node runs at its next start.
type Programs = Rc<RefCell<BTreeMap<String, fn() -> App>>>;

struct Site {
    cluster: SimCluster,
    programs: Programs,
}

type MakeApp = fn() -> App;

fn run(voters: &'static [&'static str], nodes: &[(&'static str, MakeApp)], test: impl AsyncFnOnce(Site)) {
    let programs = Programs::default();
    programs.borrow_mut().extend(nodes.iter().map(|(name, app)| ((*name).to_owned(), *app)));
    let current = programs.clone();
    let start = move |boot: Boot| {
        let (app, mut entry) = (current.borrow()[boot.name()], Entry::default());
        if voters.contains(&boot.name()) {
            let voters = voters.iter().map(|name| PeerName::new(name).unwrap()).collect();
            entry.founders = Founders { voters, witnesses: Vec::new() };
        }
        async move { app().start_built(boot.builder(), entry, "").await }
    };
    let names = Vec::from_iter(nodes.iter().map(|(name, _)| *name));
    SimCluster::run(1, &names, start, async |cluster| test(Site { cluster, programs }).await);
}

impl Site {
    async fn deploy(&self, name: &str, app: fn() -> App) {
        self.programs.borrow_mut().insert(name.to_owned(), app);
        self.cluster.restart(name);
        self.cluster.node(name).await;
        sleep(Duration::from_secs(3)).await;
    }

    async fn pay<P: Payment>(&self, name: &str) -> Result<(), ReplicaError> {
        let bank = self.cluster.node(name).await.state_machine::<Bank<P>>("bank").unwrap();
        bank.execute(&P::new(0, 1), DEADLINE).await
    }

    async fn balances<P: Payment>(&self, name: &str) -> [i64; 2] {
        let bank = self.cluster.node(name).await.state_machine::<Bank<P>>("bank").unwrap();
        bank.query(&(), DEADLINE).await.unwrap().0.balances[..2].try_into().unwrap()
    }

    /// Why the node is not ready.
    async fn refusal(&self, name: &str) -> String {
        format!("{:?}", self.cluster.node(name).await.readiness().await.unwrap_err())
    }

    async fn forget(&self) -> bool {
        self.cluster.node("a").await.cluster().unwrap().forget_machine_schemas("bank").await.unwrap()
    }

    async fn backup(&self) -> Vec<u8> {
        let node = self.cluster.node("a").await;
        let mut backup = node.backup_all(ClusterBackupOptions::default()).await.unwrap();
        let mut file = Vec::new();
        while let Some(piece) = backup.next().await.unwrap() {
            file.extend_from_slice(&piece);
        }
        file
    }

    async fn restore(&self, file: &[u8], options: &RestoreOptions) {
        self.cluster.lose_disk("a");
        let (simulation, name) = (self.cluster.simulation(), PeerName::new("a").unwrap());
        let env = simulation.boot(&name);
        synod::sim::restore(&env, (&name, std::slice::from_ref(&name)), file, options).await.unwrap();
        simulation.kill(&name);
    }
}

#[test]
fn a_program_that_would_misread_runs_no_replica_and_sends_no_command() {
    run(&["a", "b", "c"], &["a", "b", "c", "d"].map(|name| (name, FIRST)), async |site| {
        site.pay::<First>("d").await.unwrap();
        // `d` has no vote, and so no data.
        for name in ["c", "d"] {
            site.deploy(name, SWAPPED).await;
            let error = site.pay::<Swapped>(name).await.unwrap_err();
            assert_eq!(error.outcome, Outcome::NotExecuted);
            for text in [error.to_string(), site.refusal(name).await] {
                assert!(text.contains("as (from, to)") && text.contains("schemas?name=bank"), "{text}");
            }
        }
        assert_eq!(site.balances::<First>("a").await, [70, 130]);
        site.deploy("c", FIRST).await;
        site.cluster.kill("a");
        site.pay::<First>("c").await.unwrap();
        assert_eq!(site.balances::<First>("c").await, [40, 160]);
    });
}

/// Starts the bank on nodes of its own choice, and pays at once.
fn chosen<P: Payment>() -> App {
    App::new("test").on_start(async |node| {
        let initial = Bank::<P> { balances: vec![100; 2], payment: PhantomData };
        let bank = node.replicated("bank", ["a", "b", "c"], initial).await?;
        let is_paid = bank.execute(&P::new(0, 1), DEADLINE).await.is_ok();
        node.add_service(Arc::new(ChosenBank { bank, is_paid }));
        Ok(())
    })
}

struct ChosenBank<P> {
    bank: Replicated<Bank<P>>,
    is_paid: bool,
}

impl<P: Payment> synod::services::Service for ChosenBank<P> {}

#[test]
fn a_state_machine_on_chosen_nodes_has_the_same_guard() {
    run(&["a", "b", "c"], &["a", "b", "c"].map(|name| (name, chosen::<First> as MakeApp)), async |site| {
        for name in ["a", "b", "c"] {
            site.cluster.node(name).await;
        }
        let balances = async |name: &str| {
            let own = site.cluster.node(name).await.service::<ChosenBank<First>>().unwrap();
            own.bank.query_here((), DEADLINE).await.unwrap().0.balances
        };
        site.deploy("c", chosen::<Swapped>).await;
        assert!(!site.cluster.node("c").await.service::<ChosenBank<Swapped>>().unwrap().is_paid);
        let refusal = site.refusal("c").await;
        assert!(refusal.contains("as (from, to)"), "{refusal}");
        assert_eq!(balances("a").await, [10, 190]);
        site.deploy("c", chosen::<First>).await;
        assert_eq!(balances("c").await, [-20, 220]);

        let label = &refusal.split("?name=").nth(1).unwrap()[..16];
        let cluster = site.cluster.node("a").await.cluster().unwrap();
        assert!(cluster.forget_machine_schemas(label).await.unwrap());
        site.deploy("c", chosen::<First>).await;
        for name in ["a", "b", "c"] {
            site.cluster.node(name).await.remove_replicated("bank").await.unwrap();
        }
        sleep(Duration::from_secs(3)).await;
        assert!(
            !cluster.forget_machine_schemas(label).await.unwrap(),
            "the schemas go with the last replica"
        );
    });
}

#[test]
#[ignore = "medium"]
fn no_command_leaves_a_chosen_node_while_the_first_map_is_down() {
    let mut nodes = Vec::from(["a", "b", "c"].map(|name| (name, chosen::<First> as MakeApp)));
    nodes.push(("voter", || App::new("test")));
    run(&["voter"], &nodes, async |site| {
        for name in ["a", "b", "c"] {
            site.cluster.node(name).await;
        }
        site.cluster.kill("voter");
        site.deploy("c", chosen::<Swapped>).await;
        assert!(!site.cluster.node("c").await.service::<ChosenBank<Swapped>>().unwrap().is_paid);
        let own = site.cluster.node("a").await.service::<ChosenBank<First>>().unwrap();
        assert_eq!(own.bank.query_here((), DEADLINE).await.unwrap().0.balances, [10, 190]);
    });
}

#[test]
fn no_command_leaves_a_node_before_its_program_is_compared() {
    run(&["a"], &[("a", FIRST), ("b", FIRST)], async |site| {
        site.pay::<First>("b").await.unwrap();
        let hasty: fn() -> App = || {
            App::new("test").on_start(async |node| {
                node.host_state_machine("bank", Bank::<Swapped> { balances: vec![], payment: PhantomData })?;
                let bank = node.state_machine::<Bank<Swapped>>("bank")?;
                assert!(bank.execute(&Swapped::new(0, 1), DEADLINE).await.is_err());
                Ok(())
            })
        };
        site.deploy("b", hasty).await;
        assert_eq!(site.balances::<First>("a").await, [70, 130]);
    });
}

#[test]
fn of_two_programs_that_start_together_one_is_refused() {
    run(&["a"], &[("a", || App::new("test")), ("b", FIRST), ("c", SWAPPED)], async |site| {
        site.cluster.node("a").await;
        sleep(Duration::from_secs(3)).await;
        let cluster = site.cluster.node("b").await.cluster().unwrap();
        assert_eq!(cluster.machine_schemas().await.unwrap(), json!({}), "an unfounded machine has no data");
        site.deploy("a", FIRST).await;
        let mut is_ready = Vec::new();
        for name in ["a", "b", "c"] {
            is_ready.push(site.cluster.node(name).await.readiness().await.is_ok());
        }
        assert!(is_ready == [true, true, false] || is_ready == [false, false, true], "{is_ready:?}");
    });
}

#[test]
fn a_changed_initial_state_is_ignored_also_after_the_schemas_are_forgotten() {
    run(&["a"], &[("a", FIRST)], async |site| {
        site.pay::<First>("a").await.unwrap();
        site.deploy("a", RICHER).await;
        assert_eq!(site.balances::<First>("a").await, [70, 130]);
        assert_eq!([site.forget().await, site.forget().await], [true, false]);
        site.deploy("a", RICHER).await;
        assert_eq!(site.balances::<First>("a").await, [70, 130]);
    });
}

#[test]
fn a_machine_runs_although_its_initial_state_is_too_large_to_be_stored() {
    run(&["a"], &[("a", bank::<First, { 1 << 40 }, 30_000>)], async |site| {
        site.pay::<First>("a").await.unwrap();
        site.deploy("a", SWAPPED).await;
        assert!(site.refusal("a").await.contains("would misread"));
    });
}

#[test]
fn a_cluster_and_its_backup_have_the_facts_of_the_state() {
    run(&["a"], &[("a", FIRST)], async |site| {
        site.pay::<First>("a").await.unwrap();
        let stored = site.cluster.node("a").await.cluster().unwrap().machine_schemas().await.unwrap();
        assert!(stored["bank"]["facts"].to_string().contains("state/balances: written=always"), "{stored}");
        let mut machines = ProgramMachines::default();
        machines.add::<Forgetful>("bank");
        let found = machines.try_backup((&mut &site.backup().await[..], Path::new("file"))).unwrap().unwrap();
        assert!(found.iter().any(|it| it.to_string().contains("no longer writes it")), "{found:?}");
        site.forget().await;
        let cluster = site.cluster.node("a").await.cluster().unwrap();
        assert_eq!(cluster.machine_schemas().await.unwrap(), json!({}));
    });
}

#[derive(Clone, Serialize, Deserialize)]
struct Forgetful {
    #[serde(default, skip_serializing)]
    balances: Vec<i64>,
}

impl SerdeStateMachine for Forgetful {
    type Command = First;
    type Reply = ();

    fn update(&mut self, _: First) {
        self.balances.clear();
    }
}

/// Has a field that no snapshot has.
#[derive(Clone, Serialize, Deserialize)]
struct Vouchers<T> {
    codes: T,
    #[serde(skip)]
    fee: u32,
}

impl<T: Part> SerdeStateMachine for Vouchers<T> {
    type Command = ();
    type Reply = u32;

    fn update(&mut self, (): ()) -> u32 {
        self.fee
    }
}

#[test]
fn the_order_of_a_list_is_part_of_the_initial_state_and_that_of_a_hashed_set_is_not() {
    fn with(list: [u8; 2]) -> App {
        let set = Vouchers { codes: HashSet::<u8>::from_iter(0..40), fee: 5 };
        App::new("test").state_machine("set", set).state_machine("list", Vouchers { codes: list, fee: 0 })
    }
    run(&["a"], &[("a", || with([1, 2]))], async |site| {
        for _ in 0..2 {
            let node = site.cluster.node("a").await;
            let set = node.state_machine::<Vouchers<HashSet<u8>>>("set").unwrap();
            assert_eq!(set.execute(&(), DEADLINE).await, Ok(5));
            let list = node.state_machine::<Vouchers<[u8; 2]>>("list").unwrap();
            assert_eq!(list.query(&(), DEADLINE).await.unwrap().0.codes, [1, 2]);
            site.deploy("a", || with([2, 1])).await;
        }
    });
}

#[test]
fn a_program_that_cannot_read_the_stored_initial_state_leaves_it_for_a_roll_back() {
    fn with<T: Part>(codes: T) -> App {
        App::new("test").state_machine("codes", Vouchers { codes, fee: 0 })
    }
    async fn codes<T: Part>(site: &Site) -> T {
        let machine = site.cluster.node("a").await.state_machine::<Vouchers<T>>("codes").unwrap();
        machine.query(&(), DEADLINE).await.unwrap().0.codes
    }
    run(&["a"], &[("a", || with(300_u16))], async |site| {
        assert_eq!(codes::<u16>(&site).await, 300);
        site.deploy("a", || with(3_u8)).await;
        assert_eq!(codes::<u8>(&site).await, 3);
        site.deploy("a", || with(4_u16)).await;
        assert_eq!(codes::<u16>(&site).await, 300);
    });
}

#[test]
fn data_of_an_earlier_release_adopts_the_first_program() {
    run(&["a"], &[("a", FIRST)], async |site| {
        site.pay::<First>("a").await.unwrap();
        let map = site.cluster.node("a").await.cluster().unwrap().map().clone();
        for row in ["schemas", "initial"] {
            let key = format!("synod/names/synod-state_machines/{row}/bank");
            map.delete(&key, Expect::Any, Call::default()).await.unwrap();
        }
        site.deploy("a", FIRST).await;
        site.deploy("a", SWAPPED).await;
        assert!(site.refusal("a").await.contains("would misread"));
        site.deploy("a", RICHER).await;
        assert_eq!(site.balances::<First>("a").await, [70, 130]);
    });
}

#[test]
fn a_restore_keeps_the_schemas_and_a_skipped_machine_begins_anew() {
    run(&["a"], &[("a", FIRST)], async |site| {
        site.pay::<First>("a").await.unwrap();
        let (file, mut options) = (site.backup().await, RestoreOptions::default());
        site.restore(&file, &options).await;
        site.deploy("a", SWAPPED).await;
        assert!(site.refusal("a").await.contains("would misread"));
        // A backup has no commands.
        site.forget().await;
        site.deploy("a", SWAPPED).await;
        site.pay::<Swapped>("a").await.unwrap();
        assert_eq!(site.balances::<Swapped>("a").await, [40, 160]);

        options.skip.insert("service/synod/machines/bank".to_owned());
        site.restore(&file, &options).await;
        site.deploy("a", RICHER).await;
        assert_eq!(site.balances::<First>("a").await, [500, 500]);
    });
}

/// Reads the bank's state without an error, and has lost its balances.
#[derive(Clone, Serialize, Deserialize)]
struct Renamed {
    #[serde(default)]
    cents: Vec<i64>,
}

impl SerdeStateMachine for Renamed {
    type Command = First;
    type Reply = ();

    fn update(&mut self, _: First) {}
}

fn export(machines: &ProgramMachines, file: &[u8]) -> (String, ExportReport) {
    let path = Path::new("file");
    let contents = ArchiveReader::open(file, path).unwrap().verify().unwrap();
    let mut text = Vec::new();
    let report = ExportReport::enclose(&mut text, &mut |out| {
        let mut report = ExportReport::default();
        machines.export_backup((&mut &file[..], path), (&contents, None), out, &mut report)?;
        Ok(report)
    });
    (String::from_utf8(text).unwrap(), report.unwrap())
}

#[test]
fn an_export_has_the_state_and_names_all_else_and_an_import_reports_both() {
    run(&["a"], &[("a", FIRST)], async |site| {
        site.pay::<First>("a").await.unwrap();
        let [mut same, mut renamed, none] = <[ProgramMachines; 3]>::default();
        same.add::<Bank<First>>("bank");
        renamed.add::<Renamed>("bank");
        assert!(export(&same, &site.backup().await).1.left_out.is_empty());

        let node = site.cluster.node("a").await;
        node.registers_of("seats").unwrap().put("1a", "ann").await.unwrap();
        node.cluster().unwrap().map().put(Put::new("colour", "red"), Call::default()).await.unwrap();
        let file = site.backup().await;
        let (text, report) = export(&same, &file);
        assert_eq!(text.lines().nth(1), Some(r#"{"machine":"bank","state":{"balances":[70,130]}}"#));
        assert_eq!((report.machines, report.failures.len()), (1, 0));
        let kinds = Kinds::default();
        let mut check = ImportCheck::new(&kinds);
        text.lines().for_each(|line| assert!(check.line(line).unwrap().is_none()));
        check.skipped.sort();
        assert_eq!(check.skipped, ["keys of the first map", "the part registers/default"]);
        assert_eq!(check.finish(), Ok(vec!["state machines: 1".to_owned()]));

        assert!(export(&none, &file).0.contains("the part service/synod/machines/bank"));
        assert!(export(&renamed, &file).1.failures.concat().contains("bank/state/cents"));
        let tried = |machines: &ProgramMachines| {
            let found = machines.try_backup((&mut &file[..], Path::new("file"))).unwrap().unwrap();
            found.iter().any(|it| it.is_breaking())
        };
        assert_eq!([&same, &renamed].map(tried), [false, true]);
    });
}
