//! The kinds that keep their history.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::actor::number_of;
use synod_actors::entity_name::kind_of;

use crate::model::entity::millis;
use crate::model::kinds::registry::Kinds;
use crate::model::settings::EntitySettings;

/// For a patch or an import that replaces a state of such a kind.
pub(crate) const BASE_WARNING: &str = "a written state becomes a base of its history, so an earlier bug in `apply` stays for good: check with `synod entities rebuild` first";

/// The host's settings have a list of these.
#[derive(Clone)]
pub(crate) struct DeclaredHistory {
    pub(super) kind: String,
    /// `None` keeps it for ever.
    pub(super) kept_ms: Option<u64>,
    /// The number and the id of each message, and whether it takes the caller.
    pub(super) messages: Vec<(u32, &'static str, bool)>,
}

impl Kinds {
    /// Keeps all further events of a kind, so that you can [read](crate::routing::handle::Entities::history) them and
    /// [rebuild](crate::routing::handle::Entities::rebuild) a state. Deleting or erasing an entity removes its history.
    #[must_use]
    pub fn with_history(self, kind: &str) -> Self {
        self.declare_history(kind, None)
    }

    /// As [`Kinds::with_history`], but an event is removed when it is between one and two periods old. Minimum 1 second.
    #[must_use]
    pub fn with_history_for(mut self, kind: &str, period: Duration) -> Self {
        if period < Duration::from_secs(1) {
            self.mistake
                .get_or_insert(format!("the history of {kind:?} has to be kept for 1 second or more"));
        }
        self.declare_history(kind, Some(millis(period)))
    }

    fn declare_history(mut self, kind: &str, kept_ms: Option<u64>) -> Self {
        let Some(exposure) = self.exposures.of(kind) else {
            let mistake = format!("no kind of entities is called {kind:?}: add the kind before its history");
            self.mistake.get_or_insert(mistake);
            return self;
        };
        let mut messages = Vec::new();
        for &(id, takes_caller) in &exposure.messages {
            messages.push((number_of(id), id, takes_caller));
        }
        let mut all = self.settings.peek::<Vec<DeclaredHistory>>().cloned().unwrap_or_default();
        all.insert(0, DeclaredHistory { kind: kind.to_owned(), kept_ms, messages });
        self.with_settings(Arc::new(all))
    }
}

impl DeclaredHistory {
    /// That of an entity's kind.
    pub(crate) fn of<'a>(settings: &'a EntitySettings, entity: &str) -> Option<&'a Self> {
        settings.peek::<Vec<Self>>()?.iter().find(|it| it.kind == kind_of(entity))
    }
}
