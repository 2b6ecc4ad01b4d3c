//! Entities: objects with an id, whose state is replicated in shards. Also their transactions, indexes, workflows and feeds.
//!
//! Each folder imports only from those above it in this table.
//!
//! | folder | job |
//! |---|---|
//! | `naming` | pools, placement keys, and the keys of rows |
//! | `persistence` | the replicated state of a shard: journal, records, rows, outbox, reminders and snapshots |
//! | `model` | what a program writes: entities, collections, kinds and workflow steps |
//! | `messages` | what nodes send each other |
//! | `routing` | the caller's side: finds a shard's host, and repeats a call until it is answered |
//! | `limits` | the budgets of a host's memory and time, and the quarantine of code that blocks |
//! | `features` | transactions, indexes, workflows, feeds, live reads, histories, jobs and unique values |
//! | `operations` | inspection, backup, import, division, recovery and erasure |
//! | `host` | the region, which runs a shard's entities on its leader |
//! | `control` | places shards on nodes, and keeps their files in order |
//! | `start`, `extensions` | starts a pool, and adds the methods of entities to `Node` and others |
//! | `testing` | entities and workflows without a node |
//!
//! This crate never replicates by itself: a shard is a Raft group of `synod-cluster`. No answer leaves before a majority has its events.
//!
//! Programs use it through the crate `synod`. Its other public items serve the crates of synod, and change in any release.
#![allow(missing_docs)]

mod control;
mod extensions;
mod features;
mod host;
mod limits;
mod messages;
mod model;
mod naming;
mod operations;
mod persistence;
mod routing;
mod start;
mod testing;

