//! Entities: objects with an id, whose state is replicated and survives the node that runs them.
//!
//! Use an entity for each cart, account or order. It handles one message at a time, so it needs no locks, and any node can call it.
//! A handler changes the state by storing an *event*. The caller gets its answer once a majority of the replicas has that event on disk.
//!
//! ```
//! use synod::prelude::*;
//!
//! #[derive(Default, Serialize, Deserialize)]
//! struct Cart {
//!     articles: Vec<String>,
//! }
//!
//! #[entity("cart")]
//! impl Cart {
//!     // Only this method changes the state. It runs again when the entity is loaded from disk.
//!     fn apply(&mut self, added: String) {
//!         self.articles.push(added);
//!     }
//!
//!     pub fn add(cart: &mut Live<Self>, article: String) -> u64 {
//!         cart.persist(article);
//!         cart.count()
//!     }
//!
//!     pub fn count(&self) -> u64 {
//!         self.articles.len() as u64
//!     }
//! }
//!
//! async fn fill(node: &Node) -> Result<u64, Box<dyn std::error::Error>> {
//!     let cart = node.entities_of::<Cart>()?.get("ada"); // every id exists, and begins as `Default`
//!     cart.add("apple").await?;
//!     Ok(cart.count().await?)
//! }
//! ```
//!
//! With the crate `synod-app`, `App::new("shop").entity::<Cart>()` hosts these carts. The attribute
//! [`entity`](macro@crate::entity) describes the methods and options that an entity can have.
//!
//! # What you can do
//!
//! | to | use |
//! |---|---|
//! | store events, read the time, or delete the entity | [`Live`] |
//! | message another entity, or set a reminder for later | [`Invocation::send`](crate::actor::Invocation::send), [`Invocation::remind`](crate::actor::Invocation::remind) |
//! | make a call safe to repeat | [`Invocation::idempotent`](crate::actor::Invocation::idempotent) |
//! | keep many rows in one entity | [`Collection`] |
//! | change several entities together, or not at all | [`Transaction`] |
//! | find entities by a value | [`EntityIndex`], [`IndexQuery`] |
//! | keep a value unique, such as an e-mail address | [`Unique`] |
//! | call other systems and wait, in steps that survive a crash | [`Workflow`] |
//! | get an answer again whenever it changes | [`LiveRead`] |
//! | copy events into another database | [`Projection`] |
//! | visit all entities of a kind | [`EntityJob`] |
//! | know which user calls | [`Principal`] |
//! | test without a node | [`TestEntity`], [`TestWorkflow`], [`TestTransaction`] |
//!
//! # Where entities run
//!
//! Each entity belongs to a *shard*, which is a Raft group. The shard's leader runs its entities, and another replica takes over if that
//! node fails. Idle entities leave memory, so the data can be larger than memory. [`EntityOptions`] has the settings.
//!
//! Services that are deployed apart each have a *pool* of shards on their own nodes. [`Pools`] takes a message to the right one.

// The modules form layers, and each imports only from its own and earlier ones:
//
// 1. `persistence` stores a shard, and `entity` and `workflow_steps` are what a program's code calls.
// 2. `kinds` has a program's declarations, and `messages` what nodes send each other.
// 3. `routing` reaches a shard from any node, and `shard_turn` reaches it on its host.
// 4. The features use those two: `feeds`, `idempotency`, `transactions`, `indexes`, `history`, `jobs`, `workflows`, `live`, `admin`, `import` and `erasure`.
// 5. `hosting` calls the features, and `control` and `node` start it.
mod admin;
mod backup;
mod caller_shares;
mod collections;
mod control;
mod division;
mod entity;
mod erasure;
mod error;
mod error_answer;
mod facts;
mod feeds;
mod history;
mod hosting;
mod idempotency;
mod import;
mod indexes;
mod jobs;
mod key_range;
mod keys;
mod kinds;
mod live;
mod memory_budget;
mod messages;
mod name;
mod node;
mod one_way;
mod options;
mod persistence;
mod placement_key;
mod pool;
mod principal;
mod quarantine;
mod queue_load;
mod rebuild;
mod recovery;
mod recovery_epoch;
mod refusal_conversion;
mod repetition;
mod routing;
mod row_access;
mod schemas;
mod settings;
mod shard_turn;
mod starting_state;
mod state_version;
mod stored_schema;
mod testing;
mod time_slice;
mod transactions;
mod turn_failure;
mod turn_rows;
mod typed;
mod unique_ids;
mod unique_upkeep;
mod unique_values;
mod workflow_steps;
mod workflows;
mod write_gate;

