//! The values of `--profile`, for simulations of a protocol.

use std::fmt;

use clap::ValueEnum;
use synod::protocols::sim::Profile;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ProfileName {
    /// No faults.
    Calm,
    /// Messages and links fail.
    Network,
    /// Processes and disks fail.
    Process,
    /// Each seed draws its own mix of all faults.
    Swarm,
    /// All faults at their highest rate, in every seed.
    Safety,
    /// Some links stay cut. A majority that is still connected must make progress.
    Liveness,
    /// Nodes on three continents, with their delays.
    Wan,
}

impl From<ProfileName> for Profile {
    fn from(name: ProfileName) -> Self {
        match name {
            ProfileName::Calm => Self::Calm,
            ProfileName::Network => Self::Network,
            ProfileName::Process => Self::Process,
            ProfileName::Swarm => Self::Swarm,
            ProfileName::Safety => Self::Safety,
            ProfileName::Liveness => Self::Liveness,
            ProfileName::Wan => Self::Wan,
        }
    }
}

impl fmt::Display for ProfileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("every profile has a name").get_name())
    }
}
