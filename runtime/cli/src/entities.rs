//! `synod entities`: kinds, ids and states of entities, and the sends that keep failing.

use std::num::NonZeroUsize;

use clap::{Args, Subcommand};
use synod::services::entities::{
    CollectionReport, EntityReport, IdPage, KindList, MessageContent, RetryOutcome,
};
use ureq::http::Method;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::entity_history::HistoryAction;
use crate::erasure::ErasureAction;
use crate::failure::Failure;
use crate::find::FindArguments;
use crate::nodes::read;
use crate::output::{Form, note, print, print_json};
use crate::pools::{PoolClient, PoolTarget};
use crate::set_aside::SetAsideAction;
use crate::shards::{columns, drop_send, failed_sends};
use crate::table::{printable, shortened};
use crate::transactions::TransactionAction;
use crate::unique_values::UniqueAction;

/// Maximum number of ids that a node gives at a time.
const PAGE_MAX: usize = 1000;
/// Maximum number of characters that a table shows of a message.
const BODY_CHARS_MAX: usize = 60;

/// Lists the kinds and ids of entities, shows or erases one entity, and retries or drops sends that keep failing.
///
/// Works with nodes of programs that host entities and serve HTTP. Needs the right to administer.
///
/// Without a subcommand, it lists the kinds.
#[derive(Args, Debug)]
pub(crate) struct EntitiesCommand {
    #[command(subcommand)]
    action: Option<EntitiesAction>,
    #[command(flatten)]
    target: PoolTarget,
}

#[derive(Subcommand, Debug)]
enum EntitiesAction {
    /// Lists the kinds with their numbers of entities. Exits with 1 if a shard does not answer.
    Kinds,
    /// Lists the ids of a kind's stored entities, one a line and unsorted.
    Ids {
        /// Name of the kind.
        kind: String,
        /// Stop after this many ids. Default: list all.
        #[arg(long, value_name = "N")]
        limit: Option<NonZeroUsize>,
        /// Continue behind this id, the last one of an earlier listing.
        #[arg(long, value_name = "ID", allow_hyphen_values = true)]
        after: Option<String>,
    },
    /// Finds entities by an index. Prints an id, a tab and a key on each line, sorted by key.
    Find(FindArguments),
    /// Shows an entity's state, reminders and the pending messages to it. Exits with 1 if it cannot wake, or a shard does not answer.
    Show {
        /// Name of its kind.
        kind: String,
        /// Its id. Write `--` before one that begins with a hyphen.
        #[arg(allow_negative_numbers = true)]
        id: String,
    },
    #[command(flatten)]
    History(HistoryAction),
    #[command(flatten)]
    Erasure(ErasureAction),
    #[command(flatten)]
    Unique(UniqueAction),
    /// Lists the sends and reminders that keep failing. Exits with 1 if a shard does not answer.
    Sends,
    /// Repeats a send that keeps failing now. Exits with 1 unless it is delivered.
    Retry(SendArguments),
    /// Drops a send that keeps failing, for good. The entity that sent it is not told.
    Drop(SendArguments),
    #[command(flatten)]
    Work(SetAsideAction),
    #[command(flatten)]
    Transaction(TransactionAction),
}

#[derive(Args, Debug)]
struct SendArguments {
    /// Its shard, as `synod entities sends` lists it.
    shard: u32,
    /// Its number.
    number: u64,
}

