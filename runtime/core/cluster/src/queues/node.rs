//! The queues of a node, by name: an end for each, made when it is first sent to or taken from.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod_actors::actor::{ActorSystem, CallRules};
use synod_macros::boxed;
use synod_protocols::Protocol;
use synod_protocols::delivery::{Config, Delivery};
use synod_storage::Log;
use synod_wire::address::{MachineId, node_id};
use tokio::time::{sleep, timeout};

use crate::driver::{CreateError, DriverHandle};
use crate::monitors::work_monitor::WorkMonitor;
use crate::node::{Node, Problem, Service};
use crate::queues::catalog;
use crate::queues::catalog::QueueCatalogEntry;
use crate::queues::end::QueueEnd;
use crate::queues::host::QueueHost;
use crate::queues::intake::{DrainPause, Intake, SharedIntake};
use crate::queues::meters::QueueFamilies;
use crate::queues::opening::Opening;
use crate::queues::options::{ReceiverOptions, SenderOptions};
use crate::queues::receiver::ReliableReceiver;
use crate::queues::sender::ReliableSender;
use crate::service_error::ServiceError;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The queues of a node.
pub struct Queues {
    system: ActorSystem,
    meters: QueueFamilies,
    ends: Mutex<BTreeMap<String, Opening<Arc<QueueEnd>, CreateError>>>,
    intake: SharedIntake,
    pause: Mutex<DrainPause>,
    /// The queues for which the drain of this node waits, as a sentence calls them.
    awaited: Mutex<Vec<String>>,
}

impl Queues {
    pub fn start(system: &ActorSystem) -> Arc<Self> {
        let meters = QueueFamilies::new(system.metrics());
        Arc::new(Self {
            system: system.clone(),
            meters,
            ends: Mutex::default(),
            intake: SharedIntake::default(),
            pause: Mutex::default(),
            awaited: Mutex::default(),
        })
    }

    async fn open_ends(&self) -> Vec<Arc<QueueEnd>> {
        let openings = Vec::from_iter(self.ends.lock().values().cloned());
        let mut ends = Vec::new();
        for opening in openings {
            ends.extend(opening.opened().await);
        }
        ends
    }

    /// The number of confirmed messages of each durable queue with a backlog.
    async fn confirmed(&self) -> BTreeMap<String, u64> {
        let ends = self.open_ends().await;
        let waiting = ends.iter().filter(|end| end.has_durable_backlog());
        waiting.map(|end| (end.name.clone(), end.meters.confirmed.get())).collect()
    }

    /// Begins this node's end of a queue.
    fn host(
        &self,
        name: &str,
        log: &Log,
        monitor: Arc<WorkMonitor>,
        driver: DriverHandle<Delivery>,
    ) -> BoxFuture<'static, Result<Arc<QueueEnd>, CreateError>> {
        let machine = MachineId::of(Delivery::NAME, name);
        let (core, meters) = (self.system.core.clone(), self.meters.of(name));
        let intake = self.intake.clone();
        let end = Arc::new(QueueEnd::new(
            name.to_owned(),
            core,
            meters,
            driver.clone(),
            machine,
            log.clone(),
            intake,
        ));
        let host = QueueHost(end.clone());
        let config = Config { store: log.store_id(), ..Config::lan(node_id(self.system.name())) };
        let name = name.to_owned();
        async move {
            driver.create(name, config, move || Box::new(host)).await?;
            monitor.watch("queues", &end.name, end.health.clone());
            Ok(end)
        }
        .boxed()
    }
}

impl Service for Queues {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |queue: &String| {
            let advice = "run a receiver, or stop and remove the node to leave them on its disk";
            Problem::new("queues", format!("the drain waits for unconfirmed messages of {queue}: {advice}"))
        };
        Box::pin(ready(self.awaited.lock().iter().map(problem).collect()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(async {
            let unreadable: Vec<_> =
                self.open_ends().await.iter().flat_map(|end| end.health.unreadable()).collect();
            (!unreadable.is_empty()).then(|| ("queues", json!({ "unreadable": unreadable })))
        })
    }
}

impl Node {
    /// The durable queues with unconfirmed messages, as a sentence calls them. No other disk has those messages.
    pub(crate) async fn queues_with_backlog(&self) -> Vec<String> {
        let queues = self.service::<Queues>().expect("every node starts with this service");
        let ends = queues.open_ends().await;
        let waiting = ends.iter().filter(|end| end.has_durable_backlog());
        waiting.map(|end| format!("the queue {}", end.name)).collect()
    }

