//! What an operator sees of entities: kinds, ids, states, reminders, failing sends, and their metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use synod::prelude::*;
use synod::services::entities::{EntityReport, InspectError, KindSummary, RetryOutcome};
use tokio::time::{Instant, sleep};

use crate::entities::ledger::{Count, Ledger, Ledgers};
use crate::entities::tape::fail;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster, run_with};

const SECOND: Duration = Duration::from_secs(1);

/// Not open to clients.
#[derive(Default, Serialize, Deserialize)]
struct Parcel {
    texts: Vec<String>,
}

/// What JSON has no form for.
#[derive(Serialize, Deserialize)]
struct Odd(BTreeMap<u8, Bytes>, BTreeMap<(u8, i8), bool>, u128, f64, Option<Option<u8>>);

#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.parcel.Do")]
enum Do {
    Write(String, usize),
    /// Fails while the hosts' setting says so.
    Fragile,
    SendFragile(String),
    RemindFragile(u64),
    Delete,
}

interface!(Parcels = "test.parcels" { Do });

impl Entity for Parcel {
    type Event = String;

    fn apply(&mut self, text: String) {
        self.texts.push(text);
    }
}

impl Receive<Do> for Parcel {
    fn receive(parcel: &mut Live<'_, Self>, message: Do) {
        match message {
            Do::Write(text, times) => (0..times).for_each(|_| parcel.persist(text.clone())),
            Do::Fragile if parcel.settings::<AtomicBool>().load(Ordering::Relaxed) => fail(),
            Do::Fragile => parcel.persist("fragile".to_owned()),
            Do::SendFragile(id) => parcel.send::<Parcels, _>("parcel", &id, Do::Fragile),
            Do::RemindFragile(seconds) => parcel.remind("soon", Duration::from_secs(seconds), Do::Fragile),
            Do::Delete => parcel.delete(),
        }
    }
}

impl Default for Odd {
    fn default() -> Self {
        Self(
            [(7, Bytes::from_static(b"\x00\xff"))].into(),
            [((1, -2), true)].into(),
            255,
            f64::NAN,
            Some(None),
        )
    }
}

impl Entity for Odd {
    type Event = ();

    fn apply(&mut self, (): ()) {}
}

impl Receive<Do> for Odd {
    fn receive(odd: &mut Live<'_, Self>, _: Do) {
        odd.persist(());
    }
}

/// The test gets the setting that makes `Do::Fragile` fail.
fn run<F: Future<Output = ()>>(test: impl FnOnce(World, Arc<AtomicBool>) -> F) {
    let is_broken = Arc::new(AtomicBool::new(true));
    let kinds = Kinds::default().with::<Parcel, Parcels>("parcel").with::<Odd, Parcels>("parcel.odd");
    run_with(kinds.with_settings(is_broken.clone()), 8 << 20, 1, |world| test(world, is_broken));
}

async fn ask(world: &World, id: &str, message: Do) -> Result<(), AskError> {
    world.entity::<Parcels>("writer", "parcel", id).ask(message).deadline(TIMEOUT).await
}

async fn inspect(world: &World, id: &str) -> EntityReport {
    world.entities().inspect("parcel", id, TIMEOUT).await.unwrap()
}

/// Waits until the shards have their preferred hosts. A new host writes to the log, and repeats sends.
async fn settle(world: &World) {
    for _ in 0..60 {
        let shards = world.entities().shards().await;
        sleep(SECOND).await;
        if shards.iter().all(|shard| shard.host.as_ref() == shard.nodes.first()) {
            return;
        }
    }
    panic!("the shards do not reach their hosts");
}

/// The sum over all hosts.
fn metric(world: &World, series: &str) -> u64 {
    NAMES.iter().map(|name| world.gauge(name, series)).sum()
}

