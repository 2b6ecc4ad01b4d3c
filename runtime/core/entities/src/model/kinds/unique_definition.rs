//! The unique values of a pool: whose they are, and how a declared one follows from its owner's state.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;

use crate::model::kinds::registry::Kinds;
use crate::model::settings::EntitySettings;

#[derive(Clone)]
pub(crate) struct UniqueDefinition {
    /// The kind of the claims.
    pub(crate) name: &'static str,
    pub(crate) owner_kind: &'static str,
    /// `None` unless the owner's kind declares the value.
    pub(crate) method: Option<Arc<UniqueValueFn>>,
    /// The hash of the method's body.
    pub(crate) source: u64,
}

pub(crate) type UniqueValueFn = dyn Fn(&dyn Any) -> Option<String> + Send + Sync;
/// An error if the method has panicked.
pub(crate) type DeclaredValue = Result<Option<String>, Cause>;

/// Among the settings of a pool.
struct UniqueDefinitions(Vec<UniqueDefinition>);

impl UniqueDefinition {
    pub(crate) fn all(settings: &EntitySettings) -> &[Self] {
        settings.peek::<UniqueDefinitions>().map(|it| it.0.as_slice()).unwrap_or_default()
    }

    /// Those that the kind of an entity declares.
    pub(crate) fn declared<'a>(
        settings: &'a EntitySettings,
        entity: &'a str,
    ) -> impl Iterator<Item = &'a Self> {
        Self::all(settings).iter().filter(move |it| it.method.is_some() && it.owner_kind == kind_of(entity))
    }

    pub(crate) fn add_to(self, kinds: Kinds) -> Kinds {
        let mut all = Self::all(&kinds.settings).to_vec();
        all.push(self);
        kinds.with_settings(Arc::new(UniqueDefinitions(all)))
    }

    pub(crate) fn value_of(&self, state: &dyn Any) -> DeclaredValue {
        let Some(method) = &self.method else { return Ok(None) };
        catch_unwind(AssertUnwindSafe(|| method(state))).map_err(|_| Cause::Panicked)
    }
}
