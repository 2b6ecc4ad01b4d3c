//! What a backup claims: that its entities are of one moment, and that it is complete without a lost member.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use synod::node::Service;
use synod::protocols::prng::Prng;
use synod::services::backup::{BackupError, ClusterBackupOptions};
use tokio::time::{Instant, sleep};

use crate::entities::backup::{Tickets, back_up, contents};
use crate::entities::pool_site::{CORE, Pool, Site, give, run, show};
use crate::seeds::seeds_or;
use crate::sim_nodes::{named, poll_until};

const BANK: Pool = Pool { name: "bank", founders: &["a"], kinds: &["account"], shards: 1 };
const SHOP: Pool = Pool { name: "shop", founders: &["d"], kinds: &["cart"], shards: 1 };
/// The client writes to these in turn.
const WALLETS: [&str; 2] = ["account/ann", "cart/cid"];
/// It takes the backups, and hosts nothing.
const COORDINATOR: &str = "f";
const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
/// In virtual time.
const PAUSE_MAX: Duration = Duration::from_millis(300);

/// A client that sends each write after the answer to the last one.
struct OrderedClient<'a> {
    site: &'a Site,
    /// When the open write was sent.
    sent: Cell<Option<Instant>>,
}

impl<'a> OrderedClient<'a> {
    /// Starts the coordinator too.
    async fn start(site: &'a Site) -> Self {
        site.start(COORDINATOR, &[]).await;
        sleep(3 * SECOND).await;
        Self { site, sent: Cell::new(None) }
    }

    /// Lets each wallet pay the other. Gives the time of the slower write.
    async fn write(&self) -> Duration {
        let (core, mut longest) = (self.site.node(CORE), Duration::ZERO);
        for (from, to) in [(WALLETS[0], WALLETS[1]), (WALLETS[1], WALLETS[0])] {
            self.sent.set(Some(Instant::now()));
            give(&core, from, to).await.expect("each shard has a majority");
            longest = longest.max(self.sent.take().unwrap().elapsed());
            sleep(10 * MILLISECOND).await;
        }
        longest
    }

    /// Writes during `work`. Gives the time of the slowest write too.
    async fn during<T>(&self, work: impl Future<Output = T>) -> (T, Duration) {
        // The first writes wake the shards.
        self.write().await;
        let is_over = Cell::new(false);
        let working = async {
            let result = work.await;
            is_over.set(true);
            result
        };
        let writing = async {
            let mut longest = Duration::ZERO;
            while !is_over.get() {
                longest = longest.max(self.write().await);
            }
            longest
        };
        tokio::join!(biased; working, writing)
    }

    async fn until_paused(&self) {
        poll_until(MILLISECOND, &|| self.sent.get().is_some_and(|it| it.elapsed() > 30 * MILLISECOND)).await;
    }

    /// Kills the coordinator during a pause, and checks that the pause ends in time.
    async fn outlive_coordinator(&self) {
        let dying = async {
            tokio::select! {
                biased;
                () = self.until_paused() => self.site.kill(COORDINATOR),
                _ = take(self.site) => panic!("no write has paused"),
            }
        };
        let ((), longest) = self.during(dying).await;
        assert!(longest <= PAUSE_MAX, "seed {}: {longest:?}", self.site.simulation.seed());
    }
}

async fn take(site: &Site) -> Result<Vec<u8>, BackupError> {
    back_up(&site.node(COORDINATOR), ClusterBackupOptions::default()).await
}

fn move_away(site: &Site, host: &str, delay: Duration) {
    site.simulation.distance(&named(COORDINATOR), &named(host), delay);
}

/// Restores a backup. Each coin has to arrive once, and a moment has to have a prefix of the client's writes.
async fn check(site: &Site, pools: &[Pool], file: &[u8]) {
    site.restore(file).await;
    site.start_all(pools).await;
    let (all, seed) = (site.count(&WALLETS).await, site.simulation.seed());
    let second = show(&site.node(CORE), WALLETS[1]).await.unwrap();
    let second = second.transfers.iter().filter(|(_, coin)| coin.is_none()).count();
    assert!(second > 0 && (second == all / 2 || !contents(file).is_moment), "seed {seed}: {second} of {all}");
}

