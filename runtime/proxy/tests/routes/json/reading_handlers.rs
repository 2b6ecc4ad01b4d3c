//! What a handler at the program's port can do for a token that may only read, and which routes reach a hand-written actor.

use std::num::NonZeroUsize;
use std::time::Duration;

use synod::cache::{BackedCache, BackingStore, Cache, WriteMode};
use synod::internal::actors::actor::CallRules;
use synod::prelude::*;
use synod::services::kv::{Call, Consistency, Operation, Put, Txn};
use synod::services::transient::TransientOptions;
use synod_discovery::config::{ConfigCentre, Document, WriteOptions};
use synod_discovery::registry::{Health, Instance, Registry};
use tokio::task::yield_now;

use super::super::gateway::run;
use super::program::{ClerkApi, ClerkRef, Shelf, serve};

const LIMIT: Duration = Duration::from_secs(5);

struct Teller(u32);

#[actor("teller")]
impl Teller {
    pub(crate) fn bump(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }

    pub(crate) async fn look(&self) -> u32 {
        self.0
    }
}

interface!(ManualApi = "manual" { TellerLook });

#[derive(Remote)]
#[remote(ManualApi)]
struct Manual;

impl Actor for Manual {
    type Context = Context<Self>;
}

impl Handler<TellerLook> for Manual {
    type Result = u32;

    fn handle(&mut self, _: TellerLook, _: &mut Context<Self>) -> u32 {
        7
    }
}

/// Each method answers whether it has published.
struct Publisher(Topic<u8>);

#[actor("publisher")]
impl Publisher {
    pub(crate) fn at_once(&self) -> bool {
        self.0.publish(1).is_ok()
    }

    pub(crate) async fn later(&self) -> bool {
        yield_now().await;
        self.at_once()
    }

    pub(crate) fn in_task(&self) -> ResponseFuture<bool> {
        let copy = Self(self.0.clone());
        Box::pin(async move { copy.later().await })
    }

    pub(crate) fn in_context(&self) -> ResponseActFuture<Self, bool> {
        Box::pin(self.in_task().into_actor(self))
    }
}

struct Zeros;

impl BackingStore<u8, u8> for Zeros {
    type Error = String;

    async fn load(&self, _: &u8) -> Result<u8, String> {
        Ok(0)
    }

    async fn write(&self, _: &u8, _: &u8) -> Result<(), String> {
        Ok(())
    }
}

/// `None` if the port would answer 403.
async fn as_reader<T, E>(work: impl IntoFuture<Output = Result<T, E>>) -> Option<T> {
    let handler = Box::pin(async {
        CallRules::forbid_writes();
        work.await
    });
    let (result, refusal) = CallRules::default().around(handler).await;
    assert_eq!(result.is_err(), refusal.is_some_and(|it| it.error().cause == Cause::Denied));
    result.ok()
}

#[test]
fn actors_and_transactions_run_only_their_reads() {
    serve(async |gateway| {
        let node = &gateway.node;
        for name in ["here", "there"] {
            let clerk = ClerkRef::from(node.lookup::<ClerkApi>(name).await.unwrap());
            assert_eq!(as_reader(clerk.bump()).await, None, "{name}");
            assert_eq!(as_reader(clerk.bump().tell()).await, None, "{name}");
            assert_eq!(as_reader(clerk.reset(None)).await, None, "{name}");
            assert_eq!(as_reader(clerk.peek()).await, Some(0), "{name}");
            assert_eq!(as_reader(clerk.count(2)).await, Some(2), "{name}");
        }
        let shelves = node.entities_of::<Shelf>().unwrap();
        let (one, two) = (shelves.get("1"), shelves.get("2"));
        assert_eq!(as_reader(node.transact((one.count(0), two.bump()))).await, None);
        assert_eq!(as_reader(node.transact((one.count(0), two.peek()))).await, None);
        assert_eq!(as_reader(node.transact((one.count(1), two.count(2)))).await, Some((1, 2)));
        assert_eq!(as_reader(one.may_write()).await, Some(false));
        assert_eq!(one.may_write().await, Ok(true));
    });
}

