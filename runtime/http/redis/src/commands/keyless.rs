//! Commands without keys: `PING`, `ECHO`, `TIME`, `PUBLISH`, `COMMAND` and `CONFIG GET`.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use synod_http::internal::Need;

use crate::commands::command::{Command, Dispatch, Keys};
use crate::keyspace::view::View;
use crate::protocol::glob::Pattern;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;

/// The version of Redis whose commands and answers these are. Libraries look at it before they use a command.
pub(crate) const REDIS_VERSION: &str = "7.0.15";

/// Commands that name no key, and may stand in transactions and scripts.
pub(crate) const COMMANDS: &[Command] = &[
    keyless("ping", -1, Dispatch::Echo(ping)),
    keyless("echo", 2, Dispatch::Echo(|words| Ok(Reply::Bulk(words[0].clone())))),
    keyless("time", 1, Dispatch::Echo(time)),
    keyless("publish", 3, Dispatch::Read(publish)),
];

const fn keyless(name: &'static str, arity: i32, does: Dispatch) -> Command {
    Command { name, arity, keys: Keys::None, does }
}

/// The name of a channel, within the limits of a topic's name.
pub(crate) fn channel(word: &Bytes) -> Result<&str, Refusal> {
    match std::str::from_utf8(word) {
        Ok("") => Err(Refusal::of("ERR a channel has a name")),
        Ok(name) if name.len() > 250 => Err(Refusal::of("ERR the name of a channel has at most 250 bytes")),
        name => name.map_err(|_| Refusal::of("ERR bad channel: its name is not UTF-8")),
    }
}

/// `PUBLISH channel message`. The message leaves with the reply, after the writes before it.
fn publish(view: &mut View<'_>, words: &[Bytes]) -> CommandResult {
    let name = channel(&words[0])?;
    view.scope.caller.check(None, Need::Write(name))?;
    // A slice would keep the whole receive buffer while a subscriber is slow.
    Ok(Reply::Publishing(vec![(name.to_owned(), Bytes::copy_from_slice(&words[1]))], None))
}

/// `PING [message]`
fn ping(words: &[Bytes]) -> CommandResult {
    match words {
        [] => Ok(Reply::Word("PONG")),
        [word] => Ok(Reply::Bulk(word.clone())),
        _ => Err(Refusal::arity("ping")),
    }
}

/// `TIME`: this node's clock, in seconds and microseconds.
fn time(_: &[Bytes]) -> CommandResult {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let parts = [now.as_secs(), now.subsec_micros().into()];
    Ok(Reply::Array(parts.map(|part| Reply::bulk(part.to_string())).into()))
}

/// `COMMAND`, `COMMAND COUNT`, `COMMAND INFO`, `COMMAND DOCS` and `COMMAND LIST`.
pub(crate) fn command(
    words: &[Bytes],
    commands: impl Iterator<Item = &'static Command> + Clone,
) -> CommandResult {
    let all = commands.clone().map(describe).collect();
    let Some((question, names)) = words.split_first() else { return Ok(Reply::Array(all)) };
    match &question.to_ascii_uppercase()[..] {
        b"COUNT" => Ok(Reply::count(all.len())),
        b"DOCS" => Ok(Reply::Map(Vec::new())),
        b"LIST" => Ok(Reply::Array(commands.map(|command| Reply::bulk(command.name)).collect())),
        b"INFO" if names.is_empty() => Ok(Reply::Array(all)),
        b"INFO" => {
            let named = |name: &Bytes| {
                let is_it = |command: &&Command| command.name.as_bytes().eq_ignore_ascii_case(name);
                commands.clone().find(is_it).map_or(Reply::NullArray, describe)
            };
            Ok(Reply::Array(names.iter().map(named).collect()))
        }
        _ => Err(unknown_part("command", question)),
    }
}

/// `CONFIG GET pattern...`, with the settings that tools ask for before they begin.
pub(crate) fn config(words: &[Bytes], databases: usize, clients_max: usize) -> CommandResult {
    let (question, patterns) = words.split_first().ok_or(Refusal::SYNTAX)?;
    if !question.eq_ignore_ascii_case(b"GET") {
        return Err(Refusal::of("ERR a node is configured by its file: only CONFIG GET is supported"));
    }
    if patterns.is_empty() {
        return Err(Refusal::arity("config|get"));
    }
    let is_meant = |name: &str| {
        patterns
            .iter()
            .any(|pattern| Pattern::new(&pattern.to_ascii_lowercase().into()).matches(name.as_bytes()))
    };
    let [databases, clients_max] = [databases, clients_max].map(|number| number.to_string());
    let settings = [
        ("save", ""),
        ("appendonly", "yes"),
        ("appendfsync", "always"),
        ("databases", &databases),
        ("maxclients", &clients_max),
        ("maxmemory", "0"),
    ];
    let settings = settings.into_iter().filter(|(name, _)| is_meant(name));
    Ok(Reply::Map(settings.map(|(name, value)| (Reply::bulk(name), Reply::bulk(value.to_owned()))).collect()))
}

/// Checks the arguments of `FLUSHDB`, `FLUSHALL` and `SCRIPT FLUSH`.
pub(crate) fn check_flush(words: &[Bytes]) -> Result<(), Refusal> {
    match words {
        [] => Ok(()),
        [word] if word.eq_ignore_ascii_case(b"ASYNC") || word.eq_ignore_ascii_case(b"SYNC") => Ok(()),
        _ => Err(Refusal::SYNTAX),
    }
}

/// The refusal of a subcommand that there is not.
pub(crate) fn unknown_part(command: &str, part: &Bytes) -> Refusal {
    let part = part.escape_ascii().to_string();
    Refusal::new(format!("ERR unknown subcommand '{part:.128}'. Try {} HELP.", command.to_uppercase()))
}

/// Name, arity, flags, and the positions of keys.
fn describe(command: &'static Command) -> Reply {
    let flags = match command.does {
        Dispatch::Read(_) => vec![Reply::Word("readonly")],
        Dispatch::Write(_) => vec![Reply::Word("write")],
        Dispatch::Echo(_) | Dispatch::Other(_) => Vec::new(),
    };
    let [first, last, step] = command.keys.positions().map(Reply::Integer);
    let empty = || Reply::Array(Vec::new());
    Reply::Array(vec![
        Reply::bulk(command.name),
        Reply::Integer(command.arity.into()),
        Reply::Array(flags),
        first,
        last,
        step,
        empty(),
        empty(),
        empty(),
        empty(),
    ])
}
