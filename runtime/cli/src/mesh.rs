//! `synod mesh`: creates the mesh's authority, and checks, stores and explains its rules.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{self, PathBuf};

use clap::{Args, Subcommand};
use serde_json::json;
use synod_app::discovery::config::{Document, WriteReceipt};
use synod_proxy::internal::mesh_commands::{MeshRules, RULES_DOCUMENT, RuleExplanation, create_root};
use ureq::http::Method;

use crate::client::{Connection, Path};
use crate::config::{DocumentClient, read_document};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::Form;
use crate::proxy::show;
use crate::text;

const EXAMPLES: &str = "\
Examples:
  synod mesh init --dir mesh --domain shop    create the authority
  synod mesh apply rules.toml                 release the rules to all sidecars
  synod mesh explain web stock /items/7       see which rule allows a request
  synod config rollback synod-mesh            return to the rules before";

/// Creates the authority of the service mesh, and checks, stores and explains its rules. See also `synod sidecar`.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MeshCommand {
    #[command(subcommand)]
    action: MeshAction,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum MeshAction {
    /// Creates mesh.pem and mesh-key.pem, for `mesh.authority` and `mesh.key`. It overwrites no file.
    Init {
        /// Directory for the two files.
        #[arg(long, value_name = "DIRECTORY")]
        dir: PathBuf,
        /// SPIFFE trust domain, such as the name of the cluster.
        #[arg(long, value_name = "NAME")]
        domain: String,
    },
    /// Replaces all rules with those of a file. It does not wait for the sidecars.
    Apply {
        /// TOML file of at most 128 KiB. `-` reads standard input.
        file: PathBuf,
        /// Reason for the change, for the history.
        #[arg(long, short = 'm', value_name = "TEXT")]
        comment: Option<String>,
        /// Change the rules only if this is their version. 0 means that there are none.
        #[arg(long, value_name = "VERSION")]
        if_version: Option<u64>,
    },
    /// Finds the first mistake in a file. It needs no cluster.
    Check {
        /// TOML file of at most 128 KiB. `-` reads standard input.
        file: PathBuf,
    },
    /// Names the rule that allows a request, and says why others do not. Exits with 2 if it is denied.
    Explain {
        /// The calling service, or synod-gateway.
        from: String,
        /// The called service.
        to: String,
        /// Path of the request.
        #[arg(default_value = "/")]
        path: String,
        /// Method of the request. gRPC uses POST.
        #[arg(long, short = 'X', default_value = "GET")]
        method: String,
    },
}

impl MeshCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence says what was refused or failed.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let client = || DocumentClient::new(&self.connection, form);
        match self.action {
            MeshAction::Init { dir, domain } => init(&dir, &domain, form),
            MeshAction::Apply { file, comment, if_version } => {
                let (document, count) = checked(&file)?;
                let path = Path::of_document(RULES_DOCUMENT).with("format", "toml");
                let path = comment.iter().fold(path, |path, comment| path.with("comment", comment));
                let path = if_version.iter().fold(path, |path, version| path.with("if_version", version));
                let receipt: WriteReceipt = client()?.write(Method::PUT, path, document.text().into())?;
                show(form, &receipt, || {
                    format!("version {} with {} is released", receipt.version, rules(count))
                })
            }
            MeshAction::Check { file } => {
                let (_, count) = checked(&file)?;
                show(form, &json!({ "rules": count }), || {
                    format!("{}: {}, no mistake", text::name(&file), rules(count))
                })
            }
            MeshAction::Explain { from, to, path, method } => {
                let method = method.to_ascii_uppercase();
                let query =
                    Path::new("/mesh/explain").with("from", &from).with("to", &to).with("method", &method);
                let explanation: RuleExplanation = read(&client()?.get(query.with("path", path))?)?;
                let RuleExplanation { version, path, skipped, rule, .. } = &explanation;
                let mut lines = vec![format!("{method} {path} from {from} to {to}, version {version}")];
                lines.extend(skipped.iter().map(|(name, reason)| format!("not {name}: {reason}")));
                lines.extend(rule.iter().map(|name| format!("allowed by the rule {name}")));
                show(form, &explanation, || lines.join("\n"))?;
                explanation
                    .rule
                    .map(drop)
                    .ok_or_else(|| Failure::new("denied: no rule allows it").with_code(2))
            }
        }
    }
}

fn init(folder: &path::Path, domain: &str, form: Form) -> Result<(), Failure> {
    let (root, key) = create_root(domain).map_err(Failure::new)?;
    let files = [(folder.join("mesh.pem"), root, 0o644), (folder.join("mesh-key.pem"), key, 0o600)];
    if let Some((path, ..)) = files.iter().find(|(path, ..)| path.exists()) {
        return Err(Failure::at(path, "create it", "it exists, so choose another directory"));
    }
    fs::create_dir_all(folder).map_err(|error| Failure::at(folder, "create it", error))?;
    for (path, text, mode) in &files {
        let file = OpenOptions::new().write(true).create_new(true).mode(*mode).open(path);
        let written =
            file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
        written.map_err(|error| Failure::at(path, "create it", error))?;
    }
    let [root, key] = files.map(|(path, ..)| path.display().to_string());
    show(form, &json!({ "authority": root, "key": key }), || {
        format!("created {root} for mesh.authority, and {key} for mesh.key")
    })
}

/// The document and the number of its rules.
fn checked(file: &path::Path) -> Result<(Document, usize), Failure> {
    let document = read_document(file, None)?;
    let rules = MeshRules::parse(&document)
        .map_err(|error| Failure::new(format!("{}:{}: {}", text::name(file), error.line, error.reason)))?;
    Ok((document, rules.count()))
}

fn rules(count: usize) -> String {
    if count == 1 { "1 rule".to_owned() } else { format!("{count} rules") }
}
