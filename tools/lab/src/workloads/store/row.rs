//! Both parts of the workload, as a row of the table.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Arg, value_parser};
use synod_store::{Conflicts, Level, StoreDefinition};

use super::simulation::{ConflictsName, StoreSimulation};
use crate::chaos::{ChaosEntry, ChaosWorkload, KeyOperation, decimal};
use crate::client::{Path, Request};
use crate::sim::SimEntry;
use crate::workloads::workload::Workload;

pub(crate) fn workload() -> Workload {
    let levels =
        PossibleValuesParser::new(Level::ALL.map(Level::as_str)).try_map(|name| name.parse::<Level>());
    let level =
        Arg::new("level").long("level").value_name("LEVEL").value_parser(levels).default_value("quorum");
    let conflicts = Arg::new("conflicts")
        .long("conflicts")
        .value_name("CONFLICTS")
        .help("What the store does with concurrent writes. Clients delete keys only with `siblings`")
        .value_parser(value_parser!(ConflictsName))
        .default_value("last-writer-wins");
    let entry = ChaosEntry::new("A store of `--level`, judged by the checker of that level", |arguments| {
        let level = *arguments.get_one("level").expect("the option has a default");
        let conflicts = match arguments.get_one("conflicts") {
            Some(ConflictsName::LastWriterWins) if level != Level::Strong => Conflicts::LastWriterWins,
            _ => Conflicts::Siblings,
        };
        Box::new(StoreChaos(StoreDefinition::new(level).conflicts(conflicts)))
    });
    let options = vec![level.help("The level of the store"), conflicts];
    let nodes_min = Some((3, "a key has three replicas"));
    Workload::new("store").with_sim(SimEntry::of::<StoreSimulation>("0..200")).with_chaos(ChaosEntry {
        options,
        nodes_min,
        ..entry
    })
}

struct StoreChaos(StoreDefinition);

impl ChaosWorkload for StoreChaos {
    /// The session adds its context.
    fn request(&self, key: &str, operation: KeyOperation, _: &str) -> Request {
        let path = Path::below_stores("chaos", Some(key));
        match operation {
            KeyOperation::Read => Request::read(path.with("format", "json")),
            KeyOperation::Write(value) | KeyOperation::CompareAndSet(_, value) => {
                Request::write(path, decimal(value))
            }
            KeyOperation::Delete => Request::erase(path),
        }
    }

    fn store(&self) -> Option<StoreDefinition> {
        Some(self.0)
    }
}
