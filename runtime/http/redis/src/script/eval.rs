//! `EVAL` and its variants, as commands on a view.

use bytes::Bytes;

use crate::commands::command::{Command, Dispatch, Keys, Run};
use crate::keyspace::view::View;
use crate::protocol::number::integer;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;
use crate::script::access::Access;
use crate::script::interpreter;

/// Maximum size of a script.
const SOURCE_BYTES_MAX: usize = 256 << 10;

pub(super) const EVAL: &Command = &script("eval", |view, words| eval(view, words, Access::ReadWrite));
pub(super) const EVAL_RO: &Command = &script("eval_ro", |view, words| eval(view, words, Access::ReadOnly));

/// All count as writes, so that all their reads are of one moment. An `EVALSHA` that gets here names no known script.
pub(crate) const COMMANDS: &[Command] =
    &[Command { ..*EVAL }, Command { ..*EVAL_RO }, script("evalsha", unknown), script("evalsha_ro", unknown)];

const fn script(name: &'static str, run: Run) -> Command {
    Command { name, arity: -3, keys: Keys::Counted, does: Dispatch::Write(run) }
}

pub(super) fn check_size(source: &[u8]) -> Result<(), Refusal> {
    if source.len() > SOURCE_BYTES_MAX {
        return Err(Refusal::new(format!("ERR a script has at most {SOURCE_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// `EVAL script count key... argument...`
fn eval(view: &mut View<'_>, words: &[Bytes], access: Access) -> CommandResult {
    check_size(&words[0])?;
    let count = usize::try_from(integer(&words[1])?)
        .map_err(|_| Refusal::of("ERR Number of keys can't be negative"))?;
    let (keys, arguments) = words[2..]
        .split_at_checked(count)
        .ok_or(Refusal::of("ERR Number of keys can't be greater than number of args"))?;
    // All are asked for, so that they are read together. The view is incomplete then, and the reply is not used.
    if keys.iter().filter(|key| !view.has_read(key)).count() > 0 {
        return Ok(Reply::Null);
    }
    let pool = &view.scope.interpreters;
    view.all_or_nothing(|view| interpreter::run(pool, view, &words[0], [keys, arguments], access))
}

fn unknown(_: &mut View<'_>, _: &[Bytes]) -> CommandResult {
    Err(Refusal::of("NOSCRIPT No matching script. Please use EVAL."))
}
