//! The message by which a backup leads the shards through a consistent cut.

use actix::Message;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// A freeze into a slot from this one on skips damage. The export that is so many slots further lists the losses.
pub(crate) const SALVAGE_SLOTS: u64 = 1 << 32;

/// Asks the owner of a shard for its next step in the cut `id`. The answer is `false` if it is not the owner, or the cut is void.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "bool")]
#[wire(id = "synod.entities.CutStep")]
pub(crate) struct TakeCutStep {
    pub(crate) id: u64,
    pub(crate) step: CutStep,
}

/// Takes the place of [`CutStep::Freeze`], and copies nothing. The answer is the last entry that the journal has applied.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<u64>")]
#[wire(id = "synod.entities.Mark")]
pub(crate) struct MarkCut {
    /// `None` for the only shard of a cluster, which needs no pause.
    pub(crate) id: Option<u64>,
}

/// The steps of a consistent cut.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum CutStep {
    Prepare,
    /// Holds the outbox, for so long at most.
    Hold {
        lease_ms: u64,
    },
    /// Keeps a copy of the journal as this export of the node. After `Pause`, it also does the work of `Release`.
    Freeze {
        slot: u64,
    },
    /// Ends a hold or a pause, and proves that the tenure has lasted.
    Release,
    /// Keeps new changes out of the log, for so long at most. It replaces `Hold`.
    Pause {
        lease_ms: u64,
    },
}
