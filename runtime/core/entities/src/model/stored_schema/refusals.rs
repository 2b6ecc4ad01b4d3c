//! The stored data that a host has refused lately, for `synod status`.
//!
//! The texts name no entity and no value, because reading the status needs no right to see those.

use std::time::Duration;

use parking_lot::Mutex;
use synod_cluster::node::Problem;
use tokio::time::Instant;

/// How long a refused entity is reported. A send is noted again each second.
const ENTITY_PERIOD: Duration = Duration::from_secs(300);
const SEND_PERIOD: Duration = Duration::from_secs(3);
const REFUSALS_MAX: usize = 16;
const TEXT_CHARS_MAX: usize = 500;
/// The reasons that quote only names. Others of a decoder may quote a value.
const WITHOUT_VALUES: [&str; 4] = ["unknown variant", "unknown field", "missing field", "it has "];

/// Each text with the end of its report.
#[derive(Default)]
pub(crate) struct RecentRefusals(Mutex<Vec<(String, Instant)>>);

impl RecentRefusals {
    pub(crate) fn note_entity(&self, kind: &str, reason: &str) {
        let reason = match reason.split_once(" cannot be read: ") {
            Some((part, why)) if !WITHOUT_VALUES.iter().any(|start| why.starts_with(*start)) => {
                format!("{part} cannot be read: see the log, and run the version that wrote it")
            }
            Some(_) | None => reason.chars().take(TEXT_CHARS_MAX).collect(),
        };
        self.note(
            format!("this program has refused an entity of the kind {kind:?}: {reason}"),
            ENTITY_PERIOD,
        );
    }

    pub(crate) fn note_unsaved(&self, kind: &str, warning: &str) {
        self.note(
            format!("an entity of the kind {kind:?} cannot save its state, and {warning}"),
            ENTITY_PERIOD,
        );
    }

    pub(crate) fn note_lost_start(&self, kind: &str) {
        let text = format!(
            "new entities of the kind {kind:?} store no starting state, because its Default is too large or does not read back: \
             change that Default only with a new STATE_VERSION"
        );
        self.note(text, ENTITY_PERIOD);
    }

    pub(crate) fn note_send(&self, kind: &str) {
        let text = format!(
            "a send or reminder to the kind {kind:?} keeps failing, because its host lacks the method or cannot read the data: \
             give a renamed method its old #[wire(id)], or see `synod entities sends`"
        );
        self.note(text, SEND_PERIOD);
    }

    pub(crate) fn note_overdue_reminder(&self, kind: &str) {
        let text = format!(
            "a reminder of the kind {kind:?} is overdue, because its handler keeps failing or waits for its turn: \
             see the log and `synod entities sends`"
        );
        self.note(text, SEND_PERIOD);
    }

    pub(crate) fn note_unknown_kind(&self, kind: &str) {
        let text = format!(
            "a send to the kind {kind:?} keeps failing, because no pool has that kind: \
             deploy a program that hosts it, or see `synod entities sends`"
        );
        self.note(text, SEND_PERIOD);
    }

    pub(crate) fn note_taken_id(&self, kind: &str) {
        let text = format!(
            "a workflow of the kind {kind:?} has not started, because an earlier workflow has its id: \
             give each start its own id, such as `new_unique_id()`, and see `synod entities sends`"
        );
        self.note(text, ENTITY_PERIOD);
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let (all, now) = (self.0.lock(), Instant::now());
        all.iter()
            .filter(|(_, until)| *until > now)
            .map(|(text, _)| Problem::new("entities", text.clone()))
            .collect()
    }

    fn note(&self, text: String, period: Duration) {
        let (mut all, now) = (self.0.lock(), Instant::now());
        all.retain(|(known, until)| *until > now && *known != text);
        if all.len() < REFUSALS_MAX {
            all.push((text, now + period));
        }
    }
}
