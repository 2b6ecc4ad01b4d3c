//! Converts between the values of a script and the words and replies of commands, by the rules of Redis for RESP2.

use bytes::Bytes;
use mlua::{Lua, MultiValue, Table, Value};

use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::{PART_BYTES, REPLY_BYTES_MAX, Reply};

/// Maximum depth of a table that a script returns or encodes.
pub(super) const DEPTH_MAX: usize = 64;

/// The words of a command: at least one, with at most `limit` bytes in all.
pub(super) fn arguments(values: &MultiValue, limit: usize) -> Result<Vec<Bytes>, Refusal> {
    if values.is_empty() {
        return Err(Refusal::of("ERR Please specify at least one argument for this redis lib call"));
    }
    let mut bytes = 0;
    let word = |value: &Value| {
        let word: Bytes = match value {
            Value::String(text) => Bytes::copy_from_slice(&text.as_bytes()),
            Value::Integer(number) => number.to_string().into(),
            Value::Number(number) => number.to_string().into(),
            _ => return Err(Refusal::of("ERR Lua redis lib command arguments must be strings or integers")),
        };
        bytes += word.len();
        if bytes > limit {
            Err(Refusal::new(format!("ERR a command has at most {limit} bytes")))
        } else {
            Ok(word)
        }
    };
    values.iter().map(word).collect()
}

/// A reply as `redis.pcall` returns it.
pub(super) fn to_lua(lua: &Lua, reply: Reply) -> mlua::Result<Value> {
    let field = |name, text: &str| lua.create_table_from([(name, text)]).map(Value::Table);
    match reply {
        Reply::Word(word) => field("ok", word),
        Reply::Status(text) => field("ok", &text),
        Reply::Error(text) => field("err", &text),
        Reply::Integer(number) => Ok(Value::Number(number as f64)),
        Reply::Bulk(bytes) => lua.create_string(bytes).map(Value::String),
        Reply::Text(text) => lua.create_string(text).map(Value::String),
        Reply::Null | Reply::NullArray | Reply::Publishing(..) => Ok(Value::Boolean(false)),
        Reply::Map(pairs) => {
            to_lua(lua, Reply::Array(pairs.into_iter().flat_map(<[Reply; 2]>::from).collect()))
        }
        Reply::Array(items) | Reply::Push(items) => {
            let list = lua.create_table()?;
            for item in items {
                list.raw_push(to_lua(lua, item)?)?;
            }
            Ok(Value::Table(list))
        }
    }
}

/// The reply for what a script returns.
pub(super) fn to_reply(value: &Value) -> CommandResult {
    convert(value, DEPTH_MAX, &mut 0)
}

/// `bytes` counts as it goes, because a small table can hold another one many times.
fn convert(value: &Value, depth: usize, bytes: &mut usize) -> CommandResult {
    let reply = match value {
        Value::Boolean(true) => Reply::Integer(1),
        Value::Integer(number) => Reply::Integer(*number),
        Value::Number(number) => Reply::Integer(*number as i64),
        Value::String(text) => Reply::Bulk(Bytes::copy_from_slice(&text.as_bytes())),
        Value::Table(table) => match (text(table, "err"), text(table, "ok")) {
            (Some(error), _) => Reply::Error(error.trim_start_matches('-').to_owned().into()),
            (None, Some(status)) => Reply::Status(status),
            (None, None) => {
                let depth = depth
                    .checked_sub(1)
                    .ok_or(Refusal::of("ERR the script's result is nested too deeply: nothing changed"))?;
                *bytes += PART_BYTES;
                let items = table.sequence_values::<Value>().map_while(Result::ok);
                return items
                    .map(|item| convert(&item, depth, bytes))
                    .collect::<Result<_, _>>()
                    .and_then(|items| within(Reply::Array(items), *bytes));
            }
        },
        _ => Reply::Null,
    };
    *bytes += reply.size();
    within(reply, *bytes)
}

fn within(reply: Reply, bytes: usize) -> CommandResult {
    if bytes > REPLY_BYTES_MAX { Err(Refusal::REPLY_TOO_LARGE) } else { Ok(reply) }
}

fn text(table: &Table, name: &str) -> Option<String> {
    Some(table.raw_get::<Value>(name).ok()?.as_string()?.to_string_lossy())
}
