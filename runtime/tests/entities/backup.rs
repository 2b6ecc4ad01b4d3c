//! Backups of a whole cluster, restored into other nodes: every coin arrives once, and maps, groups and services have their data.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream;
use parking_lot::Mutex;
use synod::Node;
use synod::node::{Groups, NodeOperations, RestoreOptions, Service};
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::backup::{
    ArchiveContents, ArchiveReader, BackupError, BackupPart, ClusterBackupOptions,
};
use synod::services::kv::{Call, Consistency, Kv, KvLimits, Put};
use tokio::time::{Instant, sleep};

use crate::entities::division::dividing;
use crate::entities::ledger::{Add, Count, Note};
use crate::entities::sweep::{seeds, trouble_while_shards_move};
use crate::entities::transfers::{Open, PURSES, Pay, Purses, check, open};
use crate::entities::world::{
    HOSTS, NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster, run_without_pause, with_run_seeds,
};
use crate::sim_nodes::named;

/// For each purse, the number of coins that it was known to have sent.
type Acknowledged = BTreeMap<&'static str, usize>;

/// The clusters into which backups are restored.
const TARGETS: [&[&str]; 3] = [&["e"], &["d", "e"], &["b", "c", "d", "e"]];
/// One host is so far from the node that takes the backup, that messages between shards overtake the steps of a cut.
const DISTANCE: Duration = Duration::from_millis(35);

pub(crate) async fn back_up(node: &Node, options: ClusterBackupOptions) -> Result<Vec<u8>, BackupError> {
    let (mut backup, mut file) = (node.backup_all(options).await?, Vec::new());
    while let Some(piece) = backup.next().await? {
        file.extend_from_slice(&piece);
    }
    Ok(file)
}

fn within(seconds: u64) -> ClusterBackupOptions {
    let mut options = ClusterBackupOptions::default();
    options.timeout = Duration::from_secs(seconds);
    options
}

pub(super) fn contents(file: &[u8]) -> ArchiveContents {
    ArchiveReader::open(file, Path::new("backup")).and_then(ArchiveReader::verify).expect("it is whole")
}

/// Clients that let the purses pay each other.
#[derive(Clone, Default)]
struct Payers {
    acknowledged: Rc<RefCell<Acknowledged>>,
    longest: Rc<Cell<Duration>>,
    is_over: Rc<Cell<bool>>,
}

impl Payers {
    fn start(world: &World, pace: Duration) -> Self {
        let payers = Self::default();
        for (number, id) in (100..).zip(PURSES) {
            let (payers, mut rng) = (payers.clone(), Prng::fork(world.simulation.seed(), number));
            let purse = world.entity::<Purses>("writer", "purse", id);
            actix::spawn(async move {
                while !payers.is_over.get() {
                    let (to, begun) =
                        ((*rng.pick(&PURSES).expect("there are some")).to_owned(), Instant::now());
                    if let Ok(coin) = purse.ask(Pay { to }).await {
                        payers.acknowledged.borrow_mut().insert(id, coin as usize + 1);
                    }
                    payers.longest.set(payers.longest.get().max(begun.elapsed()));
                    sleep(rng.duration(Duration::ZERO, pace)).await;
                }
            });
        }
        payers
    }

    async fn back_up(&self, world: &World) -> Result<(Acknowledged, Vec<u8>), BackupError> {
        let before = self.acknowledged.borrow().clone();
        Ok((before, back_up(&world.node("writer"), within(10)).await?))
    }
}

