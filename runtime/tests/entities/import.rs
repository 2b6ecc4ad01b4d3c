//! Data leaves a backup as lines of JSON, and enters a cluster through the turns of its entities.

mod event_numbers;
mod exactness;
mod overwrite;
mod patch;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::error::Error;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use serde_json::json;
use synod::internal::entities::{
    ExportFilter, ExportReport, GatewayAccess, ImportCheck, ImportColumns, ImportMode, ImportReport,
    PatchMode,
};
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Collection, FeedBatch, FeedChange, Projection, TransactionError};
use synod::wire::{Form, encode};
use tokio::time::{sleep, timeout};

use crate::entities::backup::back_up;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{SHARDS, TIMEOUT, World, run_cluster};

const SAMPLES: Collection<(String, i128), Sample> = Collection::new("samples");
const STAYS: Collection<u32, HashSet<u32>> = Collection::new("stays");

#[derive(Debug, Default, Serialize, Deserialize)]
struct Sample {
    integers: (u64, i64, u128, i128),
    floats: (f32, f64, f64),
    text: String,
    bytes: Bytes,
    address: Option<IpAddr>,
    time: Duration,
    by_number: BTreeMap<i16, bool>,
    by_pair: BTreeMap<(u8, char), ()>,
    figures: Vec<Figure>,
    hidden: Vec<Hidden>,
}

