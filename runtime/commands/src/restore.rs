//! `synod restore`: the directories of a new cluster, made of a backup.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use serde_json::json;
use synod::internal::ProgramMachines;
use synod::internal::cluster::node::KV;
use synod::node::{NodeConfig, RestoreOptions, StoppedNode, TlsFiles};
use synod::protocols::vec_map::VecMap;

use crate::backup::{
    BackupLocation, Description, PointReader, RestoreTime, STANDARD_STREAM, StoredBackup, described,
    left_out, newest_point, parts_table, utc, warn_of_gaps,
};
use crate::failure::Failure;
use crate::output::{Form, print, print_json, warn};
use crate::table::printable;

/// The name by which `--skip` accepts that a backup lacks the messages of queues.
const QUEUES: &str = "queues";

/// A backup of up to this size is verified in an instant.
const SMALL_BYTES: u64 = 16 << 20;

/// Creates the data directories of a new cluster from a backup.
///
/// The directories must be absent or empty. Give the configuration files of all voters, and of the nodes that join and found
/// entities or services. Start the nodes after the command has ended. If it fails, they refuse to start until you repeat it.
///
/// The backup includes leases and the answers to recent requests. If a client retries a write that the backup contains, it does
/// not take effect again.
#[derive(Args, Debug, Default)]
#[command(
    after_help = "Example:\n  synod restore shop.backup --config node-1.toml --config node-2.toml --config node-3.toml"
)]
#[command(group = ArgGroup::new("point").args(["newest", "at"]))]
pub struct RestoreCommand {
    /// Backup file, or `s3://BUCKET/NAME`, which is downloaded to TMPDIR first.
    file: PathBuf,
    /// Take the newest complete backup in FILE, which is a directory or `s3://BUCKET/PREFIX`, or the latest point of a
    /// continuous backup there. Stop the old cluster first, so that all machines find the same one.
    #[arg(long)]
    newest: bool,
    /// Take the last point up to this time of the continuous backup in FILE. TIME is `latest`, a time with its zone, or an age
    /// such as '10m ago'. Stop the old cluster first.
    #[arg(long, value_name = "TIME", value_parser = RestoreTime::parse, conflicts_with = "newest")]
    at: Option<RestoreTime>,
    /// With --newest or --at, restore the cluster with this identity, if several clusters have saved to FILE. The refusal
    /// names them. Give the same on all machines.
    #[arg(long, value_name = "ID", requires = "point")]
    identity: Option<String>,
    /// Configuration file of a node. Repeat this option for each member.
    #[arg(long, value_name = "FILE", required = true)]
    config: Vec<PathBuf>,
    /// Create the directories of the given nodes only. Create the others from the same backup on their machines, before you
    /// start any node.
    #[arg(long)]
    partly: bool,
    /// Log indexes, fencing tokens and versions go on above this number, and above those in the backup. Give the same on all
    /// machines.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=RestoreOptions::FLOOR_MAX))]
    floor: u64,
    /// Leave this part out, as `backup --check` names it. `queues` accepts the loss of their messages. Repeat this option for each part, and give the same on all machines.
    #[arg(long, value_name = "PART")]
    skip: Vec<String>,
    /// Divide the pool `default`, or POOL, into N shards: a multiple of its number in the backup. Repeat this option
    /// for each pool, and give the same on all machines.
    #[arg(long, value_name = "[POOL=]N", value_parser = pool_and_shards)]
    shards: Vec<(String, u32)>,
    /// Confirm that `synod writes open` has not run since this backup. A division needs it if no old directory lies beside a new one.
    #[arg(long, requires = "shards", conflicts_with_all = ["newest", "at"])]
    stayed_closed: bool,
    /// Restore a backup that is incomplete, partly older or in doubt, that lacks messages of queues, or that is of a copy for
    /// trying. Or restore one map of a cluster that had other data. Or divide a backup that was taken without
    /// `synod writes close`, and lose later writes.
    #[arg(long)]
    accept_loss: bool,
    #[arg(skip)]
    sections: Vec<&'static str>,
}

impl RestoreCommand {
    /// Restores all of a backup for a copy whose nodes have these files.
    pub fn of(file: &Path, config: Vec<PathBuf>) -> Self {
        Self { file: file.to_owned(), config, accept_loss: true, ..Self::default() }
    }

