//! A group's part of a backup, and the start of a new incarnation from it.
//!
//! A part is the incarnation and a snapshot. A founder keeps it on its disk behind the backup's floor, because its log is replayed onto it.

use std::io::{self, Read};
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use synod::Node;
use synod::internal::storage::{read_page, write_page};
use synod::node::{BackupError, BackupPart};
use synod::services::StateMachine;

use crate::member::executor::Executor;
use crate::member::local::LocalMember;
use crate::protocol::Hash256;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const PIECE_BYTES: usize = 1 << 20;

impl LocalMember {
    pub(crate) fn part_name(&self) -> String {
        format!("bft/{}", self.peers.name)
    }

    pub(crate) async fn backup(&self) -> Result<BackupPart, BackupError> {
        self.catch_up(CATCH_UP_TIMEOUT).await.ok_or(BackupError::Elsewhere)?;
        if self.observe().await.is_none_or(|status| status.diverged.is_some()) {
            return Err(BackupError::Elsewhere);
        }
        let (frozen, mut bytes) = ((self.snapshot)(), self.genesis.incarnation.to_le_bytes().to_vec());
        let write = move |_: &_| frozen.write_to(&mut bytes).map(|()| (digest(&bytes), Bytes::from(bytes)));
        let written = self.peers.system.env().on_disk("bft", write).await.map_err(BackupError::of)?;
        let (digest, bytes) = written.ok_or(BackupError::Elsewhere)?;
        let (node, group) = (self.peers.system.name(), &self.peers.name);
        tracing::info!(%node, group, %digest, "this member gives the group's state to a backup");
        let pieces: Vec<_> = bytes.chunks(PIECE_BYTES).map(|piece| Ok(bytes.slice_ref(piece))).collect();
        Ok(BackupPart::new(self.part_name(), stream::iter(pieces)))
    }

    /// Whether no founder needs the part any more. A founder stores it before it claims its key.
    pub(crate) async fn has_restored(&self) -> bool {
        let (founders, current) = (self.genesis.committee.members(), self.peers.committee());
        let mut remaining = founders.iter().filter(|founder| current.member(&founder.key).is_some());
        self.claims
            .read(|file| file.is_restored && remaining.all(|it| file.first.contains_key(&it.key)))
            .await
    }

    /// Copies the part to this founder's disk, if the cluster was restored with one.
    pub(super) async fn store_backup(&self, node: &Node) -> Result<(), String> {
        let is_founder = self.genesis.committee.member(&self.claims.own.key).is_some();
        if !is_founder || self.claims.read(|file| file.is_restored).await {
            return Ok(());
        }
        let Some(mut part) = node
            .restored_part(&self.part_name())
            .await
            .map_err(|error| format!("it cannot look for a backup: {error}"))?
        else {
            return Ok(());
        };
        let (incarnation, path) = (self.genesis.incarnation, self.backup_path());
        let copied = node.env().on_disk("bft", move |disk| {
            let mut page = part.header().floor.to_le_bytes().to_vec();
            part.read_to_end(&mut page)?;
            let (_, before, _) = split(&page)?;
            if before >= incarnation {
                return Err(io::Error::other(format!(
                    "it is of incarnation {before}: give the roster of every member and client an `incarnation` above all that were used"
                )));
            }
            write_page(disk, &path, &page)
        });
        let failed = |error| format!("it cannot begin with the backup: {error}");
        copied.await.map_err(failed)?;
        self.claims.update(&self.peers, |file| file.is_restored = true).await.map_err(failed)
    }

    /// Replaces the initial state by the stored backup, if the group began with one.
    pub(super) async fn load_backup<S: StateMachine>(&self, executor: &Mutex<Executor<S>>) -> io::Result<()> {
        let path = self.backup_path();
        let page =
            self.peers.system.env().on_disk("bft", move |disk| read_page(disk, &path, usize::MAX)).await?;
        match page.flatten() {
            Some(page) => {
                let (floor, _, snapshot) = split(&page)?;
                self.restored.get_or_init(|| digest(&page[size_of_val(&floor)..]));
                executor.lock().begin_with(snapshot, floor)
            }
            None if self.claims.read(|file| file.is_restored).await => {
                Err(io::Error::other(format!("{} is missing or damaged", self.backup_path().display())))
            }
            None => Ok(()),
        }
    }

    fn backup_path(&self) -> PathBuf {
        format!("bft.{}.initial.state", self.peers.name).into()
    }
}

/// The floor, the incarnation and the snapshot.
fn split(page: &[u8]) -> io::Result<(u64, u64, &[u8])> {
    let (floor, rest) = page.split_first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
    let (incarnation, snapshot) = rest.split_first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((u64::from_le_bytes(*floor), u64::from_le_bytes(*incarnation), snapshot))
}

fn digest(part: &[u8]) -> Hash256 {
    Hash256(Sha256::digest(part).into())
}
