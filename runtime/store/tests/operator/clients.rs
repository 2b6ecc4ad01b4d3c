//! Clients that write to every service and store, and look for all acknowledged writes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use synod::actor::ActorRef;
use synod::services::kv::{Call, Consistency, Kv, Put, Range};
use synod_store::{Level, NodeStores};
use tokio::sync::RwLock;
use tokio::time::{sleep, timeout};

use crate::operator::fleet::{Fleet, GROUP, Member, TIMEOUT};
use crate::operator::ledger::{Add, Ledgers, List, Note};
use crate::world::seconds;

const REQUEST_TIMEOUT: Duration = seconds(3);
/// Enough for each shard to have one.
const LEDGERS: u32 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Map,
    Group,
    /// The program's own replicated service.
    Service,
    Entities,
    /// The level `strong` is kept in the registers.
    Store(Level),
}

impl Kind {
    fn all() -> impl Iterator<Item = Self> {
        [Self::Map, Self::Group, Self::Service, Self::Entities].into_iter().chain(Level::ALL.map(Self::Store))
    }

    /// Whether one node acknowledges a write.
    const fn is_weak(self) -> bool {
        matches!(self, Self::Store(Level::Causal | Level::Eventual))
    }
}

#[derive(Default)]
pub(super) struct Clients {
    sent: Cell<u32>,
    acknowledged: RefCell<Vec<(Kind, u32)>>,
    /// A verdict reserves nothing, so the operator holds back weak writes from its question until it has given up the disk.
    pub(super) weak_writes: RwLock<()>,
}

impl Clients {
    /// Never ends.
    pub(super) async fn load(&self, fleet: &Fleet) {
        let client = async |kind| loop {
            sleep(Duration::from_millis(fleet.pick([50, 700, 2_900, 6_100]))).await;
            self.write(fleet, kind).await;
        };
        join_all(Kind::all().map(client)).await;
    }

    pub(super) async fn assert_served(&self, fleet: &Fleet) {
        let check = async |kind| {
            fleet
                .until(&format!("{kind:?} takes writes"), seconds(30), async || self.write(fleet, kind).await)
                .await;
        };
        join_all(Kind::all().map(check)).await;
    }

    /// The first answer has to be complete, except at the weak levels.
    pub(super) async fn assert_nothing_lost(&self, fleet: &Fleet) {
        let check = async |kind: Kind| {
            let written = self.acknowledged.borrow().clone().into_iter().filter(|it| it.0 == kind);
            let expected: BTreeSet<u32> = written.map(|(_, number)| number).collect();
            let is_complete = async || {
                let (name, member) = fleet.pick(fleet.running());
                let Ok(Some(found)) = timeout(REQUEST_TIMEOUT, member.read(kind, &expected)).await else {
                    return false;
                };
                let lost = &expected - &found;
                assert!(lost.is_empty() || kind.is_weak(), "{name} lacks {lost:?} of {kind:?}");
                lost.is_empty()
            };
            fleet.until(&format!("all writes of {kind:?} are read"), TIMEOUT, is_complete).await;
        };
        join_all(Kind::all().map(check)).await;
    }

    async fn write(&self, fleet: &Fleet, kind: Kind) -> bool {
        let _permit = if kind.is_weak() { Some(self.weak_writes.read().await) } else { None };
        let (member, number) =
            (fleet.pick(fleet.running().into_values()), self.sent.replace(self.sent.get() + 1));
        let is_acknowledged =
            timeout(REQUEST_TIMEOUT, Box::pin(member.write(kind, number))).await == Ok(Some(()));
        self.acknowledged.borrow_mut().extend(is_acknowledged.then_some((kind, number)));
        is_acknowledged
    }
}

impl Member {
    pub(super) async fn map(&self, kind: Kind) -> Option<Kv> {
        match kind {
            Kind::Map => Some(self.cluster.map().clone()),
            Kind::Group => self.groups.find(GROUP, REQUEST_TIMEOUT).await.ok()?,
            Kind::Service => Some(self.service.clone()),
            Kind::Entities | Kind::Store(_) => None,
        }
    }

    async fn write(&self, kind: Kind, number: u32) -> Option<()> {
        let key = format!("w{number}");
        match kind {
            Kind::Map | Kind::Group | Kind::Service => {
                self.map(kind).await?.put(Put::new(key, "x"), Call::default()).await.ok().map(drop)
            }
            Kind::Entities => self.ledger(number).ask(Add(Note { writer: 0, number })).await.ok().map(drop),
            Kind::Store(level) => {
                self.node.store::<u32>(level.as_str()).ok()?.write(&key, &number).await.ok().map(drop)
            }
        }
    }

    async fn read(&self, kind: Kind, expected: &BTreeSet<u32>) -> Option<BTreeSet<u32>> {
        let parts: Vec<Option<Vec<u32>>> = match kind {
            Kind::Map | Kind::Group | Kind::Service => {
                let range = Range { prefix: "w".to_owned(), after: None, limit: usize::MAX };
                let rows = self.map(kind).await?.range(range, Consistency::Linearizable).await.ok()?.value;
                return rows.iter().map(|row| row.key[1..].parse().ok()).collect();
            }
            Kind::Entities => {
                let list = async |id| {
                    Some(self.ledger(id).ask(List).await.ok()?.iter().map(|it| it.number).collect())
                };
                join_all((0..LEDGERS).map(list)).await
            }
            Kind::Store(level) => {
                let store = self.node.store::<u32>(level.as_str()).ok()?;
                let read = async |number: &u32| Some(store.read(&format!("w{number}")).await.ok()?.values);
                join_all(expected.iter().map(read)).await
            }
        };
        Some(parts.into_iter().collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
    }

    fn ledger(&self, number: u32) -> ActorRef<Ledgers> {
        self.node.entity("ledger", &(number % LEDGERS).to_string()).expect("a proper id")
    }
}
