//! The scripts that this node has seen, by their SHA-1, and the command `SCRIPT`. Libraries send a script again when a node does not know it.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::commands::command::Invocation;
use crate::commands::keyless::{check_flush, unknown_part};
use crate::interpreters::Interpreters;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;
use crate::script::eval::{EVAL, EVAL_RO, check_size};
use crate::script::interpreter;
use crate::script::sha1::sha1;

/// Maximum memory of all scripts. The oldest is forgotten first.
const BYTES_MAX: usize = 32 << 20;
/// What a script takes beside its text.
const OVERHEAD_BYTES: usize = 256;

/// The scripts of a node.
#[derive(Default)]
pub(crate) struct Scripts {
    sources: Mutex<Sources>,
    pub(crate) interpreters: Interpreters,
}

#[derive(Default)]
struct Sources {
    by_digest: HashMap<String, Bytes>,
    order: VecDeque<String>,
    bytes: usize,
}

impl Scripts {
    /// Remembers the script of an `EVAL`, and turns the `EVALSHA` of a known one into an `EVAL`.
    pub(crate) fn resolve(&self, mut invocation: Invocation) -> Invocation {
        let command = match invocation.command.name {
            "evalsha" => EVAL,
            "evalsha_ro" => EVAL_RO,
            "eval" | "eval_ro" => {
                // The command reports what is wrong with it.
                let _ = self.load(&invocation.arguments[0]);
                return invocation;
            }
            // Between `MULTI` and `EXEC`, the next command may name it.
            "script" => {
                if let [part, source] = &invocation.arguments[..]
                    && part.eq_ignore_ascii_case(b"load")
                {
                    let _ = self.load(source);
                }
                return invocation;
            }
            _ => return invocation,
        };
        if let Some(source) = self.find(&invocation.arguments[0]) {
            (invocation.command, invocation.arguments[0]) = (command, source);
        }
        invocation
    }

    /// `SCRIPT LOAD`, `EXISTS`, `FLUSH` and `KILL`.
    pub(crate) fn command(&self, words: &[Bytes]) -> CommandResult {
        let (part, rest) = words.split_first().ok_or(Refusal::SYNTAX)?;
        match (&part.to_ascii_lowercase()[..], rest) {
            (b"load", [source]) => self.load(source).map(Reply::bulk),
            (b"exists", [_, ..]) => {
                Ok(Reply::Array(rest.iter().map(|it| Reply::flag(self.find(it).is_some())).collect()))
            }
            (b"flush", _) => {
                check_flush(rest)
                    .map_err(|_| Refusal::of("ERR SCRIPT FLUSH only support SYNC|ASYNC option"))?;
                *self.sources.lock() = Sources::default();
                Ok(Reply::OK)
            }
            // A script ends by itself at its limit of time.
            (b"kill", []) => Err(Refusal::of("NOTBUSY No scripts in execution right now.")),
            (part @ (b"load" | b"exists" | b"kill"), _) => {
                Err(Refusal::arity(&format!("script|{}", part.escape_ascii())))
            }
            _ => Err(unknown_part("script", part)),
        }
    }

    fn find(&self, digest: &[u8]) -> Option<Bytes> {
        self.sources.lock().by_digest.get(&std::str::from_utf8(digest).ok()?.to_ascii_lowercase()).cloned()
    }

    /// Returns the digest.
    fn load(&self, source: &[u8]) -> Result<String, Refusal> {
        check_size(source)?;
        let digest = sha1(source);
        if self.sources.lock().by_digest.contains_key(&digest) {
            return Ok(digest);
        }
        interpreter::check(&self.interpreters, source)?;
        let mut known = self.sources.lock();
        if known.by_digest.insert(digest.clone(), Bytes::copy_from_slice(source)).is_none() {
            known.order.push_back(digest.clone());
            known.bytes += OVERHEAD_BYTES + source.len();
        }
        while known.bytes > BYTES_MAX
            && let Some(oldest) = known.order.pop_front()
        {
            known.bytes -= known.by_digest.remove(&oldest).map_or(0, |it| OVERHEAD_BYTES + it.len());
        }
        Ok(digest)
    }
}
