//! Waiting for a change of rows in the cluster's first map, on any node.
//!
//! A node with the map's data is told of changes. Another one looks from time to time.

use std::future::pending;
use std::time::Duration;

use futures_util::{FutureExt, StreamExt};
use synod_actors::actor::ActorSystem;
use synod_actors::retry::{Backoff, Pauses};
use tokio::time::sleep;

use crate::kv::{Kv, WatchStream, receives_changes};

/// The first and the longest pause of a node that is not told.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(100), Duration::from_secs(1));

/// The changes of all rows whose keys begin with a prefix.
pub struct Changes {
    map: Kv,
    prefix: String,
    told: Option<WatchStream>,
    pauses: Pauses,
}

impl Changes {
    /// Changes from here on. Begin before you read the rows, so that none is missed.
    pub fn of(system: &ActorSystem, map: &Kv, prefix: &str) -> Self {
        let told = map.watch(prefix, None).ok();
        Self { map: map.clone(), prefix: prefix.to_owned(), told, pauses: system.pauses(BACKOFF) }
    }

    /// Polls at other intervals while this node receives no changes.
    pub fn polling(self, pauses: Pauses) -> Self {
        Self { pauses, ..self }
    }

    /// Completes when it is time to read the rows again.
    pub async fn next(&mut self) {
        loop {
            let told = async {
                match &mut self.told {
                    Some(told) => told.next().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                change = told => {
                    self.pauses.reset();
                    self.go_on(matches!(change, Some(Ok(_))));
                    return;
                }
                () = sleep(self.pauses.peek()) => {
                    self.pauses.take();
                    if self.told.is_none() || !self.receives_changes().await {
                        return;
                    }
                }
            }
        }
    }

    /// Drops the changes that the next look covers too. A stream that has ended is replaced.
    fn go_on(&mut self, mut is_open: bool) {
        while let Some(change) =
            self.told.as_mut().filter(|_| is_open).and_then(|told| told.next().now_or_never())
        {
            is_open = matches!(change, Some(Ok(_)));
        }
        if !is_open {
            self.told = self.map.watch(&self.prefix, None).ok();
        }
    }

    /// Whether this node is a member that applies changes now.
    async fn receives_changes(&self) -> bool {
        self.map.status().await.is_ok_and(|status| receives_changes(&status))
    }
}
