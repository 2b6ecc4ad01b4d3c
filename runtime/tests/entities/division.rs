//! Restores that multiply the shards. Transactions, jobs, pools and unique values have such tests in their own files.

use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::WorkflowStatus;
use synod::services::kv::{Call, Consistency, Put};
use tokio::time::sleep;

use crate::entities::backup::{back_up, contents};
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster};
use crate::sim_nodes::named;

#[derive(Default, Serialize, Deserialize)]
struct Relay {
    numbers: Vec<u32>,
}

#[entity("relay")]
impl Relay {
    fn apply(&mut self, number: u32) {
        self.numbers.push(number);
    }

    pub(crate) fn pass(relay: &mut Live<Self>, to: String, number: u32) {
        Relay::at(to).note(number).send(relay);
    }

    pub(crate) fn note(relay: &mut Live<Self>, number: u32) {
        assert!(number != 1 || relay.numbers.contains(&0), "1 fails until 0 has come");
        relay.persist(number);
    }

    pub(crate) fn later(relay: &mut Live<Self>, number: u32) {
        relay.remind("note", Duration::from_secs(3), RelayNote { number });
    }

    pub(crate) async fn spread(flow: Workflow<Self>, number: u32) -> Result<(), StepError> {
        let [one, other] = pair().map(|id| Relay::at(id).note(number));
        flow.transact("note", (one, other)).await??;
        flow.sleep("rest", Duration::from_secs(1)).await
    }

    pub(crate) fn noted(&self) -> Vec<u32> {
        self.numbers.clone()
    }
}

/// Two ids in different shards.
fn pair() -> [String; 2] {
    [0, 1].map(|shard| id_in("relay", "pair", shard))
}

/// It takes any backup, so that tests can stop their traffic at any point.
pub(super) fn dividing(pool: &str, shards: u32) -> RestoreOptions {
    let mut options = RestoreOptions::default();
    options.shards.insert(pool.to_owned(), shards);
    options.accepts_loss = true;
    options
}

/// The programs keep their number.
pub(super) async fn divided(world: &World, shards: u32) -> World {
    let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
    let world = world.restore(&NAMES, &NAMES, &file, &dividing("default", shards)).await;
    world.rest().await;
    assert_eq!(world.entities().shards().await.len(), shards as usize);
    world
}

#[test]
#[ignore = "medium"]
fn a_send_from_before_a_division_is_not_overtaken() {
    run_cluster(&NAMES, 1, |world| async move {
        world.rest().await;
        world.restart(Some(Kinds::default().entity::<Relay>())).await;
        world.rest().await;
        let (from, to) = (id_in("relay", "from", 0), id_in("relay", "to", 3));
        let relay = |id: &str| world.node("writer").entities_of::<Relay>().unwrap().get(id);
        relay(&from).pass(to.clone(), 1_u32).deadline(TIMEOUT).await.unwrap();
        divided(&world, 2 * SHARDS).await;
        relay(&from).pass(to.clone(), 2_u32).deadline(TIMEOUT).await.unwrap();
        world.restart(None).await;
        world.rest().await;
        relay(&to).note(0_u32).deadline(TIMEOUT).await.unwrap();
        sleep(Duration::from_secs(40)).await;
        assert_eq!(relay(&to).noted().deadline(TIMEOUT).await.unwrap(), [0, 1, 2]);
    });
}

#[test]
fn a_division_needs_a_pool_of_the_backup_and_a_multiple_of_its_shards() {
    run_cluster(&NAMES, 3, |world| async move {
        world.rest().await;
        let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let wrong = [0, 2, 6, 8192].map(|shards| (dividing("default", shards), "a multiple of its 4"));
        for (options, cause) in wrong.into_iter().chain([(dividing("other", 8), "has no part")]) {
            let name = named("e");
            let env = world.simulation.boot(&name);
            let refusal =
                synod::sim::restore(&env, (&name, &[named("e")]), &file, &options).await.unwrap_err();
            assert!(refusal.to_string().contains(cause), "{refusal}");
            world.simulation.kill(&name);
            world.simulation.replace_disk(&name);
        }
    });
}

