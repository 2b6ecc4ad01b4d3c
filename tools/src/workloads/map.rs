//! The workload `map`: the replicated map on real processes.

use clap::{Arg, value_parser};

use super::workload::Workload;
use crate::chaos::{ChaosEntry, ChaosWorkload, Question, decimal};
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
    fn request(&self, key: &str, question: Question, idempotency_key: &str) -> Request {
        let (path, mark) = (Path::of_key(key), idempotency_key.to_owned());
        match question {
            Question::Read => Request::read(match self.0 {
                Reads::Linearizable => path,
                Reads::Stale => path.with("consistency", "stale"),
            }),
            Question::Write(value) => Request::put(path, mark, decimal(value)),
            Question::CompareAndSet(Some(seen), new) => {
                Request::put(path.with("expect", seen.value), mark, decimal(new))
            }
            Question::CompareAndSet(None, new) => {
                Request::put(path.with("expect_absent", true), mark, decimal(new))
            }
            Question::Delete => Request::delete(path, mark),
        }
    }
}