    /// Accepts the sections of these features in a node's file.
    #[must_use]
    pub fn skipping(self, sections: Vec<&'static str>) -> Self {
        Self { sections, ..self }
    }

    /// Does it.
    ///
    /// # Errors
    /// One sentence on what is wrong with the backup, a node file or a directory; a directory that had no data is then whole,
    /// or marked as unfinished.
    pub fn run(self, form: Form) -> Result<(), Failure> {
        self.run_with_machines(&[], form)
    }

    /// As [`run`](Self::run), in a program whose services declare these state machines.
    pub fn run_with_machines(self, machines: &[&ProgramMachines], form: Form) -> Result<(), Failure> {
        self.mark_directories();
        let is_pipe = fs::metadata(&self.file).is_ok_and(|file| file.file_type().is_fifo());
        if is_pipe || (self.file == Path::new(STANDARD_STREAM) && !self.file.exists()) {
            let rule = "a restore verifies the whole backup before it writes, so save it to a file first";
            return Err(Failure::new(format!("{}: {rule}", self.file.display())));
        }
        let stored = self.choose(machines)?;
        let (file, nodes) = (stored.place.as_path(), self.nodes(Some(&stored))?);
        if let Some(fault) = nodes.iter().find_map(|node| node.begin_restore().err()) {
            // What is wrong with the backup is told first where it takes no time to find out.
            if fs::metadata(file).is_ok_and(|file| file.len() <= SMALL_BYTES) {
                stored.verify()?;
            }
            return Err(Failure::new(fault.to_string()));
        }
        let (description, _) = stored.verify()?;
        let options = self.options(file, &description)?;
        let runtime = actix_rt::System::new();
        let mut restored = Vec::new();
        for node in &nodes {
            let (mut backup, bar) = stored.open("restoring")?;
            let made = runtime.block_on(node.restore_cluster(&mut backup, file, &options));
            bar.finish_and_clear();
            restored.push(made.map_err(|fault| Failure::new(fault.to_string()))?);
        }
        let rings = restored.iter().map(|it| it.ring_stores().to_vec()).find(|it| !it.is_empty());
        for directory in restored {
            directory.keep().map_err(|fault| Failure::new(fault.to_string()))?;
        }
        tell(form, file, &description, &options, &nodes)?;
        warn_of_gaps(&description);
        warn_of_small_rings(&rings.unwrap_or_default(), &nodes);
        Ok(())
    }

    /// Keeps the nodes from starting empty, whichever later step fails.
    fn mark_directories(&self) {
        for path in &self.config {
            if let Ok(node) = NodeConfig::from_file_skipping(&self.sections, path, &[]) {
                // The later steps report the faults of files and directories, in the order that helps most.
                let _ = node.begin_restore();
            }
        }
    }

