//! `synod proxy`: checks, stores and explains the routes of the API gateway.

use std::fmt::Write;
use std::path::{self, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use serde_json::json;
use synod_app::discovery::config::{Document, DocumentStatus, ReaderState, ReaderStatus, WriteReceipt};
use synod_proxy::internal::reports::{RouteExplanation, RouteList, RouteSummary, WithRules};
use synod_proxy::{ROUTES_DOCUMENT, RouteTable};
use ureq::http::Method;

use crate::client::{Connection, Path, TimeLimit};
use crate::config::{DocumentClient, read_document};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json, warn};
use crate::table::{Align, Table, printable, shortened};
use crate::text;

const EXAMPLES: &str = "\
Examples:
  synod proxy check routes.toml                    find mistakes, without a cluster
  synod proxy apply routes.toml                    release the routes to all nodes
  synod proxy routes                               list the routes in force
  synod proxy explain http://shop.example/api/x    see where a request would go
  synod config rollback synod-proxy                return to the routes before";
/// Maximum width of the targets in the table, in characters.
const TARGETS_WIDTH_MAX: usize = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Checks, stores and explains the routes of the API gateway. A node serves them at `proxy.listen`.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ProxyCommand {
    #[command(subcommand)]
    action: ProxyAction,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum ProxyAction {
    /// Replaces all routes with those of a file. A file with a mistake changes nothing.
    ///
    /// Waits until the routes are in force on each node that answers. Exits with 2 if one does not take them.
    Apply {
        /// TOML file of at most 128 KiB. `-` reads standard input.
        file: PathBuf,
        /// Reason for the change, for the history.
        #[arg(long, short = 'm', value_name = "TEXT")]
        comment: Option<String>,
        /// Change the routes only if this is their version. 0 means that there are none.
        #[arg(long, value_name = "VERSION")]
        if_version: Option<u64>,
    },
    /// Finds the first mistake in a file. It needs no cluster, and does not ask whether the targets exist.
    Check {
        /// TOML file of at most 128 KiB. `-` reads standard input.
        file: PathBuf,
    },
    /// Lists the routes in force at a node, in the order in which they are tried.
    Routes,
    /// Says which route and instance a request would get at a node, and why. It sends no such request.
    ///
    /// Exits with 2 if no route matches.
    Explain {
        /// A URL, or a path. The default scheme is https.
        url: String,
        /// Method of the request.
        #[arg(long, short = 'X', default_value = "GET")]
        method: String,
        /// A header of the request, as `Name: value`. You can repeat this option.
        #[arg(long, short = 'H', value_name = "HEADER")]
        header: Vec<String>,
    },
}

impl ProxyCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence says what was refused or failed.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let client = || DocumentClient::new(&self.connection, form);
        match self.action {
            ProxyAction::Apply { file, comment, if_version } => {
                let (document, count) = checked(&file)?;
                let path = Path::of_document(ROUTES_DOCUMENT).with("format", "toml");
                let path = comment.iter().fold(path, |path, comment| path.with("comment", comment));
                let path = if_version.iter().fold(path, |path, version| path.with("if_version", version));
                let receipt: WriteReceipt = client()?.write(Method::PUT, path, document.text().into())?;
                let (version, already) = (receipt.version, if receipt.is_changed { "" } else { " already" });
                show(form, &receipt, || {
                    format!("version {version} with {} is{already} released", routes(count))
                })?;
                wait_until_in_force(&client()?, version, TimeLimit::of(&self.connection))
            }
            ProxyAction::Check { file } => {
                let (_, count) = checked(&file)?;
                show(form, &json!({ "routes": count }), || {
                    format!("{}: {}, no mistake", text::name(&file), routes(count))
                })
            }
            ProxyAction::Routes => {
                let list: WithRules<RouteList> = read(&client()?.get(Path::new("/proxy/routes"))?)?;
                show(form, &list, || table(&list))
            }
            ProxyAction::Explain { url, method, header } => {
                let path =
                    Path::new("/proxy/explain").with("url", url).with("method", method.to_ascii_uppercase());
                let path = header.iter().fold(path, |path, header| path.with("header", header));
                let explanation: WithRules<RouteExplanation> = read(&client()?.get(path)?)?;
                show(form, &explanation, || explained(&explanation))?;
                explanation
                    .report
                    .route
                    .map(drop)
                    .ok_or_else(|| Failure::new("no route matches").with_code(2))
            }
        }
    }
}

/// The document and the number of its routes.
fn checked(file: &path::Path) -> Result<(Document, usize), Failure> {
    let document = read_document(file, None)?;
    let table = RouteTable::parse(&document)
        .map_err(|error| Failure::new(format!("{}:{}: {}", text::name(file), error.line, error.reason)))?;
    let count = table.names().len();
    Ok((document, count))
}

