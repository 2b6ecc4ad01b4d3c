//! Runs a script on a view, within its limits.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mlua::chunk::ChunkMode;
use mlua::{Function, MultiValue, Value, VmState};
use parking_lot::Mutex;

use crate::commands::command::Invocation;
use crate::commands::{hashes, keyless, keys, strings};
use crate::interpreters::{Interpreter, Interpreters};
use crate::keyspace::view::View;
use crate::protocol::glob::Pattern;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::{Message, Reply};
use crate::script::access::Access;
use crate::script::library::{MEMORY_BYTES_MAX, new_state};
use crate::script::values::{arguments, to_lua, to_reply};

/// Maximum time of one run. The other clients of its thread wait meanwhile.
const TIME_MAX: Duration = Duration::from_secs(1);
/// Maximum number of commands of one run.
const CALLS_MAX: usize = 100_000;

/// The commands of one run.
struct ScriptCalls<'v, 'a> {
    view: &'v mut View<'a>,
    access: Access,
    count: usize,
    messages: Vec<Message>,
}

/// Checks that a script compiles.
pub(super) fn check(pool: &Interpreters, source: &[u8]) -> Result<(), Refusal> {
    with_state(pool, |interpreter| interpreter.compile(source).map(drop))
}

/// Runs a script with its `KEYS` and `ARGV`. An error of the script is a reply, and its earlier writes stay, as in Redis.
///
/// # Errors
/// The script does not compile, or met a limit. Its writes have to be taken back.
pub(super) fn run(
    pool: &Interpreters,
    view: &mut View<'_>,
    source: &[u8],
    given: [&[Bytes]; 2],
    access: Access,
) -> CommandResult {
    let mut calls = ScriptCalls { view, access, count: 0, messages: Vec::new() };
    let reply = with_state(pool, |interpreter| interpreter.run(&mut calls, source, given))?;
    Ok(if calls.messages.is_empty() { reply } else { Reply::Publishing(calls.messages, Some(reply.into())) })
}

fn with_state<T>(
    pool: &Interpreters,
    work: impl FnOnce(&Interpreter) -> Result<T, Refusal>,
) -> Result<T, Refusal> {
    let idle = pool.idle.lock().pop();
    let interpreter = idle.map_or_else(Interpreter::new, Ok).map_err(failed)?;
    *interpreter.deadline.lock() = Instant::now() + TIME_MAX;
    let result = work(&interpreter);
    // The next script has all the memory.
    if interpreter.lua.used_memory() < MEMORY_BYTES_MAX / 8 {
        pool.idle.lock().push(interpreter);
    }
    result
}

impl Interpreter {
    fn new() -> mlua::Result<Self> {
        let ((lua, run), deadline) = (new_state()?, Arc::new(Mutex::new(Instant::now())));
        let end = deadline.clone();
        // It fails again and again, so `pcall` does not help.
        lua.set_interrupt(move |_| match Instant::now() < *end.lock() {
            true => Ok(VmState::Continue),
            false => Err(mlua::Error::runtime("interrupted")),
        });
        Ok(Self { lua, run, deadline })
    }

    fn compile(&self, source: &[u8]) -> Result<Function, Refusal> {
        let chunk = self.lua.load(source).set_name("@user_script").set_mode(ChunkMode::Text);
        chunk.into_function().map_err(|error| match error {
            mlua::Error::SyntaxError { message, .. } => {
                Refusal::new(format!("ERR Error compiling script (new function): {message}"))
            }
            error => failed(error),
        })
    }

