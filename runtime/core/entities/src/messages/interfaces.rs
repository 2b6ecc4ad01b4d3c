//! The interfaces of regions and hosts.

use synod_macros::interface;

use crate::messages::admin::{
    AskCollectionRows, AskEntity, AskFailedSends, AskIds, AskKinds, AskPending, DropSend, RetrySend,
};
use crate::messages::backup::{MarkCut, TakeCutStep};
use crate::messages::delivery::{BundleRequest, BundleRequestOfClient, Deliver, DeliverForClient};
use crate::messages::erasure::{AskErasureStamp, AskErasures, PurgeDisk};
use crate::messages::feeds::AskFeed;
use crate::messages::gateway::{AskGatewayAccess, AskJson, AskSchemas};
use crate::messages::indexes::{AskIndex, AskIndexForClient};
use crate::messages::live::PollWatches;
use crate::messages::placement::{AskPlacement, AskPoolPlacement, AskPools, AskStatus, AskStoredKinds};
use crate::messages::recovery::{AskReplica, AskStoredReplica, VerifySnapshot};
use crate::messages::transactions::AskIntents;
use crate::messages::unique_values::AskClaimed;
use crate::messages::workflow_inspection::{AskHistory, AskWorkflow, AskWorkflows};
use crate::messages::workflows::{AwaitForClient, AwaitWorkflow};

/// The name of the actor on each host that answers [`PlacementApi`] and [`HostDiskApi`].
pub(crate) const PLACEMENT_SERVER: &str = "entities/signpost";

interface!(
    #[in_quarantine]
    pub(crate) PlacementApi = "synod.entities.signpost" { AskPlacement, AskPoolPlacement, AskPools }
);

interface!(
    #[in_quarantine]
    pub(crate) HostDiskApi = "synod.entities.disk" { AskStoredReplica, AskErasureStamp, PurgeDisk }
);

interface!(
    #[in_quarantine]
    pub(crate) ClientShardApi = "synod.entities.clients" {
        DeliverForClient, AskStatus, AwaitForClient, BundleRequestOfClient, AskIndexForClient, PollWatches
    }
);

interface!(
    // Consensus may let a node host entities that this one took for dead.
    #[in_quarantine]
    pub(crate) ShardApi = "synod.entities" {
        Deliver, AskStatus, AskFailedSends, DropSend, TakeCutStep, AskStoredKinds, AskReplica, AskGatewayAccess,
        AskKinds, AskIds, AskEntity, AskPending, RetrySend, AwaitWorkflow, AwaitForClient, AskFeed, AskIntents,
        AskIndex, AskIndexForClient, PollWatches, AskCollectionRows,
        AskWorkflows, AskWorkflow, BundleRequest, AskErasures, AskHistory, VerifySnapshot, AskJson, MarkCut,
        AskClaimed
    }
);

interface!(pub(crate) SchemaApi = "synod.entities.schemas" { AskSchemas });
