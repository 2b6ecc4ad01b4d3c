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
//! | get an answer or a list again whenever it changes | [`LiveRead`], [`IndexQuery::live`] |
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

pub use synod_entities::{
    CallAttempt, CallError, ClaimPage, ClusterEntities, Collection, CollectionReport, EVENT_BYTES_MAX,
    Entities, EntitiesOf, Entity, EntityCall, EntityIndex, EntityJob, EntityKind, EntityOptions,
    EntityReport, EntityWorkflows, Erasure, ErasureError, ErasurePage, ExportedWorkflow, FailedSend,
    FailedSends, FeedBatch, FeedChange, FeedItem, FeedOffset, FeedPage, GroupPage, HistoryError, HistoryPage,
    HostedEntity, IdPage, IdempotencyError, IndexCount, IndexCursor, IndexEntry, IndexError, IndexGroup,
    IndexPage, IndexQuery, IndexStream, IndexSum, InspectError, JobError, JobProgress, JobState, KeyLike,
    KeySum, KeyTuple, KindList, KindSummary, Kinds, LimitedCalls, ListQuery, Live, LiveRead, LiveReadError,
    LoadedEntry, LoadedPage, LostShard, MessageContent, NodeEntities, OpenTransaction, ParseOffsetError,
    ParseRowCursorError, PendingMessage, PlacementError, PlannedMove, PlannedNode, Pools, Principal,
    Projection, PurgeReport, RawWorkflow, Reaches, RebuildMode, RebuildReport, Receive, RecordedEvent,
    RefusedMessage, ResetReason, Resolution, ResolveError, RetryOutcome, RetryPolicy, RowCursor, RowPage,
    RowRange, ScheduledReminder, SentMessage, SetAsideError, SetAsideState, SetAsideWork, ShardFate,
    ShardPlan, ShardStatus, StateVersion, StepError, StepReport, StoredStateError, SurvivingReplica,
    TestEntity, TestTransaction, TestWorkflow, Transactable, Transaction, TransactionError, Unique,
    UniqueError, WithoutReplica, Workflow, WorkflowCall, WorkflowError, WorkflowHandle, WorkflowOptions,
    WorkflowPage, WorkflowQuery, WorkflowReport, WorkflowSignal, WorkflowState, WorkflowStatus,
    WorkflowSummary,
};
