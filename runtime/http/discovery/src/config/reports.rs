//! Reports on the documents that a node's program reads, and the actor that gives them to other nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use synod::actix::{Actor, Context, Handler, Message};
use synod::actor::{ActorSystem, SpawnError};
use synod::node::Problem;
use synod::protocols::small_code::CollectMap;
use synod::services::members::View;
use synod::telemetry::{GaugeFamily, Metrics};
use synod::{Remote, Wire, interface};
use tokio::sync::watch;

/// How long a node may take to answer.
const TIMEOUT: Duration = Duration::from_secs(1);
pub(super) const SERVICE: &str = "config";

/// What a node's program does with one document. It changes only after the program can see the value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(super) struct ReaderReport {
    /// Whether the program has a version of the document, or knows that there is none.
    pub(super) is_loaded: bool,
    /// `None` for the program's default.
    pub(super) version: Option<u64>,
    pub(super) refused: Option<RefusedVersion>,
    /// Why the version is not on the disk.
    pub(super) unsaved: Option<String>,
}

/// The version that a node should run, and why it does not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(super) struct RefusedVersion {
    pub(super) number: u64,
    pub(super) reason: String,
}

/// This node's reports by document, and their metrics. Clones are the same.
#[derive(Clone)]
pub(super) struct ReaderReports {
    pub(super) all: watch::Sender<BTreeMap<String, ReaderReport>>,
    versions: GaugeFamily,
    refused: GaugeFamily,
}

impl ReaderReports {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let versions =
            metrics.gauges("synod_config_version", "Version of a document in force, 0 for the default");
        let refused =
            metrics.gauges("synod_config_refused_version", "Version that the program refuses, or 0");
        Self { all: watch::Sender::default(), versions, refused }
    }

    /// Adds an empty report. Returns `false` if the document has one.
    pub(super) fn add(&self, name: &str) -> bool {
        self.all.send_if_modified(|all| {
            !all.contains_key(name) && all.insert(name.to_owned(), ReaderReport::default()).is_none()
        })
    }

    pub(super) fn set(&self, name: &str, report: ReaderReport) {
        let labels = vec![("document", name.to_owned())];
        let gauge = |number: Option<u64>| i64::try_from(number.unwrap_or(0)).unwrap_or(i64::MAX);
        self.versions.get_or_create(&labels).set(gauge(report.version));
        self.refused.get_or_create(&labels).set(gauge(report.refused.as_ref().map(|it| it.number)));
        self.all.send_modify(|all| drop(all.insert(name.to_owned(), report)));
    }

    pub(super) fn readiness(&self) -> Result<(), Problem> {
        if let Some(text) = self.unreadable() {
            return Err(Problem::new(SERVICE, text));
        }
        let all = self.all.borrow();
        let Some((name, _)) = all.iter().find(|(_, report)| !report.is_loaded) else { return Ok(()) };
        Err(Problem::new(SERVICE, format!("the document {name} is not loaded yet: that needs a majority")))
    }

    /// Names a document of which the program can read no version.
    pub(super) fn unreadable(&self) -> Option<String> {
        let all = self.all.borrow();
        let mut unloaded = all.iter().filter(|(_, report)| !report.is_loaded);
        let (name, number) =
            unloaded.find_map(|(name, report)| Some((name, report.refused.as_ref()?.number)))?;
        Some(format!(
            "the document {name} is not loaded, because the program refuses version {number} and has no other: \
             see `synod config status {name}`, and then put a version that it reads, or roll the deploy back"
        ))
    }

    /// Every client can read problems, so they leave out the reason of a refusal, which may quote the document.
    pub(super) fn problems(&self) -> Vec<Problem> {
        let mut texts = Vec::new();
        for (name, ReaderReport { version, refused, unsaved, .. }) in self.all.borrow().iter() {
            // Without a version, the readiness has the problem.
            texts.extend(refused.as_ref().zip(*version).map(|(RefusedVersion { number, .. }, used)| {
                format!("the program refuses version {number} of {name} and uses version {used}: see `synod config status {name}`")
            }));
            texts.extend(unsaved.iter().map(|error| format!("cannot save the document {name}: {error}")));
        }
        texts.into_iter().map(|text| Problem::new(SERVICE, text)).collect()
    }

    /// Lets other nodes ask for the reports.
    pub(super) async fn serve(&self, system: &ActorSystem) -> Result<(), SpawnError> {
        let reports = self.clone();
        system.spawn(name_on(system.name().as_str()), move || ReportServer(reports.clone())).await.map(drop)
    }
}

/// Asks all present members. Those that do not answer are left out, and those whose program does not read the document give `None`.
pub(super) async fn survey(
    system: &ActorSystem,
    view: &View,
    name: &str,
) -> BTreeMap<String, Option<ReaderReport>> {
    let ask = |node: String| async move {
        let question = AskReport { name: name.to_owned() };
        let asked = system.named_on::<ReportApi>(&node, &name_on(&node)).ask(question);
        Some((node, asked.deadline(TIMEOUT).repeatable().await.ok()?))
    };
    let answers: Vec<_> = view.present().map(|(node, _)| ask(node.to_string())).collect();
    join_all(answers).await.into_iter().flatten().collect_map()
}

#[derive(Clone, Serialize, Deserialize, Wire)]
#[wire(id = "synod.config.AskReport")]
struct AskReport {
    name: String,
}

impl Message for AskReport {
    type Result = Option<ReaderReport>;
}

interface!(ReportApi = "synod.config" { AskReport });

#[derive(Remote)]
#[remote(ReportApi)]
struct ReportServer(ReaderReports);

impl Actor for ReportServer {
    type Context = Context<Self>;
}

impl Handler<AskReport> for ReportServer {
    type Result = Option<ReaderReport>;

    fn handle(&mut self, question: AskReport, _: &mut Context<Self>) -> Self::Result {
        self.0.all.borrow().get(&question.name).cloned()
    }
}

fn name_on(node: &str) -> String {
    format!("synod/config/{node}")
}
