//! The options of `synod member`, and what each asks of the cluster.

use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use synod_http::internal::{Leads, Members, MembersChanged, Roster};
use ureq::http::Method;

use super::ranking::{agreed, best_informed, has_entries, linked};
use super::target;
use super::target::MemberRole;
use crate::client::{Connection, GroupOption, NoAnswer, Path, Refusals, Request, attempt};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::status::{ask_uncounted, mends};
use crate::table::{Align, Table};

/// How long one node is asked before the next one is.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_millis(100);
/// How much later than it should a node's answer may come.
const GRACE: Duration = Duration::from_millis(300);
/// How long a change may take unless it is said.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(200);

/// Shows and changes which nodes hold a map and vote on it, and hands leadership over.
///
/// A node must run before you add it. The map serves requests during a change. If a command fails, you can run it again.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  synod member add node-4
  synod member --group orders replace node-3")]
pub(crate) struct MemberCommand {
    #[command(subcommand)]
    action: MemberAction,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    map: GroupOption,
}

#[derive(Subcommand, Debug)]
enum MemberAction {
    /// Lists the members, and the change in progress.
    List,
    #[command(flatten)]
    Change(Change),
    /// Hands leadership to another voter.
    Transfer {
        /// Name of the new leader. Default: the most up-to-date voter.
        node: Option<String>,
    },
}

#[derive(Subcommand, Debug)]
enum Change {
    /// Adds a node as a voter.
    Add {
        /// Name of the node.
        node: String,
        /// Add it without a vote, to hold the data only.
        #[arg(long, conflicts_with = "witness")]
        learner: bool,
        /// Add it as a witness, which votes and holds no data. Its file must name it in `members.witnesses`.
        #[arg(long)]
        witness: bool,
    },
    /// Removes a node from the members. It may be the leader.
    Remove {
        /// Name of the node.
        node: String,
    },
    /// Gives a node its vote back after it lost its disk.
    ///
    /// Start the node with an empty directory first.
    Replace {
        /// Name of the node.
        node: String,
    },
    /// Replaces the whole list of members.
    Set {
        /// Nodes that hold the data and vote, separated by commas.
        #[arg(long, value_name = "NODE,…", value_delimiter = ',', required = true)]
        voters: Vec<String>,
        /// Nodes that vote and hold no data.
        #[arg(long, value_name = "NODE,…", value_delimiter = ',')]
        witnesses: Vec<String>,
        /// Nodes that hold the data and have no vote.
        #[arg(long, value_name = "NODE,…", value_delimiter = ',')]
        learners: Vec<String>,
    },
}

