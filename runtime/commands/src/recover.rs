//! `synod recover`: the only voter, made of a node that outlived the majority of its cluster's core.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use synod::internal::replace_damaged_log;
use synod::internal::storage::OpenError;
use synod::node::{MapFate, MapRemains, NodeConfig, Remains, RestingFault, StoppedNode};
use synod::transport::PeerName;

use crate::failure::Failure;
use crate::output::{Form, note, print, print_json};
use crate::table::{Align, Table};

/// The store of registers that every cluster has.
pub const STORE: &str = "default";

/// What a node may keep beside its maps and the registers of [`STORE`]. Entities are recovered in a step of their own.
const LEFT_OUT: [&str; 3] = ["entities", "other stores of registers", "other replicated services"];

/// Makes one surviving node the only voter, after most voters were lost for good.
///
/// Stop the node first, and copy its directory if you may want to go back. The command shows what the node has and what may be
/// lost, and asks before it changes anything. Writes that this node never received are gone.
#[derive(Args, Debug)]
#[group(skip)]
pub struct RecoverCommand {
    /// Configuration file of the surviving node.
    #[arg(long, value_name = "FILE", required_unless_present = "shards")]
    config: Option<PathBuf>,
    /// Names of the lost nodes. Default with --config: all other voters of the first map. A group or shard that has a majority
    /// without them stays as it is.
    #[arg(long, value_name = "NODE,…", value_delimiter = ',')]
    lost: Vec<String>,
    /// Only let the registers of a cluster with one voter begin again, after their folder was lost or set aside as damaged. They are
    /// empty then, and versions begin at 1.
    #[arg(long, conflicts_with = "lost")]
    registers: bool,
    /// First set a damaged log of this node aside, and keep its records before the damage. The later ones are lost.
    #[arg(long, conflicts_with_all = ["registers", "shards"])]
    damaged_log: bool,
    /// Let the shards of a running cluster that lost their majority go on from their best replicas.
    #[arg(long, conflicts_with_all = ["config", "registers"])]
    shards: bool,
    /// With --shards, let those without any replica begin empty. Their entities are gone.
    #[arg(long, conflicts_with = "config")]
    empty: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    #[arg(skip)]
    sections: Vec<&'static str>,
}

/// The options of `--shards`.
#[derive(Debug)]
pub struct ShardOptions {
    /// The names of the lost nodes.
    pub lost: Vec<String>,
    /// Whether shards without a replica begin empty.
    pub empty: bool,
    /// Whether the operator has agreed already.
    pub yes: bool,
}

/// What is told of a recovery.
struct Plan<'a> {
    node: &'a NodeConfig,
    file: &'a Path,
    directory: PathBuf,
    maps: &'a [MapRemains],
    remains: &'a Remains,
}

impl RecoverCommand {
    /// Accepts the sections of these features in a node's file.
    #[must_use]
    pub fn skipping(self, sections: Vec<&'static str>) -> Self {
        Self { sections, ..self }
    }

    /// Does it, with `shards` for what needs a running cluster.
    ///
    /// # Errors
    /// One sentence on why nothing was changed, or that it has to be asked for again.
    pub fn run_with(
        self,
        form: Form,
        shards: impl FnOnce(&ShardOptions) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        match &self.config {
            Some(config) if !self.shards => self.recover_node(config, form),
            Some(_) | None => shards(&ShardOptions { lost: self.lost, empty: self.empty, yes: self.yes }),
        }
    }