#[test]
#[ignore = "slow"]
fn pages_have_each_id_of_a_kind_once_while_a_host_fails_and_never_skip_a_shard() {
    run(|world, _| async move {
        let odd = ["", "..", "a/b?c&d", "#", "\u{1b}[2J"].map(str::to_owned);
        let ids: BTreeSet<String> = (0..300).map(|id| id.to_string()).chain(odd).collect();
        let writes = ids.iter().map(|id| ask(&world, id, Do::Write(String::new(), 1)));
        assert!(join_all(writes).await.iter().all(Result::is_ok));
        // Both get a record that counts their events.
        for id in ["0", "deleted"] {
            ask(&world, id, Do::Write(String::new(), 100)).await.unwrap();
        }
        ask(&world, "deleted", Do::Delete).await.unwrap();
        world.entity::<Parcels>("writer", "parcel.odd", "other").ask(Do::Delete).await.unwrap();
        let entities = world.entities();
        let kinds = entities.kinds(TIMEOUT).await.unwrap();
        let counts: Vec<_> = kinds.kinds.iter().map(|kind| (&*kind.name, kind.entities, kind.open)).collect();
        let expected =
            [("ledger", 0, true), ("parcel", 305, false), ("parcel.odd", 1, false), ("purse", 0, false)];
        assert_eq!((&counts[..], kinds.incomplete.len()), (&expected[..], 0));

        let (mut listed, mut after) = (Vec::new(), None::<String>);
        for number in 0.. {
            let page = entities.ids("parcel", after.as_deref(), 7, TIMEOUT).await.unwrap();
            assert!(page.ids.len() == 7 || page.next.is_none(), "{page:?}");
            listed.extend(page.ids);
            after = page.next;
            if after.is_none() {
                break;
            } else if number == 10 {
                world.kill("a");
            }
        }
        assert_eq!(entities.ids("parcel", None, 1000, TIMEOUT).await.unwrap().ids, listed);
        listed.sort();
        assert_eq!(listed, Vec::from_iter(ids));

        assert_eq!(entities.ids("purse", None, 7, TIMEOUT).await.map(|page| page.ids.len()), Ok(0));
        assert_eq!(entities.ids("parce", None, 7, TIMEOUT).await, Err(InspectError::NoKind("parce".into())));
        for (kind, count) in [("#parcel", 1), ("parcel/a", 1), ("parcel", 0), ("parcel", 1001)] {
            let refused = entities.ids(kind, None, count, TIMEOUT).await;
            assert!(matches!(refused, Err(InspectError::Invalid(_))), "{kind} {count}: {refused:?}");
        }
        world.kill("b");
        sleep(10 * SECOND).await;
        assert_eq!(entities.ids("parcel", None, 7, SECOND).await, Err(InspectError::NoHost(0)));
        assert_eq!(entities.kinds(SECOND).await, Err(InspectError::NoHost(0)));
        assert_eq!(world.gauge("c", r#"synod_shards_without_host{pool="default"}"#), u64::from(SHARDS));
    });
}

#[test]
fn a_state_is_shown_from_memory_or_disk_and_its_entity_falls_and_stays_asleep() {
    run(|world, _| async move {
        settle(&world).await;
        let text = "x".repeat(200);
        ask(&world, "one", Do::Write(text.clone(), 2)).await.unwrap();
        let (first, state) = (inspect(&world, "one").await, json!({ "texts": [text, text] }));
        assert_eq!((first.stored, first.awake, &first.state, first.error), (true, true, &state, None));
        let applied = async || Vec::from_iter(world.entities().shards().await.iter().map(|it| it.applied));
        let before = applied().await;
        for _ in 0..12 {
            sleep(SECOND / 2).await;
            assert_eq!(inspect(&world, "one").await.state, state);
        }
        assert!(world.gauge(&first.host, "synod_entity_paged_bytes") > 400);
        assert!(!inspect(&world, "one").await.awake);
        let new = inspect(&world, "new").await;
        assert_eq!((new.stored, new.state), (false, json!({ "texts": [] })));
        let (shards, shard) = (world.entities().shards().await, first.shard as usize);
        assert!(shards.iter().all(|shard| shard.awake == 0));
        assert_eq!(shards[shard].applied, before[shard], "nothing is written");

        let odd = world.entities().inspect("parcel.odd", "", TIMEOUT).await.unwrap().state;
        assert_eq!(
            odd,
            json!([{ "7": "0x00ff" }, [[[1, -2], true]], format!("0x{:032x}", 255), "NaN", null])
        );
    });
}

#[test]
#[ignore = "slow"]
fn an_entity_that_cannot_wake_says_why_and_is_counted() {
    run(|world, _| async move {
        ask(&world, "one", Do::Write("text".to_owned(), 1)).await.unwrap();
        ask(&world, "one", Do::RemindFragile(1000)).await.unwrap();
        world.restart(Some(Kinds::default().with::<Ledger, Ledgers>("parcel"))).await;
        let report = inspect(&world, "one").await;
        assert!(report.error.unwrap().starts_with("it cannot wake: its state cannot be read"));
        assert_eq!((report.stored, report.state, report.reminders.len()), (true, Value::Null, 1));
        assert_eq!(report.reminders[0].message.id, None);
        let failures = r#"synod_entity_wake_failures_total{kind="parcel"}"#;
        assert_eq!(metric(&world, failures), 0);
        assert_eq!(ask(&world, "one", Do::Delete).await.unwrap_err().cause, Cause::Decode);
        assert_eq!(metric(&world, failures), 1);

        world.restart(Some(Kinds::default())).await;
        assert_eq!(inspect(&world, "one").await.error.unwrap(), "it cannot wake: its host has no such kind");
        let kinds = world.entities().kinds(TIMEOUT).await.unwrap().kinds;
        assert_eq!((&*kinds[1].name, kinds[1].entities, kinds[1].hosted), ("parcel", 1, false));
        assert_eq!(world.entities().ids("parcel", None, 9, TIMEOUT).await.unwrap().ids, ["one"]);
        assert_eq!(ask(&world, "one", Do::Delete).await.unwrap_err().cause, Cause::Unsupported);
        let unknown = r#"synod_entity_message_failures_total{kind="(unknown)",cause="unsupported"}"#;
        assert_eq!(metric(&world, unknown), 1);
        assert!(NAMES.iter().all(|name| !world.node(name).metrics().render().contains("parcel")));
    });
}

#[test]
fn a_failing_send_is_pending_at_its_receiver_and_takes_effect_once_when_it_is_retried() {
    run(|world, is_broken| async move {
        settle(&world).await;
        let (from, to, entities) = (id_in("parcel", "from", 1), id_in("parcel", "to", 2), world.entities());
        ask(&world, &from, Do::SendFragile(to.clone())).await.unwrap();
        sleep(2 * SECOND).await;
        assert_eq!(inspect(&world, &from).await.pending_count, 0);
        let report = inspect(&world, &to).await;
        let message = json!({ "id": "test.parcel.Do", "bytes": 8, "body": "Fragile" });
        let pending = json!([{
            "pool": "default", "shard": 1, "number": 1, "reminder": false, "message": message, "cause": "panicked", "attempts": 1
        }]);
        assert_eq!((json!(report.pending), report.pending_count, report.incomplete.len()), (pending, 1, 0));
        let failing = r#"synod_entity_failing_sends{pool="default"}"#;
        assert_eq!(metric(&world, failing), 1);

        let began = Instant::now();
        let again = RetryOutcome::Failed { cause: "panicked".to_owned() };
        assert_eq!(entities.retry_send(1, 1, TIMEOUT).await, Ok(again));
        is_broken.store(false, Ordering::Relaxed);
        assert_eq!(entities.retry_send(1, 1, TIMEOUT).await, Ok(RetryOutcome::Delivered));
        assert!(began.elapsed() < 2 * SECOND, "in virtual time, the next attempt was not due");
        for (shard, number) in [(1, 1), (1, 2), (SHARDS, 1)] {
            assert_eq!(entities.retry_send(shard, number, TIMEOUT).await, Ok(RetryOutcome::Absent));
        }
        sleep(10 * SECOND).await;
        let report = inspect(&world, &to).await;
        assert_eq!((report.state, report.pending_count), (json!({ "texts": ["fragile"] }), 0));
        for (series, value) in [
            (failing, 0),
            (r#"synod_entity_message_failures_total{kind="parcel",cause="panicked"}"#, 2),
            (r#"synod_entity_message_seconds_count{kind="parcel"}"#, 4),
            (r#"synod_entity_message_seconds_bucket{le="+Inf",kind="parcel"}"#, 4),
            (r#"synod_entity_message_seconds_count{kind="ledger"}"#, 0),
        ] {
            assert_eq!(metric(&world, series), value, "{series}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_reminder_is_scheduled_then_pending_then_late() {
    run(|world, is_broken| async move {
        let late = || metric(&world, r#"synod_entity_late_reminders{pool="default"}"#);
        ask(&world, "one", Do::RemindFragile(60)).await.unwrap();
        sleep(40 * SECOND).await;
        let report = inspect(&world, "one").await;
        let [reminder] = &report.reminders[..] else { panic!("{report:?}") };
        assert_eq!(
            (&*reminder.name, &reminder.message.body, report.pending_count),
            ("soon", &json!("Fragile"), 0)
        );
        assert!((19_000..=22_000).contains(&reminder.due_in_ms), "in virtual time: {reminder:?}");
        sleep(23 * SECOND).await;
        let report = inspect(&world, "one").await;
        assert_eq!((report.reminder_count, report.pending[0].reminder, late()), (0, true, 0));
        sleep(10 * SECOND).await;
        assert_eq!(late(), 1);
        is_broken.store(false, Ordering::Relaxed);
        sleep(10 * SECOND).await;
        assert_eq!((inspect(&world, "one").await.pending_count, late()), (0, 0));
    });
}

#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<KindSummary>>")]
#[wire(id = "synod.entities.Kinds")]
struct AskKinds;

interface!(NewRegion = "synod.entities" { AskKinds });

#[test]
fn a_client_of_the_cluster_inspects_nothing() {
    run_cluster(&NAMES, 1, |world| async move {
        let entities = world.client(SHARDS).await.entities().unwrap();
        assert_eq!(world.ledger("app", "one").ask(Count).deadline(TIMEOUT).await, Ok(0));
        assert_eq!(entities.kinds(TIMEOUT).await, Err(InspectError::Client));
        assert_eq!(entities.ids("ledger", None, 1, TIMEOUT).await, Err(InspectError::Client));
        assert_eq!(entities.inspect("ledger", "one", TIMEOUT).await, Err(InspectError::Client));
        assert_eq!(entities.retry_send(0, 1, TIMEOUT).await, Err(InspectError::Client));
        world.rest().await;
        for (node, is_answered) in [("writer", true), ("app", false)] {
            let answer = match world.system(node).lookup_on::<NewRegion>("a", "entities/a/0").await {
                Some(region) => region.ask(AskKinds).await.ok(),
                None => None,
            };
            assert_eq!(answer.is_some(), is_answered, "{node}");
        }
    });
}
