//! The workload `map`: the replicated map on real processes.

use clap::{Arg, value_parser};

use super::workload::Workload;
use crate::chaos::{ChaosEntry, ChaosWorkload, KeyOperation, decimal};
use crate::client::{Path, Request};

pub(super) fn workload() -> Workload {
    let reads = Arg::new("reads")
        .long("reads")
        .value_name("READS")
        .help("Consistency of reads. With `stale` the run should fail, which tests the checker")
        .value_parser(value_parser!(Reads))
        .default_value("linearizable");
    let entry = ChaosEntry::new("The replicated map", |arguments| {
        Box::new(MapChaos(*arguments.get_one("reads").expect("the option has a default")))
    });
    Workload::new("map").with_chaos(ChaosEntry { options: vec![reads], ..entry })
}

/// What reads are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Reads {
    /// What was written last.
    Linearizable,
    /// What the node that is asked has applied: a run with these is expected to be judged not linearizable.
    Stale,
}

pub(crate) struct MapChaos(pub(crate) Reads);

impl ChaosWorkload for MapChaos {
    fn request(&self, key: &str, operation: KeyOperation, idempotency_key: &str) -> Request {
        let (path, idempotency_key) = (Path::of_key(key), idempotency_key.to_owned());
        match operation {
            KeyOperation::Read => Request::read(match self.0 {
                Reads::Linearizable => path,
                Reads::Stale => path.with("consistency", "stale"),
            }),
            KeyOperation::Write(value) => Request::put(path, idempotency_key, decimal(value)),
            KeyOperation::CompareAndSet(Some(seen), new) => {
                Request::put(path.with("expect", seen.value), idempotency_key, decimal(new))
            }
            KeyOperation::CompareAndSet(None, new) => {
                Request::put(path.with("expect_absent", true), idempotency_key, decimal(new))
            }
            KeyOperation::Delete => Request::delete(path, idempotency_key),
        }
    }
}
