//! The part of the command `check` that compares a program's state machines with those of a cluster or of a backup.

use std::time::Duration;

use serde_json::Value;
use synod::services::entities::SchemaDifference;
use ureq::Agent;
use ureq::http::StatusCode;

use crate::app::App;
use crate::cli::backup::StoredBackup;
use crate::cli::connection::Connection;
use crate::cli::failure::Failure;
use crate::cli::output::note;
use crate::cli::table::printable;

/// How long each node may take.
const TIMEOUT: Duration = Duration::from_secs(10);
const WAY_OUT: &str = "note: if no data of a state machine's earlier types exists, `DELETE /admin/machines/schemas?name=NAME` lets the cluster forget them";

pub(crate) fn differences_in_cluster(
    app: &App,
    connection: &Connection,
) -> Result<Vec<SchemaDifference>, Failure> {
    let machines = &app.program.machines;
    // Such a program stores nothing, so its check needs no cluster.
    if machines.is_empty() && app.program.kinds.is_none() {
        return Ok(Vec::new());
    }
    let Some(stored) = stored_schemas(connection)? else {
        if !machines.is_empty() {
            note("note: the node runs an earlier release, so no state machine is compared");
        }
        return Ok(Vec::new());
    };
    let found = machines.schema_differences(&stored);
    let found = found.ok_or_else(|| Failure::new("the cluster's schemas cannot be read"))?;
    if found.iter().any(SchemaDifference::is_breaking) {
        note(WAY_OUT);
    }
    Ok(found)
}

/// `None` if the verified backup has nothing to compare.
pub(crate) fn differences_in_backup(
    app: &App,
    stored: &StoredBackup<'_>,
) -> Result<Option<Vec<SchemaDifference>>, Failure> {
    let (mut backup, bar) = stored.open("checking")?;
    let found = app.program.machines.try_backup((&mut backup, stored.place.as_path()));
    bar.finish_and_clear();
    found.map_err(|error| Failure::at(&stored.place, "read it", error))
}

/// The text of all schemas, from the first node that gives them. `None` if those that answer run an earlier release.
fn stored_schemas(connection: &Connection) -> Result<Option<String>, Failure> {
    let agent = connection.agent_with_timeout(connection.timeout.unwrap_or(TIMEOUT))?;
    let (mut errors, mut has_earlier_release) = (Vec::new(), false);
    for endpoint in &connection.addr.0 {
        match ask(&agent, &endpoint.url("/admin/machines/schemas")) {
            Ok(Some(text)) => return Ok(Some(text)),
            Ok(None) => has_earlier_release = true,
            Err(error) => errors.push(format!("{endpoint}: {}", printable(&error))),
        }
    }
    if has_earlier_release {
        return Ok(None);
    }
    Err(Failure::new(format!("no node gave the schemas of the state machines: {}", errors.join("; "))))
}

fn ask(agent: &Agent, url: &str) -> Result<Option<String>, String> {
    let mut answer = agent.get(url).call().map_err(|error| error.to_string())?;
    if answer.status() == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    let body = answer.body_mut().read_to_string().map_err(|error| error.to_string())?;
    let body: Value = serde_json::from_str(&body).unwrap_or_default();
    let Some(machines) = body["machines"].as_object() else {
        let error = body["error"].as_str().unwrap_or("no schemas");
        return Err(format!("status {}: {error}", answer.status().as_u16()));
    };
    let schemas = machines.values().filter_map(|machine| machine["schemas"].as_array()).flatten();
    Ok(Some(schemas.filter_map(Value::as_str).collect()))
}
