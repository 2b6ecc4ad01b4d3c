//! `synod chaos --workload registers`: requests to the store `default`, and the check of its versions.

use parking_lot::Mutex;
use serde_json::{Map, json};

use super::versions::Versions;
use crate::chaos::{Assessment, ChaosEntry, ChaosWorkload, Question, Response, decimal};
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
    fn request(&self, key: &str, question: Question, _: &str) -> Request {
        let path = Path::of_register("default", key);
        match question {
            Question::Read => Request::read(path),
            Question::Write(value) => Request::write(path, decimal(value)),
            Question::CompareAndSet(seen, new) => {
                let condition = match seen.and_then(|seen| seen.version) {
                    Some(version) => ("If-Match", format!("\"{version}\"")),
                    None => ("If-None-Match", "*".to_owned()),
                };
                Request { condition: Some(condition), ..Request::write(path, decimal(new)) }
            }
            Question::Delete => Request::erase(path),
        }
    }

    fn observe(&self, key: &str, question: Question, perform: &dyn Fn() -> Response) -> Response {
        let before = self.versions.lock().greatest(key);
        let (told, version) = perform();
        if let Some(version) = version {
            self.versions.lock().note(key, before, question, &told, version);
        }
        (told, version)
    }

    fn assess(&self) -> Assessment {
        let violations = self.versions.lock().faults();
        let json = Map::from_iter([("version_faults".to_owned(), json!(violations))]);
        Assessment { violations, json, ..Assessment::default() }
    }
}
