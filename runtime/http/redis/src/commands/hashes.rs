//! Commands on hashes. Each hash is the value of one key, read and written as a whole.

use bytes::Bytes;

use crate::commands::command::{Command, Dispatch, Keys, Run};
use crate::keyspace::view::View;
use crate::protocol::glob::Pattern;
use crate::protocol::number::{decimal_sum, integer, sum};
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;

pub(crate) const COMMANDS: &[Command] = &[
    write("hset", -4, |view, words| hset(view, words, "hset").map(Reply::count)),
    write("hmset", -4, |view, words| hset(view, words, "hmset").map(|_| Reply::OK)),
    write("hsetnx", 4, hsetnx),
    read("hget", 3, hget),
    read("hmget", -3, hmget),
    read("hgetall", 2, hgetall),
    write("hdel", -3, |view, words| Ok(Reply::count(view.remove_fields(&words[0], &words[1..])?))),
    read("hexists", 3, |view, words| Ok(Reply::flag(view.hash(&words[0])?.fields().contains_key(&words[1])))),
    read("hlen", 2, |view, words| Ok(Reply::count(view.hash(&words[0])?.fields().len()))),
    read("hkeys", 2, |view, words| Ok(list(view.hash(&words[0])?.fields().keys()))),
    read("hvals", 2, |view, words| Ok(list(view.hash(&words[0])?.fields().values()))),
    read("hstrlen", 3, hstrlen),
    write("hincrby", 4, hincrby),
    write("hincrbyfloat", 4, hincrbyfloat),
    read("hscan", -3, hscan),
];

const fn read(name: &'static str, arity: i32, run: Run) -> Command {
    Command { name, arity, keys: Keys::First, does: Dispatch::Read(run) }
}

const fn write(name: &'static str, arity: i32, run: Run) -> Command {
    Command { name, arity, keys: Keys::First, does: Dispatch::Write(run) }
}

fn list<'a>(items: impl Iterator<Item = &'a Bytes>) -> Reply {
    Reply::Array(items.cloned().map(Reply::Bulk).collect())
}

/// Says how many fields are new.
fn hset(view: &mut View<'_>, words: &[Bytes], command: &str) -> Result<usize, Refusal> {
    let (pairs, []) = words[1..].as_chunks() else { return Err(Refusal::arity(command)) };
    view.put_fields(&words[0], pairs.iter().map(|[field, value]| (field, value)))
}

fn hsetnx(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let is_there = view.hash(&words[0])?.fields().contains_key(&words[1]);
    if !is_there {
        hset(view, words, "hsetnx")?;
    }
    Ok(Reply::flag(!is_there))
}

fn hget(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    Ok(Reply::maybe(view.hash(&words[0])?.fields().get(&words[1]).cloned()))
}

fn hmget(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let fields = view.hash(&words[0])?.fields();
    Ok(Reply::Array(words[1..].iter().map(|field| Reply::maybe(fields.get(field).cloned())).collect()))
}

fn hgetall(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let bulk = |part: &Bytes| Reply::Bulk(part.clone());
    let fields = view.hash(&words[0])?.fields();
    Ok(Reply::Map(fields.iter().map(|(field, value)| (bulk(field), bulk(value))).collect()))
}

fn hstrlen(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    Ok(Reply::count(view.hash(&words[0])?.fields().get(&words[1]).map_or(0, Bytes::len)))
}

fn hincrby(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let (key, field, by) = (&words[0], &words[1], integer(&words[2])?);
    let sum = sum(view.hash(key)?.fields().get(field), by).map_err(|refusal| {
        let is_other = refusal != Refusal::NOT_A_NUMBER;
        if is_other { refusal } else { Refusal::of("ERR hash value is not an integer") }
    })?;
    view.put_fields(key, [(field, &Bytes::from(sum.to_string()))].into_iter())?;
    Ok(Reply::Integer(sum))
}

fn hincrbyfloat(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let (key, field, by) = (&words[0], &words[1], &words[2]);
    decimal_sum(b"0", by)?;
    let old = view.hash(key)?.fields().get(field).map_or(&b"0"[..], |old| old);
    let sum = decimal_sum(old, by).map_err(|refusal| {
        let is_other = refusal != Refusal::NOT_A_FLOAT;
        if is_other { refusal } else { Refusal::of("ERR hash value is not a float") }
    })?;
    let sum = Bytes::from(sum);
    view.put_fields(key, [(field, &sum)].into_iter())?;
    Ok(Reply::Bulk(sum))
}

/// All fields at once, as Redis answers for small hashes.
fn hscan(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let cursor = std::str::from_utf8(&words[1]).ok().and_then(|cursor| cursor.parse::<u64>().ok());
    cursor.ok_or(Refusal::of("ERR invalid cursor"))?;
    let (options, []) = words[2..].as_chunks::<2>() else { return Err(Refusal::SYNTAX) };
    let mut pattern = None;
    for option in options {
        match &option[0].to_ascii_uppercase()[..] {
            b"MATCH" => pattern = Some(Pattern::read(&option[1])?),
            b"COUNT" if integer(&option[1])? > 0 => {}
            _ => return Err(Refusal::SYNTAX),
        }
    }
    // A match takes up to the product of both lengths.
    let work = view.hash(&words[0])?.size() * pattern.as_ref().map_or(0, |it| it.text().len());
    view.charge(work / 16);
    if view.excess().is_some() {
        return Err(Refusal::REPLY_TOO_LARGE);
    }
    let fields = view.hash(&words[0])?.fields().iter();
    let fields = fields.filter(|(field, _)| pattern.as_ref().is_none_or(|pattern| pattern.matches(field)));
    let fields = fields.flat_map(|(field, value)| [field, value]);
    Ok(Reply::Array(vec![Reply::bulk("0"), list(fields)]))
}