    /// The last step of a drain: refuses all further sends, if the durable queues become empty during a pause. Returns whether they did.
    #[boxed]
    pub(crate) async fn close_empty_queues(&self) -> bool {
        let queues = self.service::<Queues>().expect("every node starts with this service");
        let close = async {
            let mut intake = queues.intake.write().await;
            while !self.queues_with_backlog().await.is_empty() {
                sleep(POLL_INTERVAL).await;
            }
            *intake = Intake::Closed;
        };
        let confirmed = queues.confirmed().await;
        let pause = queues.pause.lock().next(confirmed);
        let is_closed = timeout(pause, close).await.is_ok();
        let awaited = self.queues_with_backlog().await;
        *queues.awaited.lock() = awaited;
        is_closed
    }

    /// Accepts sends again, because this node is not leaving.
    #[boxed]
    pub(crate) async fn reopen_queues(&self) {
        let queues = self.service::<Queues>().expect("every node starts with this service");
        queues.awaited.lock().clear();
        *queues.pause.lock() = DrainPause::default();
        let intake = *queues.intake.read().await;
        if intake == Intake::Closed {
            *queues.intake.write().await = Intake::Open;
        }
    }

    /// Sends to a queue: what is accepted is delivered until a receiver's handler confirms it. A node sends to a queue with one set of options.
    /// Nodes that send to one queue know nothing of each other: each has an order of its own.
    ///
    /// # Errors
    /// [`ServiceError`]; a node without a directory has no queues.
    pub async fn reliable_sender<M: Serialize + Send + 'static>(
        &self,
        queue: &str,
        options: SenderOptions,
    ) -> Result<ReliableSender<M>, ServiceError> {
        let end = self.queue(queue).await?;
        Ok(ReliableSender::open(end, options).await?)
    }

    /// Takes from a queue, whichever nodes send to it. A node has at most one receiver of a queue.
    ///
    /// # Errors
    /// [`ServiceError`]; a node without a directory has no queues.
    pub async fn reliable_receiver<M: DeserializeOwned + Send + 'static>(
        &self,
        queue: &str,
        options: ReceiverOptions,
    ) -> Result<ReliableReceiver<M>, ServiceError> {
        CallRules::check_write_or(ServiceError::Settings)?;
        let end = self.queue(queue).await?;
        Ok(ReliableReceiver::open(end, options).await?)
    }

    /// This node's end of a queue.
    #[boxed]
    async fn queue(&self, name: &str) -> Result<Arc<QueueEnd>, ServiceError> {
        let queues = self.service::<Queues>().expect("every node starts with this service");
        let (log, driver) = (self.log()?, self.driver()?);
        let opening = {
            let mut ends = queues.ends.lock();
            if !ends.contains_key(name) {
                CallRules::check_write_or(ServiceError::Settings)?;
            }
            ends.entry(name.to_owned()).or_default().clone()
        };
        Ok(opening.get(|| queues.host(name, log, WorkMonitor::of(self), driver)).await?)
    }

    /// Delivers what earlier processes of this node accepted for durable queues, whether anybody opens those or not.
    #[doc(hidden)]
    pub async fn resume_queues(&self) {
        let Ok(log) = self.log() else { return };
        for QueueCatalogEntry { queue, options } in catalog::read(log) {
            let resumed = async { Ok::<_, ServiceError>(self.queue(&queue).await?.resume(options).await?) };
            if let Err(error) = resumed.await {
                tracing::error!(queue, %error, "what a durable queue holds is not delivered");
            }
        }
    }
}