#[doc(hidden)]
pub use crate::wire::json::input::field_type::ImportFieldType;
#[doc(hidden)]
pub use crate::wire::json::untyped::json_of;
pub use admin::failed_sends::FailedSends;
pub use admin::feed_pages::FeedPage;
pub use admin::open_transactions::{Resolution, ResolveError};
pub use admin::plan::{PlannedMove, PlannedNode, ShardPlan};
pub use admin::reports::{
    CollectionReport, EntityReport, IdPage, InspectError, KindList, MessageContent, PendingMessage,
    RetryOutcome, ScheduledReminder,
};
pub use admin::set_aside::SetAsideError;
pub use admin::workflow_export::ExportedWorkflow;
pub use admin::workflow_inspection::WorkflowQuery;
pub use admin::workflow_reports::{StepReport, WorkflowPage, WorkflowReport};
pub(crate) use backup::cut::{EntityBackup, mark_shards};
#[doc(hidden)]
pub use backup::json_export::{ExportFilter, ExportReport};
pub(crate) use backup::later_erasures::LaterErasures;
pub(crate) use backup::shard_replay::ShardReplay;
#[doc(hidden)]
pub use backup::trial_report::{BackupTrial, TrialCount};
pub use collections::collection::Collection;
#[doc(hidden)]
pub use collections::collection::{CollectionProbe, WithoutCollection};
pub use collections::page::{ParseRowCursorError, RowCursor, RowPage};
pub use collections::range::RowRange;
pub(crate) use division::pools::{divide_pools, undivided};
pub use entity::{EVENT_BYTES_MAX, Entity, Live, Receive};
pub use erasure::reports::{ErasureError, ErasurePage, PurgeReport};
pub use error::PlacementError;
pub(crate) use facts::{placed_shards, planned_shards, stored_placements};
pub use feeds::batch::{FeedBatch, FeedChange, FeedItem};
pub use feeds::offset::{FeedOffset, ParseOffsetError};
pub use feeds::projection::Projection;
pub use history::calls::{HistoryError, HistoryPage, RebuildMode, RebuildReport, RecordedEvent};
pub use idempotency::calls::IdempotencyError;
#[doc(hidden)]
pub use import::calls::{ImportMode, ImportReport};
#[doc(hidden)]
pub use import::check::{CheckedLine, ImportCheck};
#[doc(hidden)]
pub use import::columns::ImportColumns;
#[doc(hidden)]
pub use import::spool::ImportSpool;
pub use indexes::loading::{LoadedEntry, LoadedPage};
pub use indexes::page::{IndexCount, IndexCursor, IndexEntry, IndexPage};
pub use indexes::query::IndexQuery;
#[doc(hidden)]
pub use indexes::raw_query::RawIndexQuery;
pub use jobs::handle::{EntityJob, JobError};
pub use jobs::progress::{JobProgress, JobState};
pub use keys::typed::{KeyLike, KeyTuple};
pub use kinds::index_definition::EntityIndex;
#[doc(hidden)]
pub use kinds::index_definition::IndexDefinition;
#[doc(hidden)]
pub use kinds::registry::Receiver;
pub use kinds::registry::{Kinds, Reaches};
#[doc(hidden)]
pub use kinds::workflow_definition::WorkflowDefinition;
#[doc(hidden)]
pub use live::answer::LiveAnswer;
pub use live::error::LiveReadError;
#[doc(hidden)]
pub use live::raw_read::RawLiveRead;
pub use live::typed_read::LiveRead;
#[doc(hidden)]
pub use live::update::LiveUpdate;
pub use messages::admin::FailedSend;
pub use messages::admin::KindSummary;
pub use messages::erasure::Erasure;
pub use messages::feeds::ResetReason;
#[doc(hidden)]
pub use messages::gateway::GatewayAccess;
#[doc(hidden)]
pub use messages::import::PatchMode;
pub use messages::index_error::IndexError;
pub use messages::placement::ShardStatus;
pub use messages::transactions::OpenTransaction;
pub use messages::workflow_inspection::{WorkflowState, WorkflowSummary};
pub(crate) use name::checked_name;
#[doc(hidden)]
pub use name::{ID_BYTES_MAX, KindAlias};
pub use options::EntityOptions;
pub(crate) use pool::{PLACEMENT_KEY, PoolName};
#[doc(hidden)]
pub use principal::CallerField;
pub use principal::Principal;
pub use quarantine::list::{SetAsideState, SetAsideWork};
pub use recovery::coordinator::WithoutReplica;
pub use recovery::verdict::{LostShard, ShardFate, SurvivingReplica};
pub(crate) use recovery_epoch::STRIDE as RESTORE_STRIDE;
#[doc(hidden)]
pub use refusal_conversion::{NoRefusalConversion, RefusalConversion, RefusalProbe};
pub use routing::handle::Entities;
pub use routing::pools::Pools;
pub use state_version::StateVersion;
#[doc(hidden)]
pub use stored_schema::accepted_changes::WaivedChanges;
#[doc(hidden)]
pub use stored_schema::declared::CollectionDefinition;
#[doc(hidden)]
pub use stored_schema::difference::SchemaDifference;
pub(crate) use stored_schema::{
    accepted_changes::{AcceptedChanges, ChangeEntry},
    comparison::compare_schemas,
    difference::DifferenceClass,
    kind_facts::KindFacts,
    role::MACHINE_SCHEMA,
    schema_rows::{SchemaRows, trees_in},
};
pub(crate) use testing::schema_file::{SchemaSection, compare_with_file};
pub use testing::sent_message::SentMessage;
pub use testing::stored_state::StoredStateError;
pub use testing::test_entity::TestEntity;
pub use testing::test_transaction::TestTransaction;
pub use testing::test_workflow::TestWorkflow;
pub use transactions::calls::Transaction;
pub use transactions::error::{RefusedMessage, TransactionError};
pub use transactions::typed::Transactable;
pub use typed::{EntitiesOf, EntityKind, HostedEntity};
pub use unique_values::admin::ClaimPage;
pub use unique_values::handle::{Unique, UniqueError};
pub use workflow_steps::attempt::CallAttempt;
pub use workflow_steps::context::Workflow;
pub use workflow_steps::error::{CallError, StepError, WorkflowError};
pub use workflow_steps::options::{RetryPolicy, WorkflowOptions};
pub use workflows::handle::{RawWorkflow, WorkflowStatus};
pub use workflows::typed::{WorkflowCall, WorkflowHandle, WorkflowSignal};
