//! The subcommands of `synod entities` that erase entities, export and reapply erasures, and purge disks.

use std::path::PathBuf;

use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod::services::entities::{Erasure, ErasurePage, PurgeReport};
use ureq::http::Method;

use crate::client::{Client, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json};
use crate::pools::{PoolClient, PoolTarget};
use crate::table::printable;

#[derive(Subcommand, Debug)]
pub(crate) enum ErasureAction {
    /// Erases an entity with its feed entries, workflows, reminders and idempotency keys, for good.
    Erase {
        /// Name of its kind.
        kind: String,
        /// Its id. Write `--` before one that begins with a hyphen.
        #[arg(allow_negative_numbers = true)]
        id: String,
    },
    /// Prints all erasures as JSON, one a line. Keep them for `erase-again`.
    Erasures,
    /// Applies exported erasures after a restore. Skips those that the cluster has already.
    EraseAgain {
        /// The output of `synod entities erasures`.
        file: PathBuf,
    },
    /// Removes erased data from the disks of all hosts now, and waits for them. Exits with 1 if one fails or does not answer.
    Purge,
}

#[derive(Deserialize, Serialize)]
struct EraseAnswer {
    erased: bool,
}

impl ErasureAction {
    pub(crate) fn run(self, target: &PoolTarget, form: Form) -> Result<(), Failure> {
        let client = target.by_kind(form);
        match self {
            Self::Erase { kind, id } => {
                let answer: EraseAnswer = client.change(Method::DELETE, path_of(&kind, &id))?;
                let name = printable(&format!("{kind}/{id}"));
                match form {
                    Form::People => {
                        print(format!("Erased {name}. To clear the disks now, run `synod entities purge`.\n"))
                    }
                    Form::Programs => print_json(&answer),
                }
            }
            Self::Erasures => target.for_each(Form::Programs, export),
            Self::EraseAgain { file } => erase_again(&client, &file),
            Self::Purge => purge(&client),
        }
    }
}

fn path_of(kind: &str, id: &str) -> Path {
    Path::new("/admin/entities/entity").with("kind", kind).with("id", id)
}

fn export(pool: &PoolClient<'_>) -> Result<(), Failure> {
    const ROUTE: &str = "/admin/entities/erasures";
    let mut next = Some(Path::new(ROUTE));
    while let Some(path) = next {
        let page: ErasurePage = pool.read(path)?;
        page.erasures.iter().try_for_each(print_json)?;
        next = page.next.map(|after| Path::new(ROUTE).with("after", after));
    }
    Ok(())
}

/// Reads the whole file first, so that a damaged one erases nothing.
fn erase_again(client: &PoolClient<'_>, file: &std::path::Path) -> Result<(), Failure> {
    let name = file.display();
    let bytes = std::fs::read(file).map_err(|error| Failure::new(format!("cannot read {name}: {error}")))?;
    let text = crate::text::decode(&bytes).map_err(|error| error.in_file(file))?;
    let erasures: Result<Vec<Erasure>, _> = serde_json::Deserializer::from_str(&text).into_iter().collect();
    let erasures =
        erasures.map_err(|error| Failure::new(format!("{name} is no list of erasures: {error}")))?;
    let (mut erased, mut left, mut reasons) = (0, 0, Vec::new());
    for (done, Erasure { kind, id, erased_ms, .. }) in erasures.iter().enumerate() {
        let failed = |failure| Failure::new(format!("stopped at erasure {} of {name}: {failure}", done + 1));
        let request =
            Request::change(Method::DELETE, path_of(kind, id).with("erased_ms", erased_ms), Vec::new());
        let limit = TimeLimit::of(client.connection);
        let answer = Client::new(client.connection)?
            .call(&request, limit)
            .map_err(|error| failed(error.to_string()))?;
        match read::<EraseAnswer>(&answer) {
            Ok(answer) => erased += usize::from(answer.erased),
            // The program lacks this kind.
            Err(failure) if answer.status == 404 => {
                left += 1;
                let reason = failure.to_string();
                if !reasons.contains(&reason) {
                    reasons.push(reason);
                }
            }
            Err(failure) => return Err(failed(failure.to_string())),
        }
    }
    let skipped = erasures.len() - erased - left;
    match client.form {
        Form::People => {
            print(format!("Erased {erased}, and skipped {skipped} that the cluster had erased already.\n"))?;
        }
        Form::Programs => print_json(&json!({ "erased": erased, "skipped": skipped, "left": left }))?,
    }
    if left == 0 {
        return Ok(());
    }
    let advice = "If the backup has such entities, repeat this with a program that has their kinds";
    Err(Failure::new(format!(
        "did not apply {left} of the erasures: {}. {advice}",
        printable(&reasons.join("; "))
    )))
}

fn purge(client: &PoolClient<'_>) -> Result<(), Failure> {
    const ROUTE: &str = "/admin/entities/purge";
    let mut report: PurgeReport = client.change(Method::POST, Path::new(ROUTE))?;
    while !report.running.is_empty() {
        report = client.change(Method::POST, Path::new(ROUTE).with("run", report.run))?;
    }
    match client.form {
        Form::People if report.purged.is_empty() => {}
        Form::People => print(format!("Purged the disks of {}.\n", report.purged.join(", ")))?,
        Form::Programs => print_json(&report)?,
    }
    if report.failed.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!("erased data may still be on {}", printable(&report.failed.join("; ")))))
}