/// Serde reads these parts without their types.
#[derive(Debug, Serialize, Deserialize)]
struct Hidden {
    #[serde(flatten)]
    flat: Details,
    internal: Vec<Internal>,
    adjacent: Vec<Adjacent>,
    untagged: Vec<Untagged>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Details {
    count: u64,
    share: f32,
    note: Option<String>,
    blob: Bytes,
    by_size: BTreeMap<i16, u8>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Internal {
    Empty,
    Whole(Details),
    Drawn { figure: Figure },
}

/// An export sorts the content before the tag.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "tag", content = "content")]
enum Adjacent {
    Empty,
    Whole(Details),
    Pair(i64, String),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(i64),
    Text(String),
    Whole(Details),
}

#[derive(Debug, Serialize, Deserialize)]
enum Figure {
    Point,
    Line(u8, u8),
    Circle { radius: Option<u8> },
}

fn generated(seed: u64) -> Sample {
    let mut rng = Prng::new(seed);
    let (one, other, at) = (rng.next_u64(), rng.next_u64(), seed as usize % 6);
    let wide = (u128::from(one) * u128::from(other)) >> (20 * at);
    let float = [f64::NAN, f64::NEG_INFINITY, -0.0, 1.0, 0.1, f64::MAX][at];
    let text = ["", "0x61", "NaN", "007", "a/\"b\"\n\0", "Łódź 😀"][at];
    Sample {
        integers: (one, other as i64, wide, -((wide / 2) as i128)),
        floats: (f32::from_bits(one as u32), f64::from_bits(other), float),
        text: text.to_owned(),
        bytes: Bytes::copy_from_slice(&one.to_le_bytes()[..at]),
        address: (at > 1).then(|| IpAddr::from((one as u32).to_le_bytes())),
        time: Duration::from_nanos(other),
        by_number: (0..at).map(|it| (1 - it as i16, it > 2)).collect(),
        by_pair: (0..at).map(|it| ((it as u8, 'é'), ())).collect(),
        figures: vec![Figure::Point, Figure::Line(1, one as u8), Figure::Circle { radius: None }],
        hidden: vec![hidden(one, at, text)],
    }
}

fn hidden(bits: u64, at: usize, text: &str) -> Hidden {
    let flat = Details {
        count: bits,
        share: f32::from(bits as u16) / 10.0,
        note: (at > 0).then(|| text.to_owned()),
        blob: Bytes::copy_from_slice(&bits.to_le_bytes()[..at]),
        by_size: (2..at).map(|it| (3 - it as i16, bits as u8)).collect(),
    };
    let (number, figure) = (bits as i64, Figure::Line(1, bits as u8));
    Hidden {
        internal: vec![Internal::Empty, Internal::Whole(flat.clone()), Internal::Drawn { figure }],
        adjacent: vec![Adjacent::Empty, Adjacent::Whole(flat.clone()), Adjacent::Pair(number, text.into())],
        untagged: vec![Untagged::Number(number), Untagged::Text(text.into()), Untagged::Whole(flat.clone())],
        flat,
    }
}

#[entity("sample", strict)]
impl Sample {
    fn apply(&mut self, seed: u64) {
        *self = generated(seed);
    }

    pub(super) fn fill(sample: &mut Live<Self>, seed: u64) {
        sample.persist(seed);
        let row = generated(seed + 100);
        SAMPLES.put(sample, (row.text.clone(), row.integers.3), row);
    }

    pub(super) fn show(sample: &mut Live<Self>, seed: u64) -> String {
        let row = generated(seed + 100);
        let row = SAMPLES.get(sample, (row.text, row.integers.3));
        format!("{:?} {row:?}", **sample)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct PlacedSample(Sample);

#[entity("sample@tenant", strict)]
impl PlacedSample {
    fn apply(&mut self, (): ()) {}

    pub(super) fn show(sample: &mut Live<Self>, seed: u64) -> String {
        let row = generated(seed + 100);
        let row = SAMPLES.get(sample, (row.text, row.integers.3));
        format!("{:?} {row:?}", sample.0)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Guest {
    mail: String,
    age: u8,
    #[serde(default)]
    is_vip: bool,
    tags: Option<Vec<String>>,
}

#[entity("guest", strict, clients)]
impl Guest {
    fn apply(&mut self, age: u8) {
        self.age = age;
    }

    pub(super) fn grow(guest: &mut Live<Self>) -> u64 {
        let age = guest.age + 1;
        guest.persist(age);
        STAYS.remove(guest, u32::MAX);
        guest.this().grow().remind(guest, Duration::from_secs(86_400));
        guest.event_number()
    }

    pub(super) fn age(&self) -> u8 {
        self.age
    }

    #[index]
    pub(super) fn by_age(&self) -> u8 {
        self.age
    }

    #[unique("mail")]
    fn mail(&self) -> String {
        self.mail.clone()
    }
}

#[derive(Clone, Default)]
struct Ages(Arc<Mutex<BTreeMap<String, (u64, u8)>>>);

impl Projection for Ages {
    type Entity = Guest;

    async fn apply(&self, batch: FeedBatch<Guest>) -> Result<(), Box<dyn Error>> {
        for item in batch.items {
            if let FeedChange::State(Guest { age, .. }) | FeedChange::Event(age) = item.change {
                self.0.lock().insert(item.id, (item.number, age));
            }
        }
        Ok(())
    }
}

fn kinds() -> Kinds {
    Kinds::default()
        .entity::<Sample>()
        .entity::<PlacedSample>()
        .entity::<Guest>()
        .entity::<exactness::Sensor>()
        .entity::<event_numbers::Cashbook>()
        .with_feed("guest")
        .open_to_gateway("sample")
}

fn run(seed: u64, test: impl AsyncFnOnce(World, Node)) {
    run_cluster(&["a"], seed, async |world| {
        seconds(3).await;
        world.restart(Some(kinds())).await;
        world.rest().await;
        test(world.clone(), world.node("writer")).await;
    });
}

fn guest(id: &str, mail: &str, age: u16) -> String {
    format!("{}\n", json!({ "kind": "guest", "id": id, "state": { "mail": mail, "age": age } }))
}

fn visit(id: &str, key: u32, value: &[u32]) -> String {
    format!("{}\n", json!({ "kind": "guest", "id": id, "collection": "stays", "key": key, "value": value }))
}

async fn export(world: &World, filter: ExportFilter) -> (String, ExportReport) {
    let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
    let mut out = Vec::new();
    let report = kinds().export_backup("default", (&mut &backup[..], Path::new("file")), &filter, &mut out);
    (String::from_utf8(out).unwrap(), report.unwrap())
}

/// The lines as the command sends them.
fn checked(file: &str) -> Result<String, String> {
    let (kinds, mut parts) = (kinds(), [String::new(), String::new()]);
    let mut check = ImportCheck::new(&kinds);
    for line in file.lines() {
        if let Some(line) = check.line(line)? {
            parts[usize::from(line.is_row)] += &(line.text + "\n");
        }
    }
    check.finish().map(|_| parts.concat())
}

async fn import(world: &World, lines: &str, mode: ImportMode) -> ImportReport {
    world.entities().import_lines(lines, mode, TIMEOUT).await.unwrap()
}

async fn assert_refused(world: &World, line: &str, mode: ImportMode, cause: &str) {
    let report = import(world, line, mode).await;
    assert!(matches!(&report.refused[..], [(0, reason)] if reason.contains(cause)), "{line}: {report:?}");
}

#[test]
#[ignore = "medium"]
fn generated_values_come_back_equal_in_other_shards() {
    run(1, async |mut world, node| {
        let sample =
            |node: &Node, seed: u64| node.entities_of::<Sample>().unwrap().get(format!("{seed}/\"é"));
        for seed in 0..24_u64 {
            sample(&node, seed).fill(seed).deadline(TIMEOUT).await.unwrap();
        }
        let (first, report) = export(&world, ExportFilter::default()).await;
        assert_eq!((report.states, report.rows, report.left_out.len()), (24, 24, 0), "{report:?}");
        let range = ExportFilter::new(vec!["sample".into()], Some("2".into()), Some("23".into()));
        assert_eq!(export(&world, range).await.1.states, 4);

        world.shards = SHARDS - 1;
        let world = world.restore(&["a"], &[], &[], &RestoreOptions::default()).await;
        seconds(5).await;
        let report = import(&world, &checked(&first).unwrap(), ImportMode::Keep).await;
        assert_eq!(report.written, 48, "{report:?}");
        for seed in 0..24_u64 {
            let shown = sample(&world.node("writer"), seed).show(seed).await.unwrap();
            assert_eq!(shown, format!("{:?} {:?}", generated(seed), Some(generated(seed + 100))));
        }
        let (second, _) = export(&world, ExportFilter::default()).await;
        assert_eq!(BTreeSet::from_iter(first.lines()), BTreeSet::from_iter(second.lines()));
    });
}

#[test]
#[ignore = "slow"]
fn generated_values_get_a_placement_key_although_their_import_is_interrupted() {
    run(2, async |world, node| {
        let (old, new) = (node.entities_of::<Sample>().unwrap(), node.entities_of::<PlacedSample>().unwrap());
        for seed in 0..24_u64 {
            old.get(seed.to_string()).fill(seed).deadline(TIMEOUT).await.unwrap();
        }
        let (first, _) = export(&world, ExportFilter::default()).await;
        let moved = first.replace(r#"{"kind":"sample","id":""#, r#"{"kind":"sample@tenant","id":"acme:"#);
        let file = checked(&moved).unwrap();
        // Three batches of states, and then three of rows.
        let lines = Vec::from_iter(file.split_inclusive('\n'));
        for (batch, delay_ms) in lines.chunks(8).zip([0, 2, 5, 0, 2, 5]) {
            interrupt(&world, &batch.concat(), delay_ms).await;
            let report = import(&world, &batch.concat(), ImportMode::Keep).await;
            assert!(report.unchanged > 0 && report.written + report.unchanged == 8, "{report:?}");
        }
        for seed in 0..24_u64 {
            let shown = new.get(format!("acme:{seed}")).show(seed).deadline(TIMEOUT).await.unwrap();
            assert_eq!(shown, format!("{:?} {:?}", generated(seed), Some(generated(seed + 100))));
        }
        let (second, _) = export(&world, ExportFilter::default()).await;
        assert_eq!(
            BTreeSet::from_iter(first.lines().chain(moved.lines())),
            BTreeSet::from_iter(second.lines())
        );
    });
}

/// Stores the first line, and restarts the host so long after sending all.
async fn interrupt(world: &World, lines: &str, delay_ms: u64) {
    assert_eq!(import(world, lines.lines().next().unwrap(), ImportMode::Keep).await.written, 1);
    let ended = timeout(Duration::from_millis(delay_ms), import(world, lines, ImportMode::Keep)).await;
    assert!(ended.is_err() || delay_ms > 0);
    world.restart(None).await;
    world.rest().await;
}

#[test]
fn indexes_unique_values_projections_and_live_reads_follow() {
    run(0, async |world, node| {
        let (guests, ages) = (node.entities_of::<Guest>().unwrap(), Ages::default());
        world.node("a").projection("ages", "guest", ages.clone()).unwrap();
        let mut live = guests.get("ann").age().live();
        assert_eq!(live.next().await.unwrap().unwrap(), 0);
        seconds(3).await;
        let lines = guest("ann", "a", 30) + &guest("bob", "b", 20);
        assert_eq!(import(&world, &lines, ImportMode::Keep).await.written, 2);
        assert_eq!(timeout(TIMEOUT, live.next()).await.unwrap().unwrap().unwrap(), 30);
        assert_refused(&world, &guest("eve", "a", 1), ImportMode::Overwrite, "mail belongs to another").await;
        assert_eq!(import(&world, &guest("bob", "c", 40), ImportMode::Overwrite).await.written, 1);
        seconds(3).await;

        let page = guests.index(GuestByAge).await.unwrap();
        assert_eq!(
            Vec::from_iter(page.entries.iter().map(|it| (&*it.id, it.key))),
            [("ann", 30), ("bob", 40)]
        );
        for (mail, owner) in [("a", Some("ann")), ("b", None), ("c", Some("bob"))] {
            assert_eq!(GUEST_MAIL.owner_of(&node, mail).await.unwrap().as_deref(), owner);
        }
        assert_eq!(Vec::from_iter(ages.0.lock().values().copied()), [(1, 30), (2, 40)]);
        world.restart(None).await;
        assert_eq!(guests.get("bob").grow().deadline(TIMEOUT).await, Ok(3));
    });
}

#[test]
fn an_import_spares_other_contents_and_erased_ids_and_is_closed_to_clients() {
    run(0, async |world, node| {
        let lines = guest("ann", "", 30) + &guest("bob", "", 20) + &visit("bob", 1, &[1, 2, 3, 4]);
        assert_eq!(import(&world, &lines, ImportMode::Keep).await.written, 3);
        assert_eq!(import(&world, &lines, ImportMode::Keep).await.unchanged, 3);
        let with_tags = guest("ann", "", 30).replace("\"age\"", "\"tags\":[],\"age\"");
        for other in [guest("ann", "", 31), with_tags, visit("bob", 1, &[5])] {
            assert_refused(&world, &other, ImportMode::Keep, "other contents").await;
        }
        assert_refused(&world, &guest("eve", "", 300), ImportMode::Keep, "state.age").await;
        world.entities().erase("guest", "bob", TIMEOUT).await.unwrap();
        for line in lines.lines().skip(1) {
            assert_refused(&world, line, ImportMode::Overwrite, "erased").await;
        }
        let client = world.client(SHARDS).await.entities().unwrap();
        let report = client.import_lines(&guest("eve", "", 1), ImportMode::Keep, TIMEOUT).await.unwrap();
        assert!(report.refused[0].1.contains(&Cause::Denied.to_string()), "{report:?}");

        node.entities_of::<Guest>().unwrap().get("ann").grow().await.unwrap();
        let (file, _) = export(&world, ExportFilter::default()).await;
        let wanted = [
            r#"{"export":"begin"}"#,
            r#"{"kind":"guest","id":"ann","state":{"age":31,"is_vip":false,"mail":"","tags":null}}"#,
            r#"{"export":"end","left_out":{"erasures":1,"reminders":1}}"#,
        ];
        assert_eq!(Vec::from_iter(file.lines()), wanted);
    });
}

#[test]
fn an_export_stops_reading_after_a_failed_write() {
    run(0, async |world, node| {
        let lines = String::from_iter((0..20).map(|id| guest(&id.to_string(), "", 7)));
        assert_eq!(import(&world, &lines, ImportMode::Keep).await.written, 20);
        let backup = back_up(&node, ClusterBackupOptions::default()).await.unwrap();
        let (mut unread, mut room, all) = (&backup[..], [0_u8; 30], ExportFilter::default());
        let result =
            kinds().export_backup("default", (&mut unread, Path::new("file")), &all, &mut &mut room[..]);
        assert_eq!(result.unwrap_err().kind(), std::io::ErrorKind::WriteZero);
        assert!(!unread.is_empty());
    });
}

/// A copy of the private message of an import.
#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Vec<PutOutcome>")]
#[wire(id = "synod.entities.Put")]
struct PutCopy {
    lines: Vec<String>,
    overwrites: bool,
    has_claims: bool,
    patch: Option<(PatchMode, Option<String>)>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, Wire)]
enum PutOutcome {
    Written,
}

interface!(GuestPuts = "guest.puts" { PutCopy });

impl EntityKind for GuestPuts {
    const KIND: &'static str = "guest";
    type Api = Self;
    type Ref = ActorRef<Self>;
}

#[test]
fn only_a_member_puts_lines() {
    const PUT: &str = "synod.entities.Put";
    run(0, async |world, node| {
        let message =
            || PutCopy { lines: vec![guest("eve", "", 9)], overwrites: true, has_claims: true, patch: None };
        let put = |node: &Node| node.entities_of::<GuestPuts>().unwrap().get("eve").invoke(message());
        let age = |node: &Node| node.entities_of::<Guest>().unwrap().get("eve").age();
        let client = world.client(SHARDS).await;
        assert_eq!(age(&client).deadline(TIMEOUT).await, Ok(0));
        assert_eq!(put(&client).await.unwrap_err().cause, Cause::Denied);
        assert!(put(&client).idempotent("key").await.is_err());
        let error = client.transact((age(&client), put(&client))).await.unwrap_err();
        assert!(matches!(error, TransactionError::Failed { position: 1, cause: Cause::Denied }), "{error}");

        // The routes of a member make these calls. The other messages wrap the calls of a workflow.
        let (entities, mut body) = (world.entities(), BytesMut::new());
        encode(&message(), Form::Named, &mut body).unwrap();
        for id in [PUT, "synod.workflows.Ask", "synod.transactions.Step"] {
            let answer = entities.call("guest", "eve", id, body.clone().freeze(), TIMEOUT).await;
            assert_eq!(answer.unwrap_err().cause, Cause::Denied, "{id}");
        }
        for (id, access) in [("sample.Fill", GatewayAccess::Member), (PUT, GatewayAccess::Outsider)] {
            assert_eq!(entities.gateway_access("sample", Some(id)).await, Some(access));
        }
        let answers = node.transact((age(&node), put(&node))).await.unwrap();
        assert_eq!(answers, (0, vec![PutOutcome::Written]));
    });
}

#[test]
#[ignore = "slow"]
fn an_interrupted_import_goes_on() {
    for (seed, claims) in [(0, 1), (2, 10), (5, 25)] {
        run(seed, async |world, node| {
            let ids = Vec::from_iter((0..40).map(|id| id.to_string()));
            let states = String::from_iter(ids.iter().map(|id| guest(id, id, 7)));
            let rows = String::from_iter((0..600).map(|key| visit("0", key, &[key])));
            let has_begun = async {
                while world.entities().ids("mail", None, 100, TIMEOUT).await.unwrap().ids.len() < claims {
                    sleep(Duration::from_micros(100)).await;
                }
            };
            let importing = Box::pin(import(&world, &states, ImportMode::Keep));
            drop(futures_util::future::select(importing, Box::pin(has_begun)).await);
            for (lines, count, is_cut) in [(&states, 40, false), (&rows, 600, true), (&rows, 600, false)] {
                world.restart(None).await;
                world.rest().await;
                if is_cut {
                    interrupt(&world, lines, seed).await;
                }
                let report = import(&world, lines, ImportMode::Keep).await;
                assert_eq!(report.written + report.unchanged, count, "{report:?}");
            }
            for id in &ids {
                assert_eq!(GUEST_MAIL.owner_of(&node, id).await.unwrap().as_ref(), Some(id));
            }
            let (_, report) = export(&world, ExportFilter::default()).await;
            assert_eq!((report.states, report.rows), (40, 600));
        });
    }
}

#[test]
fn a_bad_line_is_refused_with_its_field() {
    let (ann, row) = (guest("ann", "a", 30), visit("ann", 1, &[7]));
    for (file, cause) in [
        (guest("ann", "a", 300), "state.age: invalid value"),
        (ann.replace("30", "\"old\""), "state.age: its type does not take"),
        (ann.replace("\"age\":30,", ""), "state: missing field `age`"),
        (ann.replace("30", "30,\"vip\":true"), "no field or variant \"vip\""),
        (ann.replace("guest", "ghost"), "no kind \"ghost\""),
        (ann.replace("guest", "mail"), "follow from the states"),
        (ann.replace("\"id\"", "\"before\":1,\"id\""), "unknown field \"before\""),
        (ann[..20].to_owned(), "no JSON"),
        ("[]".to_owned(), "needs the field \"kind\""),
        (ann.repeat(2), "the same id"),
        (ann.clone() + &guest("bob", "a", 1), "the same unique value mail"),
        (row.clone() + &row.replace(":1,", ":\"1\","), "the same key"),
        (row.replace(":1,", ":-1,"), "key: "),
        (row.replace("[7]", "[7,null]"), "value[1]"),
        (row.replace("stays", "trips"), "no collection \"trips\""),
        (format!("{{\"export\":\"begin\"}}\n{ann}"), "cut off"),
    ] {
        let error = checked(&file).unwrap_err();
        assert!(error.contains(cause), "{file}: {error}");
    }
}

#[test]
fn the_type_of_its_field_decides_what_a_cell_means() {
    let kinds = kinds();
    let columns = |collection, header: &[&str]| ImportColumns::new(&kinds, "guest", collection, header, &[]);
    let line = |columns: &ImportColumns, cells: &[Option<&str>]| {
        ImportCheck::new(&kinds).row(columns, cells).map(|it| it.unwrap().text)
    };
    let states = columns(None, &["ID", " Mail", "age", "is_vip", "tags", ""]).unwrap();
    assert_eq!(
        line(&states, &[Some("01"), Some("007"), Some(" 007"), Some("t"), None, None]).unwrap(),
        r#"{"id":"01","kind":"guest","state":{"age":7,"is_vip":true,"mail":"007","tags":null}}"#
    );
    for age in ["1.000", "1,000", "12.0"] {
        let error = line(&states, &[Some("1"), None, Some(age), None, Some("[]"), None]).unwrap_err();
        assert!(error.starts_with("state.age: it takes an integer") && error.contains(age), "{error}");
    }
    assert_eq!(line(&states, &[Some("1")]).unwrap_err(), "it has 1 cells, and the header has 6");
    assert!(columns(None, &["id", "agee"]).is_err_and(|error| error.contains("\"agee\"")));
    assert_eq!(states.check_complete(), Ok(()));
    assert_eq!(columns(None, &["id", "state"]).unwrap().check_complete(), Ok(()));
    let error = columns(None, &["id", "mail", "age"]).unwrap().check_complete().unwrap_err();
    assert!(error.ends_with("add is_vip, tags"), "{error}");
    let rows = columns(Some("stays"), &["id", "key", "value"]).unwrap();
    let row = line(&rows, &[Some("ann"), Some("5"), Some("[1, 2]")]).unwrap();
    assert!(row.contains(r#""key":["5"],"kind":"guest","value":[1,2]"#), "{row}");
}
