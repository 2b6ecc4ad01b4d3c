//! The declarations of the kinds that this node hosts. Its own calls are checked against them.

use std::sync::Arc;

use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_wire::error::Cause;

use crate::model::kinds::registry::Kinds;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::refusal_conversion::RefusalConversion;
use crate::model::state_version::ReadEventFn;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::routing::pools::Pools;

#[derive(Default)]
pub(crate) struct HostedDeclarations {
    /// The kind, the name and the source of each index.
    indexes: Mutex<Vec<(String, &'static str, u64)>>,
    unique_values: Mutex<Vec<UniqueDefinition>>,
    refusal_conversions: Mutex<Vec<(u32, RefusalConversion)>>,
    /// By kind.
    event_readers: Mutex<Vec<(String, ReadEventFn)>>,
}

impl HostedDeclarations {
    pub(crate) fn add(pools: &Pools, kinds: &Kinds) {
        pools.add_aliases(kinds.aliases());
        let hosted = pools.feature_or_init(Arc::<Self>::default);
        hosted.unique_values.lock().extend_from_slice(UniqueDefinition::all(&kinds.settings));
        hosted.refusal_conversions.lock().extend_from_slice(&kinds.refusal_conversions);
        for kind in kinds.names() {
            if let Some(declared) = DeclaredKind::find(&kinds.settings, kind) {
                hosted.event_readers.lock().push((kind.to_owned(), declared.present_version().1.read_event));
            }
            for index in kinds.indexes(kind) {
                hosted.indexes.lock().push((kind.to_owned(), index.name, index.source));
            }
        }
    }

    /// Fails if the claims of this name belong to another kind of owners, whose ids may be the same.
    pub(crate) fn check_unique(system: &ActorSystem, name: &str, owner_kind: &str) -> Result<(), Cause> {
        let Some(hosted) = Pools::of(system).and_then(|pools| pools.feature::<Self>()) else { return Ok(()) };
        if hosted.unique_values.lock().iter().any(|it| it.name == name && it.owner_kind != owner_kind) {
            tracing::error!(
                unique = name,
                owner_kind,
                "another kind has a Unique of this name: give each its own"
            );
            return Err(Cause::Denied);
        }
        Ok(())
    }

    /// How the program converts the error of the message with this number.
    pub(crate) fn refusal_conversion(system: &ActorSystem, message: u32) -> Option<RefusalConversion> {
        let hosted = Pools::of(system)?.feature::<Self>()?;
        let conversions = hosted.refusal_conversions.lock();
        conversions.iter().find(|it| it.0 == message).map(|it| it.1)
    }

    pub(crate) fn event_reader(system: &ActorSystem, kind: &str) -> Option<ReadEventFn> {
        let hosted = Pools::of(system)?.feature::<Self>()?;
        let readers = hosted.event_readers.lock();
        readers.iter().find(|it| it.0 == kind).map(|it| it.1)
    }

    pub(crate) fn index_source(system: &ActorSystem, kind: &str, name: &str) -> Option<u64> {
        let hosted = Pools::of(system)?.feature::<Self>()?;
        let indexes = hosted.indexes.lock();
        indexes.iter().find(|it| it.0 == kind && it.1 == name).map(|it| it.2)
    }
}
