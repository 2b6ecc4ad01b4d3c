//! The schemas that a node keeps: those of the kinds that it hosts, and those that it last fetched.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;
use synod_protocols::vec_map::VecMap;
use tokio::time::Instant;

use crate::model::kinds::kind_types::KindTypes;
use crate::routing::pools::Pools;

/// As many as the routes of a gateway can name, in both forms.
const KINDS_MAX: usize = 800;

#[derive(Default)]
pub(crate) struct SchemaCache {
    pub(crate) hosted: Mutex<VecMap<String, KindTypes>>,
    fetched: Mutex<VecMap<String, Arc<SchemaSlot>>>,
}

/// Locked during a fetch, so that all who wait share it.
type SchemaSlot = tokio::sync::Mutex<FetchedSchemas>;

#[derive(Default)]
pub(super) struct FetchedSchemas {
    /// The end of the last attempt.
    pub(super) at: Option<Instant>,
    pub(super) schemas: Option<Arc<Value>>,
}

impl SchemaCache {
    pub(crate) fn of(pools: &Pools) -> Arc<Self> {
        pools.feature_or_init(Arc::default)
    }

    pub(super) fn slot(&self, kind: &str) -> Arc<SchemaSlot> {
        let (mut fetched, kind) = (self.fetched.lock(), kind.to_owned());
        if fetched.len() == KINDS_MAX && !fetched.contains_key(&kind) {
            fetched.clear();
        }
        fetched.entry(kind, Arc::default).clone()
    }
}
