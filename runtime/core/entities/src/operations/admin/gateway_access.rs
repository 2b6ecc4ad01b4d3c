//! Asks the hosts of a pool how the API gateway may call a kind.
//!
//! To a host, a kind for the gateway is closed. The gateway is a member, and calls as one where a host has allowed that.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use synod_macros::boxed;

use crate::messages::gateway::{AskGatewayAccess, GatewayAccess};
use crate::routing::handle::Entities;
use crate::routing::locator::RegionRef;

/// Maximum number of hosts that are asked at a time. All have the same kinds, except during a deploy.
const CONCURRENT_MAX: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(2);

impl Entities {
    /// For the id of a message or workflow, or without one for the kind's indexes. `None` if no host answers.
    #[doc(hidden)]
    #[boxed]
    pub async fn gateway_access(&self, kind: &str, message: Option<&str>) -> Option<GatewayAccess> {
        let ask = AskGatewayAccess { kind: kind.to_owned(), message: message.map(str::to_owned) };
        let (mut hosts, mut asks) = (Vec::new(), Vec::new());
        for shard in 0..self.placements().shards() {
            for host in self.placements().nodes(shard) {
                if !hosts.contains(&host) {
                    hosts.push(host.clone());
                    asks.push(self.access_on(host, shard, ask.clone()));
                }
            }
        }
        let (mut answers, mut access) = (stream::iter(asks).buffer_unordered(CONCURRENT_MAX), None);
        while access.is_none_or(GatewayAccess::is_outsider)
            && let Some(answer) = answers.next().await
        {
            access = answer.or(access);
        }
        access
    }

    async fn access_on(&self, host: String, shard: u32, ask: AskGatewayAccess) -> Option<GatewayAccess> {
        let RegionRef::Member(region) =
            RegionRef::on(self.system(), &self.placements().pool, &host, shard).await?
        else {
            return Some(GatewayAccess::Outsider);
        };
        match region.ask(ask).deadline(TIMEOUT).await {
            Ok(access) => Some(access),
            Err(error) => (!error.cause.is_passing()).then_some(GatewayAccess::Outsider),
        }
    }
}
