//! A client's signed batch of commands, and a member's signed reply.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::bft::committee::Committee;
use crate::bft::signatures::{FieldHasher, Hash256, PublicKey, Signature, Signatures};
use crate::types::LogTime;

/// A key, and one of its sessions. Session 0 holds a member's approvals and barriers.
pub(super) type SessionKey = (PublicKey, u64);

/// A batch of commands under one signature. It takes effect at most once. Clones share its bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignedRequest {
    pub(super) content: Arc<RequestContent>,
    pub(super) signature: Signature,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RequestContent {
    pub(super) client: PublicKey,
    pub(super) session: u64,
    pub(super) sequence: u64,
    pub(super) payload: RequestPayload,
    #[serde(skip)]
    digest: OnceLock<Hash256>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum RequestPayload {
    Commands(Vec<Bytes>),
    /// A member's consent to the committee of the next epoch.
    Approval(Committee),
    /// A member's request to be ordered. Its sequence is a time, by [`barrier_sequence`].
    Barrier,
}

impl SignedRequest {
    /// Signs a batch. A session has one request in flight, and its sequence rises from 1.
    /// A new session needs a number above those of the key's earlier sessions, which the command `LastSession` gives.
    #[must_use]
    pub fn new(
        group: &Hash256,
        signer: &dyn Signatures,
        session: u64,
        sequence: u64,
        commands: Vec<Bytes>,
    ) -> Self {
        Self::sign(group, signer, (session, sequence), RequestPayload::Commands(commands))
    }

    pub(super) fn sign(
        group: &Hash256,
        signer: &dyn Signatures,
        (session, sequence): (u64, u64),
        payload: RequestPayload,
    ) -> Self {
        let client = signer.public_key();
        let content = RequestContent { client, session, sequence, payload, digest: OnceLock::new() };
        Self { signature: signer.sign(&content.signed(group)), content: Arc::new(content) }
    }

    /// The key that it claims to be signed by.
    #[must_use]
    pub fn client(&self) -> PublicKey {
        self.content.client
    }

    /// The bytes that it counts for in limits: 256, and 32 more than its length for each command.
    #[must_use]
    pub fn size(&self) -> usize {
        256 + match &self.content.payload {
            RequestPayload::Commands(commands) => commands.iter().map(|command| 32 + command.len()).sum(),
            RequestPayload::Approval(committee) => committee.size(),
            RequestPayload::Barrier => 0,
        }
    }

    pub(super) fn commands(&self) -> usize {
        let RequestPayload::Commands(commands) = &self.content.payload else { return 0 };
        commands.len()
    }

    pub(super) fn key(&self) -> SessionKey {
        (self.content.client, self.content.session)
    }

    /// The digest of content and signature.
    pub(super) fn fingerprint(&self) -> Hash256 {
        FieldHasher::new("synod.bft.request")
            .array(&self.content.digest().0)
            .array(&self.signature.0)
            .finish()
    }

    /// Whether the committee lists its key for what it asks.
    pub(super) fn is_authorized(&self, committee: &Committee) -> bool {
        let RequestContent { client, session, payload, .. } = &*self.content;
        match payload {
            RequestPayload::Commands(_) => *session != 0 && committee.clients().contains(client),
            RequestPayload::Approval(next) => {
                *session == 0 && committee.member(client).is_some() && next.check().is_ok()
            }
            RequestPayload::Barrier => *session == 0 && committee.member(client).is_some(),
        }
    }

    pub(super) fn is_signed(&self, group: &Hash256, scheme: &dyn Signatures) -> bool {
        scheme.verify(&self.content.client, &self.content.signed(group), &self.signature)
    }
}

impl PartialEq for SignedRequest {
    fn eq(&self, other: &Self) -> bool {
        self.signature == other.signature && self.content.digest() == other.content.digest()
    }
}

impl Eq for SignedRequest {}

impl RequestContent {
    fn digest(&self) -> Hash256 {
        *self.digest.get_or_init(|| {
            let hasher = FieldHasher::new("synod.bft.content").array(&self.client.0);
            let hasher = hasher.number(self.session).number(self.sequence);
            match &self.payload {
                RequestPayload::Commands(commands) => {
                    hasher.number(0).list(commands, |hasher, command| hasher.bytes(command)).finish()
                }
                RequestPayload::Approval(committee) => hasher.number(1).array(&committee.digest().0).finish(),
                RequestPayload::Barrier => hasher.number(2).finish(),
            }
        })
    }

    fn signed(&self, group: &Hash256) -> Hash256 {
        FieldHasher::new("synod.bft.submit").array(&group.0).array(&self.digest().0).finish()
    }
}

/// The time in tenths of a second. A barrier's sequence may not be ahead of it, so a member cannot keep the group busy with barriers.
pub(super) fn barrier_sequence(time: LogTime) -> u64 {
    time.0 / 100_000_000
}

/// What became of a request. A client accepts it from f + 1 members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RequestVerdict {
    /// It took effect once, with one result for each command.
    Executed(Vec<Bytes>),
    /// Its session has expired, has moved past it, or no longer holds its results. It will not take effect from now on.
    /// Whether it did is unknown. Continue with a new session.
    Expired,
}

/// One member's answer to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SignedReply {
    /// The member's key.
    pub member: PublicKey,
    /// The member's epoch when it replied. Honest members may differ in it.
    pub epoch: u64,
    /// The answer.
    pub verdict: RequestVerdict,
    signature: Signature,
}

impl SignedReply {
    pub(super) fn new(
        group: &Hash256,
        signer: &dyn Signatures,
        epoch: u64,
        request: &SignedRequest,
        verdict: RequestVerdict,
    ) -> Self {
        let signature = signer.sign(&reply_digest(group, epoch, request, &verdict));
        Self { member: signer.public_key(), epoch, verdict, signature }
    }

    /// Whether [`SignedReply::member`] signed this answer to `request`. The caller checks that the committee lists that key.
    #[must_use]
    pub fn verify(&self, group: &Hash256, request: &SignedRequest, scheme: &dyn Signatures) -> bool {
        scheme.verify(&self.member, &reply_digest(group, self.epoch, request, &self.verdict), &self.signature)
    }
}

fn reply_digest(group: &Hash256, epoch: u64, request: &SignedRequest, verdict: &RequestVerdict) -> Hash256 {
    let hasher =
        FieldHasher::new("synod.bft.reply").array(&group.0).number(epoch).array(&request.fingerprint().0);
    match verdict {
        RequestVerdict::Executed(results) => {
            hasher.number(0).list(results, |hasher, result| hasher.bytes(result)).finish()
        }
        RequestVerdict::Expired => hasher.number(1).finish(),
    }
}
