//! The commands that every protocol's scripts have, as values; reading them is parsing.
//!
//! What they do stands in `execute.rs`.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::sim::scenario::dialect::{Ask, Dialect};
use crate::sim::scenario::error::CommandError;
use crate::sim::scenario::selection::{PathPattern, Selection};
use crate::sim::scenario::transcript::Verbosity;
use crate::sim::scenario::words::Words;
use crate::types::NodeId;

/// A command, and how much of what it brings about is told.
#[derive(Clone, Debug)]
pub(super) struct ScriptLine<P: Dialect> {
    pub(super) verbosity: Verbosity,
    pub(super) command: ScriptCommand<P>,
}

/// Something to be done.
#[derive(Clone, Debug)]
pub(super) enum ScriptCommand<P: Dialect> {
    Start { configs: Vec<P::Config>, down: BTreeSet<NodeId>, stores: Stores },
    Settle,
    Advance { time: Duration, aim: Option<P::Aim> },
    Delay(Duration),
    Deliver(Selection, DeliveryOrder),
    Drop(Selection),
    Hold(Selection),
    Release(Option<Selection>),
    Cut(Vec<DirectedCut>),
    Heal(Vec<DirectedCut>),
    Link(NodeId, NodeId, LinkChange),
    Crash { node: NodeId, writes: usize, records: usize },
    Restart { node: NodeId, settings: Vec<(String, String)> },
    Wipe(NodeId, Loss),
    Pause(NodeId),
    Resume(NodeId),
    Disk(NodeId, DiskControl),
    Application(NodeId, ApplicationControl),
    Snapshots(NodeId, SnapshotControl),
    Ask(Vec<Ask<P>>),
    Show(P::View, Option<BTreeSet<NodeId>>),
    ShowDisks(Option<BTreeSet<NodeId>>),
    ShowMessages(Selection),
    ShowPaths,
    Conclude,
}

/// Whether disks have identities, by which a group knows them again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stores {
    Named,
    Nameless,
}

/// Whether a process that starts on another disk than before knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    Noticed,
    Unnoticed,
}

/// What becomes of messages that are delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeliveryOrder {
    InOrder,
    Reversed,
    /// Delivered, and still in flight.
    Copied,
}

/// A path, in its own direction or in both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DirectedCut {
    OneWay(PathPattern),
    BothWays(PathPattern),
}

/// What both ends of a link are told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkChange {
    Up,
    Down,
}

/// What is done to a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskControl {
    /// Writes wait until they are synced by a command.
    Hold,
    /// Writes are durable at once, and so are those that wait.
    Go,
    /// So many of the writes that wait become durable.
    Sync(usize),
    /// The next sync fails.
    Fail,
    Fill,
    Free,
}

/// What is done to an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApplicationControl {
    Hold,
    Go,
}

/// How snapshots are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotControl {
    Hold,
    Go,
    Fail,
}

impl DirectedCut {
    fn parse(word: &str) -> Result<Vec<Self>, CommandError> {
        if word.contains('|') {
            let groups: Vec<&str> = word.split('|').collect();
            let mut cuts = Vec::new();
            for (at, group) in groups.iter().enumerate() {
                for other in &groups[at + 1..] {
                    cuts.push(Self::BothWays(PathPattern::parse(&format!("{group}->{other}"))?));
                }
            }
            return Ok(cuts);
        }
        match word.split_once("<->") {
            Some((a, b)) => Ok(vec![Self::BothWays(PathPattern::parse(&format!("{a}->{b}"))?)]),
            None => Ok(vec![Self::OneWay(PathPattern::parse(word)?)]),
        }
    }

    fn parse_all(words: &mut Words<'_>) -> Result<Vec<Self>, CommandError> {
        let mut cuts = Self::parse(words.next("a path")?)?;
        while let Some(word) = words.maybe() {
            cuts.extend(Self::parse(word)?);
        }
        Ok(cuts)
    }

    /// Whether the path from one node to another is meant.
    pub(super) fn matches(&self, from: NodeId, to: NodeId) -> bool {
        match self {
            Self::OneWay(path) => path.matches(from, to),
            Self::BothWays(path) => path.matches(from, to) || path.matches(to, from),
        }
    }
}

impl<P: Dialect> ScriptLine<P> {
    /// Reads one line.
    pub(super) fn parse(line: &str) -> Result<Self, CommandError> {
        let mut words = Words::new(line);
        let wanted = if words.take("silent") {
            Some(Verbosity::Silent)
        } else if words.take("quiet") {
            Some(Verbosity::Quiet)
        } else if words.take("loud") {
            Some(Verbosity::All)
        } else {
            None
        };
        let verb = words.next("a command")?;
        let command = ScriptCommand::parse(verb, &mut words)?;
        words.end()?;
        let usual = match &command {
            ScriptCommand::Advance { .. } => Verbosity::Quiet,
            ScriptCommand::Settle => Verbosity::Arrivals,
            _ => Verbosity::All,
        };
        let verbosity = match (wanted, &command) {
            (Some(Verbosity::All), ScriptCommand::Advance { .. }) => Verbosity::Arrivals,
            (Some(wanted), _) => wanted,
            (None, _) => usual,
        };
        Ok(Self { verbosity, command })
    }
}

