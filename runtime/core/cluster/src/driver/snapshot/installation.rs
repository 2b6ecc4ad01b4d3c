//! A snapshot on its way to become an application's state: put in place if it has come from a peer, read back, and both again while the
//! disk may yet agree.
//!
//! Nothing else of the machine goes on meanwhile, and a machine that lost its snapshot could not go on at all: whoever sent it believes
//! that it is there.

use std::time::Duration;

use synod_actors::retry::Backoff;
use synod_protocols::NodeId;
use synod_protocols::log::SnapshotMeta;
use synod_storage::{SnapshotFault, SnapshotLane, Snapshots};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::thaw::{Thaw, ThawAttempt, ThawFault, Thawed};

/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(100), Duration::from_secs(10));

/// How long a machine that is about to begin waits for its own snapshot: others may wait for it in turn, and whoever runs the node has to know.
const BEGINNING: Duration = Duration::from_secs(60);

/// A snapshot that is to be read back.
pub(crate) struct Installation {
    pub(crate) snapshots: Snapshots,
    pub(crate) machine: MachineId,
    /// From whom it has come, and what it is, if it is not the machine's own yet.
    pub(crate) received: Option<(NodeId, SnapshotMeta)>,
    pub(crate) thaw: Thaw,
}

impl Installation {
    /// Ends with the state, or with a fault that does not pass.
    pub(crate) async fn carry_out(self) -> Result<(SnapshotMeta, Thawed), ThawFault> {
        let Self { snapshots, machine, received, mut thaw } = self;
        let (mut pauses, began, is_own) = (BACKOFF.pauses(machine.0), Instant::now(), received.is_none());
        loop {
            let (done, attempt) = oneshot::channel();
            // Who asked may have been removed.
            try_once(&snapshots, machine, received.clone(), thaw, |attempt| drop(done.send(attempt)));
            let (fault, left) = match attempt.await {
                Ok(Ok(read)) => return Ok(read?),
                Ok(Err(failed)) => failed,
                Err(_) => return Err(SnapshotFault::Stopped.into()),
            };
            if !fault.may_pass() || (is_own && began.elapsed() > BEGINNING) {
                return Err(fault.into());
            }
            let pause = pauses.take();
            tracing::warn!(?machine, %fault, ?pause, "a snapshot is not read yet; it is tried again");
            thaw = left;
            sleep(pause).await;
        }
    }
}

/// Installs what was received from a peer, if anything was, and reads it back for the application, all beside the driver's thread.
fn try_once(
    snapshots: &Snapshots,
    machine: MachineId,
    received: Option<(NodeId, SnapshotMeta)>,
    thaw: Thaw,
    done: impl FnOnce(ThawAttempt) + Send + 'static,
) {
    let installed = snapshots.clone();
    let Some((from, meta)) = received else { return thaw.read_newest(snapshots, machine, Box::new(done)) };
    let lane = if thaw.open.is_some() { SnapshotLane::Ordered } else { SnapshotLane::Transfers };
    snapshots.install_in(lane, machine, from, meta, move |result| match result {
        Ok(()) => thaw.read_newest(&installed, machine, Box::new(done)),
        Err(fault) => done(Err((fault, thaw))),
    });
}
