//! The keys of a map as commands see them, with their pending writes. A value without I/O.
//!
//! Commands run on a view until it has every key that they ask for. What they write is then committed as one step, if the keys that it depends on
//! are unchanged. So a command is a plain function, and several of them are a transaction.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use bytes::Bytes;
use synod::protocols::LogIndex;
use synod::services::kv::Leased;
use synod_http::internal::Need;

use crate::keyspace::expiry::Expiry;
use crate::keyspace::hash::{Hash, is_hash};
use crate::keyspace::read_set::{ReadSet, Rows};
use crate::keyspace::scope::Scope;
use crate::protocol::glob::Pattern;
use crate::protocol::refusal::Refusal;
use crate::protocol::reply::{PART_BYTES, REPLY_BYTES_MAX};

/// So many bytes are written together with the writes of others.
const SHORT_BYTES: usize = 16 << 10;
/// Maximum time in which the commands of one view keep their thread.
const TIME_MAX: Duration = Duration::from_secs(2);

/// What shall become of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// It gets a value.
    Put(Bytes, Expiry),
    /// It becomes the hash that the view holds for it.
    Hash(Expiry),
    /// It goes.
    Delete,
}

/// The change that a key had, and its hash if that was the change.
type Before = (Option<Change>, Option<Hash>);

/// A map as some commands see it.
pub(crate) struct View<'a> {
    /// On whose behalf the next command runs.
    pub(crate) scope: &'a Scope,
    /// Whether what it reads has to be unchanged when the changes are made.
    is_deciding: bool,
    known: ReadSet,
    /// Hashes that commands have asked for or changed.
    hashes: HashMap<String, Hash>,
    /// Whether a command wants to know what is left of a lease, and cannot.
    pub(crate) needs_clock: bool,
    /// Keys that were asked for and are not there.
    pub(crate) missing: BTreeSet<String>,
    /// A pattern whose keys were asked for and are not there.
    pub(crate) unlisted: Option<Pattern>,
    /// Keys that have to be unchanged when the changes are made.
    pub(crate) depends: BTreeSet<String>,
    pub(crate) changes: BTreeMap<String, Change>,
    /// Within [`View::all_or_nothing`], what the keys that were changed there had before.
    undo: Option<HashMap<String, Before>>,
    /// Bytes of the replies and values that commands have made.
    charged: usize,
    begun: Instant,
}

impl<'a> View<'a> {
    pub(crate) fn new(scope: &'a Scope, known: ReadSet) -> Self {
        Self {
            scope,
            is_deciding: false,
            known,
            hashes: HashMap::new(),
            needs_clock: false,
            missing: BTreeSet::new(),
            unlisted: None,
            depends: BTreeSet::new(),
            changes: BTreeMap::new(),
            undo: None,
            charged: 0,
            begun: Instant::now(),
        }
    }

    /// Says on whose behalf the next commands run, and whether what they read decides what is written.
    pub(crate) fn enter(&mut self, scope: &'a Scope, is_deciding: bool) {
        (self.scope, self.is_deciding) = (scope, is_deciding);
    }

    /// Whether a key is as it was when it had this index, `None` for absent.
    pub(crate) fn is_unchanged(&mut self, key: &str, index: Option<LogIndex>) -> bool {
        let present = self.row(key).map(|row| row.index);
        !self.changes.contains_key(key) && (present == index || self.missing.contains(key))
    }

    /// Writes changed hashes as values. No command runs after this.
    pub(crate) fn finish(&mut self) {
        for (key, change) in &mut self.changes {
            if let Change::Hash(expiry) = change {
                *change = Change::Put(self.hashes[key].write(), *expiry);
            }
        }
    }

    /// Counts memory that a command has taken.
    pub(crate) const fn charge(&mut self, bytes: usize) {
        self.charged = self.charged.saturating_add(bytes);
    }