    /// The named backup, or that which --newest or --at finds.
    fn choose<'a>(&'a self, machines: &'a [&'a ProgramMachines]) -> Result<StoredBackup<'a>, Failure> {
        let config = self.config.first().map(PathBuf::as_path);
        if !self.newest && self.at.is_none() {
            return Ok(StoredBackup::new(&self.file, config));
        }
        if self.partly && matches!(self.at, Some(RestoreTime::Relative(_))) {
            return Err(Failure::new(
                "--at: an age gives another point on each machine: with --partly, write the time itself",
            ));
        }
        let location = BackupLocation::of_command(&self.file, config)?;
        // A fold takes long, so mistakes in the files and directories are told first.
        let nodes = self.nodes(None)?;
        nodes.iter().try_for_each(NodeConfig::begin_restore).map_err(Failure::of)?;
        let points = PointReader {
            location,
            config,
            cluster: nodes.first().map(|node| node.cluster.clone()),
            identity: self.identity.as_deref(),
            machines,
            skip: &self.skip,
            accepts_loss: self.accept_loss,
        };
        match self.at {
            Some(at) => Ok(points.fold(at.time_ms())?.0),
            None => newest_point(&points),
        }
    }

    /// The options, if they fit this backup.
    fn options(&self, file: &Path, description: &Description) -> Result<RestoreOptions, Failure> {
        let file = file.display();
        let optional: Vec<&str> = match description {
            // That of a group is a map as well, and becomes the first one here.
            Description::Map(header) if header.service.split('/').next() != Some(KV) => {
                return Err(Failure::new(format!(
                    "{file}: it holds the service {:?}, and nodes of the command line serve maps only",
                    header.service
                )));
            }
            Description::Map(_) => Vec::new(),
            // The first part is the first map, which every cluster needs.
            Description::Cluster(_, contents) => contents.parts.iter().skip(1).map(|it| &*it.name).collect(),
        };
        let mut skip = self.skip.clone();
        if let Description::Cluster(_, contents) = description {
            skip.retain(|name| name != QUEUES && !contents.left_out.contains(name));
        }
        if let Some(unknown) = skip.iter().find(|name| !optional.contains(&name.as_str())) {
            let known = match &*optional {
                [] => "it holds one map only".to_owned(),
                parts => format!("the parts to skip are {}", parts.join(", ")),
            };
            return Err(Failure::new(format!("{file}: cannot skip {unknown:?}: {known}")));
        }
        let mut options = RestoreOptions::default();
        (options.floor, options.skip) = (self.floor, skip.iter().cloned().collect());
        (options.accepts_loss, options.stayed_closed) = (self.accept_loss, self.stayed_closed);
        for (pool, shards) in &self.shards {
            if options.shards.insert(pool.clone(), *shards).is_some() {
                return Err(Failure::new(format!("--shards: the pool {pool:?} is given twice")));
            }
        }
        let fits = match description {
            Description::Map(_) => options.restored_parts(&[]),
            Description::Cluster(_, contents) => {
                options.check_loss(contents).and_then(|()| options.restored_parts(&contents.parts))
            }
        };
        fits.map_err(|reason| Failure::new(format!("{file}: {reason}")))?;
        self.check_complete(description).map_err(|reason| Failure::new(format!("{file}: {reason}")))?;
        if io::stderr().is_terminal() {
            options.progress = Some(show_division);
        }
        Ok(options)
    }

    /// Refuses a backup that lacks more than the operator has named.
    fn check_complete(&self, description: &Description) -> Result<(), String> {
        if self.accept_loss {
            return Ok(());
        }
        if let Some(defects) = description.defects(&self.skip) {
            return Err(format!("{defects}: give --skip for the parts that it may lack, or --accept-loss"));
        }
        match description {
            _ if self.skip.iter().any(|name| name == QUEUES) => Ok(()),
            Description::Cluster(_, contents) if !contents.queues.is_empty() => {
                let queues = printable(&contents.queues.join(", "));
                Err(format!("it lacks the unconfirmed messages of {queues}: give --skip {QUEUES}"))
            }
            Description::Cluster(..) | Description::Map(_) => Ok(()),
        }
    }

    /// The nodes, which are members of one cluster. Without `stored`, the backup is one of a whole cluster.
    fn nodes(&self, stored: Option<&StoredBackup<'_>>) -> Result<Vec<NodeConfig>, Failure> {
        let mut nodes: Vec<NodeConfig> = Vec::new();
        let mut told: VecMap<String, &Path> = VecMap::new();
        for path in &self.config {
            let wrong = |what: String| Failure::new(format!("{}: {what}", path.display()));
            let node = NodeConfig::from_file_skipping(&self.sections, path, &[]).map_err(Failure::of)?;
            // A backup of one map has nothing for such a node.
            if joins(&node) && !stored.map_or(Ok(true), StoredBackup::is_of_cluster)? {
                let rule = "it has join and no members.voters: name the voters of the new cluster";
                return Err(wrong(rule.to_owned()));
            }
            if let Some(before) = told.insert(node.node.to_string(), path) {
                return Err(wrong(format!("{} is the node {}, too", before.display(), node.node)));
            }
            if let Some(first) = nodes.first().filter(|first| first.cluster != node.cluster) {
                return Err(wrong(format!("its cluster is {:?}, not {:?}", node.cluster, first.cluster)));
            }
            if let Some(first) = nodes.iter().find(|first| !joins(first))
                && !joins(&node)
                && members(first) != members(&node)
            {
                let (first, own) = (members(first).join(", "), members(&node).join(", "));
                return Err(wrong(format!("its members are {own}, and those of the first node {first}")));
            }
            // The certificate may be issued later, so only one of another node is a mistake.
            if let Some(other) = node.tls.read().ok().filter(|it| *it.name() != node.node) {
                return Err(wrong(format!(
                    "its node is {}, but its certificate is for {}",
                    node.node,
                    other.name()
                )));
            }
            nodes.push(node);
        }
        if self.partly {
            return Ok(nodes);
        }
        let no_voter = "--config: all these nodes join; give the files of the voters too, or --partly if they are restored on other machines";
        let first = nodes.iter().find(|node| !joins(node)).ok_or_else(|| Failure::new(no_voter))?;
        let missing: Vec<String> =
            members(first).into_iter().filter(|name| !told.contains_key(name)).collect();
        if missing.is_empty() {
            return Ok(nodes);
        }
        Err(Failure::new(format!(
            "--config: the members {} are missing; give their files too, or --partly if they are restored on other machines",
            missing.join(", ")
        )))
    }
}

