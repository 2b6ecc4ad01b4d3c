//! The program's settings, which a host gives to its entities: one value for each type.

use std::any::Any;
use std::sync::Arc;

type SettingValue = Arc<dyn Any + Send + Sync>;

/// Clones share the values.
#[derive(Clone, Default)]
pub(crate) struct EntitySettings(Option<Arc<[SettingValue]>>);

impl EntitySettings {
    /// Adds a value, or replaces the one of its type.
    pub(crate) fn insert<T: Any + Send + Sync>(&mut self, value: Arc<T>) {
        let others = self.values().filter(|other| !other.is::<T>()).cloned();
        self.0 = Some(others.chain([value as SettingValue]).collect());
    }

    pub(crate) fn find<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.values().find(|value| value.is::<T>())?.clone().downcast().ok()
    }

    fn values(&self) -> impl Iterator<Item = &SettingValue> {
        self.0.iter().flat_map(|values| values.iter())
    }
}
