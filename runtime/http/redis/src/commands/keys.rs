//! Commands on keys of any type: deletion, renaming and times to live.

use std::time::Duration;

use bytes::Bytes;

use crate::commands::command::{Command, Dispatch, Keys, Run};
use crate::keyspace::expiry::{Expiry, Unit};
use crate::keyspace::hash;
use crate::keyspace::view::{Change, View};
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;

pub(crate) const COMMANDS: &[Command] = &[
    write("del", -2, Keys::All, del),
    write("unlink", -2, Keys::All, del),
    read("exists", -2, Keys::All, exists),
    read("touch", -2, Keys::All, exists),
    read("type", 2, Keys::First, kind),
    read("ttl", 2, Keys::First, |view, words| ttl(view, words, |_, left| seconds(left))),
    read("pttl", 2, Keys::First, |view, words| ttl(view, words, |_, left| millis(left))),
    read("expiretime", 2, Keys::First, |view, words| ttl(view, words, |now, left| seconds(now + left))),
    read("pexpiretime", 2, Keys::First, |view, words| ttl(view, words, |now, left| millis(now + left))),
    write("expire", -3, Keys::First, |view, words| expire(view, words, Unit::SECONDS, "expire")),
    write("pexpire", -3, Keys::First, |view, words| expire(view, words, Unit::MILLIS, "pexpire")),
    write("expireat", -3, Keys::First, |view, words| expire(view, words, Unit::DATE_SECONDS, "expireat")),
    write("pexpireat", -3, Keys::First, |view, words| expire(view, words, Unit::DATE_MILLIS, "pexpireat")),
    write("persist", 2, Keys::First, persist),
    write("rename", 3, Keys::Two, |view, words| rename(view, words, true)),
    write("renamenx", 3, Keys::Two, |view, words| rename(view, words, false)),
];

const fn read(name: &'static str, arity: i32, keys: Keys, run: Run) -> Command {
    Command { name, arity, keys, does: Dispatch::Read(run) }
}

const fn write(name: &'static str, arity: i32, keys: Keys, run: Run) -> Command {
    Command { name, arity, keys, does: Dispatch::Write(run) }
}

fn del(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    // One bad key refuses the whole command.
    words.iter().try_for_each(|key| view.scope.readable(key).and(view.scope.writable(key)).map(drop))?;
    words.iter().try_fold(0, |gone, key| Ok(gone + usize::from(view.delete(key)?))).map(Reply::count)
}

fn exists(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let found = |found, key| Ok(found + usize::from(view.has(key)?));
    words.iter().try_fold(0, found).map(Reply::count)
}

fn kind(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    match view.string(&words[0]) {
        Err(refusal) if refusal == Refusal::WRONG_TYPE => Ok(Reply::Word("hash")),
        found => Ok(Reply::Word(kind_of(found?.as_deref()))),
    }
}

/// What Redis calls the type of a value.
pub(crate) fn kind_of(value: Option<&[u8]>) -> &'static str {
    match value {
        None => "none",
        Some(value) if hash::is_hash(value) => "hash",
        Some(_) => "string",
    }
}

/// -2 for no key and -1 for one that stays. `tell` is given the time since 1970 and what is left.
fn ttl(view: &mut View<'_>, words: &[Bytes], tell: fn(Duration, Duration) -> i64) -> CommandResult {
    let now = view.now();
    let (is_there, left) = (view.has(&words[0])?, view.expiry(&words[0])?.left(now));
    Ok(Reply::Integer(if is_there { left.map_or(-1, |left| tell(now, left)) } else { -2 }))
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// Rounded to the nearest, as Redis does.
fn seconds(time: Duration) -> i64 {
    millis(time).saturating_add(500) / 1_000
}

/// What `EXPIRE` may be given beside the time.
#[derive(Default)]
struct Conditions {
    without: bool,
    with: bool,
    later: bool,
    earlier: bool,
}

impl Conditions {
    fn read(words: &[Bytes]) -> Result<Self, Refusal> {
        let mut conditions = Self::default();
        for word in words {
            let known = match &word.to_ascii_uppercase()[..] {
                b"NX" => &mut conditions.without,
                b"XX" => &mut conditions.with,
                b"GT" => &mut conditions.later,
                b"LT" => &mut conditions.earlier,
                _ => return Err(Refusal::new(format!("ERR Unsupported option {}", word.escape_ascii()))),
            };
            *known = true;
        }
        let Self { without, with, later, earlier } = conditions;
        if without && (with || later || earlier) {
            return Err(Refusal::of("ERR NX and XX, GT or LT options at the same time are not compatible"));
        }
        if later && earlier {
            return Err(Refusal::of("ERR GT and LT options at the same time are not compatible"));
        }
        Ok(conditions)
    }

    /// Whether a key may get another end, which is so far from now.
    fn hold(&self, view: &mut View<'_>, key: &Bytes, wanted: Duration) -> Result<bool, Refusal> {
        if !view.expires(key)? {
            return Ok(!self.with && !self.later);
        }
        if !self.later && !self.earlier {
            return Ok(!self.without);
        }
        let left = view.expiry(key)?.left(view.now()).unwrap_or_default();
        Ok(if self.later { wanted > left } else { wanted < left })
    }
}

fn expire(view: &mut View<'_>, words: &[Bytes], unit: Unit, command: &str) -> CommandResult {
    let (key, conditions, now) = (&words[0], Conditions::read(&words[2..])?, view.now());
    let wanted = unit.expiry(&words[1], command, now)?;
    let left = wanted.and_then(|expiry| expiry.left(now)).unwrap_or_default();
    if !view.has(key)? || !conditions.hold(view, key, left)? {
        return Ok(Reply::flag(false));
    }
    match wanted {
        Some(expiry) => view.set_expiry(key, expiry)?,
        None => drop(view.delete(key)?),
    }
    Ok(Reply::flag(true))
}

fn persist(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let expires = view.expires(&words[0])?;
    if expires {
        view.set_expiry(&words[0], Expiry::Ever)?;
    }
    Ok(Reply::flag(expires))
}

/// The time to live goes along.
fn rename(view: &mut View<'_>, words: &[Bytes], replaces: bool) -> CommandResult {
    let [from, to] = words else { return Err(Refusal::SYNTAX) };
    let (value, is_taken, expiry) = (view.value(from)?, view.has(to)?, view.expiry(from)?);
    let Some(value) = value else { return Err(Refusal::NO_SUCH_KEY) };
    if !replaces && is_taken {
        return Ok(Reply::flag(false));
    }
    if from != to {
        view.scope.writable(to)?;
        view.delete(from)?;
        view.change(to, Change::Put(value, expiry))?;
    }
    Ok(if replaces { Reply::OK } else { Reply::flag(true) })
}
