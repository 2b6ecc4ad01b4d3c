//! All commands, and what Redis clients ask about them.

use crate::commands::command::{Command, Dispatch, Keys, SessionCommand};
use crate::commands::{hashes, keyless, keys, strings};
use crate::script;

const OTHERS: &[Command] = &[
    other("hello", -1, SessionCommand::Hello),
    other("auth", -2, SessionCommand::Auth),
    other("select", 2, SessionCommand::Select),
    other("quit", -1, SessionCommand::Quit),
    other("reset", 1, SessionCommand::Reset),
    other("client", -2, SessionCommand::Client),
    other("command", -1, SessionCommand::Catalogue),
    other("config", -2, SessionCommand::Config),
    other("info", -1, SessionCommand::Info),
    other("multi", 1, SessionCommand::Multi),
    other("exec", 1, SessionCommand::Exec),
    other("discard", 1, SessionCommand::Discard),
    Command { name: "watch", arity: -2, keys: Keys::All, does: Dispatch::Other(SessionCommand::Watch) },
    other("unwatch", 1, SessionCommand::Unwatch),
    other("dbsize", 1, SessionCommand::Count),
    other("keys", 2, SessionCommand::Keys),
    other("scan", -2, SessionCommand::Scan),
    other("randomkey", 1, SessionCommand::RandomKey),
    other("flushdb", -1, SessionCommand::Flush),
    other("subscribe", -2, SessionCommand::Subscribe),
    other("psubscribe", -2, SessionCommand::SubscribePattern),
    other("unsubscribe", -1, SessionCommand::Unsubscribe),
    other("punsubscribe", -1, SessionCommand::UnsubscribePattern),
    other("flushall", -1, SessionCommand::FlushAll),
    other("script", -2, SessionCommand::Script),
];

const fn other(name: &'static str, arity: i32, act: SessionCommand) -> Command {
    Command { name, arity, keys: Keys::None, does: Dispatch::Other(act) }
}

/// The command of a name, in letters of either case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Command> {
    all().find(|command| command.name.as_bytes().eq_ignore_ascii_case(name))
}

/// Every command. Those that are asked for most come first.
pub(crate) fn all() -> impl Iterator<Item = &'static Command> + Clone {
    [strings::COMMANDS, keys::COMMANDS, hashes::COMMANDS, keyless::COMMANDS, script::COMMANDS, OTHERS]
        .into_iter()
        .flatten()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_command_has_a_name_of_its_own() {
        let names: BTreeSet<_> = all().map(|command| command.name).collect();
        assert_eq!(names.len(), all().count());
        assert!(names.iter().all(|name| name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')));
        assert_eq!(find(b"GeT").map(|command| command.name), Some("get"));
    }
}
