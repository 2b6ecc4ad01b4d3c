//! Keeps a sidecar in step with the cluster: its view, its certificate, and the reports on its program. No request waits for this.

use std::cell::RefCell;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use synod_commands::failure::Failure;
use synod_discovery::registry::Health;
use tokio::time::{sleep, timeout};

use crate::mesh::certificate::unix_seconds;
use crate::mesh::messages::SidecarReport;
use crate::sidecar::nodes::{NodeClient, NodeFailure};
use crate::sidecar::options::SidecarOptions;
use crate::sidecar::saved::{SavedState, StateFile};
use crate::sidecar::state::{Access, Sidecar};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// Minimum time between two views, so that a burst of changes costs few writes.
const VIEW_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Controller {
    pub(super) sidecar: Arc<Sidecar>,
    pub(super) nodes: NodeClient,
    pub(super) file: StateFile,
    pub(super) state: RefCell<SavedState>,
}

/// Logs a task's failure only when its reason changes.
struct FailureLog {
    task: &'static str,
    last: Option<String>,
}

/// The cluster's state, or else the saved one. Without either, it waits.
pub(super) async fn first_state(
    nodes: &NodeClient,
    file: &StateFile,
    options: &SidecarOptions,
) -> Result<SavedState, Failure> {
    let fetch = async || {
        Ok::<_, NodeFailure>(SavedState { view: nodes.view().await?, own: nodes.certificate().await? })
    };
    if let Some(saved) = file.load().filter(|saved| Access::of(saved, options).is_ok()) {
        let Ok(view) = nodes.view().await else {
            tracing::warn!("starting with the saved certificate, rules and instances");
            return Ok(saved);
        };
        return Ok(SavedState { view, own: nodes.certificate().await.unwrap_or(saved.own) });
    }
    let mut log = FailureLog::new("join the mesh");
    loop {
        match fetch().await {
            Ok(state) => return Ok(state),
            Err(failure) if failure.is_refusal => {
                return Err(Failure::new(format!("cannot join the mesh: {failure}")));
            }
            Err(failure) => log.record(Err(failure)),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

impl Controller {
    pub(super) async fn follow_views(&self) {
        let (mut log, connected) =
            (FailureLog::new("follow the rules and instances"), &self.sidecar.metrics.connected);
        loop {
            // After a failure, an answer at once shows that the cluster is back.
            let digest = self.state.borrow().view.digest.clone();
            let next = if connected.get() == 1 {
                self.nodes.next_view(&digest).await
            } else {
                self.nodes.view().await.map(Some)
            };
            log.record(
                next.and_then(|view| view.map_or(Ok(()), |view| self.change(|state| state.view = view))),
            );
            connected.set(log.last.is_none().into());
            self.sidecar.follow(&self.state.borrow().view);
            sleep(if log.last.is_none() { VIEW_INTERVAL } else { RETRY_INTERVAL }).await;
        }
    }

    pub(super) async fn renew_certificates(&self) {
        let mut log = FailureLog::new("renew the certificate");
        loop {
            // A sidecar without a certificate may lack the present rules too, so its open requests end.
            self.sidecar.access.send_if_modified(|access| access.identity.certificate.has_expired());
            if self.is_renewal_due() {
                log.record(
                    self.nodes.certificate().await.and_then(|own| self.change(|state| state.own = own)),
                );
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Checks the program and reports until `stop`. The last report deregisters, and no earlier one overtakes it.
    pub(super) async fn report_until(&self, stop: impl Future<Output = ()>) {
        let (mut log, mut stop) = (FailureLog::new("report to the registry"), pin!(stop));
        let (check, mut has_passed) = (self.sidecar.options.health_check(), false);
        loop {
            let mut health = None;
            if let Some(check) = &check {
                let (found, output) = check.probe().await;
                // One failure takes no instance out.
                let found_or_warning = if has_passed { found.min(Health::Warning) } else { found };
                (has_passed, health) = (found != Health::Critical, Some((found_or_warning, output)));
            }
            let is_healthy = health.as_ref().is_none_or(|(it, _)| *it != Health::Critical);
            self.sidecar.metrics.healthy.set(is_healthy.into());
            log.record(self.report(health).await);
            if timeout(REPORT_INTERVAL, &mut stop).await.is_ok() {
                self.sidecar.metrics.healthy.set(0);
                return log.record(self.report(None).await);
            }
        }
    }

    async fn report(&self, health: Option<(Health, String)>) -> Result<(), NodeFailure> {
        let Sidecar { options, metrics, .. } = &*self.sidecar;
        let (place, calls) = (options.listen.map(|it| options.place(it)), metrics.take_unreported());
        if place.is_none() && calls.is_empty() {
            return Ok(());
        }
        self.nodes.report(&SidecarReport { place, health, calls }).await
    }

    fn is_renewal_due(&self) -> bool {
        let identity = &self.sidecar.access.borrow().identity;
        unix_seconds() >= self.state.borrow().own.renewal_time || !identity.trusts(&identity.certificate)
    }

    /// Saves the new state before it is in force.
    fn change(&self, change: impl FnOnce(&mut SavedState)) -> Result<(), NodeFailure> {
        let before = &mut *self.state.borrow_mut();
        let mut state = before.clone();
        change(&mut state);
        let access = Access::of(&state, &self.sidecar.options).map_err(NodeFailure::of)?;
        self.file.save(&state);
        let is_renewed = state.own.certificate != before.own.certificate;
        if is_renewed || (&state.view.rules, &state.view.roots) != (&before.view.rules, &before.view.roots) {
            self.sidecar.access.send_replace(access);
        }
        self.sidecar.follow(&state.view);
        if is_renewed {
            tracing::info!("renewed the certificate");
        }
        if state.view.roots != before.view.roots {
            tracing::info!("changed roots are in force");
        }
        if state.view.version != before.view.version {
            tracing::info!("version {} of the rules is in force", state.view.version);
        }
        *before = state;
        Ok(())
    }
}

impl FailureLog {
    const fn new(task: &'static str) -> Self {
        Self { task, last: None }
    }

    fn record(&mut self, result: Result<(), NodeFailure>) {
        let reason = result.err().map(|failure| failure.to_string());
        match &reason {
            _ if reason == self.last => {}
            Some(reason) => tracing::warn!(reason, "cannot {}", self.task),
            None => tracing::info!("can {} again", self.task),
        }
        self.last = reason;
    }
}
