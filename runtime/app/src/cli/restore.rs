//! `synod restore`: the directories of a new cluster, made of a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::{ProgressBar, ProgressBarIter};
use synod::node::{KV, NodeConfig};
use synod::storage::{BackupHeader, BackupReader};

use crate::cli::backup::{bar, described, left_out, reading};
use crate::cli::failure::Failure;
use crate::cli::output::{Form, print, print_json};

/// A backup of up to this size is verified in an instant.
const SMALL_BYTES: u64 = 16 << 20;

/// Creates the data directories of a new cluster from a backup.
///
/// The directories must be absent or empty. Give the configuration files of all members, and start the nodes after the command
/// has ended.
///
/// The backup includes leases and the answers to recent requests. If a client retries a write that the backup contains, it does
/// not take effect again.
#[derive(Args, Debug)]
#[command(
    after_help = "Example:\n  synod restore shop.backup --config node-1.toml --config node-2.toml --config node-3.toml"
)]
pub struct RestoreCommand {
    /// Backup file.
    file: PathBuf,
    /// Configuration file of a node. Repeat this option for each member.
    #[arg(long, value_name = "FILE", required = true)]
    config: Vec<PathBuf>,
    /// Create the directories of the given nodes only. Create the others from the same backup on their machines, before you
    /// start any node.
    #[arg(long)]
    partly: bool,
    #[arg(skip)]
    sections: Vec<&'static str>,
}

impl RestoreCommand {
    /// Accepts the sections of these features in a node's file.
    #[must_use]
    pub fn skipping(self, sections: Vec<&'static str>) -> Self {
        Self { sections, ..self }
    }

    /// Does it.
    ///
    /// # Errors
    /// One sentence on what is wrong with the backup, a node file or a directory; every directory is as it was then, or whole.
    pub fn run(self, form: Form) -> Result<(), Failure> {
        let nodes = self.nodes()?;
        if let Some(fault) = nodes.iter().find_map(|node| node.has_room_for_restore().err()) {
            // What is wrong with the backup is told first where it takes no time to find out.
            if fs::metadata(&self.file).is_ok_and(|file| file.len() <= SMALL_BYTES) {
                verified(&self.file)?;
            }
            return Err(Failure::new(fault.to_string()));
        }
        let header = verified(&self.file)?;
        // That of a group is a map as well, and becomes the first one here.
        if header.service.split('/').next() != Some(KV) {
            let file = self.file.display();
            return Err(Failure::new(format!(
                "{file}: it holds the service {:?}, and nodes of the command line serve maps only",
                header.service
            )));
        }
        let runtime = actix_rt::System::new();
        let mut restored = Vec::new();
        for node in &nodes {
            let Opened { backup, bar } = Opened::new(&self.file, "restoring")?;
            let made = runtime.block_on(node.restore(KV, backup));
            bar.finish_and_clear();
            restored.push(made.map_err(|fault| Failure::new(fault.to_string()))?);
        }
        for directory in restored {
            directory.keep().map_err(|fault| Failure::new(fault.to_string()))?;
        }
        tell(form, &header, &nodes)
    }

    /// The nodes, which are members of one cluster.
    fn nodes(&self) -> Result<Vec<NodeConfig>, Failure> {
        let mut nodes: Vec<NodeConfig> = Vec::new();
        let mut told: BTreeMap<String, &Path> = BTreeMap::new();
        for path in &self.config {
            let wrong = |what: String| Failure::new(format!("{}: {what}", path.display()));
            let node = NodeConfig::from_file_skipping(&self.sections, path, &[]).map_err(Failure::of)?;
            // Such a node would be restored as the only voter of a cluster of its own.
            if !node.join.is_empty() && node.founders.voters.is_empty() {
                let rule = "it has join and no members.voters: name the voters of the new cluster";
                return Err(wrong(rule.to_owned()));
            }
            if let Some(before) = told.insert(node.node.to_string(), path) {
                return Err(wrong(format!("{} is the node {}, too", before.display(), node.node)));
            }
            if let Some(first) = nodes.first() {
                if first.cluster != node.cluster {
                    return Err(wrong(format!("its cluster is {:?}, not {:?}", node.cluster, first.cluster)));
                }
                if members(first) != members(&node) {
                    let (first, own) = (members(first).join(", "), members(&node).join(", "));
                    return Err(wrong(format!("its members are {own}, and those of the first node {first}")));
                }
            }
            nodes.push(node);
        }
        let here: BTreeSet<String> = told.into_keys().collect();
        let first = nodes.first().ok_or_else(|| Failure::new("--config: no node is given"))?;
        let missing: Vec<String> = members(first).into_iter().filter(|name| !here.contains(name)).collect();
        if missing.is_empty() || self.partly {
            return Ok(nodes);
        }
        Err(Failure::new(format!(
            "--config: the members {} are missing; give their files too, or --partly if they are restored on other machines",
            missing.join(", ")
        )))
    }
}

/// Those who will be the members: the founding voters, or everybody where none are named.
fn members(node: &NodeConfig) -> Vec<String> {
    let names: BTreeSet<String> = match &*node.founders.voters {
        [] => node.peers.keys().chain([&node.node]).map(ToString::to_string).collect(),
        voters => voters.iter().map(ToString::to_string).collect(),
    };
    names.into_iter().collect()
}

fn verified(file: &Path) -> Result<BackupHeader, Failure> {
    let Opened { backup, bar } = Opened::new(file, "verifying")?;
    let header = backup.verify();
    bar.finish_and_clear();
    header.map_err(|fault| Failure::new(fault.to_string()))
}

/// A backup that is being read, and the bar that shows how far it is.
struct Opened {
    backup: BackupReader<ProgressBarIter<BufReader<File>>>,
    bar: ProgressBar,
}

impl Opened {
    fn new(file: &Path, verb: &'static str) -> Result<Self, Failure> {
        let unread = |error| Failure::at(file, "read it", error);
        let opened = File::open(file).map_err(unread)?;
        let bar = bar(Some(opened.metadata().map_err(unread)?.len()), verb);
        let backup = BackupReader::open(reading(BufReader::new(opened), &bar), file);
        Ok(Self { backup: backup.map_err(|fault| Failure::new(fault.to_string()))?, bar })
    }
}

fn tell(form: Form, header: &BackupHeader, nodes: &[NodeConfig]) -> Result<(), Failure> {
    let name = |node: &NodeConfig| node.node.to_string();
    let names: Vec<String> = nodes.iter().map(name).collect();
    match form {
        Form::People => {
            let mut text = format!("{} is restored:\n", described(header));
            for node in nodes {
                text.push_str(&format!("  {}  {}\n", node.node, node.directory.display()));
            }
            text.push_str(&format!(
                "Not restored: {}.\nThe new cluster begins without them, and versions of registers begin at 1 again.\n",
                left_out(header).join(", ")
            ));
            print(text)
        }
        Form::Programs => print_json(&serde_json::json!({
            "service": header.service, "index": header.index.0, "from": header.cluster, "nodes": names,
            "left_out": left_out(header),
        })),
    }
}
