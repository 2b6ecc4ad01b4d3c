//! Commands on all keys of a database: `KEYS`, `SCAN`, `RANDOMKEY`, `DBSIZE` and `FLUSHDB`. They read page by page.

use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use synod::services::kv::{
    Call, Consistency, KeyValue, KvError, Operation, RANGE_BYTES, Range, Txn, system_prefix,
};
use tokio::time::Instant;

use crate::redis::backend::Cursors;
use crate::redis::database::{DEADLINE, Database};
use crate::redis::glob::Pattern;
use crate::redis::keys::kind_of;
use crate::redis::number::integer;
use crate::redis::refusal::{Answered, Refusal};
use crate::redis::reply::Reply;
use crate::redis::view::Scope;
use crate::rights::Need;

/// So many keys are one page.
const PAGE_KEYS: usize = 1_000;
/// `KEYS` gives so many keys at most.
pub(crate) const KEYS_MAX: usize = 100_000;
/// `FLUSHDB` deletes so many keys: what one transaction can.
const FLUSHED_MAX: usize = 1_000;

/// Reads keys of a database for a client.
pub(crate) struct Scan<'a> {
    pub(crate) scope: &'a Scope,
    pub(crate) database: &'a Database,
}

/// What may follow the cursor of `SCAN`.
pub(crate) struct ScanOptions {
    pub(crate) pattern: Pattern,
    pub(crate) count: usize,
    pub(crate) kind: Option<Vec<u8>>,
}

impl Scan<'_> {
    /// `KEYS pattern`
    pub(crate) async fn keys(&self, words: &[Bytes]) -> Answered {
        let (pattern, until) = (Pattern::new(&words[0]), Instant::now() + DEADLINE);
        let (mut keys, mut after) = (Vec::new(), None);
        loop {
            let page = self.page(pattern.prefix(), after, PAGE_KEYS, until).await?;
            let Some(last) = page.last() else { return Ok(Reply::Array(keys)) };
            after = Some(last.key.clone());
            let matching = page.into_iter().filter(|row| pattern.matches(row.key.as_bytes()));
            keys.extend(matching.map(|row| Reply::bulk(row.key)));
            if keys.len() > KEYS_MAX {
                return Err(Refusal::new(format!("ERR more than {KEYS_MAX} keys match: use SCAN")));
            }
        }
    }

    /// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
    pub(crate) async fn scan(&self, words: &[Bytes], cursors: &Cursors<String>) -> Answered {
        let after = cursors.read(&words[0])?;
        let ScanOptions { pattern, count, kind } = ScanOptions::read(&words[1..])?;
        let until = Instant::now() + DEADLINE;
        let page = self.page(pattern.prefix(), after, count.min(PAGE_KEYS), until).await?;
        let bytes: usize = page.iter().map(|row| row.key.len() + row.value.len()).sum();
        // A page that stopped at neither limit is the last.
        let is_last = page.len() < count.min(PAGE_KEYS) && bytes < RANGE_BYTES;
        let last = page.last().filter(|_| !is_last);
        let next = last.map_or(0, |last| cursors.behind(last.key.clone()));
        let is_meant = |row: &KeyValue| {
            let is_of_kind = kind.as_ref().is_none_or(|kind| kind_of(Some(&row.value)).as_bytes() == kind);
            is_of_kind && pattern.matches(row.key.as_bytes())
        };
        let keys = page.into_iter().filter(is_meant).map(|row| Reply::bulk(row.key)).collect();
        Ok(Reply::Array(vec![Reply::bulk(next.to_string()), Reply::Array(keys)]))
    }

    /// `RANDOMKEY`: one of the first page.
    pub(crate) async fn random(&self) -> Answered {
        let until = Instant::now() + DEADLINE;
        let chance = RandomState::new().hash_one(0) as usize;
        let page = self.page("", None, PAGE_KEYS, until).await?;
        let Some(row) = page.get(chance % page.len().max(1)) else { return Ok(Reply::Null) };
        Ok(Reply::bulk(row.key.clone()))
    }

    /// `DBSIZE`
    pub(crate) async fn count(&self) -> Answered {
        self.check("")?;
        let count =
            self.database.kv.count_within(DEADLINE, Consistency::Follower).await.map_err(Refusal::from)?;
        Ok(Reply::Integer(i64::try_from(count.value).unwrap_or(i64::MAX)))
    }

    /// `FLUSHDB [ASYNC | SYNC]`: all keys in one step, or none.
    pub(crate) async fn flush(&self, words: &[Bytes]) -> Answered {
        check_flush(words)?;
        let (until, group) = (Instant::now() + DEADLINE, self.scope.group.as_deref());
        self.scope.caller.check(group, Need::Write(""))?;
        let (mut deleted, mut after) = (Vec::new(), None);
        loop {
            let page = self.page("", after, PAGE_KEYS, until).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.key.clone());
            let keys = page.into_iter().map(|row| row.key).filter(|key| system_prefix(key).is_none());
            deleted.extend(keys.map(|key| Operation::Delete { key }));
            if deleted.len() > FLUSHED_MAX {
                return Err(Refusal::new(format!(
                    "ERR FLUSHDB deletes at most {FLUSHED_MAX} keys, which is what one step can: \
                     nothing changed; use SCAN and DEL"
                )));
            }
        }
        if !deleted.is_empty() {
            let txn = Txn { then: deleted, ..Txn::default() };
            let call = Call { deadline: until.saturating_duration_since(Instant::now()), ..Call::default() };
            self.database.kv.txn(txn, call).await.map_err(Refusal::from)?;
        }
        Ok(Reply::OK)
    }

    async fn page(
        &self,
        prefix: &str,
        after: Option<String>,
        limit: usize,
        until: Instant,
    ) -> Result<Vec<KeyValue>, Refusal> {
        self.check(prefix)?;
        let range = Range { prefix: prefix.to_owned(), after, limit };
        let left = until.saturating_duration_since(Instant::now());
        let page: Result<_, KvError> =
            self.database.kv.range_within(left, range, Consistency::Follower).await;
        Ok(page?.value)
    }

    fn check(&self, prefix: &str) -> Result<(), Refusal> {
        Ok(self.scope.caller.check(self.scope.group.as_deref(), Need::Read(prefix))?)
    }
}

impl ScanOptions {
    pub(crate) fn read(words: &[Bytes]) -> Result<Self, Refusal> {
        let (mut pattern, mut count, mut kind) = (Pattern::new(&Bytes::from_static(b"*")), 10, None);
        let options = words.chunks_exact(2);
        if !options.remainder().is_empty() {
            return Err(Refusal::SYNTAX);
        }
        for option in options {
            match &option[0].to_ascii_uppercase()[..] {
                b"MATCH" => pattern = Pattern::new(&option[1]),
                b"COUNT" => {
                    let wanted = integer(&option[1])?;
                    count = usize::try_from(wanted).ok().filter(|&count| count > 0).ok_or(Refusal::SYNTAX)?;
                }
                b"TYPE" => kind = Some(option[1].to_ascii_lowercase()),
                _ => return Err(Refusal::SYNTAX),
            }
        }
        Ok(Self { pattern, count, kind })
    }
}

/// Checks the arguments of `FLUSHDB`.
pub(crate) fn check_flush(words: &[Bytes]) -> Result<(), Refusal> {
    if !matches!(words, [] | [_]) || words.iter().any(|word| !is_any_of(word, ["ASYNC", "SYNC"])) {
        return Err(Refusal::SYNTAX);
    }
    Ok(())
}

fn is_any_of(word: &Bytes, names: [&str; 2]) -> bool {
    names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}
