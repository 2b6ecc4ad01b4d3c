//! Commands on strings, which are the plain values of the map.

use bytes::{Bytes, BytesMut};
use synod::internal::cluster::kv::TXN_READ_BYTES;

use crate::commands::command::{Command, Dispatch, Keys};
use crate::keyspace::expiry::{Expiry, Unit};
use crate::keyspace::view::View;
use crate::protocol::number::{decimal_sum, integer, sum};
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;

pub(crate) const COMMANDS: &[Command] = &[
    read("get", 2, Keys::First, get),
    write("set", -3, Keys::First, set),
    write("setnx", 3, Keys::First, setnx),
    write("setex", 4, Keys::First, |view, words| set_for(view, words, Unit::SECONDS, "setex")),
    write("psetex", 4, Keys::First, |view, words| set_for(view, words, Unit::MILLIS, "psetex")),
    write("getset", 3, Keys::First, getset),
    write("getdel", 2, Keys::First, getdel),
    write("getex", -2, Keys::First, getex),
    read("mget", -2, Keys::All, mget),
    write("mset", -3, Keys::Pairs, mset),
    write("msetnx", -3, Keys::Pairs, msetnx),
    write("append", 3, Keys::First, append),
    read("strlen", 2, Keys::First, strlen),
    read("getrange", 4, Keys::First, getrange),
    read("substr", 4, Keys::First, getrange),
    write("setrange", 4, Keys::First, setrange),
    write("incr", 2, Keys::First, |view, words| add(view, &words[0], 1)),
    write("decr", 2, Keys::First, |view, words| add(view, &words[0], -1)),
    write("incrby", 3, Keys::First, |view, words| add(view, &words[0], integer(&words[1])?)),
    write("decrby", 3, Keys::First, decrby),
    write("incrbyfloat", 3, Keys::First, incrbyfloat),
];

const fn read(name: &'static str, arity: i32, keys: Keys, run: crate::commands::command::Run) -> Command {
    Command { name, arity, keys, does: Dispatch::Read(run) }
}

const fn write(name: &'static str, arity: i32, keys: Keys, run: crate::commands::command::Run) -> Command {
    Command { name, arity, keys, does: Dispatch::Write(run) }
}

fn get(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    view.string(&words[0]).map(Reply::maybe)
}

/// What may stand behind `SET key value` and `GETEX key`.
#[derive(Default)]
struct SetOptions<'a> {
    /// Whether the key has to be there, or not.
    presence: Option<bool>,
    gives_old: bool,
    keeps_ttl: bool,
    persists: bool,
    expiry: Option<(Unit, &'a Bytes)>,
}

impl<'a> SetOptions<'a> {
    /// An option may be repeated, as in Redis.
    fn read(mut words: &'a [Bytes]) -> Result<Self, Refusal> {
        let mut options = Self::default();
        while let [option, rest @ ..] = words {
            words = rest;
            let is = |name: &str| option.eq_ignore_ascii_case(name.as_bytes());
            let takes = |unit: &Unit| {
                !options.keeps_ttl && !options.persists && options.expiry.is_none_or(|(it, _)| it == *unit)
            };
            if is("NX") && options.presence != Some(true) {
                options.presence = Some(false);
            } else if is("XX") && options.presence != Some(false) {
                options.presence = Some(true);
            } else if is("GET") {
                options.gives_old = true;
            } else if is("KEEPTTL") && options.expiry.is_none() {
                options.keeps_ttl = true;
            } else if is("PERSIST") && options.expiry.is_none() {
                options.persists = true;
            } else if let (Some(unit), [number, rest @ ..]) = (Unit::of_option(option).filter(takes), words) {
                (words, options.expiry) = (rest, Some((unit, number)));
            } else {
                return Err(Refusal::SYNTAX);
            }
        }
        Ok(options)
    }

    /// The end that was given: `Some(None)` if it has passed.
    fn ends(&self, view: &View<'_>, command: &str) -> Result<Option<Option<Expiry>>, Refusal> {
        self.expiry.map(|(unit, number)| unit.stay_of_positive(number, command, view.now())).transpose()
    }
}

fn set(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let (key, value) = (&words[0], &words[1]);
    let options = SetOptions::read(&words[2..])?;
    if options.persists {
        return Err(Refusal::SYNTAX);
    }
    let ends = options.ends(view, "set")?;
    let old = if options.gives_old { view.string(key)? } else { None };
    if let Some(presence) = options.presence
        && view.has(key)? != presence
    {
        return Ok(Reply::maybe(old));
    }
    match ends {
        // Its end has passed: it was there, and is gone.
        Some(None) => drop(view.delete(key)?),
        Some(Some(expiry)) => view.put(key, value.clone(), expiry)?,
        None if options.keeps_ttl => view.put(key, value.clone(), Expiry::AsBefore)?,
        None => view.put(key, value.clone(), Expiry::Ever)?,
    }
    Ok(if options.gives_old { Reply::maybe(old) } else { Reply::OK })
}

fn setnx(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    if view.has(&words[0])? {
        return Ok(Reply::flag(false));
    }
    view.put(&words[0], words[1].clone(), Expiry::Ever)?;
    Ok(Reply::flag(true))
}

