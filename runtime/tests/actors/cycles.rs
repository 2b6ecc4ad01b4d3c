//! An actor that waits for itself is named in the log.

use std::time::Duration;

use synod::prelude::*;
use synod::services::transient::TransientOptions;
use synod::sim::{Boot, SimCluster};
use tokio::time::{sleep, timeout};

use crate::actors::world::{World, run};
use crate::captured_log::Log;

const SECOND: Duration = Duration::from_secs(1);

struct Relay(ActorSystem);

#[actor("relay", mailbox = 2)]
impl Relay {
    /// Asks the first of these actors to call the others.
    pub(crate) async fn pass(&self, names: Vec<String>) -> Result<(), AskError> {
        let Some((next, rest)) = names.split_first() else { return Ok(()) };
        if next == "sleep" {
            sleep(10 * SECOND).await;
            return Ok(());
        }
        relay(&self.0, next).await.pass(rest.to_vec()).await?
    }

    pub(crate) async fn give_up(&self) {
        timeout(SECOND, relay(&self.0, "a").await.pass(Vec::new())).await.unwrap_err();
    }

    pub(crate) async fn tell_itself(&self, times: u8) {
        for _ in 0..times {
            let _full = relay(&self.0, "a").await.pass(Vec::new()).tell().await;
        }
    }

    /// The actor handles messages while this future waits.
    pub(crate) fn ask_meanwhile(&self) -> ResponseActFuture<Self, ()> {
        let system = self.0.clone();
        let ask = async move { assert!(relay(&system, "a").await.pass(names("sleep")).await.is_err()) };
        Box::pin(ask.into_actor(self))
    }
}

struct Room(Node);

#[actor("room")]
impl Room {
    pub(crate) async fn pass(&self, ids: Vec<String>) -> Result<(), AskError> {
        let Some((next, rest)) = ids.split_first() else { return Ok(()) };
        RoomRef::from(self.0.transient("room", next).unwrap()).pass(rest.to_vec()).await?
    }
}

async fn relay(system: &ActorSystem, name: &str) -> RelayRef {
    system.lookup(name).await.unwrap().into()
}

fn names(text: &str) -> Vec<String> {
    text.split(' ').map(String::from).collect()
}

/// The cycles in the log after `test` has called the actor "a".
fn cycles(test: impl AsyncFnOnce(RelayRef)) -> Vec<String> {
    cycles_during(|| {
        run(async {
            let system = World::new().node("n", &[]);
            for name in ["a", "b", "c"] {
                system.spawn(name, |scope: &Scope| Relay(scope.system().clone())).await.unwrap();
            }
            test(relay(&system, "a").await).await;
            sleep(60 * SECOND).await;
        });
    })
}

fn cycles_during(test: impl FnOnce()) -> Vec<String> {
    let log = Log::default();
    log.capture(test);
    let lines = log.lines(&["WARN", "waits for itself"]);
    lines.iter().map(|line| line.split('"').nth(1).unwrap().to_owned()).collect()
}

#[test]
fn a_cycle_of_asks_is_named_once() {
    let own = cycles(async |a| {
        for _ in 0..2 {
            let answer = a.pass(names("a")).deadline(60 * SECOND).await;
            assert_eq!(answer, Ok(Err(AskError::unknown(Cause::Timeout))));
        }
    });
    assert_eq!(own, ["a -> a (relay.Pass)"]);
    let through_others = cycles(async |a| a.pass(names("b c a")).tell().await.unwrap());
    let [cycle] = &through_others[..] else { panic!("{through_others:?}") };
    assert_eq!(cycle.matches(" (relay.Pass)").count(), 3, "{cycle}");
    assert!(["-> a", "-> b", "-> c"].iter().all(|step| cycle.contains(step)), "{cycle}");
}

#[test]
fn an_abandoned_ask_and_a_tell_without_room_are_waits_too() {
    assert_eq!(cycles(async |a| a.give_up().await.unwrap()), ["a -> a (relay.Pass)"]);
    assert_eq!(cycles(async |a| a.tell_itself(3).tell().await.unwrap()), ["a -> a (relay.Pass)"]);
}

#[test]
fn a_slow_chain_and_a_concurrent_future_are_no_cycle() {
    assert_eq!(cycles(async |a| a.pass(names("b c sleep")).tell().await.unwrap()), [""; 0]);
    assert_eq!(cycles(async |a| a.ask_meanwhile().tell().await.unwrap()), [""; 0]);
    assert_eq!(cycles(async |a| a.tell_itself(1).await.unwrap()), [""; 0]);
}

#[test]
fn a_cycle_of_transient_entities_is_named() {
    let found = cycles_during(|| {
        let start = |boot: Boot| boot.builder().start();
        SimCluster::run(1, &["n"], start, async |cluster| {
            let node = cluster.node("n").await;
            Cluster::found(&node, &["n"]).await.unwrap();
            let shared = node.clone();
            let make = move |_: &str| Room(shared.clone());
            node.host_transient::<RoomApi, _>("room", TransientOptions::default(), make).await.unwrap();
            sleep(2 * SECOND).await;
            let _timeout = RoomRef::from(node.transient("room", "1").unwrap()).pass(names("2 1")).await;
            sleep(5 * SECOND).await;
        });
    });
    let [cycle] = &found[..] else { panic!("{found:?}") };
    assert!(cycle.contains("-> ~room/1 (room.Pass)") && cycle.contains("-> ~room/2 (room.Pass)"), "{cycle}");
}
