//! The notes of `synod status` on jobs, histories and outside calls.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// Sentences from the `services` of all nodes.
pub(crate) fn notes_of_nodes(services: Vec<&BTreeMap<String, Value>>) -> Vec<String> {
    let mut all = history_notes(&services);
    if services.iter().any(|it| it.contains_key("trial_copy")) {
        let note = "this is a copy for trying: reminders, jobs, projections and calls of workflows are off";
        all.push(note.to_owned());
    } else {
        all.extend(services.iter().filter_map(|it| it.get("jobs")).flat_map(notes));
        all.extend(call_notes(&services));
    }
    all
}

/// The failures and long waits that the program expects.
fn call_notes(services: &[&BTreeMap<String, Value>]) -> BTreeSet<String> {
    let statuses = services.iter().flat_map(|it| [it.get("workflows"), it.get("limits")]).flatten();
    let notes = statuses.filter_map(|status| status["notes"].as_array()).flatten();
    notes.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// The count shows a rollout in which some hosts keep no history.
fn history_notes(services: &[&BTreeMap<String, Value>]) -> Vec<String> {
    let mut counts = BTreeMap::<String, usize>::new();
    for (kind, history) in services.iter().filter_map(|it| it.get("histories")?.as_object()).flatten() {
        let period =
            history["kept_ms"].as_u64().map_or_else(|| "ever".to_owned(), |ms| format!("{} s", ms / 1_000));
        *counts.entry(format!("the kind {kind} keeps its history for {period}")).or_default() += 1;
    }
    counts.iter().map(|(note, count)| format!("{note}, on {count} of {} nodes", services.len())).collect()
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
    fn a_history_has_one_note_for_all_its_hosts() {
        let status = serde_json::json!({ "account": { "kept_ms": null } });
        let (new, old) = (super::BTreeMap::from([("histories".to_owned(), status)]), super::BTreeMap::new());
        let notes = super::notes_of_nodes(vec![&new, &old, &new]);
        assert_eq!(notes, ["the kind account keeps its history for ever, on 2 of 3 nodes"]);
    }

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
