//! The definition of a command: its name, its number of arguments, its keys and its function.

use bytes::Bytes;

use crate::keyspace::view::View;
use crate::protocol::parser::number;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;

/// One command.
#[derive(Debug)]
pub(crate) struct Command {
    /// In small letters.
    pub(crate) name: &'static str,
    /// How many words it has, its name included; if negative, at least so many.
    pub(crate) arity: i32,
    pub(crate) keys: Keys,
    pub(crate) does: Dispatch,
}

/// Which words of a command are keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keys {
    /// None.
    None,
    /// The first argument.
    First,
    /// The first two.
    Two,
    /// All arguments.
    All,
    /// Every other one, from the first on.
    Pairs,
    /// As many as the second argument says, behind it.
    Counted,
}

/// What carries a command out.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dispatch {
    /// Reads keys.
    Read(Run),
    /// Reads and writes keys.
    Write(Run),
    /// Answers from nothing but its arguments.
    Echo(fn(&[Bytes]) -> CommandResult),
    /// Something that a connection does itself.
    Other(SessionCommand),
}

/// A command on keys. Gets its arguments without its name.
pub(crate) type Run = fn(&mut View<'_>, &[Bytes]) -> CommandResult;

/// What a connection does itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionCommand {
    Hello,
    Auth,
    Select,
    Quit,
    Reset,
    Client,
    Catalogue,
    Config,
    Info,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    Count,
    Keys,
    Scan,
    RandomKey,
    Flush,
    Subscribe,
    SubscribePattern,
    Unsubscribe,
    UnsubscribePattern,
    FlushAll,
    Script,
}

/// A command with its arguments.
#[derive(Clone, Debug)]
pub(crate) struct Invocation {
    pub(crate) command: &'static Command,
    /// Without the name.
    pub(crate) arguments: Vec<Bytes>,
}

impl Command {
    /// Whether so many words, its name included, are a command of this kind.
    pub(crate) fn takes(&self, words: usize) -> bool {
        let least = self.arity.unsigned_abs() as usize;
        if self.arity < 0 { words >= least } else { words == least }
    }

    /// Whether it may write.
    pub(crate) const fn writes(&self) -> bool {
        matches!(self.does, Dispatch::Write(_))
    }
}

impl Keys {
    /// The positions of the first and the last key and the step between them, as Redis tells them.
    pub(crate) const fn positions(self) -> [i64; 3] {
        match self {
            Self::None | Self::Counted => [0, 0, 0],
            Self::First => [1, 1, 1],
            Self::Two => [1, 2, 1],
            Self::All => [1, -1, 1],
            Self::Pairs => [1, -1, 2],
        }
    }
}

impl Invocation {
    /// The keys among the arguments.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let (skipped, most, step) = match self.command.keys {
            Keys::None => (0, 0, 1),
            Keys::First => (0, 1, 1),
            Keys::Two => (0, 2, 1),
            Keys::All => (0, usize::MAX, 1),
            Keys::Pairs => (0, usize::MAX, 2),
            Keys::Counted => {
                (2, number(&self.arguments[1]).and_then(|it| it.try_into().ok()).unwrap_or(0), 1)
            }
        };
        self.arguments.iter().skip(skipped).take(most).step_by(step)
    }

    /// Carries it out on a view.
    pub(crate) fn run(&self, view: &mut View<'_>) -> Reply {
        let result = match self.command.does {
            Dispatch::Read(run) | Dispatch::Write(run) => run(view, &self.arguments),
            Dispatch::Echo(run) => run(&self.arguments),
            Dispatch::Other(_) => {
                Err(Refusal::new(format!("ERR {} cannot be part of a transaction", self.command.name)))
            }
        };
        result.unwrap_or_else(Reply::from)
    }
}
