//! The schema of a program: all that its kinds store.

use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::stored_schema::declared::{CollectionDefinition, DeclaredKind};

impl Kinds {
    pub(crate) fn with_collections(mut self, kind: &str, collections: Vec<CollectionDefinition>) -> Self {
        DeclaredKind::set_collections(&mut self.settings, kind, collections);
        self
    }
}