impl EntitiesCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, that no node answered in time, or what the output lacks.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (target, connection) = (&self.target, &self.target.connection);
        match self.action.unwrap_or(EntitiesAction::Kinds) {
            EntitiesAction::Kinds => target.for_each(form, kinds),
            EntitiesAction::Ids { kind, limit, after } => {
                ids(connection, &kind, limit.map_or(usize::MAX, NonZeroUsize::get), after, form)
            }
            EntitiesAction::Find(find) => find.run(&target.by_kind(form)),
            EntitiesAction::Show { kind, id } => show(connection, &kind, &id, form),
            EntitiesAction::History(action) => action.run(&target.by_kind(form)),
            EntitiesAction::Erasure(action) => action.run(target, form),
            EntitiesAction::Unique(action) => action.run(&target.by_kind(form)),
            EntitiesAction::Sends => target.for_each(form, failed_sends),
            EntitiesAction::Retry(send) => retry(&target.only(form)?, &send),
            EntitiesAction::Drop(send) => drop_send(&target.only(form)?, send.shard, send.number),
            EntitiesAction::Transaction(action) => action.run(connection, form),
            EntitiesAction::Work(action) => action.run(connection, form),
        }
    }
}

fn kinds(pool: &PoolClient<'_>) -> Result<(), Failure> {
    let list: KindList = pool.read(Path::new("/admin/entities"))?;
    let mut table = columns(&["kind", "reached by"], &["entities"]);
    for kind in &list.kinds {
        let reached_by = match (kind.hosted, kind.open) {
            (false, _) => "nobody: no host has it",
            (true, false) => "members",
            (true, true) => "members and clients",
        };
        table.row(vec![kind.name.clone(), reached_by.to_owned(), kind.entities.to_string()]);
    }
    match pool.form {
        Form::People => print(table.render())?,
        Form::Programs => pool.print_json(&list)?,
    }
    check_complete("the counts are incomplete", &list.incomplete)
}

fn ids(
    connection: &Connection,
    kind: &str,
    mut left: usize,
    mut after: Option<String>,
    form: Form,
) -> Result<(), Failure> {
    let client = Client::new(connection)?;
    while left > 0 {
        let mut path = Path::new("/admin/entities/ids").with("kind", kind).with("limit", left.min(PAGE_MAX));
        if let Some(after) = &after {
            path = path.with("after", after);
        }
        let page: IdPage = read(&client.call(&Request::read(path), TimeLimit::of(connection))?)?;
        match form {
            Form::People => print(page.ids.iter().map(|id| printable(id) + "\n").collect::<String>())?,
            Form::Programs => print_json(&page)?,
        }
        if page.next.is_none() {
            return Ok(());
        }
        (left, after) = (left.saturating_sub(page.ids.len()), page.next);
    }
    if form == Form::People {
        note("There may be more ids. To continue, give the last one to --after.");
    }
    Ok(())
}

fn show(connection: &Connection, kind: &str, id: &str, form: Form) -> Result<(), Failure> {
    let path = Path::new("/admin/entities/entity").with("kind", kind).with("id", id);
    let report: EntityReport =
        read(&Client::new(connection)?.call(&Request::read(path), TimeLimit::of(connection))?)?;
    let name = printable(&format!("{kind}/{id}"));
    match form {
        Form::People => print(
            [state(&name, &report), collections(&report.collections), reminders(&report), pending(&report)]
                .concat(),
        )?,
        Form::Programs => print_json(&report)?,
    }
    if let Some(error) = &report.error {
        return Err(Failure::new(format!("{name}: {}", printable(error))));
    }
    check_complete("pending messages may be missing", &report.incomplete)
}

fn state(name: &str, report: &EntityReport) -> String {
    let condition = match (report.stored, report.awake) {
        (false, _) => "has nothing stored",
        (true, false) => "is asleep",
        (true, true) => "is awake",
    };
    let mut text = format!("{name} {condition}, in shard {} on {}.\n", report.shard, report.host);
    if let Some(id) = &report.locked_by {
        text += &format!("Transaction {} locks it. Its changes are not shown.\n", printable(id));
    }
    if report.error.is_none() {
        // JSON leaves some control characters as they are.
        text.extend(format!("{:#}", report.state).lines().map(|line| printable(line) + "\n"));
    }
    for (index, keys) in &report.indexes {
        text += &(printable(&format!("Keys in {index}: {}", serde_json::json!(keys))) + "\n");
    }
    text
}

