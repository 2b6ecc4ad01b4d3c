//! Invariants of the disks, checked after every step.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::paxos::acceptor::{Acceptor, Proposal};
use crate::paxos::ballot::Ballot;
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::members::epoch_of;
use crate::paxos::registers::record::MEMBERS;
use crate::paxos::registers::{Members, Record, Registers};
use crate::quorum::Tally;
use crate::sim::{Happening, Node, StepView, Violation};
use crate::types::{NodeId, StoreId};

const ONE_VALUE: &str = "a ballot has one value";
const ONE_EPOCH: &str = "an epoch has one set of members";
const PROMISES: &str = "promises are kept";
const SURVIVES: &str = "what is chosen is in every higher proposal";

type Breach = (&'static str, String);
type Disks = BTreeSet<(NodeId, StoreId)>;

/// What was seen of all keys.
#[derive(Debug)]
pub(super) struct DiskInvariants {
    epochs: BTreeMap<u64, Members>,
    /// What was proposed under each ballot, and on which disks it was.
    proposals: BTreeMap<(Bytes, Ballot), (Cell, Disks)>,
    /// The highest ballot under which something was chosen, and the version of that.
    chosen: BTreeMap<Bytes, (Ballot, u64)>,
    promised: BTreeMap<(StoreId, Bytes), Ballot>,
}

impl DiskInvariants {
    pub(super) fn new(founders: &BTreeSet<NodeId>) -> Self {
        Self {
            epochs: BTreeMap::from([(0, Members::founders(founders))]),
            proposals: BTreeMap::new(),
            chosen: BTreeMap::new(),
            promised: BTreeMap::new(),
        }
    }

    /// Looks at one step.
    pub(super) fn check(&mut self, view: &StepView<'_, Registers, ()>) -> Result<(), Violation> {
        if !view.happenings.contains(&Happening::Durable) {
            return Ok(());
        }
        let node = view.node();
        let broken = |(invariant, details): Breach| view.violation(invariant, details);
        let epoch = match roster(node) {
            Some(members) => self.note_epoch(members).map_err(broken)?,
            None => 0,
        };
        for (key, record) in node.disk().durable().all_keyed() {
            if let Record::Register(acceptor) = record {
                self.look((key, epoch), acceptor, (node.id(), node.store())).map_err(broken)?;
            }
        }
        Ok(())
    }

    fn note_epoch(&mut self, members: &Members) -> Result<u64, Breach> {
        let known = self.epochs.entry(members.epoch()).or_insert_with(|| members.clone());
        if known != members {
            return Err((ONE_EPOCH, format!("{known:?} and {members:?}")));
        }
        Ok(members.epoch())
    }

    fn look(
        &mut self,
        (key, epoch): (&Bytes, u64),
        acceptor: &Acceptor<Cell>,
        (node, store): (NodeId, StoreId),
    ) -> Result<(), Breach> {
        let promised = self.promised.entry((store, key.clone())).or_default();
        // Promises of earlier epochs are void: no request of theirs is answered.
        if acceptor.promised() < *promised && epoch_of(*promised) >= epoch {
            let details = format!("{promised:?} was promised for {key:?}, and now {:?}", acceptor.promised());
            return Err((PROMISES, details));
        }
        *promised = acceptor.promised();
        let Some(Proposal { ballot, value }) = acceptor.accepted() else { return Ok(()) };
        let place = self.proposals.entry((key.clone(), *ballot));
        let (cell, disks) = place.or_insert_with(|| (value.clone(), BTreeSet::new()));
        if cell != value {
            return Err((ONE_VALUE, format!("{ballot:?} of {key:?} is {cell:?} and {value:?}")));
        }
        disks.insert((node, store));
        let is_chosen = self.epochs.get(&epoch_of(*ballot)).is_some_and(|members| {
            let has = |voter: NodeId| {
                let counts = |(node, store): &&(NodeId, StoreId)| {
                    *node == voter && (members.epoch() == 0 || members.counts(*node, *store))
                };
                disks.iter().find(counts).map(|_| true)
            };
            members.quorum().tally(has) == Tally::Won
        });
        let version = value.version();
        let chosen = self.chosen.entry(key.clone()).or_default();
        if *ballot > chosen.0 && version < chosen.1 {
            let details =
                format!("{chosen:?} was chosen for {key:?}, and then {ballot:?} proposes {value:?}");
            return Err((SURVIVES, details));
        }
        if is_chosen && *ballot > chosen.0 {
            *chosen = (*ballot, version);
            self.check_others(key, *ballot, version)?;
        }
        Ok(())
    }

    /// A higher ballot may have been accepted by a few before this one was chosen.
    fn check_others(&self, key: &Bytes, ballot: Ballot, version: u64) -> Result<(), Breach> {
        let higher = self.proposals.range((key.clone(), ballot.next())..);
        let mut higher = higher.take_while(|((other, _), _)| other == key);
        match higher.find(|(_, (cell, _))| cell.version() < version) {
            Some(((_, above), (cell, _))) => {
                let details = format!("{ballot:?} was chosen for {key:?} with version {version}");
                Err((SURVIVES, format!("{details}, and {above:?} proposes {cell:?}")))
            }
            None => Ok(()),
        }
    }

    /// Whether some nodes are a quorum of each epoch in which a node is, or may be soon.
    pub(super) fn can_decide(&self, core: &BTreeSet<NodeId>, nodes: &[Node<Registers, ()>]) -> bool {
        let store = |voter: NodeId| nodes.iter().find(|node| node.id() == voter);
        let decides = |members: &Members| {
            let votes = |voter: NodeId| {
                let node = store(voter).filter(|_| core.contains(&voter))?;
                let first = members.epoch() == 0 && !node.has_lost_a_disk();
                (first || members.counts(voter, node.store())).then_some(true)
            };
            members.quorum().tally(votes) == Tally::Won
        };
        let founders = || self.epochs.get(&0).cloned();
        let present = nodes.iter().filter_map(|node| roster(node).cloned().or_else(founders));
        present.chain(nodes.iter().filter_map(chosen_next)).all(|members| decides(&members))
    }
}

/// The members of the epoch in which a node is by its disk, but for the first one.
fn roster(node: &Node<Registers, ()>) -> Option<&Members> {
    match node.disk().durable().keyed(b"") {
        Some(Record::Acquaintances(kept)) => kept.roster.as_ref(),
        Some(Record::Register(_) | Record::Mark) | None => None,
    }
}

/// The members that a node has accepted for the next epoch.
fn chosen_next(node: &Node<Registers, ()>) -> Option<Members> {
    match node.disk().durable().keyed(MEMBERS) {
        Some(Record::Register(acceptor)) => {
            let value = acceptor.accepted()?.value.register().value?;
            Members::decode(&value)
        }
        Some(Record::Acquaintances(_) | Record::Mark) | None => None,
    }
}
