//! The key sets that a node follows. One stays while any issuer names its URL, so a change of the routes loses no key.

use std::sync::Arc;
use std::time::Duration;

use synod::env::Env;
use synod::services::members::Cluster;
use tokio::sync::watch;

use crate::login::fetched_keys::FetchedKeys;
use crate::login::jwt::{IssuerKeys, JwtIssuer};

pub(crate) struct KeySets {
    cluster: Cluster,
    env: Env,
    /// With the interval of each. Dropping the sender ends the fetches.
    followed: Vec<(Arc<FetchedKeys>, watch::Sender<Duration>)>,
}

impl KeySets {
    pub(crate) const fn new(cluster: Cluster, env: Env) -> Self {
        Self { cluster, env, followed: Vec::new() }
    }

    /// Gives each issuer with a URL its keys, and stops following all others.
    pub(crate) fn follow_only(&mut self, issuers: &[Arc<JwtIssuer>]) {
        let mut intervals = vec![Duration::MAX; self.followed.len()];
        for issuer in issuers {
            let IssuerKeys::Fetched { source, interval, keys } = &issuer.keys else { continue };
            let position =
                self.followed.iter().position(|(it, _)| it.source == *source).unwrap_or_else(|| {
                    let (new, sender) =
                        (Arc::new(FetchedKeys::new(source.clone())), watch::Sender::new(*interval));
                    self.cluster.spawn_task(new.clone().follow(self.env.clone(), sender.subscribe()));
                    self.followed.push((new, sender));
                    intervals.push(*interval);
                    intervals.len() - 1
                });
            intervals[position] = intervals[position].min(*interval);
            *keys.lock() = Some(self.followed[position].0.clone());
        }
        let mut intervals = intervals.into_iter();
        self.followed.retain(|(_, sender)| {
            let Some(new) = intervals.next().filter(|it| *it != Duration::MAX) else { return false };
            sender.send_if_modified(|interval| std::mem::replace(interval, new) != new);
            true
        });
    }
}