impl MemberCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, or how far it came in time.
    pub(crate) fn run(mut self, form: Form) -> Result<(), Failure> {
        self.connection = self.connection.of(&self.map);
        let until = Instant::now() + self.connection.timeout.unwrap_or(TIMEOUT);
        match &self.action {
            MemberAction::List => {
                let mut members = self.present(0, until)?;
                // The node that answered may not know it of the others.
                members.uncounted = ask_uncounted(&self.connection)?;
                match form {
                    Form::People => print(
                        table(&members) + &mends(&members.uncounted, &self.connection.options(&self.map)),
                    ),
                    Form::Programs => print_json(&members),
                }
            }
            MemberAction::Transfer { node } => self.transfer(node.as_deref(), until, form),
            MemberAction::Change(change) => {
                let changed = self.change(change, until)?;
                match form {
                    Form::People => {
                        // The change is done, also if the node has just left and names no member's address.
                        let members = self.present(changed.index, until).map(|members| table(&members));
                        print(format!("done at index {}\n{}", changed.index, members.unwrap_or_default()))
                    }
                    Form::Programs => print_json(&changed),
                }
            }
        }
    }

    /// The members as a node knows them that has heard of what was committed at `seen`, if one has.
    fn present(&self, seen: u64, until: Instant) -> Result<Members, Failure> {
        let list = |nodes: &Connection| {
            ask(nodes, |_| Request::read(Path::new("/members")), Repeat::Always, seen, until)
        };
        match list(&self.connection) {
            Err(Unserved { failure, is_outside: true, .. }) => {
                let others = linked(&self.connection, until)?.ok_or(failure)?;
                Ok(list(&others)?)
            }
            // A node on a new disk knows only the founders.
            Ok(founders @ Members { index: 0, .. }) if !has_entries(&self.connection, until)? => {
                match &linked(&self.connection, until)? {
                    Some(others) if has_entries(others, until)? => Ok(list(others)?),
                    _ => Ok(founders),
                }
            }
            listed => Ok(listed?),
        }
    }

    /// Leads the group to other members. If somebody else was quicker, it is reckoned anew from what they asked for.
    fn change(&self, change: &Change, until: Instant) -> Result<MembersChanged, Failure> {
        if let Change::Set { voters, witnesses, learners } = change {
            target::check_once(voters.iter().chain(witnesses).chain(learners))?;
        }
        let (mut members, mut in_doubt) = (self.present(0, until)?, false);
        if let Change::Remove { node } | Change::Replace { node } = change {
            target::check_member(&members, node)?;
        }
        // Only a replacement is refused when it is asked for again after it was done.
        let lost = match change {
            Change::Replace { node } => {
                let disk =
                    agreed(&self.connection, until)?.and_then(|members| members.disks.get(node).cloned());
                disk.map(|disk| (node, disk))
            }
            Change::Add { .. } | Change::Remove { .. } | Change::Set { .. } => None,
        };
        loop {
            let wanted = change.wanted(members);
            let body = serde_json::to_vec(&wanted).map_err(|error| Failure::new(error.to_string()))?;
            let request = |turn: Duration| {
                let path = Path::new("/members").with("timeout_ms", turn.as_millis());
                Request::change(Method::PUT, path, body.clone())
            };
            let unserved = match ask(&self.connection, request, Repeat::Always, 0, until) {
                Ok(changed) => return Ok(changed),
                Err(unserved) => unserved,
            };
            in_doubt |= unserved.in_doubt;
            if !unserved.overtaken {
                let lost = lost.filter(|_| in_doubt);
                let done = lost.and_then(|(node, disk)| self.given_up(node, &disk, until));
                return done.ok_or(unserved.failure);
            }
            // A node that was removed may not have heard who the members are, and is asked in vain.
            if Instant::now() + PAUSE >= until {
                let failure = unserved.failure;
                return Err(Failure::new(format!(
                    "{failure}, or was missed there: ask another node (--addr)"
                )));
            }
            sleep(PAUSE);
            members = self.present(0, until)?;
        }
    }

    /// Whether the group has given up the disk that a node had when the change was asked for, and has taken it in with another one. That its
    /// members are the same again proves nothing: somebody else may have changed them, or had another node replaced.
    fn given_up(&self, node: &str, lost: &str, until: Instant) -> Option<MembersChanged> {
        loop {
            let members = agreed(&self.connection, until).ok()?;
            let settled = members.filter(|members| members.leaving.is_empty() && members.goal.is_none());
            if let Some(Members { index, disks, .. }) = settled {
                return disks.get(node).filter(|disk| *disk != lost).map(|_| MembersChanged { index });
            }
            if Instant::now() + PAUSE >= until {
                return None;
            }
            sleep(PAUSE);
        }
    }

    /// Hands leadership over. A refusal for now may pass; a transfer of which it is not known what became is not repeated, for a leader
    /// takes no writes while it hands over.
    fn transfer(&self, node: Option<&str>, until: Instant, form: Form) -> Result<(), Failure> {
        let request = |turn: Duration| {
            let path = Path::new("/leader").with("timeout_ms", turn.as_millis());
            let path = match node {
                Some(node) => path.with("to", node),
                None => path,
            };
            Request::change(Method::PUT, path, Vec::new())
        };
        let Leads { leader } = ask(&self.connection, request, Repeat::UnlessInDoubt, 0, until)?;
        match form {
            Form::People => print(format!("{leader} leads\n")),
            Form::Programs => print_json(&Leads { leader }),
        }
    }
}