    fn recover_node(&self, config: &Path, form: Form) -> Result<(), Failure> {
        let node = NodeConfig::from_file_skipping(&self.sections, config, &[]).map_err(Failure::of)?;
        let lost = self.lost.iter().map(|name| {
            PeerName::new(name).ok_or_else(|| Failure::new(format!("--lost: {name:?} is no name of a node")))
        });
        let lost = lost.collect::<Result<BTreeSet<_>, _>>()?;
        if lost.contains(&node.node) {
            return Err(Failure::new(format!("--lost: {} is the node that is to go on", node.node)));
        }
        let runtime = actix_rt::System::new();
        if self.damaged_log {
            if !self.yes {
                note(
                    "If the log is damaged, it moves to log.damaged-N, and the writes behind the damage are lost.",
                );
                confirm("the node's name", node.node.as_str(), form)?;
            }
            runtime.block_on(replace_damaged_log(&node)).map_err(explained)?;
        }
        let remains = runtime.block_on(node.remains(&lost)).map_err(explained)?;
        let Remains { maps, .. } = &remains;
        if self.registers {
            if maps.first().is_none_or(|first| first.voters != [node.node.as_str()]) {
                return Err(Failure::new(
                    "--registers: this node is not the only voter, and the others keep the registers too",
                ));
            }
            if !self.yes {
                confirm("the node's name", node.node.as_str(), form)?;
            }
            runtime.block_on(node.recover_registers(STORE)).map_err(explained)?;
            return match form {
                Form::People => print(
                    "start the node. If the folder keys was lost or set aside as damaged, all registers are empty\n",
                ),
                Form::Programs => print_json(&json!({ "registers": STORE })),
            };
        }
        let is_voter =
            |name: &&PeerName| maps.iter().any(|map| map.voters.iter().any(|it| it == name.as_str()));
        if let Some(unknown) = lost.iter().find(|name| !is_voter(name)) {
            return Err(Failure::new(format!("--lost: {unknown} is no voter that {} knows", node.node)));
        }
        let directory = absolute(&node.directory).unwrap_or_else(|_| node.directory.clone());
        let plan = Plan { node: &node, file: config, directory, maps, remains: &remains };
        match form {
            Form::People => print(plan.text())?,
            Form::Programs => print_json(&plan.facts())?,
        }
        if maps.first().is_some_and(|first| first.fate == MapFate::Alive) {
            let words = "the first map has a majority without the lost nodes: start the others, and replace the lost ones with `synod member`. For shards, use `synod recover --shards`";
            return Err(Failure::new(words));
        }
        if !plan.has_work() {
            return Ok(());
        }
        if !self.yes {
            confirm("the node's name", node.node.as_str(), form)?;
        }
        // The voters of the first map keep the registers. Those come first, because a recovered map leaves a second run nothing to do.
        if maps.first().is_some_and(|first| first.fate == MapFate::Recovered) {
            runtime.block_on(node.recover_registers(STORE)).map_err(explained)?;
        }
        runtime.block_on(node.recover(&remains)).map_err(explained)?;
        match form {
            Form::People => print(plan.way_on()),
            Form::Programs => Ok(()),
        }
    }
}

/// The fault, and what to do about it.
fn explained(fault: RestingFault) -> Failure {
    let way = match &fault {
        RestingFault::Open { source: OpenError::Locked(_), .. } => "; stop the node first",
        RestingFault::Open { source: OpenError::Corrupt { .. }, .. } => {
            "; recover another survivor, or restore a backup. If there is neither, give --damaged-log, which keeps what comes before the damage"
        }
        _ => "",
    };
    Failure::new(format!("{fault}{way}"))
}

/// Asks the operator to type `expected`, which `what` describes.
///
/// # Errors
/// Another answer, or no terminal.
pub fn confirm(what: &str, expected: &str, form: Form) -> Result<(), Failure> {
    if form == Form::Programs || !io::stdin().is_terminal() {
        return Err(Failure::new("nothing was changed: without a terminal, say --yes to go on"));
    }
    let mut answer = String::new();
    let mut out = io::stderr().lock();
    let asked = write!(out, "go on? type {what}: ").and_then(|()| out.flush());
    let read = asked.and_then(|()| io::stdin().lock().read_line(&mut answer));
    match read {
        Ok(_) if answer.trim() == expected => Ok(()),
        Ok(_) | Err(_) => Err(Failure::new("nothing was changed")),
    }
}