#[test]
fn transient_entities_and_maps_refuse_writes() {
    run(async |gateway| {
        let node = &gateway.node;
        node.host_transient::<TellerApi, _>("teller", TransientOptions::default(), |_| Teller(0))
            .await
            .unwrap();
        let teller = TellerRef::from(node.transient::<TellerApi>("teller", "1").unwrap());
        assert_eq!(as_reader(teller.bump()).await, None);
        assert_eq!(as_reader(teller.look()).await, Some(0));

        let map = node.cluster().unwrap().map().clone();
        assert!(as_reader(map.put(Put::new("a", "1"), Call::default())).await.is_none());
        assert!(as_reader(map.get("a", Consistency::Linearizable)).await.unwrap().value.is_none());
        let then = vec![Operation::Get { key: "a".to_owned() }];
        let reading = Txn { compare: Vec::new(), then, otherwise: Vec::new() };
        assert!(as_reader(map.txn(reading, Call::default())).await.is_some());
        assert!(as_reader(map.grant(LIMIT, Call::default())).await.is_none());
    });
}

#[test]
fn a_hand_written_actor_answers_a_handler_and_no_route_for_reads() {
    run(async |gateway| {
        let manual = gateway.node.spawn("manual", || Manual).await.unwrap().reference::<ManualApi>();
        assert_eq!(as_reader(manual.ask(TellerLook)).await, Some(7));
        let untyped = gateway.node.system().lookup_untyped("manual", "manual").await.unwrap();
        assert_eq!(as_reader(untyped.ask("teller.Look", serde_json::Value::Null, LIMIT)).await, None);
        let route = "[[route]]\nname = 'private'\npath = '/'\nauth = 'token'\n\
                     to = { actor = 'manual', interface = 'manual', message = 'teller.Look' }";
        gateway.force(&format!("{route}\nmethods = ['GET']")).await;
        assert_eq!(gateway.send("GET /", &["authorization: Bearer reader"]).await.status, 403);
    });
}

#[test]
fn the_restriction_binds_the_handler_of_an_actor_for_one_message() {
    run(async |gateway| {
        let (node, host) = (&gateway.node, gateway.second_node().await);
        let topic = node.topic::<u8>("news").unwrap();
        node.host_transient::<PublisherApi, _>("publisher", TransientOptions::default(), move |_| {
            Publisher(topic.clone())
        })
        .await
        .unwrap();
        let mut actors = vec![node.transient::<PublisherApi>("publisher", "1").unwrap()];
        for (at, name) in [(node, "here"), (&host, "there")] {
            let topic = at.topic::<u8>("news").unwrap();
            let spawned = at.spawn(name, move || Publisher(topic.clone())).await.unwrap();
            actors.push(node.system().bind(&spawned.reference::<PublisherApi>()));
        }
        for actor in actors.into_iter().map(PublisherRef::from) {
            assert_eq!(as_reader(actor.at_once()).await, Some(false));
            assert_eq!(as_reader(actor.later()).await, Some(false));
            assert_eq!(as_reader(actor.in_task()).await, Some(false));
            assert_eq!(as_reader(actor.in_context()).await, Some(false));
            assert_eq!(actor.later().await, Ok(true));
        }
        gateway
            .force(
                "[[route]]\nname = 'private'\npath = '/'\nauth = 'token'\nmethods = ['GET', 'POST']\n\
                 to = { actor = 'there', message = 'publisher.AtOnce' }",
            )
            .await;
        assert_eq!(gateway.send("GET /", &["authorization: Bearer reader"]).await.json, false);
        assert_eq!(gateway.send("POST /", &["authorization: Bearer ann"]).await.json, true);
        host.shutdown(LIMIT).await;
    });
}

#[test]
fn topics_and_queues_refuse_a_reader() {
    run(async |gateway| {
        let node = &gateway.node;
        let topic = node.topic::<u8>("news").unwrap();
        let mut listener = topic.listen(NonZeroUsize::MIN);
        assert!(as_reader(async { topic.publish(1) }).await.is_none());
        assert!(as_reader(async { topic.relay(1, |_| true) }).await.is_none());
        topic.publish(2).unwrap();
        assert_eq!(listener.next_ignoring_missed().await, Some(2));

        let sender = || node.reliable_sender::<u8>("jobs", SenderOptions::in_order());
        let receiver = || node.reliable_receiver::<u8>("jobs", ReceiverOptions::one_at_a_time());
        assert!(as_reader(sender()).await.is_none());
        let sender = sender().await.unwrap();
        assert!(as_reader(sender.send(1)).await.is_none());
        sender.send(2).await.unwrap();
        assert!(as_reader(receiver()).await.is_none());
        let mut receiver = receiver().await.unwrap();
        assert!(as_reader(receiver.next()).await.is_none());
        assert_eq!(*receiver.next().await.unwrap(), 2);
    });
}

