//! Commands on all keys of a database: `KEYS`, `SCAN`, `RANDOMKEY`, `DBSIZE` and `FLUSHDB`. They read a map page by page, and ask every host of a cache.

use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use futures_util::future::try_join_all;
use synod::internal::cluster::kv::{RANGE_BYTES, system_prefix};
use synod::protocols::{NodeId, Outcome};
use synod::services::caches::{ByteCache, KeyCursor};
use synod::services::kv::{Call, Consistency, KeyValue, KvCause, KvError, Operation, Txn};
use synod_http::internal::Need;
use tokio::time::Instant;

use crate::backend::Selected;
use crate::commands::keys::kind_of;
use crate::keyspace::scope::Scope;
use crate::protocol::glob::Pattern;
use crate::protocol::number::integer;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;
use crate::pubsub::broker::Broker;
use crate::storage::cache_database::AT_ONCE;
use crate::storage::database::{DEADLINE, Database, PAGE_KEYS};

/// Reads keys of a database for a client.
pub(crate) struct Scan<'a> {
    pub(crate) scope: &'a Scope,
    pub(crate) database: &'a Selected,
}

/// What may follow the cursor of `SCAN`.
struct ScanOptions {
    pattern: Pattern,
    count: usize,
    kind: Option<Vec<u8>>,
}

/// Keys, and the place of further ones.
type Page = (Vec<Bytes>, Option<String>);

impl Scan<'_> {
    /// `KEYS pattern`
    pub(crate) async fn keys(&self, words: &[Bytes]) -> CommandResult {
        let pattern = Pattern::read(&words[0])?;
        self.scope.check(Need::Read(pattern.prefix()))?;
        Ok(list(match self.database {
            Selected::Map(database) => database.matching(&pattern, Instant::now() + DEADLINE).await?,
            Selected::Cache(database) => database.matching(&pattern).await?,
        }))
    }

    /// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`. With a cursor that no node knows, the scan restarts.
    pub(crate) async fn scan(&self, words: &[Bytes], broker: &Broker) -> CommandResult {
        let cursor = std::str::from_utf8(&words[0]).ok().and_then(|cursor| cursor.parse().ok());
        let (cursor, options) =
            (cursor.ok_or(Refusal::of("ERR invalid cursor"))?, ScanOptions::read(&words[1..])?);
        self.scope.check(Need::Read(options.pattern.prefix()))?;
        let head = format!("{} ", self.database.number());
        let place = if cursor == 0 { None } else { broker.place(cursor).await };
        let place = place.as_deref().and_then(|place| place.strip_prefix(&head));
        let (keys, next) = match self.database {
            Selected::Map(database) => options.page_of_map(database, place).await?,
            Selected::Cache(database) => options.page_of_cache(&database.cache, place).await?,
        };
        let next = next.map_or(0, |next| broker.cursors.issue(head + &next));
        Ok(Reply::Array(vec![Reply::bulk(next.to_string()), list(keys)]))
    }

    /// `RANDOMKEY`: one of about the first 1,000 keys.
    pub(crate) async fn random(&self) -> CommandResult {
        self.scope.check(Need::Read(""))?;
        let keys: Vec<Bytes> = match self.database {
            Selected::Map(database) => {
                let page = database.page("", None, PAGE_KEYS, Instant::now() + DEADLINE).await?;
                page.into_iter().map(|row| row.key.into()).collect()
            }
            Selected::Cache(database) => database.collect(&everything(), PAGE_KEYS).await?,
        };
        Ok(Reply::maybe(keys.get(RandomState::new().hash_one(0) as usize % keys.len().max(1)).cloned()))
    }

    /// The number of keys.
    pub(crate) async fn count(&self) -> Result<u64, Refusal> {
        self.scope.check(Need::Read(""))?;
        Ok(match self.database {
            Selected::Map(database) => database.kv.count_within(DEADLINE, Consistency::Follower).await?.value,
            Selected::Cache(database) => database.cache.count().await?,
        })
    }

    /// The number of keys with a time to live, if this node can tell.
    pub(crate) async fn count_expiring(&self) -> Option<u64> {
        match self.database {
            Selected::Map(database) => database.kv.count_expiring(DEADLINE).await.ok()?,
            Selected::Cache(database) => database.cache.count_expiring().await.ok()?,
        }
    }

    /// Deletes all keys. A map takes one step for each page.
    pub(crate) async fn flush(&self) -> Result<(), Refusal> {
        self.scope.check(Need::Write(""))?;
        let database = match self.database {
            Selected::Map(database) => database,
            Selected::Cache(database) => return Ok(database.cache.clear().await?),
        };
        self.scope.check(Need::Read(""))?;
        let mut after = None;
        loop {
            match delete_page(database, after.clone()).await {
                Ok(None) => return Ok(()),
                Ok(last) => after = last,
                Err(error) if after.is_none() => return Err(error.into()),
                Err(error) => return Err(KvError { outcome: Outcome::Unknown, ..error }.into()),
            }
        }
    }
}