#[test]
fn a_starting_host_with_another_number_waits_with_its_calls_and_lists() {
    run_cluster(&NAMES, 2, |mut world| async move {
        world.restart(Some(Kinds::default().entity::<Relay>())).await;
        world.rest().await;
        let ids = Vec::from_iter((0..SHARDS).map(|shard| id_in("relay", "one", shard)));
        let relays = world.node("writer").entities_of::<Relay>().unwrap();
        for id in &ids {
            relays.get(id.as_str()).note(7_u32).deadline(TIMEOUT).await.unwrap();
        }
        NAMES.iter().for_each(|name| world.kill(name));
        world.shards = 1;
        world.start("a").await;
        let node = world.node("a");
        let (relays, pool) = (node.entities_of::<Relay>().unwrap(), node.entities().unwrap());
        let read = async |id: &String| relays.get(id.as_str()).noted().deadline(TIMEOUT).await.unwrap();
        let asking = join(join_all(ids.iter().map(read)), pool.ids("relay", None, 100, TIMEOUT));
        let ((noted, page), _) = join(asking, join(world.start("b"), world.start("c"))).await;
        assert_eq!((noted, page.unwrap().ids), (vec![vec![7]; 4], ids));
    });
}

fn without_loss() -> RestoreOptions {
    let mut options = dividing("default", 2 * SHARDS);
    options.accepts_loss = false;
    options
}

#[test]
#[ignore = "medium"]
fn a_closed_cluster_refuses_writes_through_restarts_until_it_is_opened() {
    run_cluster(&NAMES, 1, |world| async move {
        world.rest().await;
        world.restart(Some(Kinds::default().entity::<Relay>())).await;
        world.rest().await;
        let cluster = || world.node("writer").cluster().unwrap();
        let relay = || world.node("writer").entities_of::<Relay>().unwrap().get("one");
        let put = async || cluster().map().put(Put::new("key", "value"), Call::default()).await;
        relay().later(5_u32).deadline(TIMEOUT).await.unwrap();
        assert!(cluster().close_for_writes().await.unwrap().is_empty());
        world.kill("writer");
        world.restart(None).await;
        assert!(NAMES.iter().all(|name| world.system(name).is_closed_for_writes()));
        // It has no disk.
        world.start("writer").await;
        world.rest().await;
        assert!(world.node("writer").problems().await.iter().any(|it| it.text.contains("closed for writes")));
        assert_eq!(relay().note(6_u32).deadline(TIMEOUT).await.unwrap_err().outcome, Outcome::NotExecuted);
        assert_eq!(put().await.unwrap_err().outcome, Outcome::NotExecuted);
        for name in ["tickets", "synod-config"] {
            let rows = world.node("writer").rows::<u32>(name).unwrap();
            assert_eq!(rows.update("last", |_| Some(1)).await.unwrap_err().outcome(), Outcome::NotExecuted);
        }
        assert!(relay().noted().deadline(TIMEOUT).await.unwrap().is_empty());
        assert!(cluster().open_for_writes().await.unwrap().is_empty());
        put().await.unwrap();
        sleep(Duration::from_secs(6)).await;
        assert_eq!(relay().noted().deadline(TIMEOUT).await.unwrap(), [5]);
    });
}

#[test]
#[ignore = "slow"]
fn a_division_has_each_write_that_the_old_cluster_acknowledged() {
    run_cluster(&NAMES, 1, |world| async move {
        world.rest().await;
        world.restart(Some(Kinds::default().entity::<Relay>())).await;
        world.rest().await;
        let cluster = || world.node("writer").cluster().unwrap();
        let relay = |id: &str| world.node("writer").entities_of::<Relay>().unwrap().get(id);
        // The calls overlap, and go on after the backup.
        let write = |number: u32| async move {
            sleep(Duration::from_millis(if number < 60 { number.into() } else { 5_000 })).await;
            let note = async { relay("one").note(number).deadline(Duration::from_secs(1)).await.is_ok() };
            let put = Put::new(number.to_string(), "value");
            (number, join(note, async { cluster().map().put(put, Call::default()).await.is_ok() }).await)
        };
        let close = async {
            sleep(Duration::from_millis(20)).await;
            assert!(cluster().close_for_writes().await.unwrap().is_empty());
            back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap()
        };
        let first = write(2).await;
        assert_eq!(first.1, (true, true));
        relay("two").later(5_u32).deadline(TIMEOUT).await.unwrap();
        let (written, file) = join(join_all((3..62_u32).map(write)), close).await;
        world.restore(&NAMES, &NAMES, &file, &without_loss()).await.rest().await;
        let noted = relay("one").noted().deadline(TIMEOUT).await.unwrap();
        for (number, (is_noted, is_put)) in written.into_iter().chain([first]) {
            let row = cluster().map().get(&number.to_string(), Consistency::Linearizable).await.unwrap();
            assert!(!is_noted || noted.contains(&number), "{number}");
            assert!(!is_put || row.value.is_some(), "{number}");
        }
        assert_eq!(write(99).await.1, (true, true));
        assert_eq!(relay("two").noted().deadline(TIMEOUT).await.unwrap(), [5]);
    });
}

