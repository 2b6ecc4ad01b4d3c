//! All commands, and what Redis clients ask about them.

use crate::redis::command::{Act, Command, Does, Keys};
use crate::redis::{catalogue, hashes, keys, script, strings};

const OTHERS: &[Command] = &[
    other("hello", -1, Act::Hello),
    other("auth", -2, Act::Auth),
    other("select", 2, Act::Select),
    other("quit", -1, Act::Quit),
    other("reset", 1, Act::Reset),
    other("client", -2, Act::Client),
    other("command", -1, Act::Catalogue),
    other("config", -2, Act::Config),
    other("info", -1, Act::Info),
    other("multi", 1, Act::Multi),
    other("exec", 1, Act::Exec),
    other("discard", 1, Act::Discard),
    Command { name: "watch", arity: -2, keys: Keys::All, does: Does::Other(Act::Watch) },
    other("unwatch", 1, Act::Unwatch),
    other("dbsize", 1, Act::Count),
    other("keys", 2, Act::Keys),
    other("scan", -2, Act::Scan),
    other("randomkey", 1, Act::RandomKey),
    other("flushdb", -1, Act::Flush),
    other("subscribe", -2, Act::Subscribe),
    other("psubscribe", -2, Act::SubscribePattern),
    other("unsubscribe", -1, Act::Unsubscribe),
    other("punsubscribe", -1, Act::UnsubscribePattern),
    other("flushall", -1, Act::FlushAll),
    other("script", -2, Act::Script),
];

const fn other(name: &'static str, arity: i32, act: Act) -> Command {
    Command { name, arity, keys: Keys::None, does: Does::Other(act) }
}

/// The command of a name, in letters of either case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Command> {
    all().find(|command| command.name.as_bytes().eq_ignore_ascii_case(name))
}

/// Every command. Those that are asked for most come first.
pub(crate) fn all() -> impl Iterator<Item = &'static Command> + Clone {
    [strings::COMMANDS, keys::COMMANDS, hashes::COMMANDS, catalogue::COMMANDS, script::COMMANDS, OTHERS]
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
