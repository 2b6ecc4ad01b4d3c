//! `synod chaos --workload registers`: requests to the store `default`, and the check of its versions.

use parking_lot::Mutex;
use serde_json::{Map, json};

use super::versions::Versions;
use crate::chaos::{Assessment, ChaosEntry, ChaosWorkload, KeyOperation, VersionedReply, decimal};
use crate::client::{Path, Request};

pub(super) fn entry() -> ChaosEntry {
    let about = "Registers. The run also fails if a change does not give a key a greater version";
    ChaosEntry { has_alias: true, ..ChaosEntry::new(about, |_| Box::new(RegisterChaos::default())) }
}

#[derive(Default)]
pub(crate) struct RegisterChaos {
    versions: Mutex<Versions>,
}

impl ChaosWorkload for RegisterChaos {
    fn request(&self, key: &str, operation: KeyOperation, _: &str) -> Request {
        let path = Path::of_register("default", key);
        match operation {
            KeyOperation::Read => Request::read(path),
            KeyOperation::Write(value) => Request::write(path, decimal(value)),
            KeyOperation::CompareAndSet(seen, new) => {
                let condition = match seen.and_then(|seen| seen.version) {
                    Some(version) => ("If-Match", format!("\"{version}\"")),
                    None => ("If-None-Match", "*".to_owned()),
                };
                Request { condition: Some(condition), ..Request::write(path, decimal(new)) }
            }
            KeyOperation::Delete => Request::erase(path),
        }
    }

    fn observe(
        &self,
        key: &str,
        operation: KeyOperation,
        perform: &dyn Fn() -> VersionedReply,
    ) -> VersionedReply {
        let before = self.versions.lock().greatest(key);
        let (reply, version) = perform();
        if let Some(version) = version {
            self.versions.lock().note(key, before, operation, &reply, version);
        }
        (reply, version)
    }

    fn assess(&self) -> Assessment {
        let violations = self.versions.lock().faults();
        let json = Map::from_iter([("version_faults".to_owned(), json!(violations))]);
        Assessment { violations, json, ..Assessment::default() }
    }
}
