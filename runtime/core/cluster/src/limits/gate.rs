//! Hosts the gate of a limit while this node owns its singleton.
//!
//! A row in the first map tells the next gate about the permits of the last one. A gate stores there that they are unknown before it grants
//! any, and stores them when it ends in order. No permit is written while the gate runs.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_actors::actor::ActorSystem;
use synod_actors::env::Clock;
use synod_macros::{Remote, Wire, interface};
use synod_protocols::Timestamp;
use synod_protocols::resilience::permits::{Gate, Grants, Succession, UsageReport};
use tokio::sync::{Notify, SetOnce, watch};
use tokio::time::{sleep, timeout};

use crate::limits::limit::Limit;
use crate::locks::{Leaseholder, Ownership};
use crate::node::Node;
use crate::rows::Rows;
use crate::service_error::ServiceError;
use crate::singletons::election::{InstanceEnd, campaign, until_resigning};
use crate::singletons::health::SingletonHealth;

/// Maximum time for which the gate holds an [`AwaitGrants`].
pub(super) const LONG_POLL: Duration = Duration::from_secs(1);
/// The pause after a write of the row has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The answer is `None` if the holder has to send a whole report, or the gate has ended.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Grants>")]
#[wire(id = "synod.limits.Report")]
pub(super) struct ReportUsage(#[wire(opaque)] pub(super) UsageReport);

/// Completes when this holder has grants, which it gets with its next report.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "()")]
#[wire(id = "synod.limits.AwaitGrants")]
pub(super) struct AwaitGrants(pub(super) u64);

interface!(pub(super) GateApi = "synod.limits" { ReportUsage, AwaitGrants });

/// A node that runs the gate of one limit when it is its turn.
pub(super) struct GateCandidate {
    system: ActorSystem,
    limit: Limit,
    rows: Rows<GateRow>,
    is_resigning: SetOnce<()>,
    is_hosting: watch::Sender<bool>,
}

#[derive(Clone, Serialize, Deserialize)]
struct GateRow {
    /// The fencing token of the gate that wrote it.
    token: u64,
    succession: Succession,
}

struct HostedGate {
    /// `None` once it has ended.
    gate: Mutex<Option<Gate>>,
    ownership: Ownership,
    clock: Arc<dyn Clock>,
    has_earlier_deadline: Notify,
    has_notices: Notify,
}

#[derive(Remote)]
#[remote(GateApi)]
struct GateServer(Arc<HostedGate>);

/// The name of a limit's actor, and of its singleton.
pub(super) fn gate_name(limit: Limit) -> String {
    format!("synod/limits/{}", limit.name)
}

impl GateCandidate {
    pub(super) fn start(node: &Node, limit: Limit) -> Result<Arc<Self>, ServiceError> {
        let candidate = Arc::new(Self {
            system: node.system().clone(),
            limit,
            rows: node.rows("synod-limits")?,
            is_resigning: SetOnce::new(),
            is_hosting: watch::Sender::new(false),
        });
        let holder = Leaseholder::of(node)?;
        let health = SingletonHealth::register(node, "singleton", &gate_name(limit))?;
        let own = candidate.clone();
        let start = move || {
            actix_rt::spawn(async move {
                campaign(&holder, &health, async |ownership: &Ownership| own.host(&holder, ownership).await)
                    .await;
            });
        };
        node.env().spawner.start_at(0, Box::new(start));
        Ok(candidate)
    }

    /// Completes when the gate has left its permits to the next one, if it runs here.
    pub(super) async fn resign(&self) {
        let _again = self.is_resigning.set(());
        // The sender lives as long as `self`.
        let _ = self.is_hosting.subscribe().wait_for(|is_hosting| !is_hosting).await;
    }

    async fn host(&self, holder: &Leaseholder, ownership: &Ownership) -> InstanceEnd {
        self.is_hosting.send_replace(true);
        let end = match self.take_succession(ownership).await {
            Ok(earlier) => self.serve(holder, ownership, earlier).await,
            Err(OwnershipLost) => InstanceEnd::Orderly,
        };
        self.is_hosting.send_replace(false);
        end
    }

    /// Reads what the last gate has left, and stores that the permits are unknown from now on.
    async fn take_succession(&self, ownership: &Ownership) -> Result<Option<Succession>, OwnershipLost> {
        let (token, mut earlier) = (ownership.token(), None);
        loop {
            let replace = |row: Option<GateRow>| {
                // After an unknown outcome, the row may be this gate's own.
                if row.as_ref().is_none_or(|row| row.token != token) {
                    earlier = row.map(|row| row.succession);
                }
                let succession = Succession::unknown(self.limit.rules, earlier.as_ref());
                ownership.is_held().then_some(Some(GateRow { token, succession })).ok_or(OwnershipLost)
            };
            match self.rows.try_update(self.limit.name, replace).await {
                Ok(stored) => return stored.map(|_| earlier),
                Err(_) if !ownership.is_held() => return Err(OwnershipLost),
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn serve(
        &self,
        holder: &Leaseholder,
        ownership: &Ownership,
        earlier: Option<Succession>,
    ) -> InstanceEnd {
        let clock = self.system.env().clock.clone();
        let hosted = Arc::new(HostedGate {
            gate: Mutex::new(Some(Gate::new(self.limit.rules, earlier, clock.now()))),
            ownership: ownership.clone(),
            clock,
            has_earlier_deadline: Notify::new(),
            has_notices: Notify::new(),
        });
        let served = hosted.clone();
        let Ok(server) = self.system.spawn(gate_name(self.limit), move || GateServer(served.clone())).await
        else {
            return InstanceEnd::Failed;
        };
        tracing::info!(node = %self.system.name(), limit = self.limit.name, "the gate of the limit runs here");
        tokio::select! {
            biased;
            () = ownership.lost() => {}
            _ = self.is_resigning.wait() => {}
            () = until_resigning(holder) => {}
            () = hosted.follow_deadlines() => {}
        }
        let succession = hosted.gate.lock().take().and_then(Gate::end);
        hosted.has_notices.notify_waiters();
        let _was_running = self.system.stop(&server.reference::<GateApi>());
        self.leave_succession(ownership.token(), succession).await;
        InstanceEnd::Orderly
    }

    async fn leave_succession(&self, token: u64, succession: Option<Succession>) {
        let replace = |row: Option<GateRow>| match row {
            Some(row) if row.token == token => {
                succession.clone().map(|succession| GateRow { token, succession })
            }
            other => other,
        };
        // If it fails, the next gate waits as after a crash.
        let _ = self.rows.update(self.limit.name, replace).await;
    }
}

struct OwnershipLost;

impl HostedGate {
    /// `None` once another gate may run.
    fn with<T>(&self, work: impl FnOnce(&mut Gate, Timestamp) -> T) -> Option<T> {
        let mut gate = self.gate.lock();
        let gate = gate.as_mut().filter(|_| self.ownership.is_held())?;
        let deadline = gate.next_deadline().unwrap_or(Timestamp::NEVER);
        let result = work(gate, self.clock.now());
        if gate.next_deadline().is_some_and(|new| new < deadline) {
            self.has_earlier_deadline.notify_one();
        }
        if gate.has_notices() {
            self.has_notices.notify_waiters();
        }
        Some(result)
    }

    async fn follow_deadlines(&self) {
        let tick = |gate: &mut Gate, now| {
            gate.tick(now);
            gate.next_deadline().unwrap_or(Timestamp::NEVER).since(now)
        };
        while let Some(wait) = self.with(tick) {
            let _due = timeout(wait, self.has_earlier_deadline.notified()).await;
        }
    }

    async fn until_notice(&self, holder: u64) {
        loop {
            let changed = self.has_notices.notified();
            if self.gate.lock().as_mut().is_none_or(|gate| gate.take_notice(holder)) {
                return;
            }
            changed.await;
        }
    }
}

impl Actor for GateServer {
    type Context = Context<Self>;
}

impl Handler<ReportUsage> for GateServer {
    type Result = Option<Grants>;

    fn handle(&mut self, ReportUsage(report): ReportUsage, _: &mut Context<Self>) -> Option<Grants> {
        self.0.with(|gate, now| gate.receive(report, now)).flatten()
    }
}

impl Handler<AwaitGrants> for GateServer {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, AwaitGrants(holder): AwaitGrants, _: &mut Context<Self>) -> Self::Result {
        let hosted = self.0.clone();
        Box::pin(async move { _ = timeout(LONG_POLL, hosted.until_notice(holder)).await })
    }
}
