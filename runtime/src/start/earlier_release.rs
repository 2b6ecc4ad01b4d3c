//! Lets tests of upgrades imitate earlier releases.

use crate::cluster::Capability;
use crate::start::builder::NodeBuilder;

impl NodeBuilder {
    /// A cluster whose founders all have this begins with an unfinished upgrade.
    #[doc(hidden)]
    pub fn found_unfinished(mut self) -> Self {
        self.origin.founds_unfinished = true;
        self
    }

    /// The node takes part in backups as release 0.2.1 does.
    #[doc(hidden)]
    pub fn announce_no_write_pause(mut self) -> Self {
        self.origin.hidden_capabilities |= Capability::WritePause.bit();
        self
    }

    /// The node treats slow members as release 0.3.0 does.
    #[doc(hidden)]
    pub fn announce_no_demotion(mut self) -> Self {
        self.origin.hidden_capabilities |= Capability::Demotion.bit();
        self
    }

    /// The node announces the formats of release 0.3.0, so a cluster that it founds has level 3.
    #[doc(hidden)]
    pub fn announce_no_level_4(mut self) -> Self {
        self.origin.hidden_capabilities |= Capability::FormatLevel4.bit();
        self
    }

    /// The node announces the formats of release 0.4.0, so a cluster that it founds has level 4.
    #[doc(hidden)]
    pub fn announce_no_level_5(mut self) -> Self {
        self.origin.hidden_capabilities |= Capability::FormatLevel5.bit();
        self
    }

    /// The node announces only the capabilities of release 0.2.0.
    #[doc(hidden)]
    pub fn announce_earlier_release(mut self) -> Self {
        self.origin.hidden_capabilities = !(Capability::UncountedLeases.bit() | Capability::Pools.bit());
        self
    }
}
