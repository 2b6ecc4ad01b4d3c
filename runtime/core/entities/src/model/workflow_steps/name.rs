//! The name of a workflow, and the side records that belong to it.

use std::num::NonZeroU64;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_actors::entity_name::kind_of;

use crate::naming::placement_key::placement_key;
use crate::persistence::side_records::{SideRecord, split_owner};

/// An entity's name and a workflow's id, as `kind/id`, a line feed and that id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WorkflowName(Arc<str>);

/// Tells a workflow from earlier ones with its name. It follows from stored data alone, so a start after a restore gets the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdGeneration {
    /// How many earlier ones had keys.
    pub(crate) uses: u64,
    /// The time of the entity's last erasure, which has removed that count. Zero for none.
    pub(crate) erased_ms: u64,
    /// How often the shard has dropped those counts for the whole kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) epoch: Option<NonZeroU64>,
}

impl WorkflowName {
    /// `id` has no line feed.
    pub(crate) fn new(entity: &str, id: &str) -> Self {
        Self([entity, "\n", id].concat().into())
    }

    /// The workflow of a side record.
    pub(crate) fn of_record(record: &str) -> Self {
        let (entity, id) = split_owner(record);
        Self::new(entity, id)
    }

    /// It has all workflows of an entity, and those of entities whose ids continue its id with a line feed.
    pub(crate) fn range_of(entity: &str) -> Range<Self> {
        Self::new(entity, "")..Self([entity, "\u{b}"].concat().into())
    }

    pub(crate) fn entity(&self) -> &str {
        self.parts().0
    }

    pub(crate) fn kind(&self) -> &str {
        kind_of(&self.0)
    }

    /// Empty if its kind has none.
    pub(crate) fn placement_key(&self) -> &str {
        let key = placement_key(self.entity().as_bytes()).unwrap_or_default();
        str::from_utf8(key).expect("the key ends before a colon")
    }

    pub(crate) fn id(&self) -> &str {
        self.parts().1
    }

    pub(crate) fn record(&self, record: SideRecord) -> String {
        record.name(self.entity(), self.id())
    }

    /// The idempotency key of a step: 128 bits of SHA-256, so that no caller can choose an id with the key of another.
    pub(crate) fn key(&self, generation: Option<IdGeneration>, run: u32, step: &str) -> String {
        let IdGeneration { uses, erased_ms, epoch } = generation.unwrap_or_default();
        // No step's name has a tab.
        let run = match run {
            _ if let Some(epoch) = epoch => format!("\t{run}\t{uses}\t{erased_ms}\t{epoch}"),
            _ if uses > 0 || erased_ms > 0 => format!("\t{run}\t{uses}\t{erased_ms}"),
            0 => String::new(),
            _ => format!("\t{run}"),
        };
        let digest =
            ring::digest::digest(&ring::digest::SHA256, [&self.0, "\n", step, &run].concat().as_bytes());
        let half = digest.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
        format!("{:032x}", u128::from_be_bytes(*half))
    }

    fn parts(&self) -> (&str, &str) {
        self.0.rsplit_once('\n').unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_never_changes_and_an_entity_may_have_any_id() {
        let name = WorkflowName::new("order/a\nb/c", "first");
        assert_eq!((name.kind(), name.entity(), name.id()), ("order", "order/a\nb/c", "first"));
        assert_eq!(WorkflowName::of_record(&name.record(SideRecord::Runnable)), name);
        assert_eq!(
            WorkflowName::new("order/7", "first").key(None, 0, "charge"),
            "7062a2320c108c333f6ae40b599473ef"
        );
    }
}
