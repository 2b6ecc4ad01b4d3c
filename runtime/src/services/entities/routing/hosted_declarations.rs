//! The declarations of the kinds that this node hosts. Its own calls are checked against them.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::actor::ActorSystem;
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::routing::pools::Pools;

#[derive(Default)]
pub(crate) struct HostedDeclarations {
    /// The kind, the name and the source of each index.
    indexes: Mutex<Vec<(String, &'static str, u64)>>,
}

impl HostedDeclarations {
    pub(crate) fn add(pools: &Pools, kinds: &Kinds) {
        let hosted = pools.feature_or_init(Arc::<Self>::default);
        for kind in kinds.names() {
            for index in kinds.indexes(kind) {
                hosted.indexes.lock().push((kind.to_owned(), index.name, index.source));
            }
        }
    }

    pub(crate) fn index_source(system: &ActorSystem, kind: &str, name: &str) -> Option<u64> {
        let hosted = Pools::of(system)?.feature::<Self>()?;
        let indexes = hosted.indexes.lock();
        indexes.iter().find(|it| it.0 == kind && it.1 == name).map(|it| it.2)
    }
}
