//! Measures a region's handlers and commits, for the metrics and for `synod top`.

use std::time::Duration;

use synod_actors::actor::number_of;
use synod_actors::entity_name::kind_of;
use synod_protocols::Timestamp;
use synod_telemetry::{LoadKey, LoadSample};

use crate::host::region::Region;
use crate::model::turn_failure::Unhandled;

/// Stands for the method of a turn that runs none of its kind's messages.
const OTHER_WORK: &str = "(workflows and other work)";

impl Region {
    pub(super) fn work_time(&self) -> Timestamp {
        self.host.system.env().clock.work_time()
    }

    /// Counts a message whose handler ends now.
    pub(super) fn count_message(
        &mut self,
        entity: &str,
        message: u32,
        began: Timestamp,
        failure: Option<Unhandled>,
    ) {
        let time = self.profile_turn(entity, Some(message), began, failure);
        self.metrics.count_message(kind_of(entity), time, failure);
    }

    /// Adds a turn that ends now to the host's load. Returns its time.
    pub(super) fn profile_turn(
        &self,
        entity: &str,
        message: Option<u32>,
        began: Timestamp,
        failure: Option<Unhandled>,
    ) -> Duration {
        let now = self.work_time();
        let time = now.since(began);
        if let Some(mut sample) = self.host.metrics.load.handlers.sample(Duration::from_nanos(now.0), time) {
            sample.has_failed = matches!(failure, Some(Unhandled::Refused(_)));
            self.record_turn(sample, entity, message);
        }
        time
    }

    /// Counts a round that the log has committed.
    pub(super) fn count_commit(&self, began: Timestamp) {
        let now = self.work_time();
        let time = now.since(began);
        let pool = self.host.placements.pool.as_str();
        self.host.metrics.commit_seconds.observe(time.as_secs_f64());
        self.host.metrics.load.count_commit(Duration::from_nanos(now.0), time, pool, self.settings.shard);
    }

    /// The id of the message with this number, if the entity's kind has one.
    pub(super) fn message_id(&self, entity: &str, message: u32) -> Option<&'static str> {
        self.host.kinds.find(kind_of(entity))?.messages().iter().copied().find(|id| number_of(id) == message)
    }

    #[cold]
    fn record_turn(&self, sample: LoadSample, entity: &str, message: Option<u32>) {
        let key = LoadKey {
            scope: self.host.placements.pool.as_str(),
            shard: self.settings.shard,
            name: entity,
            method: message.and_then(|it| self.message_id(entity, it)).unwrap_or(OTHER_WORK),
        };
        self.host.metrics.load.record_handler(sample, kind_of(entity), key);
    }
}
