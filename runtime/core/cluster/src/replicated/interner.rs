//! Keeps one copy of a value that many services of a node share, such as members and settings.
//!
//! They are kept for as long as the node lives: of those that differ there are few.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

/// One copy of each value; clones share them.
pub(crate) struct Interner<T>(Arc<Mutex<BTreeSet<Arc<T>>>>);

impl<T: Ord> Interner<T> {
    /// The one copy of this value.
    pub(crate) fn of(&self, value: T) -> Arc<T> {
        let mut known = self.0.lock();
        if let Some(same) = known.get(&value) {
            return Arc::clone(same);
        }
        let value = Arc::new(value);
        known.insert(Arc::clone(&value));
        value
    }
}

impl<T> Clone for Interner<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Default for Interner<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_are_one_and_others_are_not() {
        let copies = Interner::default();
        let (one, other) = (copies.of("a".to_owned()), copies.clone().of("b".to_owned()));
        assert!(Arc::ptr_eq(&one, &copies.of("a".to_owned())));
        assert!(!Arc::ptr_eq(&one, &other) && *other == "b");
    }
}
