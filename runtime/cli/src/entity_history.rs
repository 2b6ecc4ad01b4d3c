//! The subcommands of `synod entities` that print an entity's history, and rebuild states from histories.

use clap::Subcommand;
use serde_json::{Value, json};
use synod::services::entities::IdPage;
use synod_commands::backup::utc;
use ureq::http::Method;

use crate::client::{Client, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, note, print, print_json};
use crate::pools::PoolClient;
use crate::table::printable;

/// Takes a line for people, and the same as JSON.
type LinePrinter<'a> = &'a mut dyn FnMut(&str, &Value) -> Result<(), Failure>;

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
        self.run_into(pool, &mut |line, object| match pool.form {
            Form::People => print(format!("{}\n", printable(line))),
            Form::Programs => print_json(object),
        })
    }

    fn run_into(self, pool: &PoolClient<'_>, show: LinePrinter<'_>) -> Result<(), Failure> {
        match self {
            Self::History { kind, id } => history(pool, &kind, &id, show),
            Self::Rebuild { kind, id, write: false } => {
                rebuild(pool, &kind, id, Request::read, "would change with --write", show)
            }
            Self::Rebuild { kind, id, write: true } => {
                let post = |path| Request::change(Method::POST, path, Vec::new());
                rebuild(pool, &kind, id, post, "changed", show)
            }
        }
    }
}

fn history(pool: &PoolClient<'_>, kind: &str, id: &str, show: LinePrinter<'_>) -> Result<(), Failure> {
    let mut next = Some(0_u64);
    while let Some(after) = next {
        let path = Path::new("/admin/entities/history").with("kind", kind).with("id", id);
        let page: Value = pool.read(path.with("after", after))?;
        for it in page["events"].as_array().into_iter().flatten() {
            let [message, caller] = ["message", "caller"].map(|field| it[field].as_str().unwrap_or("-"));
            let time = utc(it["time_ms"].as_u64().unwrap_or(0) / 1000);
            show(&format!("{}  {time}  {message}  {caller}  {}", it["number"], it["event"]), it)?;
        }
        next = page["next"].as_u64();
    }
    Ok(())
}