pub use extensions::{ClusterEntities, EntityCall, EntityWorkflows, NodeEntities};
pub use features::feeds::batch::{FeedBatch, FeedChange, FeedItem};
pub use features::feeds::offset::{FeedOffset, ParseOffsetError};
pub use features::feeds::projection::Projection;
pub use features::history::calls::{HistoryError, HistoryPage, RebuildMode, RebuildReport, RecordedEvent};
pub use features::idempotency::calls::IdempotencyError;
pub use features::indexes::list_query::ListQuery;
pub use features::indexes::page::{
    GroupPage, IndexCount, IndexCursor, IndexEntry, IndexGroup, IndexPage, IndexSum, LoadedEntry, LoadedPage,
};
pub use features::indexes::query::IndexQuery;
pub use features::indexes::raw_query::Aggregate;
pub use features::indexes::raw_query::RawIndexQuery;
pub use features::indexes::stream::IndexStream;
pub use features::jobs::handle::{EntityJob, JobError};
pub use features::jobs::progress::{JobProgress, JobState};
pub use features::live::answer::LiveAnswer;
pub use features::live::error::LiveReadError;
pub use features::live::raw_read::RawLiveRead;
pub use features::live::typed_read::LiveRead;
pub use features::live::update::LiveUpdate;
pub use features::transactions::calls::Transaction;
pub use features::transactions::error::{RefusedMessage, TransactionError};
pub use features::transactions::typed::Transactable;
pub use features::unique_values::handle::{Unique, UniqueError};
pub use features::workflows::handle::{RawWorkflow, WorkflowStatus};
pub use features::workflows::limited_calls::LimitedCalls;
pub use features::workflows::typed::{WorkflowCall, WorkflowHandle, WorkflowSignal};
pub use limits::quarantine::list::{SetAsideState, SetAsideWork};
pub use messages::admin::FailedSend;
pub use messages::admin::KindSummary;
pub use messages::erasure::Erasure;
pub use messages::feeds::ResetReason;
pub use messages::gateway::GatewayAccess;
pub use messages::import::PatchMode;
pub use messages::index_error::IndexError;
pub use messages::placement::ShardStatus;
pub use messages::transactions::OpenTransaction;
pub use messages::workflow_inspection::{WorkflowState, WorkflowSummary};
pub use model::collections::collection::Collection;
pub use model::collections::collection::{CollectionProbe, WithoutCollection};
pub use model::collections::page::{ParseRowCursorError, RowCursor, RowPage};
pub use model::collections::range::RowRange;
pub use model::entity::{EVENT_BYTES_MAX, Entity, Live, Receive};
pub use model::kinds::index_definition::EntityIndex;
pub use model::kinds::index_definition::IndexDefinition;
pub use model::kinds::registry::Receiver;
pub use model::kinds::registry::{Kinds, Reaches};
pub use model::kinds::workflow_definition::WorkflowDefinition;
pub use model::options::EntityOptions;
pub use model::principal::CallerField;
pub use model::principal::Principal;
pub use model::refusal_conversion::{NoRefusalConversion, RefusalConversion, RefusalProbe};
pub use model::state_version::StateVersion;
pub use model::stored_schema::declared::CollectionDefinition;
pub use model::typed::{EntitiesOf, EntityKind, HostedEntity};
pub use model::workflow_steps::attempt::CallAttempt;
pub use model::workflow_steps::context::Workflow;
pub use model::workflow_steps::error::{CallError, StepError, WorkflowError};
pub use model::workflow_steps::options::{RetryPolicy, WorkflowOptions};
pub use naming::keys::typed::{KeyLike, KeySum, KeyTuple};
pub use naming::pool::{PLACEMENT_KEY, PoolName};
pub use operations::admin::failed_sends::FailedSends;
pub use operations::admin::feed_pages::FeedPage;
pub use operations::admin::open_transactions::{Resolution, ResolveError};
pub use operations::admin::plan::{PlannedMove, PlannedNode, ShardPlan};
pub use operations::admin::reports::{
    CollectionReport, EntityReport, IdPage, InspectError, KindList, MessageContent, PendingMessage,
    RetryOutcome, ScheduledReminder,
};
pub use operations::admin::set_aside::SetAsideError;
pub use operations::admin::unique_values::ClaimPage;
pub use operations::admin::workflow_export::ExportedWorkflow;
pub use operations::admin::workflow_inspection::WorkflowQuery;
pub use operations::admin::workflow_reports::{StepReport, WorkflowPage, WorkflowReport};
pub use operations::backup::cut::back_up_without_pause;
pub use operations::backup::cut::{EntityBackup, mark_shards};
pub use operations::backup::json_export::{ExportFilter, ExportReport};
pub use operations::backup::later_erasures::LaterErasures;
pub use operations::backup::shard_replay::ShardReplay;
pub use operations::backup::trial_report::{BackupTrial, TrialCount};
pub use operations::division::pools::{divide_pools, undivided};
pub use operations::erasure::reports::{ErasureError, ErasurePage, PurgeReport};
pub use operations::import::calls::{ImportMode, ImportReport};
pub use operations::import::check::{CheckedLine, ImportCheck};
pub use operations::import::columns::ImportColumns;
pub use operations::import::spool::ImportSpool;
pub use operations::recovery::coordinator::WithoutReplica;
pub use operations::recovery::verdict::{LostShard, ShardFate, SurvivingReplica};
pub use persistence::recovery_epoch::STRIDE as RESTORE_STRIDE;
pub use routing::handle::Entities;
pub use routing::placed_shards::{placed_shards, planned_shards, stored_placements};
pub use routing::placement_error::PlacementError;
pub use routing::pools::Pools;
pub use testing::schema_file::{SchemaSection, compare_with_file};
pub use testing::sent_message::SentMessage;
pub use testing::stored_state::StoredStateError;
pub use testing::test_entity::TestEntity;
pub use testing::test_transaction::TestTransaction;
pub use testing::test_workflow::TestWorkflow;

// The derives name `::synod::internal`, which the crate `synod` has for all crates above it.
extern crate self as synod;
mod internal {
    pub(crate) use crate as entities;
    pub(crate) use ::actix;
    pub(crate) use synod_actors as actors;
    pub(crate) use synod_cluster as cluster;
    pub(crate) use synod_macros::keep as for_entities;
    pub(crate) use synod_wire as wire;
}