#[test]
#[ignore = "medium"]
fn a_division_needs_a_backup_during_which_all_members_were_closed() {
    run_cluster(&NAMES, 1, |world| async move {
        world.rest().await;
        let (node, options) = (world.node("a"), ClusterBackupOptions::default);
        let cluster = node.cluster().unwrap();
        let open = back_up(&node, options()).await.unwrap();
        cluster.close_for_writes().await.unwrap();
        let mut closed = contents(&back_up(&node, options()).await.unwrap());
        without_loss().check_loss(&closed).unwrap();
        closed.parts[1].name = "bft/ledger".to_owned();
        assert!(without_loss().check_loss(&closed).unwrap_err().contains("bft/ledger"));

        let (mut backup, mut reopened) = (node.backup_all(options()).await.unwrap(), Vec::new());
        cluster.open_for_writes().await.unwrap();
        cluster.close_for_writes().await.unwrap();
        while let Some(piece) = backup.next().await.unwrap() {
            reopened.extend_from_slice(&piece);
        }
        assert!(!contents(&reopened).is_final);

        cluster.open_for_writes().await.unwrap();
        world.kill("writer");
        assert_eq!(cluster.close_for_writes().await.unwrap(), [named("writer")]);
        assert!(!contents(&back_up(&node, options()).await.unwrap()).is_final);
        world.erase_disk("c");
        for name in ["writer", "c"] {
            world.start(name).await;
            sleep(Duration::from_secs(3)).await;
            assert!(world.system(name).is_closed_for_writes(), "{name}");
        }

        let (name, options) = (named("e"), without_loss());
        let env = world.simulation.boot(&name);
        let refusal = synod::sim::restore(&env, (&name, &[named("e")]), &open, &options).await.unwrap_err();
        assert!(refusal.to_string().contains("synod writes close"), "{refusal}");
    });
}

#[test]
#[ignore = "slow"]
fn transactions_and_workflows_that_a_closure_interrupts_take_effect_once() {
    for (seed, divides) in [(1, true), (2, false)] {
        run_cluster(&NAMES, seed, |world| async move {
            world.rest().await;
            world.restart(Some(Kinds::default().entity::<Relay>())).await;
            world.rest().await;
            let cluster = world.node("writer").cluster().unwrap();
            let relay = |id: &str| world.node("writer").entities_of::<Relay>().unwrap().get(id);
            let write = async |number: u32| {
                sleep(Duration::from_millis(3 * u64::from(number))).await;
                if number & 1 == 1 {
                    return (number, relay("flows").spread(number).start(&number.to_string()).await.is_ok());
                }
                let (node, [one, other]) = (world.node("writer"), pair().map(|id| relay(&id)));
                (number, node.transact((one.note(number), other.note(number))).await.is_ok())
            };
            let close = async {
                sleep(Duration::from_millis(40)).await;
                assert!(cluster.close_for_writes().await.unwrap().is_empty());
                back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap()
            };
            let first = [write(2).await, write(3).await];
            let (written, file) = join(join_all((2..28).map(|later: u32| write(later + 2))), close).await;
            assert!(first.iter().all(|it| it.1) && !write(40).await.1 && !write(41).await.1);
            if divides {
                world.restore(&NAMES, &NAMES, &file, &without_loss()).await.rest().await;
            } else {
                cluster.open_for_writes().await.unwrap();
            }
            sleep(TIMEOUT).await;
            let [one, other] = pair().map(|id| relay(&id));
            let noted = one.noted().deadline(TIMEOUT).await.unwrap();
            assert_eq!(other.noted().deadline(TIMEOUT).await.unwrap(), noted);
            for (number, is_acknowledged) in written.into_iter().chain(first) {
                let times = noted.iter().filter(|it| **it == number).count();
                assert!((usize::from(is_acknowledged)..=1).contains(&times), "{number}: {noted:?}");
            }
            let status = relay("flows").workflow::<RelaySpread>("3").status(TIMEOUT).await;
            assert!(matches!(status, Ok(WorkflowStatus::Done(()))));
        });
    }
}