fn set_for(view: &mut View<'_>, words: &[Bytes], unit: Unit, command: &str) -> CommandResult {
    let expiry = unit.stay_of_positive(&words[1], command, view.now())?;
    view.put(&words[0], words[2].clone(), expiry.expect("a positive time from now has not passed"))?;
    Ok(Reply::OK)
}

fn getset(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let old = view.string(&words[0])?;
    view.put(&words[0], words[1].clone(), Expiry::Ever)?;
    Ok(Reply::maybe(old))
}

fn getdel(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let old = view.string(&words[0])?;
    view.delete(&words[0])?;
    Ok(Reply::maybe(old))
}

fn getex(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let (key, options) = (&words[0], SetOptions::read(&words[1..])?);
    if options.presence.is_some() || options.gives_old || options.keeps_ttl {
        return Err(Refusal::SYNTAX);
    }
    let Some(value) = view.string(key)? else { return Ok(Reply::Null) };
    match options.ends(view, "getex")? {
        Some(Some(expiry)) => view.set_expiry(key, expiry)?,
        Some(None) => drop(view.delete(key)?),
        None if options.persists && view.expires(key)? => view.set_expiry(key, Expiry::Ever)?,
        None => {}
    }
    Ok(Reply::Bulk(value))
}

/// What is no string is told as if it were absent.
fn mget(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let (mut values, mut bytes) = (Vec::with_capacity(words.len()), 0);
    for key in words {
        let value = match view.string(key) {
            Err(refusal) if refusal != Refusal::WRONG_TYPE => return Err(refusal),
            value => value.unwrap_or_default(),
        };
        bytes += value.as_ref().map_or(0, Bytes::len);
        values.push(Reply::maybe(value));
    }
    if bytes > TXN_READ_BYTES {
        return Err(Refusal::new(format!(
            "ERR the values have {bytes} bytes, the limit is {TXN_READ_BYTES}"
        )));
    }
    Ok(Reply::Array(values))
}

fn mset(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let mut pairs = pairs(words, "mset")?;
    view.all_or_nothing(|view| pairs.try_for_each(|pair| view.put(&pair[0], pair[1].clone(), Expiry::Ever)))?;
    Ok(Reply::OK)
}

fn msetnx(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let mut is_free = true;
    for pair in pairs(words, "msetnx")? {
        // All are asked for, so that they are read together.
        is_free &= !view.has(&pair[0])?;
    }
    if is_free {
        mset(view, words)?;
    }
    Ok(Reply::flag(is_free))
}

fn pairs<'a>(words: &'a [Bytes], command: &str) -> Result<std::slice::Iter<'a, [Bytes; 2]>, Refusal> {
    let (pairs, []) = words.as_chunks() else { return Err(Refusal::arity(command)) };
    Ok(pairs.iter())
}

fn append(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let old = view.string(&words[0])?.unwrap_or_default();
    let value = [&old[..], &words[1]].concat();
    let length = value.len();
    view.put(&words[0], value.into(), Expiry::AsBefore)?;
    Ok(Reply::count(length))
}

fn strlen(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    Ok(Reply::count(view.string(&words[0])?.map_or(0, |value| value.len())))
}

fn getrange(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let (first, last) = (integer(&words[1])?, integer(&words[2])?);
    let value = view.string(&words[0])?.unwrap_or_default();
    let length = i64::try_from(value.len()).unwrap_or(i64::MAX);
    // Counted from the end if negative.
    let place = |at: i64| if at < 0 { at.saturating_add(length).max(0) } else { at };
    let (begin, end) = (place(first), place(last).saturating_add(1).min(length));
    let is_backwards = first < 0 && last < 0 && first > last;
    if is_backwards || begin >= end {
        return Ok(Reply::bulk(""));
    }
    Ok(Reply::Bulk(value.slice(begin as usize..end as usize)))
}

fn setrange(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let (at, part) = (integer(&words[1])?, &words[2]);
    let at = usize::try_from(at).map_err(|_| Refusal::of("ERR offset is out of range"))?;
    let old = view.string(&words[0])?.unwrap_or_default();
    if part.is_empty() {
        return Ok(Reply::count(old.len()));
    }
    // Memory is taken for what is put in between, too.
    if at.saturating_add(part.len()) > view.value_bytes() {
        return Err(Refusal::of("ERR string exceeds maximum allowed size"));
    }
    let mut value = BytesMut::from(&old[..]);
    value.resize(old.len().max(at + part.len()), 0);
    value[at..at + part.len()].copy_from_slice(part);
    let length = value.len();
    view.put(&words[0], value.freeze(), Expiry::AsBefore)?;
    Ok(Reply::count(length))
}

fn add(view: &mut View<'_>, key: &Bytes, by: i64) -> CommandResult {
    let sum = sum(view.string(key)?.as_ref(), by)?;
    view.put(key, sum.to_string().into(), Expiry::AsBefore)?;
    Ok(Reply::Integer(sum))
}

fn decrby(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let by = integer(&words[1])?.checked_neg().ok_or(Refusal::of("ERR decrement would overflow"))?;
    add(view, &words[0], by)
}

fn incrbyfloat(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let old = view.string(&words[0])?.unwrap_or(Bytes::from_static(b"0"));
    let sum = Bytes::from(decimal_sum(&old, &words[1])?);
    view.put(&words[0], sum.clone(), Expiry::AsBefore)?;
    Ok(Reply::Bulk(sum))
}