#[test]
#[ignore = "medium"]
fn a_backup_has_each_write_with_all_earlier_ones_and_its_pause_ends_without_the_coordinator() {
    run(1, &[BANK, SHOP], |site| async move {
        let client = OrderedClient::start(&site).await;
        move_away(&site, "d", 70 * MILLISECOND);
        let (file, longest) = client.during(take(&site)).await;
        let file = file.expect("nothing fails");
        assert!(contents(&file).is_moment && longest <= PAUSE_MAX, "{longest:?}");
        client.outlive_coordinator().await;
        check(&site, &[BANK, SHOP], &file).await;
    });
}

#[test]
fn a_backup_over_slow_links_succeeds_and_claims_no_moment() {
    run(1, &[BANK, SHOP], |site| async move {
        OrderedClient::start(&site).await.write().await;
        move_away(&site, "d", 140 * MILLISECOND);
        let file = take(&site).await.expect("nothing fails");
        assert!(!contents(&file).is_moment);
        check(&site, &[BANK, SHOP], &file).await;
    });
}

#[test]
#[ignore = "slow"]
fn no_seed_tears_a_moment_or_pauses_a_writer_for_too_long() {
    const POOLS: [Pool; 3] = [
        Pool { founders: &["a", "b", "c"], shards: 2, ..BANK },
        Pool { founders: &["b", "c", "d"], shards: 2, ..SHOP },
        Pool { name: "idle", founders: &["e"], kinds: &["till"], shards: 1 },
    ];
    for seed in seeds_or(0..1) {
        run(seed, &POOLS, |site| async move {
            let (client, mut rng) = (OrderedClient::start(&site).await, Prng::fork(seed, 78));
            sleep(10 * SECOND).await;
            for (host, least) in [("a", 0_u32), ("b", 0), ("c", 0), ("d", 0), ("e", 50)] {
                move_away(&site, host, rng.duration(least * MILLISECOND, 100 * MILLISECOND));
            }
            let later = async {
                sleep(rng.duration(Duration::ZERO, 200 * MILLISECOND)).await;
                take(&site).await
            };
            let ((one, two), longest) =
                client.during(async { tokio::join!(biased; take(&site), later) }).await;
            let mut files = vec![one.expect("nothing fails"), two.expect("nothing fails")];
            assert!(files.iter().all(|file| contents(file).is_moment), "seed {seed}");
            assert!(longest <= PAUSE_MAX, "seed {seed}: {longest:?}");

            client.outlive_coordinator().await;
            site.start(COORDINATOR, &[]).await;
            for victim in ["e", *rng.pick(&["a", "b", "c", "d"]).unwrap()] {
                sleep(10 * SECOND).await;
                let crash = async {
                    client.until_paused().await;
                    site.kill(victim);
                    sleep(SECOND).await;
                    site.start(victim, &POOLS).await;
                };
                let ((file, ()), longest) =
                    client.during(async { tokio::join!(biased; take(&site), crash) }).await;
                // With another victim, the client may also wait for an election.
                assert!(victim != "e" || longest <= PAUSE_MAX, "seed {seed}: {longest:?}");
                files.extend(file);
            }
            for file in files {
                check(&site, &POOLS, &file).await;
            }
        });
    }
}

/// A program that never finishes its start.
struct UnfinishedStart;

impl Service for UnfinishedStart {
    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        Box::pin(ready(Err(BackupError::of("it is still starting"))))
    }
}

#[test]
#[ignore = "medium"]
fn a_backup_is_complete_after_a_repair_unless_the_member_may_have_a_part_alone() {
    run(1, &[BANK], |site| async move {
        for name in [COORDINATOR, "e"] {
            site.start(name, &[]).await;
        }
        let silent = async || contents(&take(&site).await.expect("nothing fails")).silent;
        let lose = async || {
            sleep(5 * SECOND).await;
            site.kill("e");
            sleep(15 * SECOND).await;
        };
        lose().await;
        assert_eq!(silent().await, ["e"]);
        site.node(CORE).cluster().unwrap().set_repair_delay(SECOND);
        sleep(3 * SECOND).await;
        assert_eq!(silent().await, [""; 0]);

        site.start("e", &[]).await.add_service(Arc::new(UnfinishedStart));
        lose().await;
        assert_eq!(silent().await, ["e"], "its record is of an earlier process");

        let tickets = Arc::new(Tickets(Some(vec![1_u8]).into()));
        site.start("e", &[]).await.add_service(tickets.clone());
        lose().await;
        assert_eq!(silent().await, ["e"]);
        site.node("a").add_service(tickets);
        assert_eq!(silent().await, [""; 0]);
    });
}
