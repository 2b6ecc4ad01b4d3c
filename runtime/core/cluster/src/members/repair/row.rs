//! The row of the first map that holds the state of self-repair. Earlier versions store it and ignore it.

use std::collections::BTreeSet;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use synod_protocols::raft::Restoration;
use synod_protocols::{LogIndex, NodeId};
use synod_wire::address::node_id;
use synod_wire::{Form, decode, encode};

use crate::kv::{Consistency, Kv, KvError, Read, VALUE_LIMIT};
use crate::members::view::View;
use crate::node::KV;
use crate::replicated::{DEADLINE, Vacancies};
use crate::row_requests::compare_and_set;

const KEY: &str = "synod/names/cluster/repair";
/// Maximum number of stand-ins that are remembered. Further ones keep their votes.
const STAND_INS_MAX: usize = 4_096;
/// Maximum number of groups whose vacancies are remembered. The first map is always among them.
const VACANCIES_MAX: usize = 2_048;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RepairRow {
    pub(crate) is_suspended: bool,
    /// The members that were down for too long, and have not been stable since.
    pub(crate) overdue: BTreeSet<NodeId>,
    /// The votes that went into a worse zone, by service.
    stand_ins: Vec<(String, NodeId)>,
    /// The first map comes first. Version 0.2 drops this and the next field when it writes the row.
    pub(crate) vacancies: Vec<(String, Vacancies)>,
    pub(crate) replacements: Vec<MemberReplacement>,
}

/// An operator's request to give the votes of one member to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberReplacement {
    pub(crate) old: NodeId,
    pub(crate) new: NodeId,
    /// The process of `old`. A later one may have started without its volume by mistake.
    pub(crate) incarnation: u64,
    pub(crate) until_ms: u64,
}

impl MemberReplacement {
    pub(crate) fn holds(&self, view: &View, now_ms: u64) -> bool {
        now_ms < self.until_ms
            && view
                .members
                .iter()
                .any(|(name, it)| it.incarnation == self.incarnation && node_id(name) == self.old)
    }
}

impl RepairRow {
    /// The row, and the index of its last write.
    pub(crate) async fn read(
        map: &Kv,
        consistency: Consistency,
    ) -> Result<(Self, Option<LogIndex>), KvError> {
        let Read { value: row, index } = map.get(KEY, consistency).await?;
        let written = row.as_ref().map(|row| row.index);
        // A row from before a restore is about another cluster.
        let row = row.filter(|row| !Restoration::parts(row.index, index));
        Ok((row.and_then(|row| decode(&row.value, VALUE_LIMIT).ok()).unwrap_or_default(), written))
    }

    /// Changes the row by compare-and-set, and gives the result.
    pub(crate) async fn amend(map: &Kv, change: &(dyn Fn(&mut Self) + Sync)) -> Result<Self, KvError> {
        loop {
            let (before, written) = Self::read(map, Consistency::Linearizable).await?;
            let (mut row, mut value) = (before.clone(), BytesMut::new());
            change(&mut row);
            encode(&row, Form::Named, &mut value).expect("the row is texts and numbers");
            if row == before || compare_and_set(map, KEY, written, Some(value.freeze()), DEADLINE).await? {
                return Ok(row);
            }
        }
    }

    /// Whether votes or shards may have to move.
    pub(crate) fn has_work(&self) -> bool {
        !(self.overdue.is_empty() && self.stand_ins.is_empty())
    }

    pub(crate) fn stand_ins(&self, service: &str) -> BTreeSet<NodeId> {
        self.stand_ins.iter().filter(|(of, _)| of == service).map(|(_, node)| *node).collect()
    }

    pub(crate) fn vacancies(&self, service: &str) -> Option<Vacancies> {
        self.vacancies.iter().find(|(of, _)| of == service).map(|(_, vacancies)| *vacancies)
    }

    pub(crate) fn set_vacancies(&mut self, service: &str, vacancies: Option<Vacancies>) {
        self.vacancies.retain(|(of, _)| of != service);
        if let Some(vacancies) = vacancies {
            let place = if service == KV { 0 } else { self.vacancies.len() };
            self.vacancies.insert(place, (service.to_owned(), vacancies));
            self.vacancies.truncate(VACANCIES_MAX);
        }
    }

    pub(crate) fn set_stand_ins(&mut self, service: &str, nodes: &BTreeSet<NodeId>) {
        self.stand_ins.retain(|(of, _)| of != service);
        self.stand_ins.extend(nodes.iter().map(|node| (service.to_owned(), *node)));
        self.stand_ins.truncate(STAND_INS_MAX);
    }
}
