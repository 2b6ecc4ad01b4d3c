//! `synod nodes`: the members of the cluster, and letting them go.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod::node::ProblemKind;
use synod::services::members::MemberState;
use synod::services::verdict::Finding;
use synod_http::internal::{MemberNode, Nodes};
use ureq::http::Method;

use crate::client::{Answer, Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::output::{Form, note, print, print_json};
use crate::table::{Align, Table, printable};
use crate::verdict::{MayStopCommand, ask_findings, conclude};

/// How long one question waits for a change.
const LONG_POLL: Duration = Duration::from_secs(2);
/// How long a node may take to leave unless it is said.
const TIMEOUT: Duration = Duration::from_secs(120);
/// How often a drain that has not ended asks for the reason.
const VERDICT_INTERVAL: Duration = Duration::from_secs(3);
/// How long a replacement may take. It copies all data of a node.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Lists the nodes of the cluster, and replaces or removes them.
///
/// The list shows the state and vote of each node, which nodes it cannot reach, and how many more voters may fail. With --json
/// it includes nodes that were removed during the last day.
///
/// Exits with 1 if a node, disk, link, clock or copy needs an operator. `synod status` also shows the problems of services.
#[derive(Args, Debug)]
pub(crate) struct NodesCommand {
    #[command(subcommand)]
    action: Option<NodesAction>,
    /// Print the list again after each change, until Ctrl-C.
    #[arg(long)]
    watch: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum NodesAction {
    MayStop(MayStopCommand),
    /// Replaces a machine, running or dead. The new node takes over its votes and data, and the old one is removed.
    ///
    /// Start the new node first. The command shows what is left, for --timeout or an hour. You can run it again at any time.
    Replace {
        /// Name of the node that goes.
        old: String,
        /// Name of the node that takes over. Give the same name again for a node with a new disk.
        new: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Removes a running node. Other nodes take its votes, then its process ends.
    ///
    /// It waits until receivers have confirmed the messages of the node's queues.
    Drain {
        /// Name of the node.
        node: String,
        /// Call the drain off. The node keeps the votes that it has not given away yet.
        #[arg(long)]
        cancel: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Removes a node that is down. Other nodes take its votes.
    ///
    /// The unconfirmed messages of its queues stay on its disk. To deliver them, start it with `members.rejoin = true`.
    Remove {
        /// Name of the node.
        node: String,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Serialize, Deserialize)]
struct ReplacementProgress {
    done: bool,
    left: Vec<String>,
}

impl NodesCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, that nobody answered in time, or that a voter is down.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        match self.action {
            Some(NodesAction::MayStop(command)) => command.run(form),
            Some(NodesAction::Replace { old, new, connection }) => replace(&connection, &old, &new, form),
            Some(NodesAction::Drain { node, cancel: false, connection }) => drain(&connection, &node, form),
            Some(NodesAction::Drain { node, cancel: true, connection }) => {
                delete(&connection, Path::of_node(&node).below("drain"), form)
            }
            Some(NodesAction::Remove { node, connection }) => delete(&connection, Path::of_node(&node), form),
            None if self.watch => watch(&self.connection, form),
            None => {
                let client = Client::new(&self.connection)?;
                let mut nodes = ask(&client, Path::new("/nodes"), TimeLimit::of(&self.connection))?;
                let verdict = ask_findings(&self.connection);
                if let (Ok(Some(findings)), Form::People) = (&verdict, form) {
                    for finding in findings.iter().filter(|it| names_broken_links(it)) {
                        add_broken_links(&mut nodes, &finding.nodes);
                    }
                }
                show(&nodes, form)?;
                if let Some(mut findings) = verdict? {
                    use ProblemKind::{Backup, Certificate, FailingRequests, FailingSteps, Service};
                    findings.retain(|it| {
                        !matches!(it.kind, Backup | Certificate | FailingRequests | FailingSteps | Service)
                    });
                    return conclude(&findings, form);
                }
                // A node without a cluster gives no verdict.
                match down(&nodes) {
                    Some(down) => Err(Failure::new(format!("voters that are down: {down}"))),
                    None if nodes.spare.is_none() => Err(Failure::new("the cluster has no leader")),
                    None => Ok(()),
                }
            }
        }
    }
}

fn ask(client: &Client, path: Path, time_limit: TimeLimit) -> Result<Nodes, Failure> {
    read(&client.call(&Request::read(path), time_limit)?)
}

/// Other findings of the network name nodes that are not the ends of a link.
fn names_broken_links(finding: &Finding) -> bool {
    let Finding { kind, what, .. } = finding;
    *kind == ProblemKind::Network && what.starts_with("The link") && what.ends_with(" broken")
}

/// Adds the links from the first of `ends` to the others. A node itself lists only members that it cannot reach indirectly either.
fn add_broken_links(nodes: &mut Nodes, ends: &[String]) {
    let Some((first, others)) = ends.split_at_checked(1) else { return };
    for node in nodes.nodes.iter_mut().filter(|node| ends.contains(&node.name)) {
        let peers = if first.contains(&node.name) { others } else { first };
        for peer in peers {
            if let Err(at) = node.unreachable.binary_search(peer) {
                node.unreachable.insert(at, peer.clone());
            }
        }
    }
}

fn show(nodes: &Nodes, form: Form) -> Result<(), Failure> {
    match form {
        Form::People => print(table(nodes, wall_ms())),
        Form::Programs => print_json(nodes),
    }
}

fn watch(connection: &Connection, form: Form) -> Result<(), Failure> {
    let (client, mut seen) = (Client::new(connection)?, None);
    loop {
        let after = seen.as_ref().map_or(0, |nodes: &Nodes| nodes.view);
        let path = Path::new("/nodes").with("after", after).with("timeout_ms", LONG_POLL.as_millis());
        let nodes = ask(&client, path, TimeLimit::of(connection))?;
        // What cannot be reached changes without a new view.
        if seen.as_ref() != Some(&nodes) {
            show(&nodes, form)?;
            seen = Some(nodes);
        }
    }
}

fn drain(connection: &Connection, node: &str, form: Form) -> Result<(), Failure> {
    let (client, time_limit) = (Client::new(connection)?, connection.timeout.unwrap_or(TIMEOUT));
    let path = Path::of_node(node).below("drain");
    let mut member: MemberNode = read(&client.call(&change(Method::PUT, path), TimeLimit::of(connection))?)?;
    let begun = std::time::Instant::now();
    if form == Form::People && member.state == MemberState::Leaving {
        note(format_args!("{node} gives its duties to others"));
    }
    let (mut awaited, mut verdict_due) = (None, begun + VERDICT_INTERVAL);
    while member.state == MemberState::Leaving {
        std::thread::sleep(Duration::from_millis(200));
        if std::time::Instant::now() >= verdict_due {
            let before = std::mem::replace(&mut awaited, awaited_queue(connection, node));
            if let Some(reason) = awaited.as_ref().filter(|_| form == Form::People && awaited != before) {
                note(format_args!("{reason}"));
            }
            verdict_due = std::time::Instant::now() + VERDICT_INTERVAL;
        }
        let nodes = ask(&client, Path::new("/nodes"), TimeLimit::of(connection))?;
        let is_leaving = |found: &MemberNode| found.name == node && found.state == MemberState::Leaving;
        if begun.elapsed() > time_limit && nodes.nodes.iter().any(is_leaving) {
            return Err(Failure::new(format!(
                "{node} still leaves after {time_limit:?}, because {}. The drain goes on; `synod nodes drain {node} --cancel` calls it off",
                awaited.unwrap_or_else(|| obstacle(&nodes))
            )));
        }
        let found = nodes.nodes.into_iter().find(|found| found.name == node);
        member = found.ok_or_else(|| Failure::new(format!("the cluster has no member {node}")))?;
    }
    told(&member, form)
}

fn replace(connection: &Connection, old: &str, new: &str, form: Form) -> Result<(), Failure> {
    let (client, time_limit) = (Client::new(connection)?, connection.timeout.unwrap_or(REPLACE_TIMEOUT));
    let request = change(Method::PUT, Path::of_node(old).below("successor").with("name", new));
    let (begun, mut shown) = (std::time::Instant::now(), String::new());
    let mut step_limit = TimeLimit::of(connection);
    loop {
        let progress: ReplacementProgress = read(&client.call(&request, step_limit)?)?;
        // The address is right, and nodes that copy data can be slow to answer.
        step_limit = TimeLimit(connection.timeout.unwrap_or(Duration::from_secs(120)));
        let left = printable(&progress.left.join("; ")).to_string();
        match form {
            Form::People if progress.done => {
                print(format!("{new} has taken over\n"))?;
                if old != new {
                    note(format_args!("If you give the machine of {old} away, revoke its certificate"));
                }
                return Ok(());
            }
            Form::Programs if progress.done => return print_json(&progress),
            _ if begun.elapsed() > time_limit => {
                return Err(Failure::new(format!(
                    "{old} is not replaced after {time_limit:?}: {left}. Run the command again to go on"
                )));
            }
            Form::People if left != shown => note(format_args!("waiting: {left}")),
            Form::People | Form::Programs => {}
        }
        shown = left;
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// The node's own report of a queue that holds its drain up. The drain goes on without a verdict, so a failed request counts as none.
fn awaited_queue(connection: &Connection, node: &str) -> Option<String> {
    let findings = ask_findings(connection).ok()??;
    let is_of_queues = |it: &&Finding| it.service == "queues" && it.nodes.iter().any(|name| name == node);
    findings.iter().find(is_of_queues).map(|it| printable(&it.what).to_string())
}

/// Why a drain may take long.
fn obstacle(nodes: &Nodes) -> String {
    let down = nodes.nodes.iter().filter(|node| node.state == MemberState::Down);
    let down: Vec<&str> = down.map(|node| node.name.as_str()).collect();
    match (nodes.spare, down.as_slice()) {
        (None, _) => "the cluster has no leader".to_owned(),
        (Some(_), []) => {
            "its groups or shards are still moving, or no other node can take them (see `synod shards`)"
                .to_owned()
        }
        (Some(_), down) => {
            format!("its groups or shards may need nodes that are down: start or remove {}", down.join(", "))
        }
    }
}

fn delete(connection: &Connection, path: Path, form: Form) -> Result<(), Failure> {
    let client = Client::new(connection)?;
    let answer = client.call(&change(Method::DELETE, path), TimeLimit::of(connection))?;
    told(&read(&answer)?, form)
}

/// Asking again does no harm.
pub(crate) fn change(method: Method, path: Path) -> Request {
    Request::change(method, path, Vec::new())
}

fn told(member: &MemberNode, form: Form) -> Result<(), Failure> {
    match form {
        Form::People => print(format!("{} is {}\n", member.name, member.state.as_str())),
        Form::Programs => print_json(member),
    }
}

/// The JSON of a good answer.
pub(crate) fn read<T: DeserializeOwned>(answer: &Answer) -> Result<T, Failure> {
    if answer.status != 200 {
        return Err(Failure::new(answer.error()));
    }
    serde_json::from_slice(&answer.body)
        .map_err(|error| Failure::new(format!("the node answered what cannot be read: {error}")))
}

fn table(nodes: &Nodes, now_ms: u64) -> String {
    let columns = ["node", "state", "since", "vote", "zone", "roles", "address", "version", "cannot reach"];
    let mut table = Table::new(&columns.map(|name| (name, Align::Left)));
    let or_dash = |text: String| if text.is_empty() { "-".to_owned() } else { text };
    for node in nodes.nodes.iter().filter(|node| node.state != MemberState::Removed) {
        table.row(vec![
            node.name.clone(),
            node.state.as_str().to_owned(),
            ago(now_ms.saturating_sub(node.since_ms)),
            node.duty.clone().unwrap_or_else(|| "-".to_owned()),
            or_dash(node.zone.clone()),
            or_dash(node.roles.join(", ")),
            or_dash(node.endpoint.clone()),
            or_dash(node.version.clone()),
            or_dash(node.unreachable.join(", ")),
        ]);
    }
    table.render() + &nodes.summary + "\n"
}

/// The voters that are down.
fn down(nodes: &Nodes) -> Option<String> {
    let is_missed = |node: &&MemberNode| node.duty.is_some() && !node.state.is_present();
    let missed: Vec<&str> = nodes.nodes.iter().filter(is_missed).map(|node| node.name.as_str()).collect();
    (!missed.is_empty()).then(|| missed.join(", "))
}

/// A time in its two largest units.
pub(crate) fn ago(milliseconds: u64) -> String {
    let seconds = milliseconds / 1000;
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{} h {} min", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{} d {} h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

pub(crate) fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_shown_with_what_each_cannot_reach() {
        let node = |name: &str, state, duty: Option<&str>, unreachable: &[&str]| MemberNode {
            name: name.into(),
            state,
            since_ms: 1_000,
            duty: duty.map(str::to_owned),
            endpoint: "10.0.0.1:7400".into(),
            http: String::new(),
            zone: String::new(),
            roles: vec!["cache".into(), "web".into()],
            version: "1".into(),
            incarnation: 7,
            falls: 0,
            unreachable: unreachable.iter().map(ToString::to_string).collect(),
        };
        let mut nodes = Nodes {
            view: 9,
            spare: Some(0),
            summary: "No voter may fail.".into(),
            nodes: vec![
                node("a", MemberState::Up, Some("leader"), &["b", "c"]),
                node("b", MemberState::Down, Some("voter"), &[]),
                node("c", MemberState::Down, None, &[]),
                node("d", MemberState::Removed, None, &[]),
            ],
        };
        let text = table(&nodes, 3_661_000 + 1_000);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(
            lines[1],
            "a     up     1 h 1 min  leader  -     cache, web  10.0.0.1:7400  1        b, c"
        );
        assert_eq!(lines[4], "No voter may fail.");
        assert_eq!(down(&nodes).as_deref(), Some("b"), "nobody misses a node without a vote");
        add_broken_links(&mut nodes, &["b", "a", "c"].map(str::to_owned));
        let lists: Vec<String> = nodes.nodes.iter().map(|node| node.unreachable.join(" ")).collect();
        assert_eq!(lists, ["b c", "a c", "b", ""]);
    }
}
