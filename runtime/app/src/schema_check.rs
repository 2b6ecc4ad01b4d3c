//! Compares a program's stored types with those of a cluster or of a file, before a deploy.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use synod::internal::wire::schema_changes::difference::SchemaDifference;
use synod_commands::connection::Connection;
use synod_commands::failure::Failure;
use synod_commands::output::{Form, note, print, print_json};
use synod_commands::table::printable;
use ureq::Agent;
use ureq::http::Request;

use crate::app::App;

/// How long each node may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Whose schemas a node is asked for.
#[derive(Clone, Copy)]
enum SchemaOwner<'a> {
    Pool(&'a str),
    Machines,
}

impl App {
    /// Says that these changes of stored data are meant, such as a corrected `apply`. Calls add up.
    ///
    /// A node does not start with a change that may alter stored data, and `check` and [`assert_schema`](App::assert_schema) fail. Each
    /// prints the entry to write here. An entry names one change, so it does not hide the next one. Delete it after the deploy.
    pub fn accept_changes(mut self, entries: &[&'static str]) -> Self {
        self.program.accepted.extend(entries);
        self.program.kinds = self.program.kinds.take().map(|kinds| kinds.accept_changes(entries));
        self.program.machines.accept_changes(entries);
        self
    }

    /// For a test: compares the stored types with the schema in a file. It creates the file, and updates it after a compatible change.
    ///
    /// # Panics
    /// If the program would refuse, alter or misread data of that schema, or the file cannot be read or written.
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
    let (program, mut differences) = (&app.program, Vec::new());
    let unreadable = || Failure::new("the cluster's schemas cannot be read");
    if let Some(kinds) = &program.kinds {
        let pool = SchemaOwner::Pool(program.pool.as_ref().map_or("default", |it| it.name));
        differences = kinds.schema_differences(&stored_schemas(connection, pool)?).ok_or_else(unreadable)?;
    }
    // A program with neither stores nothing, so its check needs no cluster.
    if program.kinds.is_some() || !program.machines.is_empty() {
        let stored = stored_schemas(connection, SchemaOwner::Machines)?;
        differences.extend(program.machines.schema_differences(&stored).ok_or_else(unreadable)?);
    }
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
    let Some(first) = differences.iter().find(|it| it.is_breaking()) else { return Ok(()) };
    if first.needs_strict() {
        return Err(Failure::new(
            "this program would not start: check each kind as its line says, and then write `strict`",
        ));
    }
    if first.needs_acceptance() {
        return Err(Failure::new(
            "this program may alter stored data, and would not start: undo each such change, or accept it as its line says",
        ));
    }
    let first = first.to_json();
    let owner = printable(first["path"].as_str().and_then(|path| path.split('/').next()).unwrap_or_default());
    let route = match owner.strip_prefix("state machine ") {
        Some(name) => format!("machines/schemas?name={name}"),
        None => format!("entities/schemas?kind={owner}"),
    };
    Err(Failure::new(format!(
        "this program would refuse or misread stored data: change it as those lines say. If no such data exists, as after a deploy that \
         was rolled back unused, send `DELETE /admin/{route}`, and restart one node, so that the cluster stores its schema again"
    )))
}

/// The text of all schemas and of their facts, from the first node that gives them.
fn stored_schemas(connection: &Connection, owner: SchemaOwner<'_>) -> Result<String, Failure> {
    let agent = connection.agent_with_timeout(connection.timeout.unwrap_or(TIMEOUT))?;
    let (path, field) = match owner {
        SchemaOwner::Pool(pool) => (format!("/admin/entities/schemas?pool={pool}"), "kinds"),
        SchemaOwner::Machines => ("/admin/machines/schemas".to_owned(), "machines"),
    };
    let (mut errors, mut lacks_route) = (Vec::new(), false);
    for endpoint in &connection.addr.0 {
        let error = match ask(&agent, endpoint.url(&path)) {
            Ok((_, body)) if body[field].is_object() => return Ok(schema_text(&body[field], owner)),
            Ok((status, body)) => {
                lacks_route |= status == 404;
                let hint = if status == 404 { " (an earlier release keeps no schemas)" } else { "" };
                format!("status {status}: {}{hint}", body["error"].as_str().unwrap_or("no schemas"))
            }
            Err(error) => error,
        };
        errors.push(format!("{endpoint}: {}", printable(&error)));
    }
    // Release 0.3.0 has no schemas of state machines.
    if lacks_route && matches!(owner, SchemaOwner::Machines) {
        return Ok(String::new());
    }
    Err(Failure::new(format!("no node gave the schemas: {}", errors.join("; "))))
}

/// The status and the JSON of the answer.
fn ask(agent: &Agent, url: String) -> Result<(u16, Value), String> {
    let request = Request::get(url).body(()).map_err(|error| error.to_string())?;
    let mut answer = agent.run(request).map_err(|error| error.to_string())?;
    let body = answer.body_mut().read_to_string().map_err(|error| error.to_string())?;
    Ok((answer.status().as_u16(), serde_json::from_str(&body).unwrap_or_default()))
}

fn schema_text(by_name: &Value, owner: SchemaOwner<'_>) -> String {
    let mut text = String::new();
    for stored in by_name.as_object().into_iter().flat_map(|all| all.values()) {
        for trees in [&stored["schemas"], &stored["facts"]] {
            trees.as_array().into_iter().flatten().for_each(|it| text += it.as_str().unwrap_or_default());
        }
    }
    if text.is_empty() && matches!(owner, SchemaOwner::Pool(_)) {
        note("note: the pool has no schemas yet, so nothing is compared");
    }
    text
}
