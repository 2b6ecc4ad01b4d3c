//! Accounts of `synod bench entities`: transfers as transactions, and pages of an index.

use std::cell::RefCell;
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use synod::prelude::*;
use synod::protocols::prng::Prng;

use crate::bench::closed_loop;
use crate::bench::entities::memory::measure_memory;
use crate::bench::figure::Figures;
use crate::bench::messaging::remote::add_asks;
use crate::bench::runs::Runs;
use crate::failure::Failure;
use crate::processes::Children;

const OPENING_BALANCE: u64 = 1_000_000_000;
const PAGE: usize = 50;
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct BenchAccount(u64);

#[entity("account@branch")]
impl BenchAccount {
    fn apply(&mut self, balance: u64) {
        self.0 = balance;
    }

    pub(crate) fn open(account: &mut Live<Self>) {
        account.persist(OPENING_BALANCE);
    }

    pub(crate) fn add(account: &mut Live<Self>, amount: i64) -> Result<(), ()> {
        account.0.checked_add_signed(amount).map(|balance| account.persist(balance)).ok_or(())
    }

    pub(crate) fn balance(&self) -> u64 {
        self.0
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RankedAccount(u32);

#[entity("ranked")]
impl RankedAccount {
    fn apply(&mut self, rank: u32) {
        self.0 = rank;
    }

    #[index]
    pub(crate) fn by_rank(&self) -> u32 {
        self.0
    }

    pub(crate) fn open(account: &mut Live<Self>, rank: u32) {
        account.persist(rank);
    }

    pub(crate) fn rank(&self) -> u32 {
        self.0
    }
}

/// What all measurements of accounts need.
pub(crate) struct AccountLoad<'a> {
    pub(crate) node: &'a Node,
    pub(crate) count: u32,
    pub(crate) clients: &'a [u32],
    pub(crate) runs: Runs,
    pub(crate) children: &'a Children,
}

impl AccountLoad<'_> {
    /// Among accounts in all shards, and then among those of one branch by Zipf's law.
    pub(crate) async fn measure_transfers(&self, figures: &mut Figures) -> Result<(), Failure> {
        let accounts = self.node.entities_of::<BenchAccount>().map_err(Failure::of)?;
        for (name, branch, exponent) in [("transfer", "", 0.0), ("hot_transfer", "main:", 1.5)] {
            let all: Rc<[_]> = (0..self.count).map(|id| accounts.get(format!("{branch}{id}"))).collect();
            let open = async |id: u32| all[id as usize].open().await;
            measure_memory(&format!("{name}_account"), self.count, open, self.children, figures).await?;
            let (node, chosen, draw) = (self.node.clone(), all.clone(), zipf(self.count, exponent));
            let transfer = move || {
                let messages = (chosen[draw()].add(-1), chosen[draw()].add(1));
                node.transact(messages).deadline(TIMEOUT).into_future()
            };
            self.measure(name, transfer, figures).await?;
            let reads = stream::iter(&*all).map(|it| it.balance().deadline(TIMEOUT)).buffered(1_024);
            let balances: Vec<u64> = reads.try_collect().await.map_err(Failure::of)?;
            if balances.iter().sum::<u64>() != OPENING_BALANCE * u64::from(self.count) {
                return Err(Failure::new("the transfers have changed the total of the accounts"));
            }
        }
        Ok(())
    }

    /// A page from a random key on, and an ask to a random entity.
    pub(crate) async fn measure_index(&self, figures: &mut Figures) -> Result<(), Failure> {
        let (accounts, count) = (self.node.entities_of::<RankedAccount>().map_err(Failure::of)?, self.count);
        let open = async |id: u32| accounts.get(id.to_string()).open(id).await;
        measure_memory("indexed_entity", count, open, self.children, figures).await?;
        let (asked, draw) = (accounts.clone(), zipf(count, 0.0));
        self.measure("index_ask", move || asked.get(draw().to_string()).rank().deadline(TIMEOUT), figures)
            .await?;
        let draw = zipf(count, 0.0);
        let page = move || {
            let first = draw() as u32;
            let query = accounts.index(RankedAccountByRank).range(first..).limit(PAGE);
            async move {
                let keys = query.await.map_err(Failure::of)?.entries.into_iter().map(|entry| entry.key);
                let is_right = keys.eq((first..count).take(PAGE));
                is_right
                    .then_some(())
                    .ok_or_else(|| Failure::new(format!("the page from {first} on is wrong")))
            }
        };
        self.measure("index_page", page, figures).await
    }

    async fn measure<T, E: Display + 'static, R: Future<Output = Result<T, E>> + 'static>(
        &self,
        name: &str,
        call: impl Fn() -> R + Clone + 'static,
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        for &clients in self.clients {
            let mut results = Vec::new();
            for run in 0..=self.runs.times {
                let duration = if run == 0 { self.runs.before } else { self.runs.each };
                let result = closed_loop::asks(clients as usize, duration, call.clone()).await;
                results.push(result.map_err(|error| Failure::new(error.to_string()))?);
            }
            add_asks(&format!("{name}_{clients}"), &results[1..], figures)?;
        }
        Ok(())
    }
}

/// Draws numbers below `count`. With the exponent 0, all are equally likely.
fn zipf(count: u32, exponent: f64) -> impl Fn() -> usize + Clone {
    let mut total = 0.0;
    let add = |rank| {
        total += f64::from(rank).powf(-exponent);
        total
    };
    let (sums, rng) = ((1..=count).map(add).collect::<Rc<[f64]>>(), Rc::new(RefCell::new(Prng::fork(0, 0))));
    move || {
        let drawn = rng.borrow_mut().unit() * total;
        sums.partition_point(|sum| *sum < drawn)
    }
}
