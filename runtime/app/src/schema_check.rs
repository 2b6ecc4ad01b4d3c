//! Compares a program's stored types with those of a cluster or of a file, before a deploy.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use synod::services::entities::SchemaDifference;
use ureq::Agent;
use ureq::http::Request;

use crate::app::App;
use crate::cli::connection::Connection;
use crate::cli::failure::Failure;
use crate::cli::output::{Form, note, print, print_json};
use crate::cli::table::printable;
use crate::machine_check::differences_in_cluster;

/// How long each node may take.
const TIMEOUT: Duration = Duration::from_secs(10);

impl App {
    /// For a test: compares the stored types with the schema in a file. It creates the file, and updates it after a compatible change.
    ///
    /// # Panics
    /// If the program would refuse or misread data of that schema, or the file cannot be read or written.
    #[track_caller]
    pub fn assert_schema(&self, file: impl AsRef<Path>) {
        self.program.kinds.clone().unwrap_or_default().assert_schema(&file);
        if let Err(error) = self.program.machines.compare_with_file(file.as_ref()) {
            panic!("{}: {error}", file.as_ref().display());
        }
    }
}

/// The command `check`.
pub(crate) fn check_cluster(app: &App, connection: &Connection, form: Form) -> Result<(), Failure> {
    let mut differences = match &app.program.kinds {
        Some(kinds) => {
            let stored =
                stored_schemas(connection, app.program.pool.as_ref().map_or("default", |it| it.name))?;
            kinds
                .schema_differences(&stored)
                .ok_or_else(|| Failure::new("the cluster's schemas cannot be read"))?
        }
        None => Vec::new(),
    };
    differences.extend(differences_in_cluster(app, connection)?);
    match form {
        Form::People => print_differences(&differences)?,
        Form::Programs => {
            let all: Value = differences.iter().map(|it| it.to_json()).collect();
            print_json(&json!({ "differences": all }))?;
        }
    }
    refuse_breaking(&differences)
}

pub(crate) fn print_differences(differences: &[SchemaDifference]) -> Result<(), Failure> {
    if differences.is_empty() {
        return print("No stored type differs.\n");
    }
    differences.iter().try_for_each(|it| print(printable(&it.to_string()) + "\n"))
}

pub(crate) fn refuse_breaking(differences: &[SchemaDifference]) -> Result<(), Failure> {
    let Some(first) = differences.iter().find(|it| it.is_breaking()).map(SchemaDifference::to_json) else {
        return Ok(());
    };
    let kind = first["path"].as_str().and_then(|path| path.split('/').next()).unwrap_or_default();
    let mut text =
        "this program would refuse or misread stored data: change it as those lines say".to_owned();
    // Only the name of a state machine has a space, and its lines say how to forget it.
    if !kind.contains(' ') {
        text += &format!(
            ". If no such data exists, as after a deploy that was rolled back unused, send \
             `DELETE /admin/entities/schemas?kind={}`, and restart one node, so that the cluster stores its schema again",
            printable(kind)
        );
    }
    Err(Failure::new(text))
}

/// The text of all schemas of a pool and of their facts, from the first node that gives them.
fn stored_schemas(connection: &Connection, pool: &str) -> Result<String, Failure> {
    let (agent, mut errors) =
        (connection.agent_with_timeout(connection.timeout.unwrap_or(TIMEOUT))?, Vec::new());
    for endpoint in &connection.addr.0 {
        match ask(&agent, endpoint.url(&format!("/admin/entities/schemas?pool={pool}"))) {
            Ok(text) => return Ok(text),
            Err(error) => errors.push(format!("{endpoint}: {}", printable(&error))),
        }
    }
    Err(Failure::new(format!("no node gave the schemas: {}", errors.join("; "))))
}

fn ask(agent: &Agent, url: String) -> Result<String, String> {
    let request = Request::get(url).body(()).map_err(|error| error.to_string())?;
    let mut answer = agent.run(request).map_err(|error| error.to_string())?;
    let body = answer.body_mut().read_to_string().map_err(|error| error.to_string())?;
    let body: Value = serde_json::from_str(&body).unwrap_or_default();
    let Some(kinds) = body["kinds"].as_object() else {
        let (status, error) = (answer.status().as_u16(), body["error"].as_str().unwrap_or("no schemas"));
        let hint = if status == 404 { " (an earlier release keeps no schemas)" } else { "" };
        return Err(format!("status {status}: {error}{hint}"));
    };
    if kinds.is_empty() {
        note("note: the pool has no schemas yet, so nothing is compared");
    }
    Ok(kinds
        .values()
        .flat_map(|kind| [&kind["schemas"], &kind["facts"]])
        .filter_map(Value::as_array)
        .flatten()
        .filter_map(Value::as_str)
        .collect())
}
