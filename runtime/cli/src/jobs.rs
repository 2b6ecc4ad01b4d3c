//! The notes of `synod status` on jobs.

use std::collections::BTreeMap;

use serde_json::Value;

/// Sentences from the `services` of all nodes.
pub(crate) fn notes_of_nodes(services: Vec<&BTreeMap<String, Value>>) -> Vec<String> {
    if services.iter().any(|it| it.contains_key("trial_copy")) {
        let note = "this is a copy for trying: reminders, jobs, projections and calls of workflows are off";
        return vec![note.to_owned()];
    }
    services.iter().filter_map(|it| it.get("jobs")).flat_map(notes).collect()
}

/// Sentences from the `services.jobs` of a node.
fn notes(status: &Value) -> Vec<String> {
    let mut notes = Vec::new();
    for (name, job) in status.as_object().into_iter().flatten() {
        let (done, total, failed) = (&job["done"], &job["total"], &job["failed"]);
        if job["finished"].as_bool() == Some(true) {
            notes.push(format!(
                "the job {name} has finished, but {failed} of {total} entities failed: see `synod entities show`"
            ));
            continue;
        }
        let delay = job["delay"].as_str().map(|it| format!(". It is delayed: {it}")).unwrap_or_default();
        notes.push(format!("the job {name} is at {done} of about {total} entities, {failed} failed{delay}"));
    }
    notes
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_running_job_has_a_note() {
        let status = serde_json::json!({ "order.jobs/tax": { "done": 3, "total": 9, "failed": 1 } });
        assert_eq!(super::notes(&status), ["the job order.jobs/tax is at 3 of about 9 entities, 1 failed"]);
    }

    #[test]
    fn a_finished_job_names_its_failures() {
        let status = serde_json::json!({ "order.jobs/tax": { "total": 9, "failed": 1, "finished": true } });
        assert!(super::notes(&status)[0].contains("has finished, but 1 of 9 entities failed"));
    }
}
