//! Joins what senders and hosts report about each shard, and says why a shard is busy. `status` and `top` share it.

use serde::{Deserialize, Serialize};
use synod_protocols::small_code::SortCold;
use synod_protocols::vec_map::VecMap;

use super::load_profile::LoadRow;
use super::node_load::{NodeLoad, time_text};

/// An entity with a smaller part of its shard's time is not named as a cause.
const HOT_PERCENT_MIN: f64 = 10.0;

/// An entity with this share of its shard's time would be as slow in a shard of its own.
const DOMINANT_SHARE: f64 = 0.5;

/// The load of one shard.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ShardFigures {
    /// Its pool.
    pub pool: String,
    /// Its number.
    pub shard: u32,
    /// The node that has spent the most time on it. `None` if its host reports no figures.
    pub host: Option<String>,
    /// Messages a second.
    pub per_second: f64,
    /// The share of one thread that its handlers use.
    pub busy: f64,
    /// The mean time of a commit.
    pub commit_us: Option<u64>,
    /// The calls that wait at all senders.
    pub waiting: u64,
    /// The age of the oldest of them.
    pub wait_us: u64,
    /// Whether a sender's queue is overloaded.
    pub is_overloaded: bool,
    /// The sum of the hottest entity's rows, under the key of its hottest method.
    #[serde(skip)]
    hottest: Option<LoadRow>,
}

impl ShardFigures {
    /// The shards in the reports of these nodes: first the overloaded ones, then those with a queue, each by the time of their handlers.
    #[must_use]
    pub fn of(nodes: &[(&str, &NodeLoad)]) -> Vec<Self> {
        let mut shards = VecMap::<(&str, u32), Self>::new();
        let empty = |pool: &str, shard| Self { pool: pool.to_owned(), shard, ..Self::default() };
        for (node, load) in nodes {
            for queue in &load.queues {
                let shard = shards.entry((&queue.pool, queue.shard), || empty(&queue.pool, queue.shard));
                shard.waiting = shard.waiting.saturating_add(queue.waiting);
                shard.wait_us = shard.wait_us.max(queue.wait_us);
                shard.is_overloaded |= queue.is_overloaded;
            }
            for row in &load.shards {
                let shard =
                    shards.entry((&row.key.scope, row.key.shard), || empty(&row.key.scope, row.key.shard));
                if row.busy >= shard.busy {
                    shard.set_host(node, load, row);
                }
            }
        }
        let mut shards: Vec<Self> = shards.into_iter().map(|(_, shard)| shard).collect();
        let trouble = |it: &Self| (it.is_overloaded, it.waiting > 0);
        shards.sort_cold_by(|a, b| trouble(b).cmp(&trouble(a)).then(b.busy.total_cmp(&a.busy)));
        shards
    }

    /// A sentence without its full stop, for a shard that is overloaded or busy.
    #[must_use]
    pub fn complaint(&self) -> String {
        let pool = if self.pool == "default" { String::new() } else { format!(" of the pool {}", self.pool) };
        let host = self.host.as_ref().map(|host| format!(" on {host}")).unwrap_or_default();
        let state = match (self.is_overloaded, self.waiting) {
            (true, _) => "is overloaded".to_owned(),
            (false, 0) => format!("keeps its thread {:.0} % busy", self.busy.min(1.0) * 100.0),
            (false, _) => format!("is {} behind its calls", time_text(self.wait_us)),
        };
        let cause = self.hottest.as_ref().map(|LoadRow { key, .. }| {
            let percent = self.hottest_share() * 100.0;
            if percent < HOT_PERCENT_MIN {
                return format!(": no entity stands out, and the hottest spends its time in {}", key.method);
            }
            format!(
                ": its hottest entity, {}, takes {percent:.0} % of the handlers' time, most of it in {}",
                key.name, key.method
            )
        });
        format!("Shard {}{pool}{host} {state}{}", self.shard, cause.unwrap_or_default())
    }

    /// What to do about it.
    #[must_use]
    pub fn advice(&self) -> &'static str {
        if self.hottest_share() >= DOMINANT_SHARE {
            "Make that method cheaper, limit its callers, or spread the work over several entities."
        } else {
            "Make the hottest methods cheaper, limit their callers, or use more shards and hosts."
        }
    }

    fn set_host(&mut self, node: &str, load: &NodeLoad, handlers: &LoadRow) {
        let is_own = |it: &&LoadRow| it.key.shard == handlers.key.shard && it.key.scope == handlers.key.scope;
        let mut entities = Vec::<LoadRow>::new();
        for row in load.entities.iter().filter(is_own) {
            match entities.iter_mut().find(|it| it.key.name == row.key.name) {
                Some(sum) => sum.add(row),
                None => entities.push(row.clone()),
            }
        }
        self.host = Some(node.to_owned());
        self.per_second = handlers.per_second;
        self.busy = handlers.busy;
        self.commit_us = load.shard_commits.iter().find(is_own).and_then(LoadRow::mean_us);
        self.hottest = entities
            .into_iter()
            .filter(|it| it.busy > handlers.busy / 100.0)
            .max_by(|a, b| a.busy.total_cmp(&b.busy));
    }

    fn hottest_share(&self) -> f64 {
        self.hottest.as_ref().map_or(0.0, |it| (it.busy / self.busy).min(1.0))
    }
}
