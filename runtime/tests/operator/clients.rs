//! Clients that write and read at any node, and panic if a read misses an acknowledged write.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use synod::actor::ActorRef;
use synod::protocols::prng::Prng;
use synod::services::entities::NodeEntities;
use synod::services::kv::{Call, Consistency, Kv, Put, Range};
use tokio::time::{sleep, timeout};

use crate::entities::ledger::{Add, Ledgers, List, Note};
use crate::operator::fleet::{Fleet, Member};

pub(super) const GROUP: &str = "orders";
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Enough for each shard to have one.
const LEDGERS: u32 = 6;

/// Where a client keeps its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Map,
    Group,
    /// The program's own replicated service.
    Service,
    Registers,
    Entities,
}

/// What was acknowledged. Each write has its own number.
#[derive(Default)]
pub(super) struct History {
    sent: u32,
    acknowledged: BTreeMap<Kind, BTreeSet<u32>>,
    /// How often a command has given writes up. Requests that span such a moment do not count.
    losses: u32,
}

impl Kind {
    pub(super) const ALL: [Self; 5] =
        [Self::Map, Self::Group, Self::Service, Self::Registers, Self::Entities];
    /// Those whose voters an operator chooses.
    pub(super) const MAPS: [Self; 3] = [Self::Map, Self::Group, Self::Service];
}

impl History {
    pub(super) fn acknowledged(&self, kind: Kind) -> BTreeSet<u32> {
        self.acknowledged.get(&kind).cloned().unwrap_or_default()
    }

    /// A command has said that all other writes of this kind may be gone.
    pub(super) fn keep_only(&mut self, kind: Kind, kept: BTreeSet<u32>) {
        self.acknowledged.insert(kind, kept);
        self.losses += 1;
    }
}

impl Fleet {
    /// Runs `operator` while a client for each kind writes at one node and reads at another.
    pub(super) async fn with_clients(&self, operator: impl Future<Output = ()>) {
        let client = async |kind| {
            let mut rng = Prng::fork(self.simulation.seed(), 10 + kind as u64);
            loop {
                sleep(rng.duration(Duration::ZERO, Duration::from_secs(4))).await;
                let mut any = || rng.pick(&self.running().into_values().collect::<Vec<_>>()).cloned();
                if let Some(member) = any() {
                    self.write(&member, kind).await;
                }
                if let Some(member) = any() {
                    self.read(&member, kind, 2).await;
                }
            }
        };
        tokio::select! {
            biased;
            () = operator => {}
            _ = join_all(Kind::ALL.map(client)) => {}
        }
    }

    /// Says whether a write was acknowledged.
    pub(super) async fn write(&self, member: &Member, kind: Kind) -> bool {
        self.try_write(member, kind).await.is_ok()
    }

    pub(super) async fn try_write(&self, member: &Member, kind: Kind) -> Result<(), Box<dyn Error>> {
        let (number, losses) = {
            let mut history = self.history.borrow_mut();
            history.sent += 1;
            (history.sent, history.losses)
        };
        timeout(REQUEST_TIMEOUT, member.write(kind, number)).await??;
        let mut history = self.history.borrow_mut();
        if history.losses == losses {
            history.acknowledged.entry(kind).or_default().insert(number);
        }
        Ok(())
    }

    /// Reads all data of a kind, but only the latest `registers`. Says whether there was an answer.
    pub(super) async fn read(&self, member: &Member, kind: Kind, registers: usize) -> bool {
        let (mut expected, losses) = (self.history.borrow().acknowledged(kind), self.history.borrow().losses);
        if kind == Kind::Registers {
            expected = expected.into_iter().rev().take(registers).collect();
        }
        let Ok(Some(found)) = timeout(REQUEST_TIMEOUT, member.read(kind, &expected)).await else {
            return false;
        };
        let lost: Vec<&u32> = expected.difference(&found).collect();
        let name = member.node.name();
        assert!(
            lost.is_empty() || self.history.borrow().losses != losses,
            "{name} lacks {lost:?} of {kind:?}"
        );
        true
    }
}

impl Member {
    /// The handle of one of [`Kind::MAPS`].
    pub(super) async fn map(&self, kind: Kind) -> Option<Kv> {
        match kind {
            Kind::Map => Some(self.cluster.map().clone()),
            Kind::Group => self.groups.find(GROUP, REQUEST_TIMEOUT).await.ok()?,
            Kind::Service => self.service.clone(),
            Kind::Registers | Kind::Entities => None,
        }
    }

    /// The writes in a map, each with its index, and the index of the answer.
    pub(super) async fn rows(
        &self,
        kind: Kind,
        consistency: Consistency,
    ) -> Option<(BTreeMap<u32, u64>, u64)> {
        let range = Range { prefix: "w".to_owned(), after: None, limit: usize::MAX };
        let read = self.map(kind).await?.range(range, consistency).await.ok()?;
        let rows = read.value.iter().map(|row| (row.key[1..].parse().expect("a number"), row.index.0));
        Some((rows.collect(), read.index.0))
    }

    async fn write(&self, kind: Kind, number: u32) -> Result<(), Box<dyn Error>> {
        let key = format!("w{number}");
        match kind {
            Kind::Map | Kind::Group | Kind::Service => {
                let map = self.map(kind).await.ok_or("the map was not found")?;
                map.put(Put::new(key, "x"), Call::default()).await.map(drop)?;
            }
            Kind::Registers => self.registers.put(&key, "x").await.map(drop)?,
            Kind::Entities => self.ledger(number).ask(Add(Note { writer: 0, number })).await.map(drop)?,
        }
        Ok(())
    }

    async fn read(&self, kind: Kind, registers: &BTreeSet<u32>) -> Option<BTreeSet<u32>> {
        let mut found = BTreeSet::new();
        match kind {
            Kind::Map | Kind::Group | Kind::Service => {
                found.extend(self.rows(kind, Consistency::Linearizable).await?.0.into_keys());
            }
            Kind::Registers => {
                let read = async |number: &u32| self.registers.get(&format!("w{number}")).await.ok();
                for (number, register) in registers.iter().zip(join_all(registers.iter().map(read)).await) {
                    found.extend(register?.value.map(|_| *number));
                }
            }
            Kind::Entities => {
                let list = async |ledger| self.ledger(ledger).ask(List).await.ok();
                for notes in join_all((0..LEDGERS).map(list)).await {
                    notes?
                        .iter()
                        .for_each(|note| assert!(found.insert(note.number), "{note:?} is there twice"));
                }
            }
        }
        Some(found)
    }

    fn ledger(&self, number: u32) -> ActorRef<Ledgers> {
        self.node.entity("ledger", &(number % LEDGERS).to_string()).expect("a proper id")
    }
}