#[test]
fn a_reader_takes_locks_and_changes_no_name_instance_or_document() {
    run(async |gateway| {
        let node = &gateway.node;
        let lock = as_reader(node.lock("report")).await.unwrap();
        assert!(as_reader(node.try_lock("report")).await.unwrap().is_none());
        let release = async {
            lock.release().await;
            Ok::<_, ()>(())
        };
        assert!(as_reader(release).await.is_some());
        assert!(as_reader(node.try_lock("report")).await.unwrap().is_some());

        let manual = node.spawn("manual", || Manual).await.unwrap().reference::<ManualApi>();
        assert!(as_reader(node.register("first", &manual)).await.is_none());
        node.register("first", &manual).await.unwrap();
        assert!(as_reader(async { node.unregister("first").then_some(()).ok_or(()) }).await.is_none());
        assert!(node.unregister("first"));

        let registry = Registry::of(node).unwrap();
        assert!(as_reader(registry.register(Instance::new("stock", "one"))).await.is_none());
        assert!(as_reader(registry.heartbeat("one", Health::Passing, "")).await.is_none());
        assert!(as_reader(registry.deregister("one")).await.is_none());
        let (centre, document) =
            (ConfigCentre::of(node).unwrap(), Document::from_bytes(None, b"tea = 1").unwrap());
        assert!(as_reader(centre.put("prices", document, WriteOptions::new())).await.is_none());
    });
}

#[test]
fn caches_load_for_a_reader_and_keep_their_values() {
    run(async |gateway| {
        let cache = gateway.node.cache::<u8, u8>("prices", CacheOptions::default()).unwrap();
        cache.ready().await.unwrap();
        cache.insert(1, 1).await.unwrap();
        assert_eq!(as_reader(cache.insert(1, 1)).await, Some(()));
        assert_eq!(as_reader(cache.insert(1, 2)).await, None);
        assert_eq!(as_reader(cache.invalidate(&1_u8)).await, None);
        assert_eq!(as_reader(cache.invalidate_all()).await, None);
        assert_eq!(as_reader(cache.insert(2, 2)).await, Some(()));
        assert_eq!(as_reader(cache.get_with(&3_u8, Zeros.load(&3))).await, Some(0));
        for (key, value) in [(1_u8, Some(1)), (2, None), (3, Some(0))] {
            assert_eq!(cache.get(&key).await.unwrap(), value);
        }
        let backed = BackedCache::new(Cache::<u8, u8>::builder().build(), Zeros, WriteMode::Through);
        assert_eq!(as_reader(backed.put(1, 1)).await, None);
        assert_eq!(as_reader(backed.get(&1_u8)).await, Some(0));
    });
}

#[test]
fn shared_caches_pass_no_refusal_to_other_callers() {
    run(async |gateway| {
        let cluster = gateway.node.cache::<u8, bool>("rights", CacheOptions::default()).unwrap();
        cluster.ready().await.unwrap();
        let local =
            Cache::<u8, bool>::builder().on_removal(|_, _, _| CallRules::check_write().unwrap()).build();
        let load = || async { Ok::<_, String>(CallRules::check_write().is_ok()) };
        local.insert(2, true);
        let reader = Box::pin(async {
            CallRules::forbid_writes();
            local.invalidate(&2_u8);
            assert!(!local.get_with(&1_u8, load()).await.unwrap());
            assert!(!cluster.get_with(&1_u8, load()).await.unwrap());
        });
        CallRules::default().around(reader).await;
        assert!(local.get_with(&1_u8, load()).await.unwrap());
        assert!(cluster.get_with(&1_u8, load()).await.unwrap());
    });
}