/// Asks one node after another until one answers for good, at first one that has heard of what was committed at `seen`; `request` is
/// told how long the node may take.
fn ask<T: serde::de::DeserializeOwned>(
    connection: &Connection,
    request: impl Fn(Duration) -> Request,
    repeat: Repeat,
    seen: u64,
    until: Instant,
) -> Result<T, Unserved> {
    let (mut last, mut in_doubt) = (String::from("nobody was asked"), false);
    let (first, mut refusals) = (best_informed(connection, seen, until)?, Refusals::default());
    for endpoint in connection.addr.0.iter().cycle().skip(first) {
        let turn =
            until.saturating_duration_since(Instant::now()).clamp(ATTEMPT_TIMEOUT_MIN, ATTEMPT_TIMEOUT);
        let agent = connection.agent_with_timeout(turn + GRACE)?;
        match attempt(&agent, endpoint, &request(turn), &[]) {
            Ok(answer) if answer.status == 200 => {
                return serde_json::from_slice(&answer.body).map_err(|error| {
                    Failure::new(format!("{endpoint} answered what cannot be read: {error}")).into()
                });
            }
            Ok(answer) if answer.is_for_another_node() => {
                let added = refusals.add(endpoint, &connection.addr.0, &answer.error());
                added.map_err(|failure| Unserved { is_outside: true, ..failure.into() })?;
                continue;
            }
            Ok(answer) if answer.status == 503 && repeat.is_worth(!answer.not_executed()) => {
                in_doubt |= !answer.not_executed();
                last = format!("{endpoint}: {}", answer.error());
            }
            Ok(answer) => {
                let overtaken = answer.status == 409 && answer.not_executed();
                let failure = Failure::new(format!("{endpoint}: {}", answer.error()));
                // The node may have asked its leader more than once.
                let in_doubt = in_doubt || !answer.not_executed();
                return Err(Unserved { failure, overtaken, in_doubt, is_outside: false });
            }
            Err(NoAnswer { reason, sent }) if repeat.is_worth(sent) => {
                in_doubt |= sent;
                last = format!("{endpoint}: {reason}");
            }
            Err(NoAnswer { reason, .. }) => {
                return Err(Failure::new(format!("{endpoint}: {reason}; it may yet be done")).into());
            }
        }
        if Instant::now() + PAUSE >= until {
            break;
        }
        sleep(PAUSE);
    }
    let late = format!("not done in time, and it may yet be done; the last answer was: {last}");
    Err(Failure::new(late).into())
}

impl Change {
    /// Who the members shall be, given who they are.
    fn wanted(&self, members: Members) -> Roster {
        match self {
            Self::Add { node, learner: true, .. } => target::with(members, node, MemberRole::Learner),
            Self::Add { node, witness: true, .. } => target::with(members, node, MemberRole::Witness),
            Self::Add { node, .. } => target::with(members, node, MemberRole::Voter),
            Self::Remove { node } => target::without(members, node),
            Self::Replace { node } => target::replacing(members, node),
            Self::Set { voters, witnesses, learners } => Roster {
                voters: voters.clone(),
                witnesses: witnesses.clone(),
                learners: learners.clone(),
                ..Roster::default()
            },
        }
    }
}

/// A request that was not served.
struct Unserved {
    failure: Failure,
    /// Whether it did nothing because the group is on its way to what somebody else has asked for.
    overtaken: bool,
    /// Whether it may have been done, now or when the same was asked for before.
    in_doubt: bool,
    /// Whether none of the nodes is a member of the group.
    is_outside: bool,
}

impl From<Failure> for Unserved {
    fn from(failure: Failure) -> Self {
        Self { failure, overtaken: false, in_doubt: false, is_outside: false }
    }
}

impl From<Unserved> for Failure {
    fn from(unserved: Unserved) -> Self {
        unserved.failure
    }
}

/// Which requests that were not served are made again.
#[derive(Clone, Copy, Debug)]
enum Repeat {
    /// All of them: asking again does no harm.
    Always,
    /// Those that surely did nothing.
    UnlessInDoubt,
}

impl Repeat {
    /// Whether to ask again after a failure that leaves what was done `in_doubt`, or does not.
    fn is_worth(self, in_doubt: bool) -> bool {
        match self {
            Self::Always => true,
            Self::UnlessInDoubt => !in_doubt,
        }
    }
}

fn table(members: &Members) -> String {
    let mut table = Table::new(&[("member", Align::Left), ("duty", Align::Left), ("goes to", Align::Left)]);
    let Members { members: present, leaving, goal, .. } = members;
    let lists = [(&present.voters, "voter"), (&present.witnesses, "witness"), (&present.learners, "learner")];
    for (names, duty) in lists {
        for name in names {
            table.row(vec![name.clone(), duty.to_owned(), heading(name, duty, goal.as_ref())]);
        }
    }
    for name in leaving.iter().filter(|name| !lists.iter().any(|(names, _)| names.contains(name))) {
        table.row(vec![name.clone(), "leaving".to_owned(), "-".to_owned()]);
    }
    format!("{}in force since index {}\n", table.render(), members.index)
}

/// What a member is to become, if it is not to stay what it is.
fn heading(name: &String, duty: &str, goal: Option<&Roster>) -> String {
    let Some(goal) = goal else { return "-".to_owned() };
    let lists = [(&goal.voters, "voter"), (&goal.witnesses, "witness"), (&goal.learners, "learner")];
    let next = lists.iter().find(|(names, _)| names.contains(name)).map_or("out", |(_, duty)| duty);
    if next == duty { "-".to_owned() } else { next.to_owned() }
}
