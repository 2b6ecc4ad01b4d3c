//! Gives a kind a new name. Its stored name stays, because that decides the shard.

use std::sync::Arc;

use synod_actors::entity_name::{KIND_RULE, KindAlias, is_kind};

use crate::model::kinds::registry::Kinds;

impl Kinds {
    /// Gives a kind that was added before a new name, as `#[entity("new", was = "stored")]` does. A cluster keeps the name for good.
    ///
    /// The HTTP API, the gateway's routes and commands take both names. Rights, reports and this library's functions use the stored one.
    #[must_use]
    pub fn renamed(self, stored: &str, new: &str) -> Self {
        let mut all = self.aliases().to_vec();
        all.push(KindAlias { name: new.to_owned(), stored: stored.to_owned() });
        self.with_settings(Arc::new(all))
    }

    pub(crate) fn aliases(&self) -> &[KindAlias] {
        self.settings.peek::<Vec<KindAlias>>().map_or(&[], Vec::as_slice)
    }

    /// The name under which a kind is stored, which differs after a rename.
    #[doc(hidden)]
    #[must_use]
    pub fn stored_name<'a>(&'a self, kind: &'a str) -> &'a str {
        self.aliases().iter().find(|it| it.name == kind).map_or(kind, |it| it.stored.as_str())
    }

    /// Call it once all kinds are added.
    pub(crate) fn check_aliases(&self) -> Result<(), String> {
        for alias in self.aliases() {
            let KindAlias { name, stored } = alias;
            let Some(exposure) = self.exposures.of(stored) else {
                return Err(alias.refusal("this program has no such kind"));
            };
            let is_shared = self.aliases().iter().any(|it| it.name == *name && it.stored != *stored);
            let reason = if !is_kind(name) {
                KIND_RULE
            } else if is_shared || self.find(name).is_some() {
                "a kind of this program has that name"
            } else if name.split('@').nth(1) != stored.split('@').nth(1) {
                "a placement key cannot change"
            } else if exposure.messages.iter().any(|(id, _)| alias.stored_message(id) != *id) {
                "the id of one of its messages begins with that name"
            } else {
                continue;
            };
            return Err(alias.refusal(reason));
        }
        Ok(())
    }
}
