//! Deploys and roll-backs of a program with a state machine and a cache, with a backup and a crash between the rollouts.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod::Node;
use synod::protocols::prng::Prng;
use synod::services::caches::{CacheError, CacheOptions};
use synod::sim::for_each_seed;
use tokio::time::sleep;

use crate::compared_replicas::bank::{
    BankCluster, BankSetup, BankVersion, PLAIN, RANDOM, THREE_VOTERS, VOTERS, WITH_FEE, WITH_FIELD, run_bank,
};

/// Each with whether its `update` is that of the first version.
const BANKS: [(BankVersion, bool); 4] =
    [(PLAIN, true), (WITH_FEE, false), (WITH_FIELD, true), (RANDOM, false)];
/// The first version, and then the changed ones.
const CACHES: [CacheVersion; 5] = [
    offer::<ShopFirst, Titled>,
    offer::<ItemFirst, Titled>,
    offer::<ShopFirst, Priced>,
    offer::<ShopFirst, String>,
    offer::<ItemFirst, Priced>,
];

/// Reads the title of a shop's item through the cache.
type CacheVersion = fn(Node, u32, u32) -> LocalBoxFuture<'static, Result<String, CacheError>>;

#[derive(Clone, Copy)]
struct ShopVersion {
    bank: BankVersion,
    cache: CacheVersion,
}

#[test]
#[ignore = "slow"]
fn replicas_are_equal_or_reported_and_a_cache_gives_each_key_its_own_value() {
    for_each_seed(0..4, |seed| {
        let mut rng = Prng::fork(seed, 82);
        let (bank, is_same_update) = BANKS[seed as usize % BANKS.len()];
        let old = ShopVersion { bank: PLAIN, cache: CACHES[0] };
        let new = ShopVersion { bank, cache: CACHES[(seed as usize + 1) % CACHES.len()] };
        let setup = BankSetup { snapshot_entries: *rng.pick(&[4, 16, 10_000]).unwrap(), ..THREE_VOTERS };
        run_bank(seed, setup, old.bank, async |bank| {
            let running = VOTERS.map(|name| (name, old)).into();
            let mut shop = Shop { bank, rng, running, is_same_update, deposited: BTreeMap::new(), alarms: 0 };
            shop.serve().await;
            for version in [new, old, new] {
                shop.roll_out(version).await;
                shop.bank.back_up(&[]).await.unwrap();
                let crashing = *shop.rng.pick(&VOTERS).unwrap();
                shop.replace(crashing, version).await;
                shop.judge().await;
            }
            assert_eq!(shop.alarms == 0, is_same_update);
        });
    });
}

struct Shop {
    bank: BankCluster,
    rng: Prng,
    running: BTreeMap<&'static str, ShopVersion>,
    is_same_update: bool,
    deposited: BTreeMap<u32, u64>,
    alarms: usize,
}

impl Shop {
    async fn roll_out(&mut self, version: ShopVersion) {
        let mut names = VOTERS;
        names.rotate_left(self.rng.below(3) as usize);
        for name in names {
            self.replace(name, version).await;
            self.serve().await;
        }
    }

    /// The crash falls before, within or after a check.
    async fn replace(&mut self, name: &'static str, version: ShopVersion) {
        sleep(self.rng.duration(Duration::ZERO, Duration::from_secs(3))).await;
        self.bank.restart(name, version.bank);
        while self.bank.await_verdict(name).await.is_err() {
            assert!(!self.is_same_update, "{name} stops the deploy of the same `update`");
            self.alarms += 1;
            self.bank.adopt(self.rng.pick(&VOTERS).unwrap()).await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
        self.running.insert(name, version);
    }

    async fn serve(&mut self) {
        for (name, version) in self.running.clone() {
            // A node takes its share of the cache when it first opens it.
            let node = self.bank.cluster.node(name).await;
            (version.cache)(node, 0, 0).await.expect(name);
        }
        sleep(Duration::from_secs(3)).await;
        for _ in 0..30 {
            let (name, shop, item) = (*self.rng.pick(&VOTERS).unwrap(), self.draw(3), self.draw(3));
            let node = self.bank.cluster.node(name).await;
            assert_eq!((self.running[name].cache)(node, shop, item).await.expect(name), title(shop, item));
        }
        for _ in 0..6 {
            let account = self.draw(12);
            *self.deposited.entry(account).or_default() += 10;
            let balance = self.bank.deposit(account, 10).await;
            assert!(!self.is_same_update || balance == self.deposited[&account]);
        }
        if self.is_same_update {
            self.alarms += self.bank.alarms().await.len();
        }
    }

    /// The status comes first, because a look at the states is a command, and so leads to a check.
    async fn judge(&mut self) {
        let (alarms, states) = (self.bank.alarms().await, self.bank.states().await);
        assert!(states.len() == 1 || !alarms.is_empty(), "the replicas differ unnoticed: {states:?}");
        self.alarms += alarms.len();
        if alarms.is_empty() {
            return;
        }
        self.bank.adopt(self.rng.pick(&VOTERS).unwrap()).await.unwrap();
        assert_eq!(self.bank.alarms().await, [""; 0]);
        let adopted = self.bank.states().await;
        assert!(adopted.len() == 1 && adopted.is_subset(&states), "{adopted:?} of {states:?}");
    }

    fn draw(&mut self, end: u64) -> u32 {
        self.rng.below(end) as u32
    }
}

fn title(shop: u32, item: u32) -> String {
    format!("item {item} of shop {shop}")
}

fn offer<K, V>(node: Node, shop: u32, item: u32) -> LocalBoxFuture<'static, Result<String, CacheError>>
where
    K: From<(u32, u32)> + Serialize + 'static,
    V: From<String> + Into<String> + Serialize + DeserializeOwned + 'static,
{
    let read = async move {
        let cache = node.cache::<K, V>("offers", CacheOptions::default()).unwrap();
        let load = async { io::Result::Ok(V::from(title(shop, item))) };
        cache.get_with(&K::from((shop, item)), load).await.map(V::into)
    };
    read.boxed_local()
}

macro_rules! key {
    ($name:ident { $first:ident, $second:ident }) => {
        #[derive(Serialize)]
        struct $name {
            $first: u32,
            $second: u32,
        }

        impl From<(u32, u32)> for $name {
            fn from((shop, item): (u32, u32)) -> Self {
                Self { shop, item }
            }
        }
    };
}

key!(ShopFirst { shop, item });
key!(ItemFirst { item, shop });

macro_rules! value {
    ($name:ident { $($more:ident),* }) => {
        #[derive(Serialize, Deserialize)]
        struct $name {
            $($more: String,)*
            title: String,
        }

        impl From<String> for $name {
            fn from(title: String) -> Self {
                Self { $($more: "EUR".to_owned(),)* title }
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.title
            }
        }
    };
}

value!(Titled {});
value!(Priced { currency });