    fn run(&self, calls: &mut ScriptCalls<'_, '_>, source: &[u8], given: [&[Bytes]; 2]) -> CommandResult {
        let (script, lua) = (self.compile(source)?, &self.lua);
        let list = |words: &[Bytes]| {
            lua.create_sequence_from(
                words.iter().map(|word| lua.create_string(word)).collect::<Result<Vec<_>, _>>()?,
            )
        };
        let ended = lua.scope(|scope| {
            let call = scope.create_function_mut(|lua, words: MultiValue| {
                let reply = calls.call(&words).unwrap_or_else(Reply::from);
                if calls.is_over() {
                    *self.deadline.lock() = Instant::now();
                }
                to_lua(lua, reply)
            })?;
            self.run.call::<(bool, Value)>((
                script,
                call,
                list(given[0])?,
                list(given[1])?,
                RandomState::new().hash_one(0) as i32,
            ))
        });
        let limit = if calls.view.excess().is_some() {
            return Err(Refusal::REPLY_TOO_LARGE);
        } else if calls.is_over() {
            format!("{CALLS_MAX} commands")
        } else if Instant::now() >= *self.deadline.lock() && !matches!(ended, Ok((true, _))) {
            format!("{} ms", TIME_MAX.as_millis())
        } else {
            match ended {
                Ok((true, value)) => return to_reply(&value),
                Ok((false, value @ Value::Table(_))) => {
                    let reply = to_reply(&value)?;
                    let unknown = || Reply::Error("ERR unknown error of a script".into());
                    return Ok(if matches!(reply, Reply::Error(_)) { reply } else { unknown() });
                }
                Ok((false, value)) if !is_out_of_memory(&value) => return Ok(script_error(&value)),
                Ok(_) | Err(mlua::Error::MemoryError(_)) => format!("{MEMORY_BYTES_MAX} bytes of memory"),
                Err(error) => return Err(failed(error)),
            }
        };
        Err(Refusal::new(format!("ERR the script met its limit of {limit}: nothing changed")))
    }
}

impl ScriptCalls<'_, '_> {
    /// `redis.pcall`
    fn call(&mut self, words: &MultiValue) -> CommandResult {
        self.count += 1;
        let mut arguments = arguments(words, self.view.value_bytes() + (64 << 10))?;
        let name = arguments.remove(0);
        if let (true, [pattern]) = (name.eq_ignore_ascii_case(b"keys"), &arguments[..]) {
            return Ok(Reply::Array(
                self.view.matching(Pattern::read(pattern)?)?.into_iter().map(Reply::Bulk).collect(),
            ));
        }
        let mut commands =
            [strings::COMMANDS, keys::COMMANDS, hashes::COMMANDS, keyless::COMMANDS].into_iter().flatten();
        let Some(command) = commands.find(|command| command.name.as_bytes().eq_ignore_ascii_case(&name))
        else {
            let name = name[..name.len().min(128)].escape_ascii();
            return Err(Refusal::new(format!("ERR Unknown Redis command called from script: '{name}'")));
        };
        if !command.takes(arguments.len() + 1) {
            return Err(Refusal::of("ERR Wrong number of args calling Redis command from script"));
        }
        if command.writes() && self.access == Access::ReadOnly {
            return Err(Refusal::of("ERR Write commands are not allowed from read-only scripts."));
        }
        let reply = Invocation { command, arguments }.run(self.view);
        let size = reply.size();
        let Reply::Publishing(messages, _) = reply else { return Ok(reply) };
        self.view.charge(size);
        self.messages.extend(messages);
        // No subscriber has it before the script's writes are committed.
        Ok(Reply::Integer(0))
    }

    fn is_over(&self) -> bool {
        self.count > CALLS_MAX || self.view.excess().is_some()
    }
}

fn is_out_of_memory(error: &Value) -> bool {
    match error {
        Value::String(text) => *text == "not enough memory",
        Value::Error(error) => matches!(cause(error), mlua::Error::MemoryError(_)),
        _ => false,
    }
}

fn script_error(error: &Value) -> Reply {
    let text = match error {
        Value::String(text) => text.to_string_lossy(),
        Value::Error(error) => cause(error).to_string(),
        other => format!("the script raised a {}", other.type_name()),
    };
    Reply::Error(format!("ERR {text:.4096}").into())
}

/// An error without the trace of the calls that it passed.
fn cause(mut error: &mlua::Error) -> &mlua::Error {
    while let mlua::Error::CallbackError { cause, .. } = error {
        error = cause;
    }
    error
}

fn failed(error: mlua::Error) -> Refusal {
    Refusal::new(format!("ERR the script failed, and nothing changed: {}", cause(&error)))
}