/// Without the wait, the next request could still get the old routes and their rules.
fn wait_until_in_force(client: &DocumentClient, version: u64, limit: TimeLimit) -> Result<(), Failure> {
    let started = Instant::now();
    loop {
        let answer = client.get(Path::of_document(ROUTES_DOCUMENT).below("status"));
        let status: DocumentStatus = match answer.and_then(|answer| read(&answer)) {
            Ok(status) => status,
            Err(failure) => {
                warn(&format!("the routes are stored, but may not be in force yet: {failure}"));
                return Ok(());
            }
        };
        let names = |is_listed: &dyn Fn(&ReaderStatus) -> bool| {
            let nodes = status.nodes.iter().filter(|(_, it)| is_listed(it));
            printable(&nodes.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", "))
        };
        let serves = |it: &ReaderStatus| !matches!(it.state, ReaderState::Unused | ReaderState::Silent);
        let behind = names(&|it| serves(it) && it.version < Some(version));
        if behind.is_empty() {
            let silent = names(&|it| it.state == ReaderState::Silent);
            if !silent.is_empty() {
                warn(&format!("no answer from {silent}: a gateway there may still have the old routes"));
            } else if !status.nodes.values().any(serves) {
                warn("no node serves the routes: set proxy.listen");
            }
            return Ok(());
        }
        if started.elapsed() >= limit.0 || !names(&|it| it.state == ReaderState::Refused).is_empty() {
            let advice = "see `synod config status synod-proxy`";
            return Err(
                Failure::new(format!("the routes are not in force on {behind}: {advice}")).with_code(2)
            );
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(crate) fn show(
    form: Form,
    value: &impl serde::Serialize,
    text: impl FnOnce() -> String,
) -> Result<(), Failure> {
    match form {
        Form::Programs => print_json(value),
        Form::People => print(text().lines().map(|line| printable(line) + "\n").collect::<String>()),
    }
}

fn routes(count: usize) -> String {
    if count == 1 { "1 route".to_owned() } else { format!("{count} routes") }
}

fn source(version: Option<u64>) -> String {
    version.map_or_else(|| "no stored version".to_owned(), |version| format!("version {version}"))
}

fn table(WithRules { report: list, rules, .. }: &WithRules<RouteList>) -> String {
    if list.routes.is_empty() {
        return format!("no routes ({}): store some with `synod proxy apply FILE`", source(list.version));
    }
    let columns = ["route", "methods", "hosts", "path", "headers", "auth", "rate limit", "targets"];
    let mut table = Table::new(&columns.map(|name| (name, Align::Left)));
    let or_any =
        |items: &[String]| if items.is_empty() { "*".to_owned() } else { printable(&items.join(",")) };
    for route in &list.routes {
        table.row(vec![
            route.name.clone(),
            or_any(&route.methods),
            or_any(&route.hosts),
            printable(&route.path),
            or_any(&route.headers),
            printable(&route.auth),
            route.rate_limit.as_deref().map_or_else(|| "-".to_owned(), printable),
            shortened(&printable(&targets(route)), TARGETS_WIDTH_MAX),
        ]);
    }
    let rules: String =
        rules.iter().map(|(name, rule)| printable(&format!("{name} {rule}")) + "\n").collect();
    format!("{}{rules}{}, {}", table.render(), routes(list.routes.len()), source(list.version))
}

fn targets(route: &RouteSummary) -> String {
    if let [only] = &route.targets[..] {
        return only.target.clone();
    }
    let shares: Vec<_> = route.targets.iter().map(|it| format!("{} % {}", it.percent, it.target)).collect();
    shares.join("; ")
}

fn explained(explanation: &WithRules<RouteExplanation>) -> String {
    let RouteExplanation { node, version, path, skipped, route } = &explanation.report;
    let mut lines = vec![format!("{path} at {node}, {}", source(*version))];
    lines.extend(skipped.iter().map(|(name, reason)| format!("not {name}: {reason}")));
    if let Some(route) = route {
        let mut line = format!(
            "route {}: {}; auth {}; timeout {} ms",
            route.name, route.path, route.auth, route.timeout_ms
        );
        route
            .rate_limit
            .iter()
            .try_for_each(|limit| write!(line, "; {limit}"))
            .expect("a string takes any text");
        lines.push(line);
        lines.extend(explanation.rules.iter().map(|(_, rule)| format!("  it {rule}")));
        for target in &route.targets {
            lines.push(format!("  {} % to {}", target.percent, target.target));
            lines.extend(target.details.iter().map(|detail| format!("    {detail}")));
        }
    }
    lines.iter().map(|line| printable(line) + "\n").collect()
}
