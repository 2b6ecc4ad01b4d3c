//! Lets any host prepare stored values for JSON: the results of workflows, and the keys of indexes.

use std::time::Duration;

use bytes::Bytes;
use synod_macros::boxed;
use tokio::time::timeout;

use crate::services::entities::messages::gateway::AskJson;
use crate::services::entities::routing::handle::Entities;
use crate::services::entities::routing::locator::RegionRef;
use crate::wire::JsonForm;

const TIMEOUT: Duration = Duration::from_secs(1);
/// How a number of 128 bits begins. In the loose form, no other value depends on its type.
const WIDE: [u8; 2] = [0xC4, 16];

impl Entities {
    /// The result of a workflow, for [`json_of`](crate::services::entities::json_of). `None` if no host answers.
    #[doc(hidden)]
    #[boxed]
    pub async fn json_result(
        &self,
        kind: &str,
        workflow: &str,
        form: JsonForm,
        result: Bytes,
    ) -> Option<Bytes> {
        if form == JsonForm::Loose && !result.windows(2).any(|it| it == WIDE) {
            return Some(result);
        }
        self.ask_json(AskJson {
            kind: kind.to_owned(),
            source: workflow.to_owned(),
            form,
            values: vec![result],
        })
        .await?
        .pop()
    }

    /// The values stay as they are if no host that answers can convert them, as none of release 20efa77 can.
    #[boxed]
    pub(crate) async fn ask_json(&self, ask: AskJson) -> Option<Vec<Bytes>> {
        let (mut hosts, mut is_answered) = (Vec::<(String, u32)>::new(), false);
        for shard in 0..self.placements().shards {
            for host in self.placements().nodes(shard) {
                if hosts.iter().all(|(known, _)| *known != host) {
                    let at = if host == self.system().name().as_str() { 0 } else { hosts.len() };
                    hosts.insert(at, (host, shard));
                }
            }
        }
        for (host, shard) in hosts {
            let region =
                timeout(TIMEOUT, RegionRef::on(self.system(), &self.placements().pool, &host, shard)).await;
            let Ok(Some(RegionRef::Member(region))) = region else { continue };
            match region.ask(ask.clone()).deadline(TIMEOUT).await {
                Ok(Some(values)) if values.len() == ask.values.len() => return Some(values),
                Ok(_) => is_answered = true,
                Err(error) => is_answered |= !error.cause.is_passing(),
            }
        }
        is_answered.then_some(ask.values)
    }
}
