//! Lets a host prepare stored values for JSON: the results of workflows, and the keys of indexes.

use std::time::Duration;

use bytes::Bytes;
use synod_actors::entity_name::name_of;
use synod_macros::boxed;
use synod_wire::JsonForm;

use crate::messages::gateway::AskJson;
use crate::naming::placement_key::shard_of;
use crate::routing::handle::Entities;
use crate::routing::locator::{RegionRef, ShardLocator};

const ATTEMPTS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(1);
/// How a number of 128 bits begins. In the loose form, no other value depends on its type.
const WIDE: [u8; 2] = [0xC4, 16];

impl Entities {
    /// The result of a workflow, for [`json_of`](synod_wire::json::untyped::json_of). `None` if no host gives the strict form.
    #[doc(hidden)]
    #[boxed]
    pub async fn json_result(
        &self,
        kind: &str,
        entity: &str,
        workflow: &str,
        form: JsonForm,
        result: Bytes,
    ) -> Option<Bytes> {
        if form == JsonForm::Loose && !result.windows(2).any(|it| it == WIDE) {
            return Some(result);
        }
        let shard = shard_of(name_of(kind, entity)?.as_bytes(), self.placements().shards());
        let ask = AskJson {
            kind: kind.to_owned(),
            source: workflow.to_owned(),
            form,
            values: vec![result.clone()],
        };
        match self.ask_json(shard, ask).await {
            Some(mut values) => values.pop(),
            None => (form == JsonForm::Loose).then_some(result),
        }
    }

    /// Begins with the shard's last owner. The values stay as they are if it cannot convert them, as in release 20efa77.
    #[boxed]
    pub(crate) async fn ask_json(&self, shard: u32, ask: AskJson) -> Option<Vec<Bytes>> {
        let mut locator =
            ShardLocator::new(self.system().clone(), shard, self.placements().clone()).recall(self.owners());
        for _ in 0..ATTEMPTS {
            if let Some(RegionRef::Member(region)) = locator.region().await {
                match region.ask(ask.clone()).deadline(TIMEOUT).await {
                    Ok(Some(values)) if values.len() == ask.values.len() => return Some(values),
                    Err(error) if error.cause.is_passing() => {}
                    Ok(_) | Err(_) => return Some(ask.values),
                }
            }
            locator.try_next(None).await;
        }
        None
    }
}
