//! Clients that write to every service and store, and look for all acknowledged writes.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use synod::actor::ActorRef;
use synod::services::entities::NodeEntities;
use synod::services::kv::{Call, Consistency, Kv, Put, Range};
use synod_store::{Level, NodeStores};
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout};

use crate::operator::fleet::{Fleet, GROUP, Member, TIMEOUT};
use crate::operator::ledger::{Add, Ledgers, List, Note};
use crate::operator::services::Bookings;
use crate::world::seconds;

const REQUEST_TIMEOUT: Duration = seconds(3);
const LAG_MAX: Duration = seconds(60);
/// Enough for each shard to have one.
const LEDGERS: u32 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Map,
    Group,
    /// The program's own replicated service.
    Service,
    Entities,
    Workflows,
    Queue,
    Byzantine,
    /// The level `strong` is kept in the registers.
    Store(Level),
}

impl Kind {
    fn all(fleet: &Fleet) -> impl Iterator<Item = Self> {
        let byzantine = (!fleet.layout.auditors.is_empty()).then_some(Self::Byzantine);
        [Self::Map, Self::Group, Self::Service, Self::Entities, Self::Workflows, Self::Queue]
            .into_iter()
            .chain(byzantine)
            .chain(Level::ALL.map(Self::Store))
    }

    /// Whether one node acknowledges a write.
    const fn is_weak(self) -> bool {
        matches!(self, Self::Queue | Self::Store(Level::Causal | Level::Eventual))
    }

    fn may_lag(self) -> bool {
        self.is_weak() || self == Self::Workflows
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Written,
    Deleted,
}

#[derive(Default)]
pub(super) struct Clients {
    sent: Cell<u32>,
    /// It lacks the numbers whose last request had an unknown outcome.
    acknowledged: RefCell<BTreeMap<u32, (Kind, Fate)>>,
    /// A verdict reserves nothing, so the operator holds back weak writes from its question until it has given up the disk.
    pub(super) weak_writes: RwLock<()>,
}

impl Clients {
    /// Never ends.
    pub(super) async fn load(&self, fleet: &Fleet) {
        let client = async |kind| loop {
            sleep(Duration::from_millis(fleet.pick([50, 700, 2_900, 6_100]))).await;
            self.write(fleet, kind).await;
            if fleet.pick(0..2) == 0 {
                self.delete(fleet, kind).await;
            }
        };
        join_all(Kind::all(fleet).map(client)).await;
    }

    pub(super) async fn assert_served(&self, fleet: &Fleet) {
        let check = async |kind| {
            fleet
                .until(&format!("{kind:?} takes writes"), seconds(30), async || self.write(fleet, kind).await)
                .await;
        };
        join_all(Kind::all(fleet).map(check)).await;
    }

    /// Each acknowledged write is there once, unless it was deleted. The first answer has to show that, unless the kind may lag.
    pub(super) async fn assert_nothing_lost(&self, fleet: &Fleet) {
        let check = async |kind: Kind| {
            let (written, deleted) = (self.numbers(kind, Fate::Written), self.numbers(kind, Fate::Deleted));
            let (all, begun) = (&written | &deleted, Instant::now());
            let is_complete = async || {
                let (name, member) = fleet.pick(fleet.running());
                let Ok(Some(list)) = timeout(REQUEST_TIMEOUT, member.read(kind, &all)).await else {
                    return false;
                };
                let found = BTreeSet::from_iter(list.iter().copied());
                assert!(found.len() == list.len(), "{name} has a write of {kind:?} twice: {list:?}");
                let (lost, back) =
                    (&(&written & &self.numbers(kind, Fate::Written)) - &found, &deleted & &found);
                let is_complete = lost.is_empty() && back.is_empty();
                assert!(
                    is_complete || kind.may_lag() && begun.elapsed() < LAG_MAX,
                    "{name} lacks {lost:?} of {kind:?}, and has the deleted {back:?}"
                );
                is_complete
            };
            fleet.until(&format!("all writes of {kind:?} are read"), TIMEOUT, is_complete).await;
        };
        join_all(Kind::all(fleet).map(check)).await;
    }

