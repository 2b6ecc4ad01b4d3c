//! Raft's dialect of the scenario language. The files beside it implement the parts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::raft::invariants::Suite;
use crate::raft::scenario::node_summary::NodeSummary;
use crate::raft::scenario::view::{Aim, View};
use crate::raft::scenario::{formatting, settings};
use crate::raft::{Command, Config, Duty, Event, Message, Raft, Record, Reply};
use crate::sim::Node;
use crate::sim::scenario::{Ask, CommandError, Dialect, Page, Words};
use crate::types::{LogIndex, NodeId};

impl Dialect for Raft {
    type Law = Suite;
    type View = View;
    type Aim = Aim;
    type Glance = NodeSummary;

    const KINDS: &'static [&'static str] = formatting::KINDS;

    fn start(words: &mut Words<'_>) -> Result<Vec<Arc<Config>>, CommandError> {
        Ok(settings::parse(words)?.into_iter().map(Arc::new).collect())
    }

    fn tune(config: &mut Arc<Config>, name: &str, value: &str) -> Result<(), CommandError> {
        settings::tune(Arc::make_mut(config), name, value)
    }

    fn ask(verb: &str, words: &mut Words<'_>) -> Result<Option<Vec<Ask<Self>>>, CommandError> {
        let one =
            |node: NodeId, label: String, command: Command| Ok(Some(vec![Ask { node, label, command }]));
        match verb {
            "campaign" => one(words.node()?, "campaign".to_owned(), Command::Campaign),
            "propose" => proposals(words).map(Some),
            "read" => {
                let node = words.node()?;
                if words.take("confirmed") {
                    return one(node, "confirmed read".to_owned(), Command::ReadConfirmed);
                }
                one(node, "read".to_owned(), Command::Read)
            }
            "members" => one(words.node()?, "members".to_owned(), members(words)?),
            "snapshot" => one(words.node()?, "snapshot".to_owned(), Command::Snapshot),
            "transfer" => {
                let node = words.node()?;
                let to = words.maybe_nodes()?.and_then(|nodes| nodes.into_iter().next());
                let label = to.map_or("transfer".to_owned(), |to| format!("transfer to {to:?}"));
                one(node, label, Command::Transfer { to })
            }
            _ => Ok(None),
        }
    }

    fn view(verb: &str) -> Option<View> {
        View::parse(verb)
    }

    fn aim(words: &mut Words<'_>) -> Result<Aim, CommandError> {
        Aim::parse(words)
    }

    fn is_reached(aim: &Aim, nodes: &[Node<Self, Page>]) -> bool {
        aim.is_reached(nodes)
    }

    fn show(view: &View, node: &Node<Self, Page>) -> String {
        view.show(node)
    }

    fn kind(message: &Message) -> &'static str {
        formatting::kind(message)
    }

    fn say(message: &Message) -> String {
        formatting::message(message)
    }

    fn answer(reply: &Reply) -> Option<String> {
        formatting::reply(reply)
    }

    fn event(event: &Event) -> Option<String> {
        formatting::event(event)
    }

    fn record(record: &Record) -> String {
        formatting::record(record)
    }

    fn glance(&self) -> NodeSummary {
        NodeSummary::of(self)
    }

    fn changes(before: Option<&NodeSummary>, after: &NodeSummary) -> Vec<String> {
        NodeSummary::changes(before, after)
    }
}

/// The members there shall be: `voters=1-3 witnesses=4 learners=5`, `replace=2` for those on another disk than before, and `since=7`
/// for the index of the configuration from which this was reckoned.
fn members(words: &mut Words<'_>) -> Result<Command, CommandError> {
    let (mut members, mut replace, mut since) = (BTreeMap::new(), BTreeSet::new(), None);
    while let Some((name, value)) = words.option() {
        let duty = match name {
            "voters" => Duty::Voter,
            "witnesses" => Duty::Witness,
            "learners" => Duty::Learner,
            "replace" => {
                replace = Words::parse_nodes(value)?;
                continue;
            }
            "since" => {
                since = Some(LogIndex(Words::parse_number(value)?));
                continue;
            }
            _ => return Err(CommandError::Surplus(format!("{name}={value}"))),
        };
        members.extend(Words::parse_nodes(value)?.into_iter().map(|node| (node, duty)));
    }
    Ok(Command::ChangeMembers { members, replace, since })
}

/// How many payloads one word may stand for, and how long one may be: a slip of the finger is to be told, not obeyed.
const PAYLOADS_MAX: u64 = 100_000;
const PAYLOAD_BYTES_MAX: usize = 16 << 20;

/// Payloads: a word each; `v1..9` stands for `v1` to `v9`, and `x*200` for two hundred times `x`.
fn proposals(words: &mut Words<'_>) -> Result<Vec<Ask<Raft>>, CommandError> {
    let node = words.node()?;
    let mut payloads = Vec::new();
    while let Some(word) = words.maybe() {
        match (word.split_once(".."), word.split_once('*')) {
            (Some((first, last)), _) => {
                let digits = first.trim_end_matches(|c: char| c.is_ascii_digit()).len();
                let (name, first) = first.split_at(digits);
                let (first, last) = (Words::parse_number(first)?, Words::parse_number(last)?);
                if last.saturating_sub(first) >= PAYLOADS_MAX {
                    return Err(CommandError::Not {
                        wanted: "range of at most 100,000 payloads",
                        word: word.to_owned(),
                    });
                }
                payloads.extend((first..=last).map(|number| format!("{name}{number}")));
            }
            (None, Some((text, times))) => {
                let times = usize::try_from(Words::parse_number(times)?).unwrap_or(usize::MAX);
                if text.len().saturating_mul(times) > PAYLOAD_BYTES_MAX {
                    return Err(CommandError::Not {
                        wanted: "payload of at most 16 MiB",
                        word: word.to_owned(),
                    });
                }
                payloads.push(text.repeat(times));
            }
            (None, None) => payloads.push(word.to_owned()),
        }
    }
    if payloads.is_empty() {
        return Err(CommandError::Missing("a payload"));
    }
    let asks = payloads.into_iter().map(|payload| Ask {
        node,
        label: format!("propose {}", formatting::shown(payload.as_bytes())),
        command: Command::Propose { session: None, payload: Bytes::from(payload.into_bytes()) },
    });
    Ok(asks.collect())
}
