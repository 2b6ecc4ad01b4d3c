//! The subcommands of `synod entities` that print an entity's history, and rebuild states from histories.

use clap::Subcommand;
use serde_json::{Value, json};
use synod::services::entities::IdPage;
use synod_app::cli::backup::utc;
use ureq::http::Method;

use crate::client::{Client, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, note, print, print_json};
use crate::pools::PoolClient;
use crate::table::printable;

#[derive(Subcommand, Debug)]
pub(crate) enum HistoryAction {
    /// Prints the kept events of an entity, one a line: number, time, message, caller and event.
    History {
        /// Name of its kind.
        kind: String,
        /// Its id. Write `--` before one that begins with a hyphen.
        #[arg(allow_negative_numbers = true)]
        id: String,
    },
    /// Replays histories with the running program, and shows the states that differ. Exits with 1 if an entity fails.
    Rebuild {
        /// Name of the kind.
        kind: String,
        /// The id of one entity. Default: all of the kind.
        #[arg(allow_negative_numbers = true)]
        id: Option<String>,
        /// Replace the states that differ.
        #[arg(long)]
        write: bool,
    },
}

impl HistoryAction {
    pub(crate) fn run(self, pool: &PoolClient<'_>) -> Result<(), Failure> {
        match self {
            Self::History { kind, id } => history(pool, &kind, &id),
            Self::Rebuild { kind, id, write: false } => {
                rebuild(pool, &kind, id, Request::read, "would change with --write")
            }
            Self::Rebuild { kind, id, write: true } => {
                rebuild(pool, &kind, id, |path| Request::change(Method::POST, path, Vec::new()), "changed")
            }
        }
    }
}

fn history(pool: &PoolClient<'_>, kind: &str, id: &str) -> Result<(), Failure> {
    let mut next = Some(0_u64);
    while let Some(after) = next {
        let path = Path::new("/admin/entities/history").with("kind", kind).with("id", id);
        let page: Value = pool.read(path.with("after", after))?;
        for it in page["events"].as_array().into_iter().flatten() {
            let [message, caller] = ["message", "caller"].map(|field| it[field].as_str().unwrap_or("-"));
            let time = utc(it["time_ms"].as_u64().unwrap_or(0) / 1000);
            show(pool.form, &format!("{}  {time}  {message}  {caller}  {}", it["number"], it["event"]), it)?;
        }
        next = page["next"].as_u64();
    }
    Ok(())
}

/// An entity that fails does not stop the others.
fn rebuild(
    pool: &PoolClient<'_>,
    kind: &str,
    only: Option<String>,
    request: fn(Path) -> Request,
    verb: &str,
) -> Result<(), Failure> {
    let (client, mut after) = (Client::new(pool.connection)?, None::<String>);
    let (mut total, mut differing, mut partial, mut failed) = (0_u64, 0_u64, 0_u64, 0_u64);
    loop {
        let mut ids = Vec::from_iter(only.clone());
        if ids.is_empty() {
            let path = Path::new("/admin/entities/ids").with("kind", kind);
            let page: IdPage = pool.read(after.iter().fold(path, |path, id| path.with("after", id)))?;
            (ids, after) = (page.ids, page.next);
        }
        for id in ids {
            let path = Path::new("/admin/entities/rebuild").with("kind", kind).with("id", &id);
            let answer = client.call(&request(path), TimeLimit::of(pool.connection));
            let concerns_all = answer.as_ref().is_ok_and(|it| it.status == 403 || it.status == 404);
            total += 1;
            match answer.map_err(|error| Failure::new(error.to_string())).and_then(|it| read::<Value>(&it)) {
                Ok(mut report) => {
                    partial += u64::from(report["base"] != 0);
                    if report["differs"] == true {
                        differing += 1;
                        report["id"] = json!(id);
                        show(
                            pool.form,
                            &format!("{id}: {} -> {}", report["before"], report["after"]),
                            &report,
                        )?;
                    }
                }
                Err(failure) if concerns_all => return Err(failure),
                Err(failure) => {
                    failed += 1;
                    show(
                        pool.form,
                        &format!("{id}: {failure}"),
                        &json!({ "id": id, "error": failure.to_string() }),
                    )?;
                }
            }
        }
        if after.is_none() {
            break;
        }
        note(format!("{total} entities so far"));
    }
    let mut text = format!("{differing} of {total} entities {verb}.");
    if partial > 0 {
        text.push_str(&format!(" {partial} begin at a base, and may keep a fault from before it."));
    }
    show(
        pool.form,
        &text,
        &json!({ "total": total, "differing": differing, "partial": partial, "failed": failed }),
    )?;
    if failed > 0 {
        Err(Failure::new(format!("the rebuild failed for {failed} of the entities")))
    } else {
        Ok(())
    }
}

fn show(form: Form, line: &str, object: &Value) -> Result<(), Failure> {
    match form {
        Form::People => print(format!("{}\n", printable(line))),
        Form::Programs => print_json(object),
    }
}