    /// The operator has accepted that deleted keys of this store come back.
    pub(super) fn forget_deletes(&self, level: Level) {
        self.acknowledged.borrow_mut().retain(|_, it| *it != (Kind::Store(level), Fate::Deleted));
    }

    async fn write(&self, fleet: &Fleet, kind: Kind) -> bool {
        let _permit = if kind.is_weak() { Some(self.weak_writes.read().await) } else { None };
        let (member, number) =
            (fleet.pick(fleet.running().into_values()), self.sent.replace(self.sent.get() + 1));
        let is_acknowledged =
            timeout(REQUEST_TIMEOUT, Box::pin(member.write(kind, number))).await == Ok(Some(()));
        self.acknowledged.borrow_mut().extend(is_acknowledged.then_some((number, (kind, Fate::Written))));
        is_acknowledged
    }

    /// Reads a key of a store, and deletes the value that it found.
    async fn delete(&self, fleet: &Fleet, kind: Kind) -> Option<()> {
        let Kind::Store(level) = kind else { return None };
        let _permit = if kind.is_weak() { Some(self.weak_writes.read().await) } else { None };
        let number = fleet.pick(Some(self.numbers(kind, Fate::Written)).filter(|it| !it.is_empty())?);
        let store = fleet.pick(fleet.running().into_values()).node.store::<u32>(level.as_str()).ok()?;
        let key = format!("w{number}");
        let read =
            timeout(REQUEST_TIMEOUT, store.read(&key)).await.ok()?.ok().filter(|it| !it.values.is_empty())?;
        self.acknowledged.borrow_mut().remove(&number);
        timeout(REQUEST_TIMEOUT, store.delete(&key).context(&read.context)).await.ok()?.ok()?;
        self.acknowledged.borrow_mut().insert(number, (kind, Fate::Deleted));
        Some(())
    }

    fn numbers(&self, kind: Kind, fate: Fate) -> BTreeSet<u32> {
        self.acknowledged.borrow().iter().filter(|it| *it.1 == (kind, fate)).map(|it| *it.0).collect()
    }
}

impl Member {
    pub(super) async fn map(&self, kind: Kind) -> Option<Kv> {
        match kind {
            Kind::Map => Some(self.cluster.map().clone()),
            Kind::Group => self.groups.find(GROUP, REQUEST_TIMEOUT).await.ok()?,
            Kind::Service => Some(self.service.clone()),
            Kind::Entities | Kind::Workflows | Kind::Queue | Kind::Byzantine | Kind::Store(_) => None,
        }
    }

    async fn write(&self, kind: Kind, number: u32) -> Option<()> {
        let key = format!("w{number}");
        match kind {
            Kind::Map | Kind::Group | Kind::Service => {
                self.map(kind).await?.put(Put::new(key, "x"), Call::default()).await.ok().map(drop)
            }
            Kind::Entities => self.ledger(number).ask(Add(Note { writer: 0, number })).await.ok().map(drop),
            Kind::Workflows => self
                .node
                .entities_of::<Bookings>()
                .ok()?
                .get(&key)
                .book(number)
                .start(&key)
                .await
                .ok()
                .map(drop),
            Kind::Queue => self.queue.send(number).await.ok().map(drop),
            Kind::Byzantine => self.audit.as_ref()?.execute(&number, REQUEST_TIMEOUT).await.ok(),
            Kind::Store(level) => {
                self.node.store::<u32>(level.as_str()).ok()?.write(&key, &number).await.ok().map(drop)
            }
        }
    }

    async fn read(&self, kind: Kind, expected: &BTreeSet<u32>) -> Option<Vec<u32>> {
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
            Kind::Workflows => return self.node.entities_of::<Bookings>().ok()?.get("all").list().await.ok(),
            Kind::Queue => return Some(self.received.borrow().iter().copied().collect()),
            Kind::Byzantine => return Some(self.audit.as_ref()?.query(&(), REQUEST_TIMEOUT).await.ok()?.0),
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
