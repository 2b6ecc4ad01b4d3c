//! `GET` and `SET` on the keys of a cache that this node has itself: no view, no request, and one lock for many commands.
//!
//! Everything else, every error included, is left to `cache_database`.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use synod::services::caches::{ByteCache, LocalEntries, Lookup};

use crate::client::socket::BUFFER_BYTES;
use crate::commands::command::Invocation;
use crate::keyspace::expiry::Unit;
use crate::keyspace::hash::is_hash;
use crate::keyspace::scope::Scope;
use crate::protocol::reply::{Reply, Version, write_bulk};

/// Maximum number of commands under one lock.
const COMMANDS_MAX: usize = 32;

/// Answers commands until one needs more, or `out` is full. Returns how many it has answered.
pub(crate) fn answer(
    cache: &ByteCache,
    scope: &Scope,
    work: &[Invocation],
    version: Version,
    out: &mut BytesMut,
) -> usize {
    let work = &work[..work.len().min(COMMANDS_MAX)];
    cache.locally(|entries| {
        entries.prefetch(work.iter().filter_map(|invocation| Some(&invocation.arguments.first()?[..])));
        let is_answered = |invocation: &&Invocation| {
            out.len() < BUFFER_BYTES && one(entries, scope, invocation, version, out).is_some()
        };
        work.iter().take_while(is_answered).count()
    })
}

fn one(
    entries: &mut LocalEntries<'_>,
    scope: &Scope,
    invocation: &Invocation,
    version: Version,
    out: &mut BytesMut,
) -> Option<()> {
    let (key, value, time_to_live) = match (invocation.command.name, &invocation.arguments[..]) {
        ("get", [key]) => return get(entries, scope, key, version, out),
        ("set", [key, value]) => (key, value, None),
        ("set", [key, value, unit, time]) => (key, value, Some(span(Unit::of_option(unit)?, time)?)),
        ("setex", [key, time, value]) => (key, value, Some(span(Unit::SECONDS, time)?)),
        _ => return None,
    };
    scope.writable(key).ok()?;
    (!is_hash(value) && entries.try_set(key, value, time_to_live)).then(|| Reply::OK.write(version, out))
}

fn get(
    entries: &mut LocalEntries<'_>,
    scope: &Scope,
    key: &Bytes,
    version: Version,
    out: &mut BytesMut,
) -> Option<()> {
    scope.readable(key).ok()?;
    match entries.lookup(key) {
        Lookup::Owned(Some(item)) | Lookup::Copied(item) if is_hash(&item.value) => return None,
        Lookup::Owned(Some(item)) | Lookup::Copied(item) => write_bulk(&item.value, out),
        Lookup::Owned(None) => Reply::Null.write(version, out),
        Lookup::Elsewhere => return None,
    }
    Some(())
}

/// A time to live that needs no date: it counts from now, and is too short to overflow one.
fn span(unit: Unit, time: &Bytes) -> Option<Duration> {
    if unit.date || time.len() > 12 {
        None
    } else {
        unit.expiry(time, "set", Duration::ZERO).ok()??.left(Duration::ZERO)
    }
}