/// Restores each backup, and checks the purses once all messages have arrived.
async fn check_all(world: &World, backups: Vec<(Acknowledged, Vec<u8>)>) {
    world.simulation.weather(NetworkConfig::calm());
    for ((acknowledged, file), hosts) in backups.into_iter().zip(TARGETS.into_iter().cycle()) {
        let restored = world.restore(hosts, hosts, &file, &RestoreOptions::default()).await;
        open(&restored).await;
        sleep(Duration::from_secs(4)).await;
        let purses = open(&restored).await;
        check(&purses, world.simulation.seed());
        for (id, coins) in acknowledged {
            assert!(purses[id].sent.len() >= coins, "{id} had sent {coins} coins before the backup");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_backup_under_load_loses_and_doubles_no_coin_and_keeps_no_client_waiting() {
    for seed in seeds() {
        run_without_pause(&NAMES, seed, |world| async move {
            world.rest().await;
            open(&world).await;
            let (payers, mut backups) = (Payers::start(&world, Duration::from_millis(20)), Vec::new());
            for far in [NAMES, NAMES].concat().into_iter().map(named) {
                world.simulation.distance(&named("writer"), &far, DISTANCE);
                sleep(Duration::from_millis(100)).await;
                backups.push(payers.back_up(&world).await.expect("nothing fails"));
                world.simulation.distance(&named("writer"), &far, Duration::ZERO);
            }
            payers.is_over.set(true);
            // In virtual time, and with the usual wait.
            assert!(payers.longest.get() < Duration::from_millis(200), "{:?}", payers.longest);
            assert!(backups[5].0.values().sum::<usize>() > 50, "{:?}", backups[5].0);
            check_all(&world, backups).await;
        });
    }
}

#[test]
#[ignore = "slow"]
fn divided_shards_deliver_each_coin_and_reminder_once() {
    for seed in with_run_seeds(crate::seeds::seeds_or(0..1)) {
        run_cluster(&NAMES, seed, |mut world| async move {
            world.rest().await;
            for factor in [2, 6] {
                let payers = Payers::start(&world, Duration::from_millis(10));
                sleep(Duration::from_millis(800 + seed * 37 % 400)).await;
                let (acknowledged, file) = payers.back_up(&world).await.expect("nothing fails");
                payers.is_over.set(true);
                world = world.restore(&NAMES, &NAMES, &file, &dividing("default", factor * SHARDS)).await;
                world.rest().await;
                let purses = open(&world).await;
                assert!(check(&purses, seed) > 20);
                assert!(acknowledged.iter().all(|(id, coins)| purses[id].sent.len() >= *coins));
            }
        });
    }
}

/// The sender is far from the node that takes the backup, so it freezes one `DISTANCE` after the receiver. The receiver is far from its
/// followers, so a coin that left before the hold takes effect between the two freezes, and is answered at once.
#[test]
#[ignore = "slow"]
fn a_coin_that_arrives_between_the_freezes_of_receiver_and_sender_is_not_lost() {
    run_without_pause(&HOSTS, 6, |world| async move {
        world.rest().await;
        let shards = world.entities().shards().await;
        let mut pairs = shards.iter().flat_map(|from| shards.iter().map(move |to| (from, to)));
        let (from, to) =
            pairs.find(|(from, to)| !to.nodes.contains(&from.nodes[0])).expect("there are five hosts");
        let [payer, payee] = [from, to].map(|it| id_in("purse", "purse", it.shard));
        world.simulation.distance(&named("writer"), &named(&from.nodes[0]), DISTANCE);
        for follower in &to.nodes[1..] {
            world.simulation.distance(&named(&to.nodes[0]), &named(follower), DISTANCE * 6 / 7);
        }
        let (purse, mut files) = (world.entity::<Purses>(&from.nodes[0], "purse", &payer), Vec::new());
        // Coins leave in bundles, one for each commit of the receiver. One of these delays puts a bundle just before the hold.
        for delay_ms in [0, 0, 20, 40] {
            let is_over = Cell::new(false);
            let paying = async {
                while !is_over.get() {
                    purse.ask(Pay { to: payee.clone() }).deadline(TIMEOUT).await.expect("nothing fails");
                    sleep(Duration::from_millis(4)).await;
                }
            };
            let backing_up = async {
                sleep(Duration::from_millis(delay_ms)).await;
                files.push(back_up(&world.node("writer"), within(10)).await.expect("nothing fails"));
                is_over.set(true);
            };
            tokio::join!(biased; paying, backing_up);
            sleep(Duration::from_secs(2)).await;
        }
        for file in files {
            assert!(!contents(&file).is_moment);
            let world = world.restore(TARGETS[0], TARGETS[0], &file, &RestoreOptions::default()).await;
            let open = async |id: &str| {
                world.entity::<Purses>("writer", "purse", id).ask(Open).deadline(TIMEOUT).await.unwrap()
            };
            let sent = open(&payer).await.sent.len();
            sleep(Duration::from_secs(4)).await;
            assert_eq!(open(&payee).await.got.len(), sent);
        }
    });
}

#[test]
#[ignore = "slow"]
fn each_backup_restores_every_coin_while_nodes_fail_and_shards_move() {
    for seed in with_run_seeds(crate::seeds::seeds_or(0..1)) {
        run_cluster(&NAMES, seed, |world| async move {
            world.rest().await;
            let (payers, mut backups) = (Payers::start(&world, Duration::from_millis(120)), Vec::new());
            let troubled = async {
                trouble_while_shards_move(&world, seed).await;
                payers.is_over.set(true);
            };
            let backing_up = async {
                while !payers.is_over.get() {
                    sleep(Duration::from_secs(3)).await;
                    backups.extend(payers.back_up(&world).await);
                }
            };
            tokio::join!(biased; troubled, backing_up);
            assert!(backups.len() >= 2, "seed {seed}: {} backups", backups.len());
            check_all(&world, backups).await;
        });
    }
}

/// The first map, the group `orders` and the service `stock` of each host.
async fn maps(world: &World, hosts: &[&str]) -> [Kv; 3] {
    let mut started = Vec::new();
    for node in hosts.iter().map(|name| world.node(name)) {
        let first = node.cluster().unwrap().map().clone();
        let groups = Groups::start(&node, first.clone(), [], KvLimits::default());
        started.push((first, groups, node.kv("stock", hosts).await.expect("the service starts")));
    }
    let (first, groups, stock) = started.swap_remove(0);
    world.rest().await;
    if groups.list().await.unwrap().is_empty() {
        groups.add("orders", None, TIMEOUT).await.unwrap();
    }
    [first, groups.find("orders", TIMEOUT).await.unwrap().expect("it is listed"), stock]
}

async fn put(map: &Kv, key: &str) -> u64 {
    map.put(Put::new(key, key.to_owned()), Call { deadline: TIMEOUT, ..Call::default() }).await.unwrap();
    index_of(map, key).await.expect("it was written")
}

async fn index_of(map: &Kv, key: &str) -> Option<u64> {
    map.get_within(TIMEOUT, key, Consistency::Linearizable).await.unwrap().value.map(|it| it.index.0)
}

/// A backup of a cluster with one key in each map, and one note.
async fn filled(world: &World) -> Vec<u8> {
    for map in maps(world, &NAMES).await {
        put(&map, "old").await;
    }
    world.ledger("writer", "one").ask(Add(Note { writer: 1, number: 1 })).await.unwrap();
    back_up(&world.node("writer"), within(10)).await.expect("nothing fails")
}

async fn restore_problems(world: &World) -> Vec<String> {
    sleep(Duration::from_secs(12)).await;
    let mut texts = Vec::new();
    for node in world.running() {
        texts
            .extend(node.problems().await.into_iter().filter(|it| it.service == "restore").map(|it| it.text));
    }
    texts
}

#[test]
#[ignore = "slow"]
fn maps_groups_and_services_come_back_on_other_nodes_above_the_floor_and_survive_a_restart() {
    run_cluster(&NAMES, 1, |world| async move {
        let (file, hosts) = (filled(&world).await, TARGETS[1]);
        let listed = contents(&file).parts.into_iter().map(|it| (it.name, it.sections)).collect::<Vec<_>>();
        assert_eq!(listed[..2], [("service/kv".to_owned(), 1), ("entities/default".to_owned(), SHARDS)]);
        assert!(
            listed[2].0.starts_with("service/kv/orders/") && listed[3].0 == "service/stock",
            "{listed:?}"
        );

        let mut options = RestoreOptions::default();
        options.floor = 5 << 40;
        let world = world.restore(hosts, hosts, &file, &options).await;
        let waiting = restore_problems(&world).await;
        assert!(
            waiting.len() == 2 && waiting[0].contains("data of service/stock is not in use"),
            "{waiting:?}"
        );
        // No node runs the groups yet.
        let (group, mut early) = (format!("service/kv/orders/{}", 6u64 << 40), within(3));
        let failure = back_up(&world.node("writer"), early.clone()).await.unwrap_err().to_string();
        assert!(failure.starts_with(&format!("cannot back up {group}")), "{failure}");
        early.skip.insert(group.clone());
        let early = back_up(&world.node("writer"), early).await.unwrap();
        assert_eq!(contents(&early).left_out, ["service/stock", &group]);

        for key in ["new", "newer"] {
            for map in maps(&world, hosts).await {
                assert!(index_of(&map, "old").await.is_some() && put(&map, key).await > options.floor);
                assert!(index_of(&map, "new").await.is_some());
            }
            assert_eq!(world.ledger("writer", "one").ask(Count).deadline(TIMEOUT).await, Ok(1));
            assert!(world.entities().shards().await.iter().all(|shard| shard.applied > options.floor));
            assert_eq!(restore_problems(&world).await, [""; 0]);
            world.restart(None).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn hosts_that_were_not_restored_found_nothing_empty() {
    run_cluster(&NAMES, 2, |world| async move {
        let file = filled(&world).await;
        let world = world.restore_apart(&["e"], &["d"], &["e"], &file, &RestoreOptions::default()).await;
        let stock = world.node("d").kv("stock", ["d"]).await.unwrap();
        let waiting = restore_problems(&world).await;
        assert!(waiting[0].contains("entities/default, service/stock"), "{waiting:?}");
        assert!(world.ledger("writer", "one").ask(Count).await.is_err());
        assert!(stock.get("old", Consistency::Linearizable).await.is_err());
    });
}

#[test]
#[ignore = "slow"]
fn a_backup_fails_without_a_part_unless_that_is_skipped() {
    run_cluster(&NAMES, 3, |world| async move {
        world.rest().await;
        let mut stores = Vec::new();
        for name in ["b", "c"] {
            stores.push(world.node(name).kv("stock", ["b", "c"]).await.unwrap());
        }
        put(&stores[0], "old").await;
        // Both record the service meanwhile.
        sleep(Duration::from_secs(3)).await;
        world.kill("c");
        sleep(Duration::from_secs(5)).await;
        let failure = back_up(&world.node("writer"), within(5)).await.unwrap_err().to_string();
        assert!(failure.starts_with("cannot back up service/stock: no node"), "{failure}");
        let mut options = within(10);
        options.skip.insert("service/stock".to_owned());
        let found = contents(&back_up(&world.node("writer"), options).await.unwrap());
        assert_eq!((found.left_out, found.silent), (vec!["service/stock".to_owned()], vec!["c".to_owned()]));

        // Both answer now, and have not started the service.
        world.kill("b");
        world.start("b").await;
        world.start("c").await;
        world.rest().await;
        let failure = back_up(&world.node("writer"), within(5)).await.unwrap_err().to_string();
        assert!(failure.starts_with("no node that answers runs a replicated service of b, c"), "{failure}");
        let mut options = within(10);
        options.skip.extend(failure.rsplit(' ').next().map(str::to_owned));
        assert_eq!(contents(&back_up(&world.node("writer"), options).await.unwrap()).left_out.len(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_service_with_one_member_fails_the_backup_while_that_is_down_until_it_is_removed() {
    run_cluster(&NAMES, 7, |world| async move {
        world.start("d").await;
        world.rest().await;
        // After the loss of its disk, the only founder still begins anew.
        for _ in 0..2 {
            put(&world.node("d").kv("stock", ["d"]).await.unwrap(), "old").await;
            sleep(Duration::from_secs(3)).await;
            let found = contents(&back_up(&world.node("writer"), within(10)).await.unwrap());
            assert!(found.parts.iter().any(|part| part.name == "service/stock"));
            world.kill("d");
            sleep(Duration::from_secs(5)).await;
            let failure = back_up(&world.node("writer"), within(5)).await.unwrap_err().to_string();
            assert!(failure.starts_with("no node that answers runs a replicated service of d:"), "{failure}");
            world.simulation.replace_disk(&named("d"));
            world.start("d").await;
            world.rest().await;
        }
        world.node("d").kv("stock", ["d"]).await.unwrap();
        assert!(world.node("d").remove_replicated("stock").await.unwrap());
        sleep(Duration::from_secs(3)).await;
        back_up(&world.node("writer"), within(10)).await.expect("nothing is missing");
    });
}

/// A service with data of its own.
pub(super) struct Tickets(pub(super) Mutex<Option<Vec<u8>>>);

impl Service for Tickets {
    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        Box::pin(async { Ok(vec!["tickets".to_owned()]) })
    }

    fn backup<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Result<Vec<BackupPart>, BackupError>> {
        let data = self.0.lock().clone().filter(|_| part == "tickets").ok_or(BackupError::Elsewhere);
        Box::pin(async move { Ok(vec![BackupPart::new(part, stream::iter([Ok(data?.into())]))]) })
    }

    fn has_restored<'a>(&'a self, part: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move { part == "tickets" && self.0.lock().is_some() })
    }
}

#[test]
#[ignore = "medium"]
fn a_service_of_the_program_gets_the_bytes_that_it_gave_until_it_has_stored_them() {
    run_cluster(&NAMES, 4, |world| async move {
        let data: Vec<u8> = (0..700_000u32).map(|number| (number % 251) as u8).collect();
        world.rest().await;
        assert!(world.node("a").restored_part("tickets").await.unwrap().is_none());
        world.node("a").add_service(Arc::new(Tickets(None.into())));
        world.node("b").add_service(Arc::new(Tickets(Some(data.clone()).into())));
        let file = back_up(&world.node("writer"), within(10)).await.unwrap();

        let world = world.restore(&["e"], &["e"], &file, &RestoreOptions::default()).await;
        let unrestored =
            world.node("writer").restored_part("tickets").await.err().expect("it lacks the part");
        assert!(unrestored.to_string().contains("this node was not"), "{unrestored}");
        let (node, mut read) = (world.node("e"), Vec::new());
        node.restored_part("tickets").await.unwrap().expect("it waits").read_to_end(&mut read).unwrap();
        assert!(read == data);
        node.add_service(Arc::new(Tickets(Some(read).into())));
        assert_eq!(restore_problems(&world).await, [""; 0]);
        assert!(node.restored_part("tickets").await.unwrap().is_none());
    });
}

#[test]
#[ignore = "slow"]
fn a_skipped_group_is_empty_above_the_floor_and_voters_that_skip_other_parts_found_nothing() {
    run_cluster(&NAMES, 5, |world| async move {
        let (file, mut options) = (filled(&world).await, RestoreOptions::default());
        options.skip.insert(contents(&file).parts[2].name.clone());
        options.floor = 3 << 40;
        let world = world.restore(TARGETS[1], TARGETS[1], &file, &options).await;
        let [_, group, _] = maps(&world, TARGETS[1]).await;
        assert!(index_of(&group, "old").await.is_none() && put(&group, "new").await > options.floor);

        world.kill("writer");
        for name in TARGETS[1] {
            world.restore_disk(name, &file, &options).await;
            options.skip.insert("service/stock".to_owned());
        }
        for name in TARGETS[1] {
            world.start(name).await;
        }
        let first = world.node("d").cluster().unwrap().map().clone();
        assert!(first.get_within(TIMEOUT, "old", Consistency::Linearizable).await.is_err());
    });
}
