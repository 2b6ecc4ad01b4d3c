//! The steps of a shard's owner in a consistent cut. `backup::cut` says why they are enough.

use std::future::ready;
use std::time::Duration;

use actix::ResponseFuture;
use synod_cluster::replicated::{LeaderRequest, Proof};
use synod_protocols::shard::Ended;
use tokio::time::sleep;

use crate::host::backup_copy::BackupCopy;
use crate::host::region::{Region, RegionHandler};
use crate::host::tenure::confirm_tenure;
use crate::messages::backup::{CutStep, MarkCut, TakeCutStep};

impl RegionHandler<TakeCutStep> for Region {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, TakeCutStep { id, step }: TakeCutStep) -> Self::Result {
        let is_done = match (step, self.owner.tenure()) {
            (CutStep::Prepare, Some(tenure)) => return self.backup_copy().prepare(tenure),
            (CutStep::Hold { lease_ms }, Some(_)) => {
                self.release_after(id, lease_ms);
                self.tenure.outbox.holds.insert(id)
            }
            (CutStep::Pause { lease_ms }, Some(_)) => {
                // Earlier changes go on, so overlapping pauses do not add up for a writer.
                self.tenure.backlog.open_from = self.owner.begin_round();
                self.tenure.backlog.pauses.push((id, self.tenure.backlog.open_from));
                self.release_after(id, lease_ms);
                true
            }
            (CutStep::Freeze { slot }, Some(tenure))
                if self.tenure.backlog.pauses.iter().any(|it| it.0 == id) =>
            {
                let is_frozen = self.backup_copy().freeze(id, slot);
                self.release(id);
                if is_frozen {
                    return confirm_tenure(&self.journal, tenure, LeaderRequest::ReadIndex(Proof::Round));
                }
                false
            }
            (CutStep::Freeze { slot }, Some(_)) => {
                self.tenure.outbox.holds.contains(&id) && self.backup_copy().freeze(id, slot)
            }
            (CutStep::Release, tenure) => match tenure.filter(|_| self.tenure.outbox.holds.contains(&id)) {
                Some(tenure) => {
                    self.release(id);
                    return confirm_tenure(&self.journal, tenure, LeaderRequest::ReadIndex(Proof::Round));
                }
                None => {
                    self.release(id);
                    false
                }
            },
            (
                CutStep::Prepare | CutStep::Hold { .. } | CutStep::Pause { .. } | CutStep::Freeze { .. },
                None,
            ) => {
                // Wakes a group that sleeps.
                self.host_elsewhere();
                false
            }
        };
        Box::pin(ready(is_done))
    }
}

impl RegionHandler<MarkCut> for Region {
    type Result = ResponseFuture<Option<u64>>;

    fn handle(&mut self, MarkCut { id }: MarkCut) -> Self::Result {
        let Some(tenure) = self.owner.tenure() else { return Box::pin(ready(None)) };
        let applied = self.journal.replica().shared.state().application.applied.0;
        match id {
            Some(id) if self.tenure.backlog.pauses.iter().any(|it| it.0 == id) => self.release(id),
            // After a hold, the release is the proof.
            Some(id) => return Box::pin(ready(self.tenure.outbox.holds.contains(&id).then_some(applied))),
            None => {}
        }
        let has_lasted = confirm_tenure(&self.journal, tenure, LeaderRequest::ReadIndex(Proof::Round));
        Box::pin(async move { has_lasted.await.then_some(applied) })
    }
}

impl Region {
    /// Whether the cluster is closed for writes. If so, [`Region::resume_if_opened`] goes on later.
    pub(super) fn waits_for_opening(&mut self) -> bool {
        let is_closed = self.host.system.is_closed_for_writes();
        self.tenure.backlog.awaits_opening |= is_closed;
        is_closed
    }

    pub(super) fn resume_if_opened(&mut self) {
        if self.host.system.is_closed_for_writes() || !std::mem::take(&mut self.tenure.backlog.awaits_opening)
        {
            return;
        }
        if std::mem::take(&mut self.tenure.backlog.has_deferred) {
            self.ended(Ended::Write)
        } else {
            self.observe()
        }
    }

    fn backup_copy(&self) -> BackupCopy<'_> {
        BackupCopy { host: &self.host, journal: &self.journal, shard: self.settings.shard }
    }

    fn release_after(&self, id: u64, lease_ms: u64) {
        self.spawn(sleep(Duration::from_millis(lease_ms)), move |region, ()| region.release(id));
    }

    fn release(&mut self, id: u64) {
        self.tenure.backlog.pauses.retain(|(cut, _)| *cut != id);
        if std::mem::take(&mut self.tenure.backlog.has_deferred) {
            // The owner asks for the round again.
            self.ended(Ended::Write);
        }
        if self.tenure.outbox.holds.remove(&id) {
            self.go_on(Vec::new());
        }
    }
}
