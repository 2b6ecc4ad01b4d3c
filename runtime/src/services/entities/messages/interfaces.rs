//! The interfaces of regions and hosts.

use synod_macros::interface;

use crate::services::entities::messages::admin::{
    AskCollectionRows, AskEntity, AskFailedSends, AskIds, AskKinds, AskPending, DropSend, RetrySend,
};
use crate::services::entities::messages::backup::{MarkCut, TakeCutStep};
use crate::services::entities::messages::delivery::{
    BundleRequest, BundleRequestOfClient, Deliver, DeliverForClient,
};
use crate::services::entities::messages::erasure::{AskErasureStamp, AskErasures, PurgeDisk};
use crate::services::entities::messages::feeds::AskFeed;
use crate::services::entities::messages::gateway::{AskGatewayAccess, AskJson, AskSchemas};
use crate::services::entities::messages::indexes::{AskIndex, AskIndexForClient};
use crate::services::entities::messages::live::PollWatches;
use crate::services::entities::messages::placement::{
    AskPlacement, AskPoolPlacement, AskPools, AskStatus, AskStoredKinds,
};
use crate::services::entities::messages::recovery::{AskReplica, AskStoredReplica, VerifySnapshot};
use crate::services::entities::messages::transactions::AskIntents;
use crate::services::entities::messages::unique_values::AskClaimed;
use crate::services::entities::messages::workflow_inspection::{AskHistory, AskWorkflow, AskWorkflows};
use crate::services::entities::messages::workflows::{AwaitForClient, AwaitWorkflow};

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
