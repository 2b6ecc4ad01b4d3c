//! The pieces of work that can be set aside, and their names. The list stores these names, and operators type them.

use std::fmt;

/// The name that stands for all messages and workflows of an entity.
pub(crate) const ALL: &str = "all";
/// How the reason begins for which a workflow pauses while it is set aside.
pub(crate) const PAUSE_REASON: &str = "it is set aside";

/// Code of the program that runs for one entity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UserWork<'a> {
    pub(crate) sort: WorkSort,
    /// The id of the workflow, or the name of the projection.
    pub(crate) label: &'a str,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum WorkSort {
    /// Decodes the state and applies the events.
    #[default]
    Wake,
    /// The number of a message, and the checksum of its body.
    Message(u32, u32),
    Workflow,
    /// A projection applies the events of one message, or one state. It has the last event number and a checksum.
    Item(u64, u32),
    /// A projection applies several items, the first of which is of this entity.
    Batch,
    /// A projection reads its offset, or gets a batch without items. The entity's id is empty.
    Offset,
}

impl<'a> UserWork<'a> {
    pub(crate) const WAKE: Self = Self { sort: WorkSort::Wake, label: "" };

    pub(crate) fn message(number: u32, body: &[u8]) -> Self {
        Self { sort: WorkSort::Message(number, crc32c::crc32c(body)), label: "" }
    }

    pub(crate) const fn workflow(id: &'a str) -> Self {
        Self { sort: WorkSort::Workflow, label: id }
    }

    pub(crate) fn parse(name: &'a str) -> Option<Self> {
        let hex = |digits| u32::from_str_radix(digits, 16).ok();
        let (sort, label) = match name.split_once('/').unwrap_or((name, "")) {
            ("wake", "") => (WorkSort::Wake, ""),
            ("workflow", id) => (WorkSort::Workflow, id),
            ("message", rest) => {
                let (number, checksum) = rest.split_once('-')?;
                (WorkSort::Message(hex(number)?, hex(checksum)?), "")
            }
            ("projection", rest) => match rest.split_once('/')? {
                (label, "batch") => (WorkSort::Batch, label),
                (label, "offset") => (WorkSort::Offset, label),
                (label, item) => {
                    let (number, checksum) = item.split_once('-')?;
                    (WorkSort::Item(number.parse().ok()?, hex(checksum)?), label)
                }
            },
            _ => return None,
        };
        Some(Self { sort, label })
    }

    /// Whether an entry of the list with this name is about this work.
    pub(crate) fn is_covered_by(self, name: &str) -> bool {
        UserWork::parse(name) == Some(self)
            || name == ALL && matches!(self.sort, WorkSort::Message(..) | WorkSort::Workflow)
    }
}

impl fmt::Display for UserWork<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = self.label;
        match self.sort {
            WorkSort::Wake => f.write_str("wake"),
            WorkSort::Message(number, checksum) => write!(f, "message/{number:08x}-{checksum:08x}"),
            WorkSort::Workflow => write!(f, "workflow/{label}"),
            WorkSort::Item(number, checksum) => write!(f, "projection/{label}/{number}-{checksum:08x}"),
            WorkSort::Batch => write!(f, "projection/{label}/batch"),
            WorkSort::Offset => write!(f, "projection/{label}/offset"),
        }
    }
}
