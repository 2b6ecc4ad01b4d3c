//! [`ReleaseRule`]: which nodes get a partly released version.
//!
//! Each node has a fixed rank for each document, a hash of both names. The writer turns a share into the highest rank that it includes.
//! So the share is exact for the nodes of that moment, and later changes of members move no node in or out.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use synod::internal::wire::address::stable_hash;
use synod::services::members::{MemberState, View};

use crate::config::error::{DocumentError, one_line};

/// Maximum number of zones and nodes that a rule names.
const NAMES_MAX: usize = 64;

/// The nodes that get a version first: those in the share, those in the zones, and the named ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseRule {
    /// In percent.
    share: Option<u8>,
    zones: BTreeSet<String>,
    nodes: BTreeSet<String>,
    /// The highest rank in the share.
    last_rank: Option<u32>,
}

impl ReleaseRule {
    /// A rule that includes no node yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Includes 1 to 100 percent of the nodes that read the document, rounded up. If none reads it, all present members count.
    #[must_use]
    pub fn share(self, percent: u8) -> Self {
        Self { share: Some(percent), ..self }
    }

    /// Includes the nodes of a zone.
    #[must_use]
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zones.insert(zone.into());
        self
    }

    /// Includes a node.
    #[must_use]
    pub fn node(mut self, node: impl Into<String>) -> Self {
        self.nodes.insert(node.into());
        self
    }

    /// Whether a node is included. `None` if that depends on its zone, and the zone is not known.
    pub(super) fn includes(&self, document: &str, node: &str, zone: Option<&str>) -> Option<bool> {
        if self.nodes.contains(node) || self.last_rank.is_some_and(|last| rank(document, node) <= last) {
            return Some(true);
        }
        if self.zones.is_empty() { Some(false) } else { zone.map(|zone| self.zones.contains(zone)) }
    }

    /// What the writer asked for. The ranks of a share also depend on which nodes answered.
    pub(super) const fn terms(&self) -> (Option<u8>, &BTreeSet<String>, &BTreeSet<String>) {
        (self.share, &self.zones, &self.nodes)
    }

    pub(super) const fn has_share(&self) -> bool {
        self.share.is_some()
    }

    /// Refuses a rule that reaches no node, or names a zone or node that the cluster lacks.
    pub(super) fn check(&self, view: &View) -> Result<(), DocumentError> {
        let members = || view.members.iter().filter(|(_, member)| member.state != MemberState::Removed);
        let is_zone = |zone: &String| !zone.is_empty() && members().any(|(_, member)| member.zone == *zone);
        let is_node = |node: &String| members().any(|(name, _)| name.as_str() == node);
        let reason = if self.share.is_some_and(|share| !(1..=100).contains(&share)) {
            "a share is 1 to 100 percent".to_owned()
        } else if self.share.is_none() && self.zones.is_empty() && self.nodes.is_empty() {
            "the release would reach no node: give a share, a zone or a node".to_owned()
        } else if let Some(zone) = self.zones.iter().find(|zone| !is_zone(zone)) {
            format!("no member is in the zone {:?}", one_line(zone))
        } else if let Some(node) = self.nodes.iter().find(|node| !is_node(node)) {
            format!("no member is called {:?}", one_line(node))
        } else {
            return self.check_size();
        };
        Err(DocumentError::Invalid(reason))
    }

    /// Fixes which ranks the share includes, so that it is exact among `candidates`.
    pub(super) fn among(self, document: &str, candidates: &[String]) -> Self {
        let mut ranks: Vec<u32> = candidates.iter().map(|node| rank(document, node)).collect();
        ranks.sort_unstable();
        let last_rank = self.share.and_then(|share| match share {
            100 => Some(u32::MAX),
            _ => ranks.get((ranks.len() * usize::from(share)).div_ceil(100).checked_sub(1)?).copied(),
        });
        Self { last_rank, ..self }
    }

    /// Adds the nodes of another rule. No node leaves.
    pub(super) fn widen(&mut self, more: &Self) -> Result<(), DocumentError> {
        if let Some((present, asked)) = self.share.zip(more.share).filter(|(present, asked)| asked < present)
        {
            return Err(DocumentError::Release(format!(
                "the share is {present} % already, and cannot shrink to {asked} %: abort the release instead"
            )));
        }
        self.share = self.share.max(more.share);
        self.last_rank = self.last_rank.max(more.last_rank);
        self.zones.extend(more.zones.iter().cloned());
        self.nodes.extend(more.nodes.iter().cloned());
        self.check_size()
    }

    fn check_size(&self) -> Result<(), DocumentError> {
        if self.zones.len() + self.nodes.len() <= NAMES_MAX {
            return Ok(());
        }
        Err(DocumentError::Invalid(format!(
            "a release names at most {NAMES_MAX} zones and nodes: use a share"
        )))
    }
}

/// As in `10 % of the nodes, zone east, node-3`.
impl fmt::Display for ReleaseRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let share = self.share.iter().map(|share| format!("{share} % of the nodes"));
        let zones = self.zones.iter().map(|zone| format!("zone {zone}"));
        f.write_str(&share.chain(zones).chain(self.nodes.iter().cloned()).collect::<Vec<_>>().join(", "))
    }
}

/// Stored rules depend on it, so it never changes. It has 32 bits, so that JSON tools keep it exact.
fn rank(document: &str, node: &str) -> u32 {
    (stable_hash(format!("{document}/{node}").as_bytes()) >> 32) as u32
}
