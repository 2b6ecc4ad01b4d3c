//! The subcommands of `synod entities` for work that is set aside.

use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use synod::services::entities::SetAsideWork;
use ureq::http::Method;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json};
use crate::shards::columns;
use crate::table::printable;

#[derive(Subcommand, Debug)]
pub(crate) enum SetAsideAction {
    /// Lists the work of all pools that has hung or aborted a host, or that an operator has named.
    SetAside,
    /// Sets a whole entity aside: callers are refused, sends and reminders wait, and workflows pause.
    Quarantine(NamedEntity),
    /// Lets work that is set aside run again. Exits with 1 if it is not listed.
    Release {
        #[command(flatten)]
        entity: NamedEntity,
        /// The work, as `synod entities set-aside` lists it. Default: all of this entity.
        work: Option<String>,
    },
    /// Gives work up for good: drops a send or reminder, kills a workflow, or skips an item of a projection.
    Skip {
        #[command(flatten)]
        entity: NamedEntity,
        /// The work, as `synod entities set-aside` or the error of a projection names it.
        work: String,
    },
}

#[derive(Args, Debug)]
pub(crate) struct NamedEntity {
    /// Name of the entity's kind.
    kind: String,
    /// Its id. Write `--` before one that begins with a hyphen.
    #[arg(allow_negative_numbers = true)]
    id: String,
}

#[derive(Serialize, Deserialize)]
struct ListedWork {
    entries: Vec<SetAsideWork>,
}

impl SetAsideAction {
    pub(crate) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let (path, done, NamedEntity { kind, id }, work) = match self {
            Self::SetAside => return list(connection, form),
            Self::Quarantine(entity) => ("/admin/entities/set-aside/quarantine", "Quarantined", entity, None),
            Self::Release { entity, work } => ("/admin/entities/set-aside/release", "Released", entity, work),
            Self::Skip { entity, work } => ("/admin/entities/set-aside/skip", "Skipped", entity, Some(work)),
        };
        let (mut path, mut name) =
            (Path::new(path).with("kind", &kind).with("id", &id), format!("{kind}/{id}"));
        if let Some(work) = work {
            (path, name) = (path.with("work", &work), format!("{work} of {name}"));
        }
        let (request, name) = (Request::change(Method::POST, path, Vec::new()), printable(&name));
        let answer: serde_json::Value =
            read(&Client::new(connection)?.call(&request, TimeLimit::of(connection))?)?;
        if answer["changed"] == 0 {
            return Err(Failure::new(format!("{name} is not set aside: see `synod entities set-aside`")));
        }
        match form {
            Form::People => print(format!("{done} {name}.\n")),
            Form::Programs => print_json(&answer),
        }
    }
}

fn list(connection: &Connection, form: Form) -> Result<(), Failure> {
    let request = Request::read(Path::new("/admin/entities/set-aside"));
    let listed: ListedWork = read(&Client::new(connection)?.call(&request, TimeLimit::of(connection))?)?;
    let mut table = columns(&["kind", "id", "work", "state", "reason"], &["aborts"]);
    for entry in &listed.entries {
        let (kind, id) = entry.entity.split_once('/').unwrap_or_default();
        let aborts = entry.aborts_ms.len().to_string();
        table.row(
            [kind, id, &entry.work, entry.state.as_str(), &entry.reason, &aborts].map(str::to_owned).into(),
        );
    }
    match form {
        Form::People if listed.entries.is_empty() => print("No work is set aside.\n"),
        Form::People => print(table.render()),
        Form::Programs => print_json(&listed),
    }
}
