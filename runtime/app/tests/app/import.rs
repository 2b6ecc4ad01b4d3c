//! The commands `import` and `export` with decimals, times, arrays and bytes, also inside `flatten`.

mod postgres;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::process::ExitCode;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use rust_decimal::Decimal;
use serde_json::Value;
use synod_app::prelude::*;
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, TIMEOUT};
use tempfile::TempDir;

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Plan {
    #[default]
    Free,
    Paid,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Customer {
    name: String,
    note: Option<String>,
    age: Option<i16>,
    big: i64,
    active: bool,
    balance: Decimal,
    ratio: Option<f32>,
    score: Option<f64>,
    joined: Option<DateTime<Utc>>,
    seen: Option<NaiveDateTime>,
    born: Option<NaiveDate>,
    wakes: Option<NaiveTime>,
    tags: Vec<Option<String>>,
    grid: Vec<Vec<i32>>,
    flags: Vec<bool>,
    fees: Vec<Decimal>,
    logins: Vec<DateTime<Utc>>,
    limits: BTreeSet<Decimal>,
    prices: BTreeMap<String, Decimal>,
    meta: Value,
    token: Option<uuid::Uuid>,
    photo: Bytes,
    plan: Plan,
}

#[entity("customer", strict)]
impl Customer {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn name(&self) -> String {
        self.name.clone()
    }
}

/// The value of `--field-type` for a firm.
const FIRM_TYPES: &str = "name=text,note=text,big=integer,active=bool,balance=decimal,ratio=float,score=float,joined=time,\
    seen=time,born=time,tags=text[],grid=integer[],flags=bool[],fees=decimal[],logins=time[],meta=json,photo=bytes";

/// The same fields, whose types no schema shows.
#[derive(Default, Serialize, Deserialize)]
struct Firm {
    address: Option<IpAddr>,
    #[serde(flatten)]
    customer: Customer,
}

#[entity("firm", strict)]
impl Firm {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn name(&self) -> String {
        self.customer.name.clone()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Subscriber {
    mail: String,
}

#[entity("subscriber", strict)]
impl Subscriber {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn touch(subscriber: &mut Live<Self>) -> u64 {
        subscriber.persist(());
        subscriber.event_number()
    }

    #[unique("mail")]
    fn mail(&self) -> String {
        self.mail.clone()
    }
}

fn with_entities(kinds: Kinds) -> Kinds {
    kinds.entity::<Customer>().entity::<Firm>().entity::<Subscriber>().with_jobs::<Subscriber>()
}

fn app() -> App {
    App::new("crm").kinds(with_entities).shards(1)
}

/// A cluster of one node.
struct Site {
    node: Node,
    address: String,
    root: TempDir,
    _ports: Ports,
}

impl Site {
    async fn start() -> Self {
        let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
        let places = Place::all(root.path(), &[ports.address(0)], &[ports.port(1)]);
        prepare(root.path(), &places).unwrap();
        let node = App::start(places[0].config(), app).await.unwrap();
        Self { node, address: ports.address(0).to_string(), root, _ports: ports }
    }

    /// Gives whether the command succeeds.
    fn run(&self, command: &str, options: &str) -> bool {
        let file = self.root.path().join(command);
        let words = ["crm", command, file.to_str().unwrap(), "--addr", &self.address];
        App::run_command(words.into_iter().chain(options.split_whitespace()), app) == Some(ExitCode::SUCCESS)
    }

    fn import(&self, file: impl AsRef<[u8]>, options: &str) -> bool {
        fs::write(self.root.path().join("import"), file).unwrap();
        self.run("import", options)
    }

    fn export(&self, options: &str) -> String {
        assert!(self.run("export", options));
        let file = self.root.path().join("export");
        let text = fs::read_to_string(&file).unwrap();
        fs::remove_file(file).unwrap();
        text
    }

    /// One field of each state of a kind, in the order of their ids.
    fn column(&self, kind: &str, field: &str) -> Value {
        let mut fields = BTreeMap::new();
        for text in self.export(&format!("--kind {kind}")).lines() {
            let line: Value = serde_json::from_str(text).unwrap();
            fields.extend(line["id"].as_str().map(|id| (id.to_owned(), line["state"][field].clone())));
        }
        fields.into_values().collect()
    }
}

fn subscribers(mails: &[(&str, &str)]) -> String {
    let line =
        |(id, mail): &(&str, &str)| json!({ "kind": "subscriber", "id": id, "state": { "mail": mail } });
    mails.iter().map(|it| line(it).to_string() + "\n").collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_table_is_read_as_it_was_saved() {
    let site = Site::start().await;
    assert!(site.import("name, id, balance, born\n\"a, b\", 2, 1.50, 2024-03-04\n", "--kind customer"));
    assert!(site.import("id,name\r3,\"two\nlines\"\r4,\"CR\rinside\"\r", "--kind customer"));
    assert!(!site.import("id\tname\n5\tC:\\\\new\n", "--kind customer"));
    assert!(site.import("id\tname\n5\tC:\\\\new\n", "--kind customer --plain"));
    assert!(site.import("id\tname\n6\t\"C:\\\\new\"\\n\n", "--kind customer --postgres-text"));
    let names = json!(["a, b", "two\nlines", "CR\rinside", "C:\\\\new", "\"C:\\new\"\n"]);
    assert_eq!(site.column("customer", "name"), names);

    // An empty cell may reset a field, and a missing column may not.
    assert!(site.import("id,name,big\n1,Acme,7\n", "--kind firm"));
    assert!(!site.import("id,name\n1,Bolt\n", "--kind firm --overwrite"));
    assert!(site.import("id,name,big\n1,Bolt,\n", "--kind firm --overwrite"));
    assert_eq!(site.column("firm", "big"), json!([0]));
    site.node.shutdown(TIMEOUT).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_export_comes_back_with_numbers_duplicates_and_a_cancelled_job() {
    let (old, new) = (Site::start().await, Site::start().await);
    let mails = [("ann", "a"), ("bob", "b"), ("eve", "a")];
    assert!(!old.import(subscribers(&mails), ""));
    assert!(old.import(subscribers(&mails), "--allow-duplicates"));
    let [before, after] = [&old, &new].map(|site| site.node.entities_of::<Subscriber>().unwrap());
    // They keep the job running.
    let others = Vec::from_iter((0..600).map(|it| it.to_string()));
    assert!(old.import(subscribers(&Vec::from_iter(others.iter().map(|it| (it.as_str(), "")))), ""));
    before.job("greet").per_second(1).start(|it| it.touch()).await.unwrap();
    let number = before.get("bob").touch().deadline(TIMEOUT).await.unwrap();

    let file = old.export("");
    assert!(!new.import(&file, "--only-states") && !new.import(&file, "--allow-duplicates"));
    assert!(new.import(&file, "--only-states --allow-duplicates"));
    assert_eq!(new.column("subscriber", "mail"), old.column("subscriber", "mail"));
    assert!(after.get("bob").touch().deadline(TIMEOUT).await.unwrap() > number);
    let state = after.job("greet").progress().await.unwrap().state;
    assert_eq!(state, synod::services::entities::JobState::Cancelled);
    for site in [old, new] {
        site.node.shutdown(TIMEOUT).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn an_overwrite_swaps_unique_values_across_batches() {
    let site = Site::start().await;
    let ids = Vec::from_iter((0..1_100).map(|it| format!("{it:04}")));
    let file = |mail: &dyn Fn(usize) -> usize| {
        subscribers(&Vec::from_iter((0..ids.len()).map(|at| (ids[at].as_str(), ids[mail(at)].as_str()))))
    };
    assert!(site.import(file(&|at| at), ""));
    assert!(site.import(file(&|at| at ^ 1), "--overwrite"));
    assert_eq!(
        site.column("subscriber", "mail"),
        json!(Vec::from_iter((0..ids.len()).map(|at| &ids[at ^ 1])))
    );
    site.node.shutdown(TIMEOUT).await;
}
