//! Commands on all keys of a cache: `KEYS`, `SCAN`, `RANDOMKEY`, `DBSIZE` and `FLUSHDB`. They ask every host.

use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use futures_util::future::try_join_all;
use synod::services::caches::{ByteCache, KeyCursor};
use tokio::time::Instant;

use crate::redis::backend::Cursors;
use crate::redis::cached::AT_ONCE;
use crate::redis::database::DEADLINE;
use crate::redis::glob::Pattern;
use crate::redis::keys::kind_of;
use crate::redis::refusal::{Answered, Refusal};
use crate::redis::reply::Reply;
use crate::redis::scan::{KEYS_MAX, ScanOptions, check_flush};
use crate::redis::view::Scope;
use crate::rights::Need;

/// Reads keys of a cache for a client.
pub(crate) struct CacheScan<'a> {
    pub(crate) scope: &'a Scope,
    pub(crate) cache: &'a ByteCache,
}

impl CacheScan<'_> {
    /// `KEYS pattern`
    pub(crate) async fn keys(&self, words: &[Bytes]) -> Answered {
        let mut keys = self.collect(&Pattern::new(&words[0]), KEYS_MAX + 1).await?;
        if keys.len() > KEYS_MAX {
            return Err(Refusal::new(format!("ERR more than {KEYS_MAX} keys match: use SCAN")));
        }
        keys.sort();
        Ok(Reply::Array(keys.into_iter().map(Reply::Bulk).collect()))
    }

    /// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
    pub(crate) async fn scan(&self, words: &[Bytes], cursors: &Cursors<KeyCursor>) -> Answered {
        let from = cursors.read(&words[0])?.unwrap_or_default();
        let ScanOptions { pattern, count, kind } = ScanOptions::read(&words[1..])?;
        self.check(Need::Read(pattern.prefix()))?;
        // The type is in the value, so each key of such a page is read.
        let count = if kind.is_some() { count.min(AT_ONCE) } else { count };
        let (mut keys, next) = self.cache.scan(from, u32::try_from(count).unwrap_or(u32::MAX)).await?;
        keys.retain(|key| pattern.matches(key));
        if let Some(kind) = kind {
            let mut hits = try_join_all(keys.iter().map(|key| self.cache.latest(key))).await?.into_iter();
            keys.retain(|_| {
                hits.next().flatten().is_some_and(|hit| kind_of(Some(&hit.value)).as_bytes() == kind)
            });
        }
        let next = Reply::bulk(next.map_or(0, |next| cursors.behind(next)).to_string());
        Ok(Reply::Array(vec![next, Reply::Array(keys.into_iter().map(Reply::Bulk).collect())]))
    }

    /// `RANDOMKEY`: one of the first page that has any.
    pub(crate) async fn random(&self) -> Answered {
        let keys = self.collect(&Pattern::new(&Bytes::from_static(b"*")), 1).await?;
        Ok(Reply::maybe(keys.get(RandomState::new().hash_one(0) as usize % keys.len().max(1)).cloned()))
    }

    /// `DBSIZE`
    pub(crate) async fn count(&self) -> Answered {
        self.check(Need::Read(""))?;
        Ok(Reply::Integer(i64::try_from(self.cache.count().await?).unwrap_or(i64::MAX)))
    }

    /// `FLUSHDB [ASYNC | SYNC]`
    pub(crate) async fn flush(&self, words: &[Bytes]) -> Answered {
        check_flush(words)?;
        self.check(Need::Write(""))?;
        self.cache.clear().await?;
        Ok(Reply::OK)
    }

    /// Reads pages until `enough` keys match, or there are no more.
    async fn collect(&self, pattern: &Pattern, enough: usize) -> Result<Vec<Bytes>, Refusal> {
        self.check(Need::Read(pattern.prefix()))?;
        let (mut keys, mut next, until) = (Vec::new(), Some(KeyCursor::default()), Instant::now() + DEADLINE);
        while let Some(from) = next.filter(|_| keys.len() < enough) {
            if Instant::now() >= until {
                return Err(Refusal::of("ERR the cache has too many keys for one command: use SCAN"));
            }
            let page;
            (page, next) = self.cache.scan(from, u32::MAX).await?;
            keys.extend(page.into_iter().filter(|key| pattern.matches(key)));
        }
        Ok(keys)
    }

    fn check(&self, need: Need<'_>) -> Result<(), Refusal> {
        Ok(self.scope.caller.check(self.scope.group.as_deref(), need)?)
    }
}
