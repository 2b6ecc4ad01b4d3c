//! Recognises the retry of a JSON request whose fingerprint was taken before its conversion.
//!
//! Release 0.2.1 took all fingerprints so, and a route without `strict` of 0.4.0 converted less. The archive `20efa77.tar.xz` has such keys.

use crate::features::shard_turn::ShardTurn;
use crate::host::region::Region;
use crate::messages::idempotency::KeyedMessage;
use crate::model::repetition::fingerprint::fingerprint;
use crate::model::turn_failure::Unhandled;
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::persistence::side_records::SideRecord;

impl Region {
    pub(in crate::host) fn repeats_unconverted_key(
        &self,
        entity: &str,
        keyed: &KeyedMessage,
    ) -> Result<bool, Unhandled> {
        let kept = self.tenure.keys.kept_answer(self, &SideRecord::Answer.name(entity, &keyed.key))?;
        Ok(kept.is_some_and(|(_, kept)| kept.fingerprint == fingerprint(&keyed.body)))
    }

    pub(in crate::host) fn repeats_unconverted_start(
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
