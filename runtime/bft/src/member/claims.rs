//! Binds a member's key to one disk, so that a member that has lost its votes never signs conflicting ones.
//!
//! Before its first vote, a key signs a claim that names its disk, and the other members store it. On a later disk the key needs
//! their receipts again. A member with the first claim refuses, and proves it by the key's own signature.
//!
//! Every claim has the receipts of n − f − 1 others. Any 2f + 1 others include f + 1 of them, so an honest one: a claim needs that many too.
//! Fewer cannot tell a first start from a lost disk, if one honest member missed the first claim and another is absent now.
//! So only the operator's word that the key is unused lets it start with n − f − 1.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use synod::internal::storage::{read_page, write_page};
use synod::protocols::StoreId;
use synod::wire::Form;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::client::peers::{BACKOFF, Peers};
use crate::error::SetupError;
use crate::messages::{DiskClaim, MemberRequest, MemberResponse};
use crate::operation::{pack_own, unpack};
use crate::protocol::{Hash256, PublicKey, Signatures};
use crate::setup::roster::KeyHistory;

const FILE_BYTES_MAX: usize = 16 << 20;
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a claim with enough receipts waits for the others, in case several disks were lost at once.
const GRACE: Duration = Duration::from_secs(1);
const WAITING: &str = "this node's member waits until the other members have recorded its key";
const GO_ON: &str = ". Only if this key has never voted, you can set bft.key_is_unused = true for one start";

/// The claims on this node's disk.
pub(super) struct Claims {
    pub(super) own: DiskClaim,
    file: Mutex<ClaimFile>,
    /// What the claim waits for, once it is sent.
    waiting: parking_lot::Mutex<Option<String>>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ClaimFile {
    group: Hash256,
    /// The last claim of this node that got enough receipts.
    confirmed: Option<DiskClaim>,
    /// The first claim of each key that was ever a member.
    pub(super) first: BTreeMap<PublicKey, DiskClaim>,
    /// Whether the group began with a backup, which is on this disk.
    pub(super) is_restored: bool,
}

/// A member has proved that this key was claimed for another disk.
pub(super) struct KeyUsed {
    pub(super) witness: String,
}

impl Claims {
    pub(super) async fn open(peers: &Peers, disk: StoreId) -> Result<Self, SetupError> {
        let (name, path) = (&peers.name, path(peers));
        let page =
            peers.system.env().on_disk("bft", move |disk| read_page(disk, &path, FILE_BYTES_MAX)).await;
        let page =
            page.map_err(|error| SetupError::Invalid(format!("cannot read the claims of {name}: {error}")))?;
        let file = match page.flatten().and_then(|page| unpack::<ClaimFile>(&page)) {
            Some(file) if file.group == peers.id => file,
            Some(ClaimFile { confirmed: Some(_), .. }) => {
                return Err(SetupError::Invalid(format!(
                    "the group {name} was founded with another roster: keep that one, and change members with `synod bft approve`"
                )));
            }
            Some(_) | None => {
                ClaimFile { group: peers.id, confirmed: None, first: BTreeMap::new(), is_restored: false }
            }
        };
        let own = DiskClaim::new(&peers.id, &peers.key, disk);
        Ok(Self { own, file: Mutex::new(file), waiting: parking_lot::Mutex::default() })
    }

    /// Whether this key may vote from this disk.
    pub(super) async fn is_confirmed(&self) -> bool {
        self.file.lock().await.confirmed == Some(self.own)
    }