/// An entity that fails does not stop the others. A node or shard that does not answer ends the command.
fn rebuild(
    pool: &PoolClient<'_>,
    kind: &str,
    only: Option<String>,
    request: fn(Path) -> Request,
    verb: &str,
    show: LinePrinter<'_>,
) -> Result<(), Failure> {
    let (client, mut after) = (Client::new(pool.connection)?, None::<String>);
    let (mut total, mut differing, mut partial, mut failed) = (0_u64, 0_u64, 0_u64, 0_u64);
    loop {
        let mut ids = Vec::from_iter(only.clone());
        let start = after.clone();
        let list = || {
            let path = Path::new("/admin/entities/ids").with("kind", kind);
            pool.read::<IdPage>(start.iter().fold(path, |path, id| path.with("after", id)))
        };
        if ids.is_empty() {
            let page = list()?;
            (ids, after) = (page.ids, page.next);
        }
        for id in ids {
            let path = Path::new("/admin/entities/rebuild").with("kind", kind).with("id", &id);
            let answer = client.call(&request(path), TimeLimit::of(pool.connection));
            // The list needs the same node and shard, but no code of the entity.
            if answer.is_err()
                && only.is_none()
                && let Err(failure) = list()
            {
                let text = format!(
                    "the rebuild has stopped at {id}, after {total} entities, so run it again: {failure}"
                );
                return Err(Failure::new(printable(&text)));
            }
            let concerns_all = answer.as_ref().is_ok_and(|it| it.status == 403 || it.status == 404);
            total += 1;
            match answer.map_err(|error| Failure::new(error.to_string())).and_then(|it| read::<Value>(&it)) {
                Ok(report) if only.is_some() && report["last"] == 0 => {
                    return Err(Failure::new(printable(&format!("{kind}/{id} has no events: check the id"))));
                }
                Ok(mut report) => {
                    partial += u64::from(report["base"] != 0);
                    if report["differs"] == true {
                        differing += 1;
                        report["id"] = json!(id);
                        show(&format!("{id}: {} -> {}", report["before"], report["after"]), &report)?;
                    }
                }
                Err(failure) if concerns_all => return Err(failure),
                Err(failure) => {
                    failed += 1;
                    show(&format!("{id}: {failure}"), &json!({ "id": id, "error": failure.to_string() }))?;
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
    show(&text, &json!({ "total": total, "differing": differing, "partial": partial, "failed": failed }))?;
    if failed > 0 {
        Err(Failure::new(format!("the rebuild failed for {failed} of the entities")))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::client::Connection;
    use crate::fake_node::{FakeNode, FakeReply, FakeRequest};

    #[test]
    fn a_rebuild_goes_on_after_a_silent_entity_and_ends_with_a_silent_node() {
        let is_dead = AtomicBool::new(false);
        let node = FakeNode::start(move |request: &FakeRequest| {
            is_dead.fetch_or(request.line.contains("id=eve"), Ordering::Relaxed);
            if is_dead.load(Ordering::Relaxed) || request.line.contains("id=ada") {
                return FakeReply::Hang;
            }
            let ids = r#"{"ids":["ada","bob","eve","zoe"]}"#;
            let body = if request.line.contains("/ids") { ids } else { r#"{"base":0}"# };
            FakeReply::Answer(200, Vec::new(), body.into())
        });
        let timeout = Some(Duration::from_millis(300));
        let connection =
            Connection { addr: node.address.parse().unwrap(), ca: None, token_file: None, timeout };
        let pool = PoolClient { connection: &connection, form: Form::People, name: None };
        let failure =
            rebuild(&pool, "k", None, Request::read, "", &mut |_, _| Ok(())).unwrap_err().to_string();
        assert!(failure.contains("stopped at eve, after 2 entities"), "{failure}");
        assert!(node.asked().iter().all(|it| !it.line.contains("id=zoe")));
    }

    #[test]
    fn both_commands_print_all_pages_and_a_dry_run_only_reads() {
        let node = FakeNode::start(|request: &FakeRequest| {
            let answers = [
                ("after=0", 200, r#"{"events":[],"next":1}"#),
                ("after=1", 200, r#"{"events":[{"number":2,"time_ms":5000,"message":"k.Add","event":7}]}"#),
                ("after=ada", 200, r#"{"ids":["bob","eve"]}"#),
                ("/ids", 200, r#"{"ids":["ada"],"next":"ada"}"#),
                ("id=ada", 409, r#"{"error":"a gap"}"#),
                ("id=bob", 200, r#"{"base":0,"differs":true,"before":9900,"after":99}"#),
                ("id=nobody", 200, r#"{"base":0,"last":0,"differs":false}"#),
                ("id=eve", 200, r#"{"base":3,"differs":false}"#),
            ];
            let (_, status, body) = answers.into_iter().find(|it| request.line.contains(it.0)).unwrap();
            FakeReply::Answer(status, Vec::new(), body.into())
        });
        let connection =
            Connection { addr: node.address.parse().unwrap(), ca: None, token_file: None, timeout: None };
        let pool = PoolClient { connection: &connection, form: Form::People, name: None };
        let mut lines = Vec::new();
        let mut show = |line: &str, _: &Value| -> Result<(), Failure> {
            lines.push(line.to_owned());
            Ok(())
        };
        history(&pool, "k", "ada", &mut show).unwrap();
        let dry_run = HistoryAction::Rebuild { kind: "k".to_owned(), id: None, write: false };
        assert!(dry_run.run_into(&pool, &mut show).is_err());
        let absent = rebuild(&pool, "k", Some("nobody".to_owned()), Request::read, "", &mut show);
        assert!(absent.unwrap_err().to_string().contains("k/nobody has no events"));
        assert_eq!(lines[0], format!("2  {}  k.Add  -  7", utc(5)));
        assert_eq!(lines[1..3], ["ada: a gap", "bob: 9900 -> 99"]);
        assert!(lines[3].starts_with("1 of 3 entities would change with --write. 1 begin at a base"));
        assert!(node.asked().iter().all(|it| it.line.starts_with("GET")));
    }
}
