//! The program's settings, which a host gives to its entities: one value for each type.

use std::any::{Any, type_name};
use std::sync::Arc;

use synod_cluster::node::TrialCopy;

type SettingValue = Arc<dyn Any + Send + Sync>;

/// Gives the present value of settings that change, or `None` until the host has loaded them.
pub(crate) struct LiveSettings<T>(pub(crate) Box<dyn Fn() -> Option<Arc<T>> + Send + Sync>);

/// Clones share the values.
#[derive(Clone, Default)]
pub(crate) struct EntitySettings(Option<Arc<[SettingValue]>>);

impl EntitySettings {
    /// Adds a value, or replaces the one of its type.
    pub(crate) fn insert<T: Any + Send + Sync>(&mut self, value: Arc<T>) {
        let others = self.values().filter(|other| !other.is::<T>()).cloned();
        self.0 = Some(others.chain([value as SettingValue]).collect());
    }

    /// Panics if the host has none of this type.
    pub(crate) fn expect<T: Any + Send + Sync>(&self) -> Arc<T> {
        let found =
            self.values().find(|value| value.is::<T>()).and_then(|value| value.clone().downcast().ok());
        found.unwrap_or_else(|| {
            let name = type_name::<T>();
            let Some(LiveSettings(present)) = self.peek::<LiveSettings<T>>() else {
                panic!("this host has no settings of type {name}: give them to Kinds::with_settings")
            };
            present().unwrap_or_else(|| panic!("this host has not loaded its settings of type {name} yet"))
        })
    }

    pub(crate) fn peek<T: Any>(&self) -> Option<&T> {
        self.values().find_map(|value| value.downcast_ref())
    }

    pub(crate) fn is_trial_copy(&self) -> bool {
        self.peek::<TrialCopy>().is_some()
    }

    fn values(&self) -> impl Iterator<Item = &SettingValue> {
        self.0.iter().flat_map(|values| values.iter())
    }
}
