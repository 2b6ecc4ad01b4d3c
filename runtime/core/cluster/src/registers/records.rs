//! Reads and writes the records of a store whose machine does not run, for a restore or a recovery.
//!
//! The protocol keeps the fields of its records private. Their stored form is fixed across releases, and the types here mirror it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_protocols::paxos::registers::{Cell, KnownMembers, Members, Record, Registers, Standing};
use synod_protocols::paxos::{Acceptor, Ballot, Proposal};
use synod_protocols::{NodeId, Protocol, StoreId};
use synod_storage::{Change, Keys};
use synod_wire::address::MachineId;
use synod_wire::{decode, encode_body};
use tokio::sync::oneshot;

use crate::registers::status::LOST_FOUNDER;

/// The key of the record that says who the members are.
const KNOWN_MEMBERS: &[u8] = b"";
/// The key of the register in which the members of the next epoch are chosen.
const MEMBERS: &[u8] = b"\0members";
/// This record exists from the beginning of an import until the store begins with it.
const IMPORT: &[u8] = b"\0import";
/// Keys of users and of namespaces all come after this one. The protocol's own keys come before it.
const BEFORE_USER_KEYS: &[u8] = b"\x01";
/// The epoch in which a restored store begins. Nodes that are still in epoch 0 learn it, with its floor, before their first change.
const RESTORED_EPOCH: u64 = 1;
/// The lowest ballot of that epoch.
const RESTORED_BALLOT: Ballot = Ballot { round: RESTORED_EPOCH << 40, ..Ballot::ZERO };
/// How many versions a recovery skips. A store has room for 255 recoveries below the versions of the next restore.
const SKIPPED_VERSIONS: u64 = 1 << 32;
/// How many keys are listed at a time.
const PAGE: usize = 1_024;
/// The size from which changes are written.
const BATCH_BYTES: usize = 1 << 20;

/// The stored form of [`Members`].
#[derive(Default, Serialize, Deserialize)]
struct StoredMembers {
    epoch: u64,
    now: BTreeMap<NodeId, StoreId>,
    before: BTreeMap<NodeId, StoreId>,
    floor: u64,
    needed: u64,
}

/// The stored form of [`KnownMembers`].
#[derive(Default, Serialize, Deserialize)]
struct StoredKnownMembers {
    standing: Standing,
    members: BTreeSet<NodeId>,
    stores: BTreeMap<NodeId, StoreId>,
    roster: Option<StoredMembers>,
    is_used: bool,
}

/// The stored form of [`Cell`].
#[derive(Serialize, Deserialize)]
struct StoredCell {
    version: u64,
    value: Option<Bytes>,
    writers: Vec<Ballot>,
}

/// The records of one store on this node.
#[derive(Clone)]
pub struct StoreRecords {
    keys: Keys,
    machine: MachineId,
    /// Changes that are not written yet, and their size.
    batch: (Vec<Change>, usize),
}

/// Whether these voters are a majority of the members, and of the earlier ones too while members change.
pub(super) fn is_quorum(members: &Members, voters: &BTreeSet<NodeId>) -> bool {
    let StoredMembers { now, before, .. } = convert(members);
    let votes_now = now.keys().filter(|node| voters.contains(node)).count();
    let votes_before =
        before.iter().filter(|(node, disk)| **disk != StoreId::ZERO && voters.contains(node)).count();
    votes_now > now.len() / 2 && (before.is_empty() || votes_before > before.len() / 2)
}

/// The members, and the earlier ones while members change.
pub(super) fn all_members(members: &Members) -> BTreeSet<NodeId> {
    let StoredMembers { now, before, .. } = convert(members);
    now.into_keys().chain(before.into_keys()).collect()
}

impl StoreRecords {
    pub fn new(keys: &Keys, store: &str) -> Self {
        Self { keys: keys.clone(), machine: MachineId::of(Registers::NAME, store), batch: Default::default() }
    }

    pub(super) const fn machine(&self) -> MachineId {
        self.machine
    }

    pub(super) fn disk(&self) -> StoreId {
        self.keys.store()
    }

    /// The number of records. An import that the store has not begun with counts as none.
    pub(super) fn count(&self) -> usize {
        if self.keys.contains(self.machine, IMPORT) { 0 } else { self.keys.len(self.machine) }
    }

    /// Whether the disk has a complete import that the store has not begun with.
    pub(super) fn has_import(&self) -> bool {
        self.keys.contains(self.machine, IMPORT) && self.keys.contains(self.machine, KNOWN_MEMBERS)
    }

    /// The next keys of users, in order, also those of tombstones. An empty `after` gives the first ones.
    pub(super) fn page(&self, after: &[u8]) -> Vec<Bytes> {
        self.keys.scan(self.machine, &[], Some(after.max(BEFORE_USER_KEYS)), PAGE)
    }

