//! The requests of clients and other members to a member's actor. Every answer that counts is signed, so the link's name proves nothing.

use sha2::{Digest, Sha256};
use synod::prelude::*;
use synod::protocols::StoreId;

use crate::protocol::{
    BftRefusal, CertifiedCheckpoint, Hash256, PublicKey, Signature, Signatures, SignedReply, SignedRequest,
};

/// A [`MemberRequest`], encoded once for all members. The answer is an encoded [`MemberResponse`].
#[derive(Serialize, Deserialize, Wire)]
#[wire(id = "synod.bft.Call")]
pub(crate) struct MemberCall(pub(crate) Bytes);

impl Message for MemberCall {
    type Result = Bytes;
}

interface!(
    // A view of the cluster has no say in who is a member.
    #[in_quarantine]
    pub(crate) MemberApi = "synod.bft" { MemberCall }
);

#[derive(Serialize, Deserialize)]
pub(crate) enum MemberRequest {
    Submit(SignedRequest),
    Handovers,
    Claim(DiskClaim),
    /// Asks with which key the member runs.
    Key,
    /// Asks for the highest session of a client's key.
    LastSession(PublicKey),
    Health,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum MemberResponse {
    Signed(SignedReply),
    Refused(BftRefusal),
    Handovers(Vec<CertifiedCheckpoint>),
    /// The member's signature of [`DiskClaim::receipt`].
    ClaimStored(Signature),
    /// The claim that the member has stored for that key.
    ClaimedBefore(DiskClaim),
    /// The member's own claim.
    Key(DiskClaim),
    /// The member does not run, or does not understand the request.
    Unavailable,
    LastSession(u64),
    Health(MemberHealth),
}

/// A member's state. It is not signed, and decides only what operators see.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct MemberHealth {
    /// Its key, unless it does not vote.
    pub(crate) voting_key: Option<PublicKey>,
    pub(crate) executed: u64,
    /// Its clock, in milliseconds since 1970.
    pub(crate) wall_ms: u64,
}

/// A key's statement that it votes from this disk only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskClaim {
    pub(crate) key: PublicKey,
    pub(crate) disk: StoreId,
    signature: Signature,
}

impl DiskClaim {
    pub(crate) fn new(group: &Hash256, signer: &dyn Signatures, disk: StoreId) -> Self {
        let key = signer.public_key();
        Self { key, disk, signature: signer.sign(&digest("synod.bft.disk-claim", group, &key, disk)) }
    }

    pub(crate) fn is_signed(&self, group: &Hash256, scheme: &dyn Signatures) -> bool {
        scheme.verify(
            &self.key,
            &digest("synod.bft.disk-claim", group, &self.key, self.disk),
            &self.signature,
        )
    }

    /// What a member signs once the claim is on its disk.
    pub(crate) fn receipt(&self, group: &Hash256) -> Hash256 {
        digest("synod.bft.disk-receipt", group, &self.key, self.disk)
    }
}

/// The name of a group's actor, the same on each member.
pub(crate) fn server_name(group: &str) -> String {
    format!("synod/bft/{group}")
}

/// Begins with the length of the purpose, as the protocol's digests do, so that no signature serves two purposes.
fn digest(purpose: &str, group: &Hash256, key: &PublicKey, disk: StoreId) -> Hash256 {
    let length = (purpose.len() as u64).to_le_bytes();
    let fields = [&length[..], purpose.as_bytes(), &group.0, &key.0, &disk.0.to_le_bytes()];
    Hash256(Sha256::digest(fields.concat()).into())
}