    /// The bytes that were charged, if they are too many or the commands have computed for too long. Such a view is not committed.
    pub(crate) fn excess(&self) -> Option<usize> {
        (self.charged > REPLY_BYTES_MAX || self.begun.elapsed() > TIME_MAX).then_some(self.charged)
    }

    /// Runs `work`, and takes its changes back if it fails.
    pub(crate) fn all_or_nothing<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let outer = self.undo.replace(HashMap::new());
        let result = work(self);
        for (key, (change, hash)) in std::mem::replace(&mut self.undo, outer).into_iter().flatten() {
            if result.is_ok() {
                self.undo.as_mut().map(|outer| outer.entry(key).or_insert((change, hash)));
                continue;
            }
            self.changes.remove(&key);
            self.hashes.remove(&key);
            self.hashes.extend(hash.map(|hash| (key.clone(), hash)));
            self.changes.extend(change.map(|change| (key, change)));
        }
        result
    }

    /// The time since 1970, for expiry at a date.
    pub(crate) const fn now(&self) -> Duration {
        self.known.now
    }

    /// Whether all there is to do is to write short values for good. That is quicker together with the writes of others.
    pub(crate) fn is_plain_and_short(&self) -> bool {
        let bytes = |change: &Change| match change {
            Change::Put(value, Expiry::Ever) => Some(value.len()),
            Change::Put(..) | Change::Hash(_) | Change::Delete => None,
        };
        let sum = self.changes.values().map(bytes).try_fold(0, |sum, bytes| Some(sum + bytes?));
        sum.is_some_and(|sum| sum <= SHORT_BYTES) && !self.changes.is_empty()
    }

    /// The largest value, in bytes.
    pub(crate) const fn value_bytes(&self) -> usize {
        self.known.value_bytes
    }

    /// The rows that are known, also those whose date has passed.
    pub(crate) const fn rows(&self) -> &Rows {
        &self.known.rows
    }

    /// Whether everything that was asked for is known.
    pub(crate) fn is_complete(&self) -> bool {
        self.missing.is_empty() && !self.needs_clock && self.unlisted.is_none()
    }

    /// Asks for a key. Returns whether it is known, or cannot be read at all.
    pub(crate) fn has_read(&mut self, key: &Bytes) -> bool {
        let Ok(key) = self.scope.readable(key) else { return true };
        let is_known = self.known.rows.contains_key(key);
        // Only what a script really reads has to be unchanged in the end.
        if !is_known {
            self.row(key);
        }
        is_known
    }

    /// The keys that match a pattern. Keys that others add or remove meanwhile do not make the commands run again.
    #[cfg_attr(not(feature = "scripts"), expect(dead_code, reason = "only scripts ask"))]
    pub(crate) fn matching(&mut self, pattern: Pattern) -> Result<Vec<Bytes>, Refusal> {
        self.scope.check(Need::Read(pattern.prefix()))?;
        let Some(listed) = self.known.listings.get(&pattern) else {
            self.unlisted = Some(pattern);
            return Ok(Vec::new());
        };
        let mut keys: BTreeSet<Bytes> = listed.clone()?.iter().cloned().collect();
        for (key, change) in self.changes.iter().filter(|(key, _)| pattern.matches(key.as_bytes())) {
            match change {
                Change::Delete => keys.remove(key.as_bytes()),
                Change::Put(..) | Change::Hash(_) => keys.insert(key.clone().into()),
            };
        }
        Ok(keys.into_iter().collect())
    }

    /// Whether a key has a value of any type.
    pub(crate) fn has(&mut self, key: &Bytes) -> Result<bool, Refusal> {
        match self.string(key) {
            Err(refusal) if refusal == Refusal::WRONG_TYPE => Ok(true),
            found => Ok(found?.is_some()),
        }
    }

    /// What a key has, whatever its type.
    pub(crate) fn value(&mut self, key: &Bytes) -> Result<Option<Bytes>, Refusal> {
        let key = self.scope.readable(key)?;
        Ok(match self.changes.get(key) {
            Some(Change::Put(value, _)) => Some(value.clone()),
            Some(Change::Hash(_)) => {
                let value = self.hashes[key].write();
                self.charge(value.len());
                Some(value)
            }
            Some(Change::Delete) => None,
            None => self.row(key).map(|row| row.value.clone()),
        })
    }

    /// The string that a key has.
    pub(crate) fn string(&mut self, key: &Bytes) -> Result<Option<Bytes>, Refusal> {
        let name = self.scope.readable(key)?;
        let value = match self.changes.get(name) {
            Some(Change::Hash(_)) => return Err(Refusal::WRONG_TYPE),
            Some(Change::Put(value, _)) => Some(value.clone()),
            Some(Change::Delete) => None,
            None => self.row(name).map(|row| row.value.clone()),
        };
        if value.as_deref().is_some_and(is_hash) { Err(Refusal::WRONG_TYPE) } else { Ok(value) }
    }

    /// The hash that a key has; an empty one if the key is absent.
    pub(crate) fn hash(&mut self, key: &Bytes) -> Result<&Hash, Refusal> {
        let name = self.scope.readable(key)?;
        let is_changed = matches!(self.changes.get(name), Some(Change::Hash(_)));
        if !is_changed {
            // Asked for also if the hash is known: what is read may decide now.
            let value = self.value(key)?;
            if !self.hashes.contains_key(name) {
                let hash = value.map_or(Some(Hash::default()), |value| Hash::read(&value));
                let hash = hash.ok_or(Refusal::WRONG_TYPE)?;
                self.charge(2 * PART_BYTES * hash.fields().len());
                self.hashes.insert(name.to_owned(), hash);
            }
        }
        Ok(&self.hashes[name])
    }

    /// Puts fields into a hash, which keeps its time to live; says how many are new.
    pub(crate) fn put_fields<'b>(
        &mut self,
        key: &Bytes,
        fields: impl Iterator<Item = (&'b Bytes, &'b Bytes)> + Clone,
    ) -> Result<usize, Refusal> {
        let (size, limit) = (self.hash(key)?.size_with(fields.clone()), self.value_bytes());
        if size > limit {
            return Err(Refusal::new(format!("ERR the hash would exceed the limit of {limit} bytes")));
        }
        self.charge(fields.clone().map(|(name, value)| name.len() + value.len()).sum());
        let hash = self.change_hash(key)?;
        Ok(fields.filter(|(name, value)| hash.insert(name, value)).count())
    }

    /// Takes fields out of a hash; says how many were there. Without fields it is deleted.
    pub(crate) fn remove_fields(&mut self, key: &Bytes, fields: &[Bytes]) -> Result<usize, Refusal> {
        let hash = self.hash(key)?;
        if !fields.iter().any(|field| hash.fields().contains_key(field)) {
            return Ok(0);
        }
        let hash = self.change_hash(key)?;
        let removed = fields.iter().filter(|field| hash.remove(field)).count();
        if hash.fields().is_empty() {
            self.change(key, Change::Delete)?;
        }
        Ok(removed)
    }

    /// Writes a string.
    pub(crate) fn put(&mut self, key: &Bytes, value: Bytes, expiry: Expiry) -> Result<(), Refusal> {
        if is_hash(&value) {
            return Err(Refusal::of("ERR a string cannot begin with the mark of a hash"));
        }
        let (size, limit) = (value.len(), self.value_bytes());
        if size > limit {
            return Err(Refusal::new(format!("ERR {size} bytes exceed the limit of {limit}")));
        }
        self.charge(size);
        self.change(key, Change::Put(value, expiry))
    }

    /// Deletes a key; says whether it was there.
    pub(crate) fn delete(&mut self, key: &Bytes) -> Result<bool, Refusal> {
        let is_there = self.has(key)?;
        self.scope.writable(key)?;
        if is_there {
            self.change(key, Change::Delete)?;
        }
        Ok(is_there)
    }

    /// Whether a key will expire.
    pub(crate) fn expires(&mut self, key: &Bytes) -> Result<bool, Refusal> {
        let key = self.scope.readable(key)?;
        Ok(self.written_expiry(key).map_or_else(
            || self.row(key).is_some_and(|row| row.lease.is_some()),
            |expiry| expiry != Expiry::Ever,
        ))
    }

    /// How long a key stays. Never [`Expiry::AsBefore`].
    pub(crate) fn expiry(&mut self, key: &Bytes) -> Result<Expiry, Refusal> {
        let key = self.scope.readable(key)?;
        if let Some(expiry) = self.written_expiry(key).filter(|expiry| *expiry != Expiry::AsBefore) {
            return Ok(expiry);
        }
        let Some(row @ Leased { lease: Some(lease), .. }) = self.row(key).cloned() else {
            return Ok(Expiry::Ever);
        };
        let date = self.known.date(&row);
        self.needs_clock |= date.is_none() && !self.known.has_clock;
        // One that has run out by now ends at once.
        Ok(date.map_or(Expiry::For(lease.left.max(Duration::from_millis(1))), Expiry::Until))
    }

    /// Gives a key that is there another time to live.
    pub(crate) fn set_expiry(&mut self, key: &Bytes, expiry: Expiry) -> Result<(), Refusal> {
        let name = self.scope.writable(key)?;
        let change = match self.changes.get(name) {
            Some(Change::Hash(_)) => Change::Hash(expiry),
            _ => Change::Put(self.value(key)?.ok_or(Refusal::NO_SUCH_KEY)?, expiry),
        };
        self.record(name, change);
        Ok(())
    }

    /// Lets a key become something else, as it is: also a hash.
    pub(crate) fn change(&mut self, key: &Bytes, change: Change) -> Result<(), Refusal> {
        let key = self.scope.writable(key)?;
        let change = match change {
            Change::Put(value, Expiry::AsBefore) => Change::Put(value, self.expiry_as_before(key)),
            change => change,
        };
        self.record(key, change);
        self.hashes.remove(key);
        Ok(())
    }

    /// A hash that is known, to be changed.
    fn change_hash(&mut self, key: &Bytes) -> Result<&mut Hash, Refusal> {
        let name = self.scope.writable(key)?;
        let expiry = self.expiry_as_before(name);
        self.record(name, Change::Hash(expiry));
        Ok(self.hashes.get_mut(name).expect("it was looked at"))
    }

    fn record(&mut self, key: &str, change: Change) {
        let before = self.changes.insert(key.to_owned(), change);
        if let Some(undo) = self.undo.as_mut().filter(|undo| !undo.contains_key(key)) {
            let hash = matches!(before, Some(Change::Hash(_))).then(|| self.hashes[key].clone());
            undo.insert(key.to_owned(), (before, hash));
        }
    }

    fn written_expiry(&self, key: &str) -> Option<Expiry> {
        Some(match self.changes.get(key)? {
            Change::Put(_, expiry) | Change::Hash(expiry) => *expiry,
            Change::Delete => Expiry::Ever,
        })
    }

    /// How long a key stays that is to stay as long as before.
    fn expiry_as_before(&mut self, key: &str) -> Expiry {
        if let Some(expiry) = self.written_expiry(key) {
            return expiry;
        }
        let Some(lease) = self.row(key).and_then(|row| row.lease) else { return Expiry::Ever };
        // Nobody else may use the lease of a single write: the key gets one of the same end.
        self.needs_clock |= !lease.is_granted && !self.known.has_clock;
        Expiry::AsBefore
    }

    fn row(&mut self, key: &str) -> Option<&Leased> {
        if self.is_deciding && !self.depends.contains(key) {
            self.depends.insert(key.to_owned());
        }
        if !self.known.rows.contains_key(key) {
            self.missing.insert(key.to_owned());
        }
        self.known.live(key)
    }
}