fn collections(all: &[CollectionReport]) -> String {
    let mut text = String::new();
    for collection in all {
        let mut table = columns(&["key", "value"], &[]);
        for (key, value) in &collection.rows {
            table.row([key, value].map(|cell| shortened(&cell.to_string(), BODY_CHARS_MAX)).into());
        }
        let least = if collection.more { ", at least" } else { "" };
        let title = format!("Rows of {}{least}", printable(&collection.name));
        text += &section(&title, collection.rows.len(), collection.count, &table.render());
    }
    text
}

fn reminders(report: &EntityReport) -> String {
    let mut table = columns(&["reminder", "message", "body"], &["due in"]);
    for reminder in &report.reminders {
        let [id, body] = cells(&reminder.message);
        table.row(vec![reminder.name.clone(), id, body, format!("{} s", reminder.due_in_ms / 1000)]);
    }
    section("Reminders", report.reminders.len(), report.reminder_count, &table.render())
}

fn pending(report: &EntityReport) -> String {
    let mut table = columns(&["type", "message", "body", "cause", "pool"], &["shard", "number", "attempts"]);
    for send in &report.pending {
        let ([id, body], sort) = (cells(&send.message), if send.reminder { "reminder" } else { "send" });
        let texts =
            [sort.to_owned(), id, body, send.cause.as_deref().unwrap_or("-").to_owned(), send.pool.clone()];
        let numbers = [send.shard.to_string(), send.number.to_string(), send.attempts.to_string()];
        table.row(texts.into_iter().chain(numbers).collect());
    }
    section("Pending messages to this entity", report.pending.len(), report.pending_count, &table.render())
}

fn section(title: &str, listed: usize, count: u64, table: &str) -> String {
    match count {
        0 => format!("\n{title}: none\n"),
        _ if count == listed as u64 => format!("\n{title}: {count}\n{table}"),
        _ => format!("\n{title}: {count}, of which {listed} are listed\n{table}"),
    }
}

fn cells(message: &MessageContent) -> [String; 2] {
    let body = match &message.body {
        serde_json::Value::Null if message.bytes > 1 => format!("({} bytes)", message.bytes),
        body => shortened(&body.to_string(), BODY_CHARS_MAX),
    };
    [message.id.as_deref().unwrap_or("(unknown)").to_owned(), body]
}

fn retry(pool: &PoolClient<'_>, send: &SendArguments) -> Result<(), Failure> {
    let SendArguments { shard, number } = *send;
    let (outcome, form): (RetryOutcome, _) =
        (pool.change(Method::POST, Path::of_retry(shard, number))?, pool.form);
    if form == Form::Programs {
        print_json(&outcome)?;
    }
    match outcome {
        RetryOutcome::Delivered if form == Form::Programs => Ok(()),
        RetryOutcome::Delivered => print(format!("Delivered send {number} of shard {shard}.\n")),
        RetryOutcome::Failed { cause } => Err(Failure::new(format!(
            "send {number} of shard {shard} failed again ({cause}): see the log of its receiver's host"
        ))),
        _ => Err(Failure::new(format!(
            "shard {shard} has no undelivered send {number}: see `synod entities sends`"
        ))),
    }
}

fn check_complete(consequence: &str, reasons: &[String]) -> Result<(), Failure> {
    match reasons {
        [] => Ok(()),
        [only] => Err(Failure::new(format!("{consequence}: {only}"))),
        [first, others @ ..] => {
            Err(Failure::new(format!("{consequence}: {first} (and {} more shards)", others.len())))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collections_are_shown_with_their_first_rows() {
        let bids = r#"[{"name": "bids", "count": 10000, "more": true, "rows": [[[7, "a"], "ann"]]}]"#;
        let text = collections(&serde_json::from_str::<Vec<_>>(bids).unwrap());
        for part in ["Rows of bids, at least: 10000, of which 1 are listed", r#"[7,"a"]"#, r#""ann""#] {
            assert!(text.contains(part), "{text}");
        }
    }
}
