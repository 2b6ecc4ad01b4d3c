//! Tells which write an effect is, and for which write it waits.

use crate::protocol::contract::{Effect, Protocol};
use crate::protocol::key_work::KeyWork;
use crate::protocol::log_work::LogWork;
use crate::types::WriteId;

impl<P: Protocol> Effect<P> {
    /// The id of a write; `None` for everything else.
    #[must_use]
    pub fn write(&self) -> Option<WriteId> {
        match self {
            Self::Persist { id, .. }
            | Self::Truncate { id, .. }
            | Self::Compact { id, .. }
            | Self::Log(LogWork::InstallSnapshot { id, .. })
            | Self::Keys(KeyWork::Put { id, .. } | KeyWork::Delete { id, .. }) => Some(*id),
            _ => None,
        }
    }

    /// The write that has to be durable before this is said; [`WriteId::ZERO`] if there is none.
    #[must_use]
    pub fn after(&self) -> WriteId {
        match self {
            Self::Send { after, .. }
            | Self::SendDatagram { after, .. }
            | Self::Reply { after, .. }
            | Self::Emit { after, .. } => *after,
            Self::Persist { .. }
            | Self::Truncate { .. }
            | Self::Compact { .. }
            | Self::Log(_)
            | Self::Keys(_)
            | Self::Watch { .. } => WriteId::ZERO,
        }
    }
}
