//! Declares a kind as strict.

use std::sync::Arc;

use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::strict::StrictKinds;

impl Kinds {
    /// Makes a kind strict that was added before, as the option `strict` of `#[entity]` does.
    ///
    /// A message that returns `Err` then changes nothing, a cancel fails all later steps, and keys that would sort wrongly are refused.
    #[must_use]
    pub fn strict(mut self, kind: &str) -> Self {
        if self.find(kind).is_none() {
            self.mistake.get_or_insert(format!("no kind of entities is called {kind:?}"));
        }
        for index in self.indexes.lookup_mut(kind).into_iter().flatten() {
            if let Err(error) = index.require_order() {
                self.mistake.get_or_insert(format!("the index {} of the kind {kind:?}: {error}", index.name));
            }
        }
        let mut strict = self.settings.peek::<StrictKinds>().cloned().unwrap_or_default();
        strict.0.push(kind.to_owned());
        self.with_settings(Arc::new(strict))
    }
}
