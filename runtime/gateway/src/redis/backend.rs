//! What all connections of a node share: the node and its maps, and what is remembered from one command to the next.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use synod::node::{Groups, Node};
use synod::services::caches::KeyCursor;
use synod::services::kv::Kv;
use tokio::time::Instant;

use crate::guard::Guard;
use crate::redis::audience::Audience;
use crate::redis::cached::CacheDatabase;
use crate::redis::database::Database;
use crate::redis::lanes::Lanes;
use crate::redis::refusal::Refusal;

/// So many scans may be under way. The oldest cursor is forgotten first.
const CURSORS_MAX: usize = 10_000;

/// A node as its Redis clients see it.
pub(crate) struct Backend {
    pub(crate) node: Node,
    /// Database 0.
    pub(crate) first: Kv,
    pub(crate) groups: Groups,
    /// The names of the groups that are the databases from 1 on.
    pub(crate) names: Vec<String>,
    /// Of each database.
    pub(crate) lanes: Vec<Arc<Lanes>>,
    pub(crate) guard: Guard,
    pub(crate) cursors: Cursors<String>,
    pub(crate) caches: Vec<CacheDatabase>,
    pub(crate) cache_cursors: Cursors<KeyCursor>,
    pub(crate) audience: Audience,
    pub(crate) started: Instant,
    /// How many clients have come so far.
    pub(crate) clients: AtomicU64,
    /// How many are connected.
    pub(crate) connected: AtomicUsize,
}

/// What a database number names.
pub(crate) enum Selected {
    Map(Database),
    Cache(CacheDatabase),
}

impl Selected {
    pub(crate) const fn number(&self) -> usize {
        match self {
            Self::Map(database) => database.number,
            Self::Cache(database) => database.number,
        }
    }
}

impl Backend {
    /// Database 0, and its name if it is a cache.
    pub(crate) fn first(&self) -> (Selected, Option<String>) {
        let map = || Database { number: 0, kv: self.first.clone(), lanes: self.lanes[0].clone() };
        self.cache(0).unwrap_or_else(|| (Selected::Map(map()), None))
    }

    fn cache(&self, number: i64) -> Option<(Selected, Option<String>)> {
        let cache = self.caches.iter().find(|cache| Ok(cache.number) == usize::try_from(number))?;
        Some((Selected::Cache(cache.clone()), Some(cache.name.clone())))
    }

    /// The database of a number, and the name of its group or cache.
    pub(crate) async fn database(
        &self,
        number: i64,
        deadline: Duration,
    ) -> Result<(Selected, Option<String>), Refusal> {
        if let Some(cache) = self.cache(number) {
            return Ok(cache);
        }
        let number = usize::try_from(number).ok().filter(|&number| number <= self.names.len());
        let number = number.ok_or(Refusal::of("ERR DB index is out of range"))?;
        let Some(name) = number.checked_sub(1).map(|at| &self.names[at]) else {
            return Ok(self.first());
        };
        let kv = self.groups.find(name, deadline).await?;
        let kv = kv.ok_or_else(|| {
            Refusal::new(format!("ERR database {number} is the group {name}, which does not exist"))
        })?;
        Ok((Selected::Map(Database { number, kv, lanes: self.lanes[number].clone() }), Some(name.clone())))
    }
}

/// Where scans go on. Redis clients take a cursor for a number, so the key behind it is remembered here.
#[derive(Debug, Default)]
pub(crate) struct Cursors<P>(Mutex<Places<P>>);

#[derive(Debug, Default)]
struct Places<P> {
    last: u64,
    keys: BTreeMap<u64, P>,
    order: VecDeque<u64>,
}

impl<P: Clone> Cursors<P> {
    /// A cursor behind a key.
    pub(crate) fn behind(&self, key: P) -> u64 {
        let mut places = self.places();
        places.last += 1;
        let cursor = places.last;
        places.keys.insert(cursor, key);
        places.order.push_back(cursor);
        if places.order.len() > CURSORS_MAX
            && let Some(oldest) = places.order.pop_front()
        {
            places.keys.remove(&oldest);
        }
        cursor
    }

    /// The place of a client's cursor; `None` for the beginning. It stays, for a client that asks again.
    pub(crate) fn read(&self, word: &[u8]) -> Result<Option<P>, Refusal> {
        const INVALID: Refusal = Refusal::of("ERR invalid cursor");
        match std::str::from_utf8(word).ok().and_then(|cursor| cursor.parse().ok()).ok_or(INVALID)? {
            0 => Ok(None),
            cursor => self.places().keys.get(&cursor).cloned().map(Some).ok_or(INVALID),
        }
    }

    fn places(&self) -> MutexGuard<'_, Places<P>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
