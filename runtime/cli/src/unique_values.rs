//! The subcommands of `synod entities` that claim and free unique values.

use clap::Subcommand;
use serde_json::Value;
use synod::services::entities::ClaimPage;
use ureq::http::Method;

use crate::client::Path;
use crate::failure::Failure;
use crate::output::{Form, note, print, print_json};
use crate::pools::PoolClient;
use crate::table::printable;

const ROUTE: &str = "/admin/entities/claims";

#[derive(Subcommand, Debug)]
pub(crate) enum UniqueAction {
    /// Claims a declared unique value for all stored entities, and lists the duplicates. Exits with 1 if there are any, or an entity fails.
    Claim {
        /// Name of the kind.
        kind: String,
        /// Name of the unique value.
        name: String,
        /// Continue behind this id, which an interrupted run has printed.
        #[arg(long, value_name = "ID", allow_hyphen_values = true)]
        after: Option<String>,
    },
    /// Frees a unique value that was claimed without a declaration. Exits with 1 if there is no such claim.
    Free {
        /// Name of the unique value.
        name: String,
        /// The value, as the program has claimed it.
        #[arg(required_unless_present = "owner")]
        value: Option<String>,
        /// Free the value of the entity with this id instead.
        #[arg(long, value_name = "ID", allow_hyphen_values = true, conflicts_with = "value")]
        owner: Option<String>,
    },
}

impl UniqueAction {
    pub(crate) fn run(self, client: &PoolClient<'_>) -> Result<(), Failure> {
        match self {
            Self::Claim { kind, name, after } => claim(client, &kind, &name, after),
            Self::Free { name, value, owner } => {
                let parameter = if value.is_some() { "value" } else { "owner" };
                free(
                    client,
                    Path::new(ROUTE).with("name", name).with(parameter, value.or(owner).unwrap_or_default()),
                )
            }
        }
    }
}

fn claim(client: &PoolClient<'_>, kind: &str, name: &str, mut after: Option<String>) -> Result<(), Failure> {
    let (mut claimed, mut left) = (0, 0);
    loop {
        let path = Path::new(ROUTE).with("kind", kind).with("name", name);
        let path = after.iter().fold(path, |path, id| path.with("after", id));
        let page = client.change::<ClaimPage>(Method::POST, path).inspect_err(|_| {
            after.iter().for_each(|id| note(format!("To continue, add --after {id:?}")));
        })?;
        let duplicates = page.duplicates.iter().map(|(id, owner)| (id, format!("has the value of {owner}")));
        let lines = duplicates.chain(page.failed.iter().map(|(id, why)| (id, format!("failed: {why}"))));
        let lines = lines.map(|(id, what)| format!("{}\t{}\n", printable(id), printable(&what)));
        match client.form {
            Form::People => print(lines.collect::<String>())?,
            Form::Programs => print_json(&page)?,
        }
        claimed += page.claimed;
        left += page.duplicates.len() + page.failed.len();
        after.clone_from(&page.next);
        if after.is_none() {
            break;
        }
    }
    note(format!("{claimed} entities own their value."));
    if left == 0 {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{left} entities do not own their value: change or erase them, and run this again"
    )))
}

fn free(client: &PoolClient<'_>, path: Path) -> Result<(), Failure> {
    let answer: Value = client.change(Method::DELETE, path)?;
    let absent = "there is no such claim: a declared value is freed by deleting or erasing its owner";
    let owner = answer["owner"].as_str().ok_or_else(|| Failure::new(absent))?;
    match client.form {
        Form::People => print(format!("Freed the value of {}.\n", printable(owner))),
        Form::Programs => print_json(&answer),
    }
}
