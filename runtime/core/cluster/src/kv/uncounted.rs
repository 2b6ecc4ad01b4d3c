//! Sends commands to the map, and repeats one that met the limit of leases in a form for which times to live do not count.
//!
//! A retry has to send the bytes of its first attempt, whichever node made that. So the plain form comes first.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use synod_protocols::log::SessionTag;
use synod_wire::address::idempotency_tag;
use tokio::time::Instant;

use crate::kv::command::{Command, Extension, Reply};
use crate::kv::lease::LEASE_LIMIT;
use crate::kv::map::Map;
use crate::replicated::{Remote, ReplicaError, Replicated};

/// Whether the map's log is known to have such a command. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Uncounted(Arc<AtomicBool>);

impl Uncounted {
    pub(super) async fn execute(
        &self,
        (map, replica): (&Remote<Map>, Option<&Replicated<Map>>),
        tag: Option<SessionTag>,
        command: &Command,
        deadline: Duration,
    ) -> Result<Reply, ReplicaError> {
        let until = Instant::now() + deadline;
        let takes_lease = matches!(command, Command::Grant { .. } | Command::PutFor { .. });
        let reply = match tag {
            // A retry may come to any node, and has to send the same bytes.
            Some(tag) => map.execute_once(tag, command, deadline).await?,
            None if takes_lease && self.0.load(Ordering::Relaxed) => Reply::LeaseLimit,
            None => map.execute(command, deadline).await?,
        };
        // Such a grant would fail again.
        let is_full = |replica: &Replicated<Map>| {
            matches!(command, Command::Grant { .. })
                && replica.inspect(|map| map.leases.granted()) >= LEASE_LIMIT
        };
        if reply != Reply::LeaseLimit || replica.is_some_and(is_full) {
            return Ok(reply);
        }
        // Boxed, because every write would otherwise carry its size.
        Box::pin(self.repeat(map, tag, command, until)).await
    }

    async fn repeat(
        &self,
        map: &Remote<Map>,
        tag: Option<SessionTag>,
        command: &Command,
        until: Instant,
    ) -> Result<Reply, ReplicaError> {
        ReplicaError::check_write(&|| false)?;
        let tag = tag.map(|tag| idempotency_tag(&format!("\0uncounted {} {}", tag.client.0, tag.sequence)));
        let reply = map.execute_private(tag, &Extension::Uncounted(command.clone()), until).await?;
        self.0.store(true, Ordering::Relaxed);
        Ok(reply)
    }
}