    /// Fails if the key has voted here with a log that was replaced since.
    pub(super) async fn check_own_file(&self) -> Result<(), KeyUsed> {
        match self.read(|file| file.first.get(&self.own.key).copied()).await {
            Some(first) if first != self.own => Err(KeyUsed { witness: "this node's directory".to_owned() }),
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn waiting(&self) -> Option<String> {
        self.waiting.lock().clone()
    }

    pub(super) async fn read<T>(&self, look: impl FnOnce(&ClaimFile) -> T) -> T {
        look(&*self.file.lock().await)
    }

    /// Changes the file durably. Must not be cancelled.
    pub(super) async fn update<T>(
        &self,
        peers: &Peers,
        change: impl FnOnce(&mut ClaimFile) -> T,
    ) -> io::Result<T> {
        let mut file = self.file.lock().await;
        let mut changed = file.clone();
        let (result, path) = (change(&mut changed), path(peers));
        let page = pack_own(&changed, Form::Named);
        peers.system.env().on_disk("bft", move |disk| write_page(disk, &path, &page)).await?;
        *file = changed;
        Ok(result)
    }

    /// Answers another member's claim. Only keys of the committee are stored, which bounds the file.
    pub(super) async fn witness(&self, peers: &Peers, claim: DiskClaim) -> MemberResponse {
        let first = match self.read(|file| file.first.get(&claim.key).copied()).await {
            Some(first) => Ok(first),
            None if peers.committee().member(&claim.key).is_some()
                && claim.is_signed(&peers.id, &peers.key) =>
            {
                self.update(peers, |file| *file.first.entry(claim.key).or_insert(claim)).await
            }
            None => return MemberResponse::Unavailable,
        };
        match first {
            Ok(first) if first == claim => {
                MemberResponse::ClaimStored(peers.key.sign(&claim.receipt(&peers.id)))
            }
            Ok(first) => MemberResponse::ClaimedBefore(first),
            Err(error) => {
                tracing::warn!(node = %peers.system.name(), group = peers.name, %error, "cannot store a member's claim");
                MemberResponse::Unavailable
            }
        }
    }

    /// Waits until the committee lists this key, and enough members have stored its claim.
    pub(super) async fn acquire(&self, peers: &Peers, history: KeyHistory) -> Result<(), KeyUsed> {
        let (mut receipts, mut enough_since) = (BTreeSet::new(), None);
        let mut pauses = BACKOFF.pauses(peers.system.env().seed);
        *self.waiting.lock() = Some(WAITING.to_owned());
        loop {
            peers.refresh().await;
            self.spread(peers, &mut receipts).await?;
            let committee = peers.committee();
            let others = committee.members().iter().filter(|member| member.key != self.own.key);
            let (stored, missing): (Vec<_>, Vec<_>) = others.partition(|it| receipts.contains(&it.key));
            let has_quorum = stored.len() + 1 >= committee.quorum();
            let has_witness = history == KeyHistory::Unused || stored.len() > 2 * committee.faults();
            if committee.member(&self.own.key).is_some() && has_quorum && has_witness {
                let since: &mut Instant = enough_since.get_or_insert_with(Instant::now);
                if missing.is_empty() || since.elapsed() >= GRACE {
                    return Ok(());
                }
            }
            let names: Vec<&str> = missing.iter().map(|member| &*member.name).collect();
            let advice = if has_quorum && !has_witness { GO_ON } else { "" };
            *self.waiting.lock() =
                Some(format!("{WAITING}: start {} with the same roster{advice}", names.join(", ")));
            sleep(pauses.take()).await;
        }
    }

    pub(super) async fn confirm(&self, peers: &Peers) -> io::Result<()> {
        self.update(peers, |file| {
            file.confirmed = Some(self.own);
            file.first.insert(self.own.key, self.own);
        })
        .await
    }

    /// Sends the claim to the members whose keys are not in `receipts`, and adds those that store it.
    pub(super) async fn spread(
        &self,
        peers: &Peers,
        receipts: &mut BTreeSet<PublicKey>,
    ) -> Result<(), KeyUsed> {
        let (committee, own) = (peers.committee(), self.own);
        let body = pack_own(&MemberRequest::Claim(own), Form::Named);
        let missing: Vec<_> = committee
            .members()
            .iter()
            .filter(|it| it.key != own.key && !receipts.contains(&it.key))
            .collect();
        let answers =
            join_all(missing.iter().map(|member| peers.ask(&member.name, &body, ASK_TIMEOUT))).await;
        for (member, answer) in missing.into_iter().zip(answers) {
            match answer {
                Some(MemberResponse::ClaimStored(receipt))
                    if peers.key.verify(&member.key, &own.receipt(&peers.id), &receipt) =>
                {
                    receipts.insert(member.key);
                }
                Some(MemberResponse::ClaimedBefore(first))
                    if first.key == own.key
                        && first.disk != own.disk
                        && first.is_signed(&peers.id, &peers.key) =>
                {
                    return Err(KeyUsed { witness: member.name.clone() });
                }
                Some(_) | None => {}
            }
        }
        Ok(())
    }
}

fn path(peers: &Peers) -> PathBuf {
    format!("bft.{}.claims", peers.name).into()
}
