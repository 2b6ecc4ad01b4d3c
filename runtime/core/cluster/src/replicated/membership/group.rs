//! The founders of a service's group, and the nodes that may become members later.
//!
//! Not its current members: the group itself decides, and its log says so.

/// The founders of a group, and everybody a member may ever be. The same on every node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    pub(crate) voters: Vec<String>,
    pub(crate) witnesses: Vec<String>,
    pub(crate) others: Vec<String>,
    /// Whether it is known to have been founded after this node's log was made: then nothing of it was on a disk that was lost before.
    pub(crate) is_younger_than_log: bool,
}

impl Group {
    /// A group founded by these nodes, all of which hold the data and vote.
    pub fn of(members: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { voters: names(members), ..Self::default() }
    }

    /// With these among the founders that vote and keep terms and positions only. A node is a witness wherever it is a member.
    #[must_use]
    pub fn witnesses(self, witnesses: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { witnesses: names(witnesses), ..self }
    }

    /// With these nodes beside the founders, which wait to be taken in.
    #[must_use]
    pub fn others(self, others: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { others: names(others), ..self }
    }

    /// Everybody.
    pub(crate) fn everybody(&self) -> impl Iterator<Item = &String> {
        let also = self.witnesses.iter().filter(|witness| !self.voters.contains(witness));
        self.voters.iter().chain(also).chain(&self.others)
    }
}

fn names(names: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<String> {
    names.into_iter().map(|name| name.as_ref().to_owned()).collect()
}
