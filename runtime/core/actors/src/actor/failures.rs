//! The failures of a program's actors that the node reports as problems.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_protocols::Timestamp;
use synod_protocols::small_code::CollectMap;

use super::terminated::Reason;

/// How long a permanent actor pauses when it has used up the default restarts.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// How long a pause is reported.
const PAUSE_REPORT_TIME: Duration = Duration::from_secs(60);
/// How long the end of an actor is reported that the program may not need any more.
const END_REPORT_TIME: Duration = Duration::from_secs(600);
/// Maximum number of reports. Permanent actors are reported beyond it.
const REPORTS_MAX: usize = 16;

/// How the program has named an actor.
#[derive(Clone)]
pub struct DeclaredActor {
    pub name: Arc<str>,
    /// Whether the actor is to run as long as its node.
    pub is_permanent: bool,
}

/// The text and the expiry of each report, by the actor's name.
#[derive(Default)]
pub struct ActorFailures(Mutex<BTreeMap<Arc<str>, (String, Timestamp)>>);

impl ActorFailures {
    pub fn texts(&self, now: Timestamp) -> Vec<String> {
        let reports = self.by_name(now).into_iter();
        reports.map(|(name, what)| format!("the actor {name} {what}: see the node's log")).collect()
    }

    pub fn by_name(&self, now: Timestamp) -> BTreeMap<Arc<str>, String> {
        let reports = self.0.lock();
        let current = reports.iter().filter(|(_, (_, until))| now < *until);
        current.map(|(name, (what, _))| (name.clone(), what.clone())).collect_map()
    }

    pub(super) fn paused(&self, actor: &DeclaredActor, now: Timestamp) {
        self.report(actor, "keeps failing, and restarts after pauses", now, now.after(PAUSE_REPORT_TIME));
    }

    pub(super) fn ended(&self, actor: &DeclaredActor, reason: Reason, now: Timestamp) {
        let until = if actor.is_permanent { Timestamp::NEVER } else { now.after(END_REPORT_TIME) };
        self.report(actor, &format!("has ended ({}), and does not restart", reason.as_str()), now, until);
    }

    pub(super) fn clear(&self, name: &str) {
        self.0.lock().remove(name);
    }

    fn report(&self, actor: &DeclaredActor, what: &str, now: Timestamp, until: Timestamp) {
        let mut reports = self.0.lock();
        reports.retain(|_, (_, until)| now < *until);
        if actor.is_permanent || reports.len() < REPORTS_MAX {
            reports.insert(actor.name.clone(), (what.to_owned(), until));
        }
    }
}
