//! Asks all members one question. Viewers share a survey, so their number adds no load to the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::Node;
use synod::error::{AskError, Cause};
use synod::node::Service;
use synod::protocols::vec_map::VecMap;
use synod::services::members::{Cluster, MemberState};
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::messages::{ACTOR, AskDashboard, DashboardApi, Question};

/// How long a member may take to answer.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The same for its load, which matters most when it is slow.
const LOAD_TIMEOUT: Duration = Duration::from_millis(2_500);
/// How long a survey is used again: at least so long, and so long for each member.
const REUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_millis(20));

/// Why a member gave no report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Silence {
    /// The cluster has agreed that it is down.
    Down,
    /// It is dead, cut off from this node, or too busy.
    NoAnswer,
    /// It runs an older version, or is starting.
    NoDashboard,
}

pub(crate) struct MemberReports<T> {
    pub(crate) answers: VecMap<String, T>,
    pub(crate) silent: BTreeMap<String, Silence>,
}

/// The surveys that are under way or recent.
#[derive(Default)]
pub(crate) struct RecentSurveys(Mutex<VecMap<Question, Arc<OnceCell<MemberReports<String>>>>>);

impl Service for RecentSurveys {}

impl RecentSurveys {
    pub(crate) async fn ask<T: DeserializeOwned>(
        self: &Arc<Self>,
        node: &Node,
        cluster: &Cluster,
        question: Question,
    ) -> MemberReports<T> {
        let cell = self.cell(cluster, &question);
        let texts = cell.get_or_init(|| ask_members(node, cluster, &question)).await;
        let mut reports = MemberReports { answers: VecMap::new(), silent: texts.silent.clone() };
        for (name, text) in &texts.answers {
            if let Ok(report) = serde_json::from_str(text) {
                reports.answers.insert(name.clone(), report);
            } else {
                reports.silent.insert(name.clone(), Silence::NoDashboard);
            }
        }
        reports
    }

    /// A task forgets each new survey, so none stays in memory or is shown after its time, even if its viewer went away.
    fn cell(
        self: &Arc<Self>,
        cluster: &Cluster,
        question: &Question,
    ) -> Arc<OnceCell<MemberReports<String>>> {
        let mut recent = self.0.lock();
        if let Some(cell) = recent.get(question) {
            return cell.clone();
        }
        let cell = recent.entry(question.clone(), Default::default).clone();
        drop(recent);
        let reuse = REUSE.0.max(REUSE.1 * cluster.view().members.len() as u32);
        let (surveys, question, running) = (self.clone(), question.clone(), cell.clone());
        cluster.spawn_task(async move {
            sleep(reuse).await;
            if !running.initialized() {
                sleep(timeout_of(&question)).await;
            }
            surveys.0.lock().remove(&question);
        });
        cell
    }
}

const fn timeout_of(question: &Question) -> Duration {
    if matches!(question, Question::Load { .. }) { LOAD_TIMEOUT } else { TIMEOUT }
}

async fn ask_members(node: &Node, cluster: &Cluster, question: &Question) -> MemberReports<String> {
    let timeout = timeout_of(question);
    let question = serde_json::to_string(question).expect("a question has no map");
    let answers = node.broadcast::<DashboardApi, _>(ACTOR, AskDashboard { question }, timeout).await;
    let view = cluster.view();
    let is_down = |wanted: &str| {
        view.members.iter().any(|(name, member)| member.state == MemberState::Down && name.as_str() == wanted)
    };
    let mut reports = MemberReports { answers: VecMap::new(), silent: BTreeMap::new() };
    for (name, answer) in answers {
        let silence = match answer {
            Ok(Some(text)) => {
                reports.answers.insert(name, text);
                continue;
            }
            Ok(None) | Err(AskError { cause: Cause::NoSuchActor | Cause::Unsupported, .. }) => {
                Silence::NoDashboard
            }
            Err(_) if is_down(&name) => Silence::Down,
            Err(_) => Silence::NoAnswer,
        };
        reports.silent.insert(name, silence);
    }
    reports
}