fn pool_and_shards(text: &str) -> Result<(String, u32), &'static str> {
    let (pool, shards) = text.split_once('=').unwrap_or(("default", text));
    Ok((pool.to_owned(), shards.parse().map_err(|_| "write a number such as 12, or orders=12")?))
}

/// Takes the line of the bar, which is full by then.
fn show_division(percent: u64) {
    let _ = write!(io::stderr(), "\r\x1b[Kdividing shards {percent} %");
}

/// Whether the node's file names no founders, so that it finds its cluster through `join`.
fn joins(node: &NodeConfig) -> bool {
    !node.join.is_empty() && node.founders.voters.is_empty()
}

/// Those who will be the members: the founding voters, or everybody where none are named.
fn members(node: &NodeConfig) -> Vec<String> {
    let names: BTreeSet<String> = match &*node.founders.voters {
        [] => node.peers.keys().chain([&node.node]).map(ToString::to_string).collect(),
        voters => voters.iter().map(ToString::to_string).collect(),
    };
    names.into_iter().collect()
}

/// Names each store with more replicas than the files name nodes.
fn warn_of_small_rings(rings: &[(String, usize)], nodes: &[NodeConfig]) {
    let names = nodes.iter().flat_map(|node| members(node).into_iter().chain([node.node.to_string()]));
    let count = names.collect::<BTreeSet<_>>().len();
    for (store, n) in rings.iter().filter(|(_, n)| *n > count) {
        warn(&format!(
            "the store {store} needs {n} nodes for its replicas, and these files name {count}: it may serve no request until more nodes join"
        ));
    }
}

fn tell(
    form: Form,
    file: &Path,
    description: &Description,
    options: &RestoreOptions,
    nodes: &[NodeConfig],
) -> Result<(), Failure> {
    let names: Vec<String> = nodes.iter().map(|node| node.node.to_string()).collect();
    let places: Vec<String> =
        nodes.iter().map(|it| format!("  {}  {}\n", it.node, it.directory.display())).collect();
    let (mut text, absent, mut object) = match description {
        Description::Map(header) => (
            format!("{} is restored:\n{}", described(header), places.concat()),
            left_out(header),
            json!({ "service": header.service, "index": header.index.0, "from": header.cluster }),
        ),
        Description::Cluster(header, contents) => {
            let parts = options.restored_parts(&contents.parts).map_err(Failure::new)?;
            let (cluster, time) = (&header.cluster, utc(header.taken_ms / 1000));
            (
                format!(
                    "the cluster {cluster} of {time} is restored:\n{}\n{}",
                    places.concat(),
                    parts_table(&parts)
                ),
                contents.left_out.iter().chain(&options.skip).map(String::as_str).collect(),
                json!({ "from": cluster, "taken_ms": header.taken_ms, "parts": parts, "silent": contents.silent }),
            )
        }
    };
    if !absent.is_empty() {
        text.push_str(&format!(
            "Not restored: {}.\nThe new cluster begins without them.\n",
            absent.join(", ")
        ));
    }
    for (pool, shards) in &options.shards {
        text.push_str(&format!("The pool {pool} has {shards} shards. Its projections begin again.\n"));
    }
    text.push_str("Log indexes, fencing tokens and versions of registers go on above the old ones.\n");
    if matches!(description, Description::Cluster(..)) && !absent.is_empty() {
        text.push_str("Those of the parts that are not restored may begin anew.\n");
    }
    (object["nodes"], object["left_out"], object["floor"]) =
        (json!(names), json!(absent), json!(options.floor));
    object["file"] = json!(file.display().to_string());
    match form {
        Form::People => print(text),
        Form::Programs => print_json(&object),
    }
}