    /// Deletes an import, complete or not, that the store has not begun with.
    pub(super) async fn discard_import(&self) -> io::Result<()> {
        if !self.keys.contains(self.machine, IMPORT) {
            return Ok(());
        }
        let (sender, removed) = oneshot::channel();
        self.keys.remove(self.machine, move |result| drop(sender.send(result)));
        removed.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    /// Begins an import, in place of an earlier one.
    pub(super) async fn begin_import(&mut self) -> io::Result<()> {
        self.discard_import().await?;
        self.batch = Default::default();
        self.put(IMPORT, Some(&Record::Mark));
        Ok(())
    }

    /// Adds a register to the import. All founders store the same proposal, so it is chosen.
    pub(super) async fn import(&mut self, key: &[u8], value: Bytes, version: u64) -> io::Result<()> {
        self.put(key, Some(&restored(value, version)));
        self.write_if_full().await
    }

    /// Completes the import. The node has no vote yet, but a recovery can go on from here.
    pub(super) async fn end_import(&mut self, floor: u64) -> io::Result<()> {
        let now = [(LOST_FOUNDER, StoreId::ZERO)].into();
        self.put_members(StoredMembers { now, floor, ..StoredMembers::default() }, Standing::Newcomer);
        self.write().await
    }

    /// Begins the restored store in one write. Only the founders that `disks` lists with their present disk vote, with their imports.
    pub(super) async fn begin_restored(
        &mut self,
        disks: BTreeMap<NodeId, StoreId>,
        floor: u64,
        standing: Standing,
    ) -> io::Result<()> {
        self.batch = Default::default();
        if standing == Standing::Voter {
            // The next epoch is chosen by a compare-and-set on this version. Nodes read the value only for later epochs.
            self.put(MEMBERS, Some(&restored(Bytes::new(), RESTORED_EPOCH)));
            self.put(IMPORT, None);
        } else {
            self.discard_import().await?;
        }
        let members = StoredMembers { epoch: RESTORED_EPOCH, now: disks, floor, ..StoredMembers::default() };
        self.put_members(members, standing);
        self.write().await
    }

    /// Makes `node` the only member, and moves all versions beyond those of lost changes. A disk without the store stays as it is.
    pub async fn recover(mut self, node: NodeId) -> io::Result<()> {
        let mut kept: StoredKnownMembers = match self.read(KNOWN_MEMBERS).await? {
            None => return Ok(()),
            Some(Record::Acquaintances(kept)) => convert(&kept),
            Some(Record::Register(_) | Record::Mark) => {
                return Err(io::Error::other("the members of the registers are missing"));
            }
        };
        let roster = kept.roster.get_or_insert_default();
        let mut after = Bytes::new();
        while let Some(page) = self.page_after(&mut after) {
            for key in page {
                let version = self.accepted(&key).await?.map_or(0, |accepted| accepted.value.version);
                roster.floor = roster.floor.max(version);
            }
        }
        roster.floor = roster.floor.saturating_add(SKIPPED_VERSIONS);
        let version = roster.floor;
        // First, so that no other member ever sees a changed proposal under its old ballot.
        for (key, record) in convert::<KnownMembers>(&kept).of_survivor(node, self.disk()) {
            self.put(&key, Some(&record));
        }
        self.put(IMPORT, None);
        let mut after = Bytes::new();
        while let Some(page) = self.page_after(&mut after) {
            for key in page {
                // Tombstones take the floor at their next change.
                let accepted = self.accepted(&key).await?.filter(|accepted| accepted.value.value.is_some());
                if let Some(Proposal { ballot, value }) = accepted {
                    self.put(&key, Some(&register(ballot, &StoredCell { version, ..value })));
                    self.write_if_full().await?;
                }
            }
        }
        self.write().await
    }

    /// The next page, unless it is empty. Moves `after` to its last key.
    pub(super) fn page_after(&self, after: &mut Bytes) -> Option<Vec<Bytes>> {
        let page = self.page(after);
        after.clone_from(page.last()?);
        Some(page)
    }

    async fn accepted(&self, key: &[u8]) -> io::Result<Option<Proposal<StoredCell>>> {
        let Some(Record::Register(acceptor)) = self.read(key).await? else { return Ok(None) };
        Ok(acceptor.accepted().map(|it| Proposal { ballot: it.ballot, value: convert(&it.value) }))
    }

    async fn read(&self, key: &[u8]) -> io::Result<Option<Record>> {
        let (sender, read) = oneshot::channel();
        self.keys.read(self.machine, key, move |result| drop(sender.send(result)));
        let body = read.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
        body.map(|body| decode(&body, usize::MAX).map_err(io::Error::other)).transpose()
    }

    fn put_members(&mut self, roster: StoredMembers, standing: Standing) {
        let kept = StoredKnownMembers {
            standing,
            members: roster.now.keys().copied().collect(),
            stores: BTreeMap::new(),
            roster: Some(roster),
            is_used: standing == Standing::Voter,
        };
        self.put(KNOWN_MEMBERS, Some(&Record::Acquaintances(convert(&kept))));
    }

    fn put(&mut self, key: &[u8], record: Option<&Record>) {
        let value = record.map(encode_body);
        self.batch.1 += key.len() + value.as_ref().map_or(0, Bytes::len);
        self.batch.0.push(Change { machine: self.machine, key: Bytes::copy_from_slice(key), value });
    }

    async fn write_if_full(&mut self) -> io::Result<()> {
        if self.batch.1 >= BATCH_BYTES { self.write().await } else { Ok(()) }
    }

    async fn write(&mut self) -> io::Result<()> {
        let ((changes, _), (sender, written)) = (std::mem::take(&mut self.batch), oneshot::channel());
        if changes.is_empty() {
            return Ok(());
        }
        self.keys.write(changes, move |result| drop(sender.send(result)));
        written.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }
}

fn restored(value: Bytes, version: u64) -> Record {
    register(RESTORED_BALLOT, &StoredCell { version, value: Some(value), writers: Vec::new() })
}

fn register(ballot: Ballot, cell: &StoredCell) -> Record {
    let mut acceptor = Acceptor::<Cell>::default();
    acceptor.accept(Proposal { ballot, value: convert(cell) }).expect("a new acceptor has promised nothing");
    Record::Register(acceptor)
}

fn convert<T: DeserializeOwned>(from: &impl Serialize) -> T {
    decode(&encode_body(from), usize::MAX).expect("a record and its mirror have the same stored form")
}
