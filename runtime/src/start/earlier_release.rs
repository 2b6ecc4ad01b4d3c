//! Lets tests of upgrades imitate the last release.

use synod_actors::links::Capability;

use crate::start::builder::NodeBuilder;

impl NodeBuilder {
    /// A cluster whose founders all have this begins with an unfinished upgrade.
    #[doc(hidden)]
    pub fn found_unfinished(mut self) -> Self {
        self.origin.founds_unfinished = true;
        self
    }

    /// The node announces the formats of release 0.4.0, so a cluster that it founds has level 4.
    #[doc(hidden)]
    pub fn announce_no_level_5(mut self) -> Self {
        self.origin.hidden_capabilities |= Capability::FormatLevel5.bit();
        self
    }
}
