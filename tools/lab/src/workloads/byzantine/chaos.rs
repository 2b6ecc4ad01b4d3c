//! `synod chaos --workload byzantine`: accesses to cells, and what the honest members have seen of the liar.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use clap::Arg;
use parking_lot::Mutex;
use serde_json::{Map, json};
use synod_bft::Lie;
use ureq::http::Method;

use super::host::{CellRequest, LIAR, Sighting, host_group};
use crate::chaos::{Assessment, ChaosEntry, ChaosWorkload, Fault, KeyOperation, Reply};
use crate::client::{Answer, Endpoint, Path, Request, attempt, local_agent};
use crate::workloads::entities::{access_of, found};
use crate::workloads::workload::Workload;

const POLL_INTERVAL: Duration = Duration::from_millis(400);

pub(crate) fn workload() -> Workload {
    let about = "A Byzantine group, on four nodes or more. Its first leader lies as --lie says. \
                 The fault `corrupt` is left out, because a member needs a new key after it";
    let lie = Arg::new("lie").long("lie").value_name("HOW").help("How the first member of `byzantine` lies");
    Workload::new("byzantine").with_chaos(ChaosEntry {
        options: vec![lie.value_parser(Lie::ALL.map(Lie::name)).default_value(Lie::Equivocate.name())],
        nodes_min: Some((4, "fewer cannot tolerate a member that lies")),
        host: host_group,
        ..ChaosEntry::new(about, |options| {
            let lie = options.get_one::<String>("lie").expect("the option has a default").clone();
            Box::new(ByzantineChaos { lie, seen: Mutex::default() })
        })
    })
}

struct ByzantineChaos {
    lie: String,
    seen: Mutex<Sightings>,
}

/// The most that any honest node has reported.
#[derive(Default)]
struct Sightings {
    view: u64,
    checkpoint: u64,
    wrong_replies: u64,
    is_caught: bool,
    violations: BTreeSet<String>,
}

impl ChaosWorkload for ByzantineChaos {
    fn node_settings(&self) -> Vec<String> {
        vec![format!("liar.lie={}", self.lie)]
    }

    fn tolerates(&self, fault: Fault) -> bool {
        fault != Fault::Corrupt
    }

    fn request(&self, key: &str, operation: KeyOperation, idempotency_key: &str) -> Request {
        let body: CellRequest = (key.to_owned(), access_of(operation), idempotency_key.to_owned());
        Request::change(Method::PUT, Path::new("/cells"), serde_json::to_vec(&body).expect("it is JSON"))
    }

    fn interpret(&self, operation: KeyOperation, answer: &Answer) -> Option<Reply> {
        (answer.status == 200).then(|| found(operation, answer))
    }

    /// Injects nothing, because the liar does that. Collects what the others see.
    fn disturb(&self, names: &[String], endpoints: &[Endpoint], stop: &AtomicBool) {
        let (agent, request) = (local_agent(Duration::from_secs(1)), Request::read(Path::new("/cells")));
        while !stop.load(Ordering::Relaxed) {
            thread::sleep(POLL_INTERVAL);
            for (name, endpoint) in names.iter().zip(endpoints).filter(|(name, _)| *name != LIAR) {
                let answer = attempt(&agent, endpoint, &request, &[]).ok();
                if let Some(sighting) = answer.and_then(|answer| serde_json::from_slice(&answer.body).ok()) {
                    self.seen.lock().add(name, sighting);
                }
            }
        }
    }

    fn assess(&self) -> Assessment {
        let (lie, Sightings { view, checkpoint, wrong_replies, is_caught, violations }) =
            (&self.lie, &*self.seen.lock());
        let has_lied = *view > 0 || *wrong_replies > 0 || *is_caught;
        let liar = json!({
            "lie": lie, "view": view, "checkpoint": checkpoint, "wrong_replies": wrong_replies, "is_caught": is_caught,
        });
        Assessment {
            violations: violations.iter().cloned().collect(),
            inconclusive: (!has_lied).then_some("the liar has had no effect"),
            text: format!(
                "{LIAR} lies ({lie}): {view} leaders replaced, {wrong_replies} false replies ignored, {}; last checkpoint {checkpoint}\n",
                if *is_caught { "caught with evidence" } else { "no evidence" }
            ),
            json: Map::from_iter([("liar".to_owned(), liar)]),
        }
    }
}

impl Sightings {
    fn add(&mut self, node: &str, Sighting { status, evidence, wrong_replies }: Sighting) {
        (self.view, self.checkpoint) = (self.view.max(status.view), self.checkpoint.max(status.checkpoint));
        self.wrong_replies = self.wrong_replies.max(wrong_replies);
        self.violations
            .extend(status.diverged.map(|height| format!("{node} has diverged at height {height}")));
        for accusation in evidence {
            if accusation.member.as_deref() == Some(LIAR) {
                self.is_caught = true;
            } else {
                self.violations.insert(format!("evidence blames an honest member: {accusation}"));
            }
        }
    }
}
