//! Recognises the retry of a JSON request whose fingerprint was taken before its conversion.
//!
//! Release 0.2.1 took all fingerprints so, and a route without `strict` of 0.4.0 converted less. The archive `20efa77.tar.xz` has such keys.

use crate::services::entities::hosting::region::Region;
use crate::services::entities::messages::idempotency::KeyedMessage;
use crate::services::entities::persistence::side_records::SideRecord;
use crate::services::entities::repetition::fingerprint::fingerprint;
use crate::services::entities::shard_turn::ShardTurn;
use crate::services::entities::turn_failure::Unhandled;
use crate::services::entities::workflow_steps::history::WorkflowHistory;

impl Region {
    pub(in crate::services::entities::hosting) fn repeats_unconverted_key(
        &self,
        entity: &str,
        keyed: &KeyedMessage,
    ) -> Result<bool, Unhandled> {
        let kept = self.keys.kept_answer(self, &SideRecord::Answer.name(entity, &keyed.key))?;
        Ok(kept.is_some_and(|(_, kept)| kept.fingerprint == fingerprint(&keyed.body)))
    }

    pub(in crate::services::entities::hosting) fn repeats_unconverted_start(
        &self,
        entity: &str,
        id: &str,
        json: &[u8],
    ) -> Result<bool, Unhandled> {
        let [open, ended] = [SideRecord::Open, SideRecord::Ended].map(|it| self.record(&it.name(entity, id)));
        let history = open?.or(ended?).and_then(|record| WorkflowHistory::read(&record));
        Ok(history.is_some_and(|it| it.fingerprint == fingerprint(json)))
    }
}