impl ScanOptions {
    fn read(words: &[Bytes]) -> Result<Self, Refusal> {
        let (mut pattern, mut count, mut kind) = (everything(), 10, None);
        for option in words.chunks(2) {
            match (&option[0].to_ascii_uppercase()[..], option.get(1).ok_or(Refusal::SYNTAX)?) {
                (b"MATCH", text) => pattern = Pattern::read(text)?,
                (b"COUNT", wanted) => {
                    let wanted = usize::try_from(integer(wanted)?);
                    count = wanted.ok().filter(|&count| count > 0).ok_or(Refusal::SYNTAX)?;
                }
                (b"TYPE", name) => kind = Some(name.to_ascii_lowercase()),
                _ => return Err(Refusal::SYNTAX),
            }
        }
        Ok(Self { pattern, count, kind })
    }

    /// The place is the last key of the page before.
    async fn page_of_map(&self, database: &Database, place: Option<&str>) -> Result<Page, Refusal> {
        let (count, until) = (self.count.min(PAGE_KEYS), Instant::now() + DEADLINE);
        let page = database.page(self.pattern.prefix(), place.map(str::to_owned), count, until).await?;
        let bytes: usize = page.iter().map(|row| row.key.len() + row.value.len()).sum();
        // A page that stopped at neither limit is the last.
        let is_last = page.len() < count && bytes < RANGE_BYTES;
        let next = page.last().filter(|_| !is_last).map(|last| last.key.clone());
        let is_meant =
            |row: &KeyValue| self.is_of_kind(&row.value) && self.pattern.matches(row.key.as_bytes());
        Ok((page.into_iter().filter(is_meant).map(|row| row.key.into()).collect(), next))
    }

    /// The place is a host and a position among its keys.
    async fn page_of_cache(&self, cache: &ByteCache, place: Option<&str>) -> Result<Page, Refusal> {
        let from = place.and_then(|place| {
            let (host, position) = place.split_once(' ')?;
            Some(KeyCursor { host: NodeId(host.parse().ok()?), position: position.parse().ok()? })
        });
        // The type is in the value, so each key of such a page is read.
        let count = if self.kind.is_some() { self.count.min(AT_ONCE) } else { self.count };
        let (mut keys, next) =
            cache.scan(from.unwrap_or_default(), u32::try_from(count).unwrap_or(u32::MAX)).await?;
        keys.retain(|key| self.pattern.matches(key));
        if self.kind.is_some() {
            let mut hits = try_join_all(keys.iter().map(|key| cache.latest(key))).await?.into_iter();
            keys.retain(|_| hits.next().flatten().is_some_and(|hit| self.is_of_kind(&hit.value)));
        }
        Ok((keys, next.map(|next| format!("{} {}", next.host.0, next.position))))
    }

    fn is_of_kind(&self, value: &[u8]) -> bool {
        self.kind.as_ref().is_none_or(|kind| kind_of(Some(value)).as_bytes() == kind)
    }
}

/// Deletes the keys of one page, and returns the last.
async fn delete_page(database: &Database, after: Option<String>) -> Result<Option<String>, KvError> {
    let page = database.page("", after, PAGE_KEYS, Instant::now() + DEADLINE).await?;
    let last = page.last().map(|row| row.key.clone());
    let keys = page.into_iter().map(|row| row.key).filter(|key| system_prefix(key).is_none());
    let then: Vec<_> = keys.map(|key| Operation::Delete { key }).collect();
    if then.is_empty() {
        return Ok(last);
    }
    match database.kv.txn(Txn { then, ..Txn::default() }, Call::default()).await {
        // The second is an earlier attempt that took effect.
        Ok(_) | Err(KvError { cause: KvCause::AnswerNotKept, .. }) => Ok(last),
        Err(error) => Err(error),
    }
}

fn everything() -> Pattern {
    Pattern::new(&Bytes::from_static(b"*"))
}

fn list(keys: Vec<Bytes>) -> Reply {
    Reply::Array(keys.into_iter().map(Reply::Bulk).collect())
}
