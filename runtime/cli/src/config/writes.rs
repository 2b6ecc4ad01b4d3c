//! `synod config put`, `rollback`, `release` and `delete`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, value_parser};
use synod_app::discovery::config::{DocumentFormat, WriteReceipt};
use ureq::http::Method;

use super::document_client::{DocumentClient, read_document};
use crate::client::Path;
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::table::printable;

/// Stores a file as the new version of a document, and releases it.
///
/// A file that does not parse is refused. With --share, --zone or --node, only those nodes get the version, until `synod config release`.
#[derive(Args, Debug)]
pub(super) struct PutDocument {
    #[command(flatten)]
    target: WriteTarget,
    /// JSON or TOML file of at most 128 KiB. `-` reads standard input.
    file: PathBuf,
    /// json or toml. Default: the file's extension, or else JSON for a text that begins with `{`.
    #[arg(long)]
    format: Option<DocumentFormat>,
    /// Reason for the change, for the history.
    #[arg(long, short = 'm', value_name = "TEXT")]
    comment: Option<String>,
    #[command(flatten)]
    rule: RuleOptions,
}

/// Stores the text of an earlier version as a new one, and releases it.
#[derive(Args, Debug)]
pub(super) struct RollbackDocument {
    #[command(flatten)]
    target: WriteTarget,
    /// Version to return to. Default: the one that all nodes had before the present one.
    #[arg(value_name = "VERSION")]
    to: Option<u64>,
    /// Reason for the change, for the history.
    #[arg(long, short = 'm', value_name = "TEXT")]
    comment: Option<String>,
    #[command(flatten)]
    rule: RuleOptions,
}

/// Widens, completes or aborts a partial release.
///
/// --share, --zone and --node add nodes. A node that has the version keeps it.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("step").required(true).multiple(true).args(["share", "zone", "node", "complete", "abort"]))]
pub(super) struct ReleaseDocument {
    #[command(flatten)]
    target: WriteTarget,
    #[command(flatten)]
    rule: RuleOptions,
    /// Release the version to all nodes.
    #[arg(long, conflicts_with_all = ["share", "zone", "node", "abort"])]
    complete: bool,
    /// Withdraw the version. Its nodes return to the one that the others run.
    #[arg(long, conflicts_with_all = ["share", "zone", "node"])]
    abort: bool,
}

/// Deletes a document and its history. Programs return to their defaults.
#[derive(Args, Debug)]
pub(super) struct DeleteDocument {
    #[command(flatten)]
    target: WriteTarget,
}

#[derive(Args, Debug)]
struct WriteTarget {
    /// Name of the document: 1 to 100 of a-z, 0-9, '.', '-' and '_'.
    name: String,
    /// Change it only if this is its newest version in force. 0 means that there is no document.
    #[arg(long, value_name = "VERSION")]
    if_version: Option<u64>,
}

#[derive(Args, Debug)]
struct RuleOptions {
    /// Release to this share of the nodes that read the document, rounded up.
    #[arg(long, value_name = "PERCENT", value_parser = value_parser!(u8).range(1..=100))]
    share: Option<u8>,
    /// Release to the nodes of this zone. You can repeat this option.
    #[arg(long, value_name = "NAME")]
    zone: Vec<String>,
    /// Release to this node. You can repeat this option.
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,
}

impl PutDocument {
    pub(super) fn run(self, client: &DocumentClient) -> Result<(), Failure> {
        let document = read_document(&self.file, self.format)?;
        let path = self.rule.add_to(self.target.path(None)).with("format", document.format().as_str());
        let path = self.comment.iter().fold(path, |path, comment| path.with("comment", comment));
        self.target.show(client, &client.write(Method::PUT, path, document.text().into())?)
    }
}

impl RollbackDocument {
    pub(super) fn run(self, client: &DocumentClient) -> Result<(), Failure> {
        let path = self.rule.add_to(self.target.path(Some("rollback")));
        let path = self.to.iter().fold(path, |path, to| path.with("to", to));
        let path = self.comment.iter().fold(path, |path, comment| path.with("comment", comment));
        self.target.show(client, &client.write(Method::POST, path, Vec::new())?)
    }
}

impl ReleaseDocument {
    pub(super) fn run(self, client: &DocumentClient) -> Result<(), Failure> {
        let step = match (self.complete, self.abort) {
            (true, _) => "complete",
            (_, true) => "abort",
            _ => "widen",
        };
        let path = self.rule.add_to(self.target.path(Some(step)));
        self.target.show(client, &client.write(Method::POST, path, Vec::new())?)
    }
}

impl DeleteDocument {
    pub(super) fn run(self, client: &DocumentClient) -> Result<(), Failure> {
        let receipt: WriteReceipt = client.write(Method::DELETE, self.target.path(None), Vec::new())?;
        if !receipt.is_changed {
            return Err(Failure::new(format!("there is no document {}", self.target.name)));
        }
        self.target.show(client, &receipt)
    }
}

impl WriteTarget {
    fn path(&self, step: Option<&'static str>) -> Path {
        let path = step.into_iter().fold(Path::of_document(&self.name), Path::below);
        self.if_version.iter().fold(path, |path, version| path.with("if_version", version))
    }

    fn show(&self, client: &DocumentClient, receipt: &WriteReceipt) -> Result<(), Failure> {
        if client.form == Form::Programs {
            return print_json(receipt);
        }
        let WriteReceipt { is_changed, version, rule, reached, .. } = receipt;
        let (name, already) = (&self.name, if *is_changed { "" } else { " already" });
        let line = match rule {
            None if *version == 0 => format!("{name} is deleted: programs use their defaults"),
            None => format!("{name}: version {version} is{already} released to all nodes"),
            Some(rule) => {
                let nodes =
                    if reached.is_empty() { "no running node".to_owned() } else { reached.join(", ") };
                format!("{name}: version {version} is{already} released to {rule}, which reaches {nodes}")
            }
        };
        print(printable(&line) + "\n")
    }
}

impl RuleOptions {
    fn add_to(&self, path: Path) -> Path {
        let path = self.share.iter().fold(path, |path, share| path.with("share", share));
        let lists = [("zones", &self.zone), ("nodes", &self.node)];
        let given = lists.into_iter().filter(|(_, names)| !names.is_empty());
        given.fold(path, |path, (parameter, names)| path.with(parameter, names.join(",")))
    }
}