impl Plan<'_> {
    fn has_work(&self) -> bool {
        self.maps.iter().any(|map| map.fate == MapFate::Recovered)
    }

    fn text(&self) -> String {
        let Self { node: NodeConfig { node, cluster, .. }, directory, maps, .. } = self;
        let directory = directory.display();
        let columns = [
            ("map", Align::Left),
            ("term", Align::Right),
            ("last index", Align::Right),
            ("log time", Align::Right),
            ("voters", Align::Left),
            ("afterwards", Align::Left),
        ];
        let mut table = Table::new(&columns);
        for map in *maps {
            let cell = |number: Option<String>| number.unwrap_or_else(|| "-".to_owned());
            let time =
                |(_, time): (_, synod::protocols::LogTime)| format!("{:.1?}", Duration::from_nanos(time.0));
            table.row(vec![
                map.group.as_ref().map_or("the first one", |group| &group.name).to_owned(),
                cell(map.end.map(|(end, _)| end.term.0.to_string())),
                cell(map.end.map(|(end, _)| end.index.0.to_string())),
                cell(map.end.map(time)),
                map.voters.join(", "),
                match map.fate {
                    MapFate::Recovered => format!("{node} is the only voter"),
                    MapFate::Alone => format!("as it is: {node} is the only voter"),
                    MapFate::Alive => "as it is: it has a majority".to_owned(),
                    MapFate::Absent => format!("as it is: {node} has no data of it"),
                },
            ]);
        }
        let mut text = format!("{node} of {cluster}, in {directory}\n\n{}\n", table.render());
        if !self.has_work() {
            text.push_str("There is nothing to recover.\n");
            return text;
        }
        let _ = write!(
            text,
            "Writes that the other voters acknowledged and {node} never received will be lost. {node} cannot tell how many.\n\
             If another voter still has its disk, run this command there too. Go on where the term is highest, and of those the last index.\n\
             There is no way back but a copy of the directory: cp -a {directory} {directory}.before\n"
        );
        let [_entities, others @ ..] = LEFT_OUT;
        let _ =
            writeln!(text, "Not recovered: {}. They stop answering or lose their data.", others.join(", "));
        if let Remains { shards_without_majority: lost @ 1.., shards_without_replica, .. } = self.remains {
            let _ = writeln!(
                text,
                "{lost} shards of entities lose their majority, and {shards_without_replica} of them every replica. \
                 `synod recover --shards` lets them go on once {node} runs."
            );
        }
        if maps.iter().any(|map| map.may_lack_the_end) {
            let _ = writeln!(
                text,
                "The log of {node} was damaged: writes that it acknowledged itself may be missing, too."
            );
        }
        text
    }

    /// What the operator does next.
    fn way_on(&self) -> String {
        let NodeConfig { node, quic, profile, founders, .. } = self.node;
        let endpoint = profile.endpoint.clone().unwrap_or_else(|| quic.to_string());
        let mut steps = Vec::new();
        if founders.voters != [node.clone()] {
            let file = self.file.display();
            steps.push(format!("In {file}, set voters = [\"{node}\"] under [members], and no witnesses."));
        }
        steps.push(format!("Start {node}."));
        if self.remains.shards_without_majority > 0 {
            steps.push(
                "Start the hosts of entities that have no vote. Then recover the shards: synod recover --shards --lost NODE,…"
                    .to_owned(),
            );
        } else if self.maps.iter().any(|map| map.may_lack_the_end) {
            steps.push("If it hosts entities, let their shards go on: synod recover --shards".to_owned());
        }
        steps.push(format!(
            "On each lost node, move the data directory aside and keep it: it may hold the last replicas of stores. In its file, remove [members] and [peers], and set join = \"{endpoint}\". Start it. \
             Nodes without a vote keep their directories."
        ));
        steps.push("Give each new voter its vote: synod member add NODE".to_owned());
        let groups = self
            .maps
            .iter()
            .filter(|map| map.fate == MapFate::Recovered)
            .filter_map(|map| map.group.as_ref());
        steps.extend(groups.map(|group| {
            format!("The same in the group {0}: synod member --group {0} add NODE", group.name)
        }));
        let mut text = format!("\n{node} is the only voter now.\n\n");
        for (number, step) in (1..).zip(steps) {
            let _ = writeln!(text, "{number}. {step}");
        }
        let _ = writeln!(
            text,
            "\nDo not start the other voters on their old directories. They stop when they reach {node}, but until then they take writes that {node} never gets."
        );
        text
    }

    fn facts(&self) -> Value {
        let map = |map: &MapRemains| {
            let fate = match map.fate {
                MapFate::Recovered => "recovered",
                MapFate::Alone => "alone",
                MapFate::Alive => "alive",
                MapFate::Absent => "absent",
            };
            json!({
                "group": map.group.as_ref().map(|group| &group.name),
                "term": map.end.map(|(end, _)| end.term.0),
                "index": map.end.map(|(end, _)| end.index.0),
                "log_time_ns": map.end.map(|(_, time)| time.0),
                "voters": map.voters,
                "may_lack_the_end": map.may_lack_the_end,
                "fate": fate,
            })
        };
        json!({
            "cluster": self.node.cluster,
            "node": self.node.node.as_str(),
            "directory": self.directory,
            "maps": self.maps.iter().map(map).collect::<Vec<_>>(),
            "left_out": LEFT_OUT,
            "shards_without_majority": self.remains.shards_without_majority,
            "shards_without_replica": self.remains.shards_without_replica,
        })
    }
}
