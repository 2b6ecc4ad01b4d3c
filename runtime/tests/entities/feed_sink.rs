//! A read side of ledgers that checks each batch, and fails when it is told to.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod::protocols::prng::Prng;
use synod::services::entities::{
    FeedBatch, FeedChange, FeedItem, FeedOffset, NodeEntities, Projection, ResetReason,
};
use tokio::time::sleep;

use crate::entities::ledger::{Ledger, Note, Written};
use crate::entities::world::World;

/// The kind with a feed.
pub(crate) const KIND: &str = "diary";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    ExactlyOnce,
    AtLeastOnce,
}

/// A database outside the cluster.
pub(crate) struct ReadSide {
    delivery: Delivery,
    shards: BTreeMap<u32, ShardRows>,
    pub(crate) resets: Vec<(u32, ResetReason)>,
    pub(crate) breaches: Vec<String>,
    /// How many events it got, also more than once.
    pub(crate) events: usize,
    /// The nodes that cannot reach it.
    pub(crate) down: BTreeSet<String>,
    /// Draws delays and failures.
    pub(crate) faults: Option<Prng>,
}

#[derive(Clone, Default)]
struct ShardRows {
    offset: Option<FeedOffset>,
    /// All offsets so far.
    seen: BTreeSet<String>,
    token: u64,
    notes: BTreeMap<String, Vec<Note>>,
}

struct LedgerProjection {
    side: Arc<Mutex<ReadSide>>,
    node: String,
}

impl ReadSide {
    /// Runs a projection into a new read side on each host that has the feed, now or later.
    pub(crate) fn start(world: &World, name: &'static str, delivery: Delivery) -> Arc<Mutex<Self>> {
        let (shards, resets, breaches, down) = Default::default();
        let side =
            Arc::new(Mutex::new(Self { delivery, shards, resets, breaches, events: 0, down, faults: None }));
        let (world, shared) = (world.clone(), side.clone());
        actix::spawn(async move {
            loop {
                for node in world.running() {
                    let projection = LedgerProjection { side: shared.clone(), node: node.name().to_string() };
                    // Most have it already.
                    let _ = node.projection(name, KIND, projection);
                }
                sleep(Duration::from_millis(200)).await;
            }
        });
        side
    }

    pub(crate) fn notes(&self) -> BTreeMap<String, Vec<Note>> {
        self.shards.values().flat_map(|rows| rows.notes.clone()).collect()
    }

    /// The last fencing token of each shard.
    pub(crate) fn tokens(&self) -> Vec<u64> {
        self.shards.values().map(|rows| rows.token).collect()
    }

    /// Takes a backup. The function restores it.
    pub(crate) fn backup(&self) -> impl FnOnce(&mut Self) + use<> {
        let shards = self.shards.clone();
        move |side| side.shards = shards
    }

    /// The reasons of the resets of one shard.
    pub(crate) fn resets_of(&self, shard: u32) -> Vec<ResetReason> {
        self.resets.iter().filter(|(of, _)| *of == shard).map(|(_, reason)| *reason).collect()
    }

    fn commit(&mut self, batch: FeedBatch<Ledger>) -> Result<(), Box<dyn Error>> {
        let (rows, is_exact) =
            (self.shards.entry(batch.shard).or_default(), self.delivery == Delivery::ExactlyOnce);
        if if is_exact { batch.previous != rows.offset } else { batch.token < rows.token } {
            return Err("another host has written meanwhile".into());
        }
        if let Some(reason) = batch.reset {
            self.resets.push((batch.shard, reason));
            rows.notes.clear();
        } else if !batch.previous.as_ref().is_some_and(|it| rows.seen.contains(&it.to_string())) {
            self.breaches.push(format!("a batch follows {:?}, which never came", batch.previous));
        }
        rows.seen.insert(batch.offset.to_string());
        (rows.offset, rows.token) = (Some(batch.offset), batch.token);
        for FeedItem { id, number, change, .. } in batch.items {
            let count = rows.notes.get(&id).map_or(0, Vec::len) as u64;
            self.events += usize::from(matches!(change, FeedChange::Event(_)));
            match change {
                FeedChange::State(Ledger { notes })
                    if notes.len() as u64 == number && !(is_exact && count > 0) =>
                {
                    rows.notes.insert(id, notes);
                }
                FeedChange::Event(Written::Note(note)) if number == count + 1 => {
                    rows.notes.entry(id).or_default().push(note);
                }
                FeedChange::Event(_) if !is_exact => {}
                FeedChange::Deleted if number == 0 => drop(rows.notes.remove(&id)),
                _ => self.breaches.push(format!("{id} has {count} notes, and gets number {number}")),
            }
        }
        Ok(())
    }
}

impl LedgerProjection {
    /// One way over the network.
    async fn travel(&self) -> Result<(), Box<dyn Error>> {
        let draw =
            |rng: &mut Prng| (rng.duration(Duration::ZERO, Duration::from_millis(150)), rng.chance(0.1));
        let (delay, is_lost) = self.side.lock().faults.as_mut().map(draw).unwrap_or_default();
        sleep(delay).await;
        let is_down = self.side.lock().down.contains(&self.node);
        if is_lost || is_down { Err("the database does not answer".into()) } else { Ok(()) }
    }
}

impl Projection for LedgerProjection {
    type Entity = Ledger;

    async fn apply(&self, batch: FeedBatch<Ledger>) -> Result<(), Box<dyn Error>> {
        self.travel().await?;
        self.side.lock().commit(batch)?;
        self.travel().await
    }

    async fn offset(
        &self,
        shard: u32,
        recorded: Option<FeedOffset>,
    ) -> Result<Option<FeedOffset>, Box<dyn Error>> {
        self.travel().await?;
        let side = self.side.lock();
        Ok(match side.delivery {
            Delivery::ExactlyOnce => side.shards.get(&shard).and_then(|rows| rows.offset.clone()),
            Delivery::AtLeastOnce => recorded,
        })
    }
}
