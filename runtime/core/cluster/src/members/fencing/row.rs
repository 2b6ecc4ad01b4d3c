//! The row of the first map that lists the running members which are unfit for duties. Earlier versions store it and ignore it.

use std::collections::BTreeSet;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_protocols::raft::Restoration;
use synod_protocols::repair::{SlowCause, SlowMarks};
use synod_protocols::{LogIndex, NodeId};
use synod_wire::{Form, decode, encode};

use crate::kv::{Consistency, Kv, KvError, Read, VALUE_LIMIT};
use crate::replicated::DEADLINE;
use crate::row_requests::compare_and_set;

const KEY: &str = "synod/names/cluster/fences";

/// New fields go last and have defaults. It is stored by names, so that version 0.3 skips those that it lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct FenceRow {
    pub(crate) fenced: BTreeSet<NodeId>,
    /// The members whose disks are full or hang.
    pub bad_disks: BTreeSet<NodeId>,
    /// The unfenced members whose links are worse than those of another one.
    #[serde(default)]
    pub(crate) disadvantaged: BTreeSet<NodeId>,
    /// The broken links in order, each with its lesser end first. Empty unless several members are fenced.
    #[serde(default)]
    pub links: Vec<(NodeId, NodeId)>,
    /// The slow members, each with the number of its cause. Version 0.3 drops this and the next field when it writes the row.
    #[serde(default)]
    pub(crate) slow: Vec<(NodeId, u8)>,
    /// The members that an operator has drained of leaders.
    #[serde(default)]
    pub(crate) drained: BTreeSet<NodeId>,
}

/// The row as of an index of the first map.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct KnownFences {
    pub(crate) index: u64,
    pub(crate) row: FenceRow,
}

impl FenceRow {
    pub(crate) fn slow_marks(&self) -> SlowMarks {
        let cause = |number: u8| SlowCause::ALL.iter().copied().find(|it| *it as u8 == number);
        self.slow.iter().filter_map(|(node, number)| Some((*node, cause(*number)?))).collect()
    }

    pub(crate) fn set_slow_marks(&mut self, marks: &SlowMarks) {
        self.slow = marks.iter().map(|(node, cause)| (*node, *cause as u8)).collect();
    }

    /// The row, and the index of its last write.
    pub(crate) async fn read(
        map: &Kv,
        consistency: Consistency,
    ) -> Result<(KnownFences, Option<LogIndex>), KvError> {
        let Read { value: row, index } = map.get(KEY, consistency).await?;
        let written = row.as_ref().map(|row| row.index);
        // A row from before a restore is about another cluster.
        let row = row.filter(|row| !Restoration::parts(row.index, index));
        let row = row.and_then(|row| decode(&row.value, VALUE_LIMIT).ok()).unwrap_or_default();
        Ok((KnownFences { index: index.0, row }, written))
    }

    /// Writes the row if it was last written at `before`.
    pub(crate) async fn write(&self, map: &Kv, before: Option<LogIndex>) -> Result<bool, KvError> {
        let mut value = BytesMut::new();
        encode(self, Form::Named, &mut value).expect("the row is numbers");
        compare_and_set(map, KEY, before, Some(value.freeze()), DEADLINE).await
    }
}
