//! The state that all connections of a node share: the node, its databases, its scripts and its broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use synod::node::Groups;
use synod::services::kv::Kv;
use synod_http::internal::{Authenticator, Caller};
use tokio::time::{Instant, sleep};

use crate::keyspace::scope::Scope;
use crate::protocol::refusal::Refusal;
use crate::pubsub::broker::Broker;
use crate::script::Scripts;
use crate::storage::cache_database::CacheDatabase;
use crate::storage::database::{DEADLINE, Database};
use crate::storage::job_queues::JobQueues;

/// How often the maps are searched for spent times to live.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A node as its Redis clients see it.
pub(crate) struct Backend {
    /// Database 0.
    pub(crate) first: Kv,
    pub(crate) groups: Groups,
    /// The names of the groups that are the databases from 1 on.
    pub(crate) names: Vec<String>,
    /// Of each database.
    pub(crate) queues: Vec<Arc<JobQueues>>,
    pub(crate) authenticator: Authenticator,
    pub(crate) caches: Vec<CacheDatabase>,
    /// Whether a cache runs a transaction key by key if it cannot do it in one step.
    pub(crate) splits_transactions: bool,
    pub(crate) broker: Arc<Broker>,
    pub(crate) scripts: Scripts,
    pub(crate) started: Instant,
    /// How many clients have come so far.
    pub(crate) clients: AtomicU64,
    /// How many are connected.
    pub(crate) connected: AtomicUsize,
    pub(crate) connections_max: usize,
    /// Bytes of requests that wait behind unread replies.
    pub(crate) backlogs: Arc<AtomicUsize>,
}

/// What a database number names.
pub(crate) enum Selected {
    Map(Database),
    Cache(CacheDatabase),
}

impl Selected {
    pub(crate) const fn number(&self) -> usize {
        match self {
            Self::Map(database) => database.number,
            Self::Cache(database) => database.number,
        }
    }
}

impl Backend {
    /// Database 0, and its name if it is a cache.
    pub(crate) fn first(&self) -> (Selected, Option<String>) {
        let map = || Database::new(0, self.first.clone(), self.queues[0].clone());
        self.cache(0).unwrap_or_else(|| (Selected::Map(map()), None))
    }

    pub(crate) fn scope(&self, caller: Caller, group: Option<String>) -> Scope {
        Scope { caller, group, interpreters: self.scripts.interpreters.clone() }
    }

    /// The numbers of all databases, in order.
    pub(crate) fn numbers(&self) -> Vec<usize> {
        let caches = self.caches.iter().map(|cache| cache.number).filter(|number| *number > 0);
        (0..=self.names.len()).chain(caches).collect()
    }

    /// The database of a number, and the name of its group or cache.
    pub(crate) async fn database(&self, number: i64) -> Result<(Selected, Option<String>), Refusal> {
        let number = usize::try_from(number).ok().filter(|number| self.numbers().contains(number));
        let number = number.ok_or(Refusal::of("ERR DB index is out of range"))?;
        self.find(number).await?.ok_or_else(|| {
            let name = &self.names[number - 1];
            Refusal::new(format!("ERR database {number} is the group {name}, which does not exist"))
        })
    }

    /// The database of one of the [numbers](Backend::numbers). `None` for a group that does not exist.
    pub(crate) async fn find(&self, number: usize) -> Result<Option<(Selected, Option<String>)>, Refusal> {
        if number == 0 {
            return Ok(Some(self.first()));
        }
        let Some(name) = self.names.get(number - 1) else { return Ok(self.cache(number)) };
        let database = |kv| Database::new(number, kv, self.queues[number].clone());
        Ok(self
            .groups
            .find(name, DEADLINE)
            .await?
            .map(|kv| (Selected::Map(database(kv)), Some(name.clone()))))
    }

    /// Ends the leases that transactions left behind, and those whose date has passed. Runs until it is dropped.
    pub(crate) async fn revoke_spent(self: Arc<Self>) {
        let backend = &self;
        let revoke = |number| async move {
            loop {
                sleep(POLL_INTERVAL).await;
                let Ok(found) = backend.find(number).await else { continue };
                match found {
                    Some((Selected::Map(database), _)) => {
                        if let Err(error) = database.kv.revoke_spent(SystemTime::now()).await {
                            tracing::debug!(number, %error, "spent times to live of a Redis database remain");
                        }
                    }
                    Some((Selected::Cache(_), _)) => return,
                    // Each search for a group that does not exist is a read at the leader.
                    None => sleep(30 * POLL_INTERVAL).await,
                }
            }
        };
        join_all((0..=self.names.len()).map(revoke)).await;
    }

    fn cache(&self, number: usize) -> Option<(Selected, Option<String>)> {
        let cache = self.caches.iter().find(|cache| cache.number == number)?;
        Some((Selected::Cache(cache.clone()), Some(cache.name.clone())))
    }
}