impl<P: Dialect> ScriptCommand<P> {
    fn parse(verb: &str, words: &mut Words<'_>) -> Result<Self, CommandError> {
        if let Some(asks) = P::ask(verb, words)? {
            return Ok(Self::Ask(asks));
        }
        if let Some(view) = P::view(verb) {
            return Ok(Self::Show(view, words.maybe_nodes()?));
        }
        match verb {
            "start" => {
                let down = words.named("down").map(Words::parse_nodes).transpose()?.unwrap_or_default();
                let stores = words.named("stores").map(Words::parse_switch).transpose()?;
                let stores = if stores == Some(true) { Stores::Named } else { Stores::Nameless };
                Ok(Self::Start { configs: P::start(words)?, down, stores })
            }
            "settle" => Ok(Self::Settle),
            "advance" => {
                let time = words.duration()?;
                let aim = words.take("until").then(|| P::aim(words)).transpose()?;
                Ok(Self::Advance { time, aim })
            }
            "conclude" => Ok(Self::Conclude),
            "disks" => Ok(Self::ShowDisks(words.maybe_nodes()?)),
            "messages" => Ok(Self::ShowMessages(Selection::parse(words, P::KINDS)?)),
            "paths" => Ok(Self::ShowPaths),
            "delay" | "deliver" | "drop" | "hold" | "release" | "cut" | "heal" | "isolate" | "link" => {
                Self::parse_wire(verb, words)
            }
            "crash" | "restart" | "wipe" | "pause" | "resume" | "disk" | "application" | "snapshots" => {
                Self::parse_node(verb, words)
            }
            _ => Err(CommandError::Not { wanted: "command", word: verb.to_owned() }),
        }
    }

    fn parse_wire(verb: &str, words: &mut Words<'_>) -> Result<Self, CommandError> {
        match verb {
            "delay" => Ok(Self::Delay(words.duration()?)),
            "deliver" => {
                let manner = if words.take("copy") {
                    DeliveryOrder::Copied
                } else if words.take("reversed") {
                    DeliveryOrder::Reversed
                } else {
                    DeliveryOrder::InOrder
                };
                Ok(Self::Deliver(Selection::parse(words, P::KINDS)?, manner))
            }
            "drop" => Ok(Self::Drop(Selection::parse(words, P::KINDS)?)),
            "hold" => Ok(Self::Hold(Selection::parse(words, P::KINDS)?)),
            "release" if words.end().is_ok() => Ok(Self::Release(None)),
            "release" => Ok(Self::Release(Some(Selection::parse(words, P::KINDS)?))),
            "cut" => Ok(Self::Cut(DirectedCut::parse_all(words)?)),
            "heal" if words.end().is_ok() => Ok(Self::Heal(DirectedCut::parse("all")?)),
            "heal" => Ok(Self::Heal(DirectedCut::parse_all(words)?)),
            "isolate" => {
                let nodes = words.next("a node")?;
                Words::parse_nodes(nodes)?;
                Ok(Self::Cut(DirectedCut::parse(&format!("{nodes}<->"))?))
            }
            _ => {
                let (a, b) = (words.node()?, words.node()?);
                match words.next("up or down")? {
                    "up" => Ok(Self::Link(a, b, LinkChange::Up)),
                    "down" => Ok(Self::Link(a, b, LinkChange::Down)),
                    word => Err(CommandError::Not {
                        wanted: "state of a link (up or down)",
                        word: word.to_owned(),
                    }),
                }
            }
        }
    }

    fn parse_node(verb: &str, words: &mut Words<'_>) -> Result<Self, CommandError> {
        let node = words.node()?;
        match verb {
            "crash" => {
                let writes = match words.named("keep") {
                    None | Some("none") => 0,
                    Some("all") => usize::MAX,
                    Some(count) => Words::parse_number(count)? as usize,
                };
                let records = words.named("torn").map(Words::parse_number).transpose()?.unwrap_or(0) as usize;
                Ok(Self::Crash { node, writes, records })
            }
            "restart" => {
                let mut settings = Vec::new();
                while let Some((name, value)) = words.option() {
                    settings.push((name.to_owned(), value.to_owned()));
                }
                Ok(Self::Restart { node, settings })
            }
            "wipe" if words.take("noticed") => Ok(Self::Wipe(node, Loss::Noticed)),
            "wipe" => Ok(Self::Wipe(node, Loss::Unnoticed)),
            "pause" => Ok(Self::Pause(node)),
            "resume" => Ok(Self::Resume(node)),
            "disk" => Ok(Self::Disk(node, DiskControl::parse(words)?)),
            "application" => match words.next("hold or go")? {
                "hold" => Ok(Self::Application(node, ApplicationControl::Hold)),
                "go" => Ok(Self::Application(node, ApplicationControl::Go)),
                word => Err(CommandError::Not { wanted: "order (hold or go)", word: word.to_owned() }),
            },
            _ => match words.next("hold, go or fail")? {
                "hold" => Ok(Self::Snapshots(node, SnapshotControl::Hold)),
                "go" => Ok(Self::Snapshots(node, SnapshotControl::Go)),
                "fail" => Ok(Self::Snapshots(node, SnapshotControl::Fail)),
                word => Err(CommandError::Not { wanted: "order (hold, go or fail)", word: word.to_owned() }),
            },
        }
    }
}

impl DiskControl {
    fn parse(words: &mut Words<'_>) -> Result<Self, CommandError> {
        match words.next("hold, go, sync, fail, fill or free")? {
            "hold" => Ok(Self::Hold),
            "go" => Ok(Self::Go),
            "sync" => {
                let count = words.maybe().map(Words::parse_number).transpose()?;
                Ok(Self::Sync(count.map_or(usize::MAX, |count| count as usize)))
            }
            "fail" => Ok(Self::Fail),
            "fill" => Ok(Self::Fill),
            "free" => Ok(Self::Free),
            word => Err(CommandError::Not {
                wanted: "order to a disk (hold, go, sync, fail, fill or free)",
                word: word.to_owned(),
            }),
        }
    }
}
