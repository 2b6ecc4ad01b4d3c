//! The public keys of a group's members and clients, and a node's own part in the group.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::internal::wire::address::node_id;
use synod::prelude::PeerName;
use synod::protocols::ClientId;

use crate::error::SetupError;
use crate::protocol::{Committee, CommitteeMember, Genesis, Lie, PublicKey};
use crate::setup::key::{PREFIX, SecretKey, is_usable};
use crate::setup::text_file::{file_error, read_text};

/// The members and clients with which a group is founded. Every member and client has the same roster, also after the members changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Roster {
    #[serde(default)]
    incarnation: u64,
    checkpoint_bytes: Option<usize>,
    members: BTreeMap<String, PublicKey>,
    #[serde(default)]
    clients: BTreeMap<String, PublicKey>,
}

/// A roster, and the key with which this node signs.
#[derive(Clone, Debug)]
pub struct Participant {
    pub(crate) roster: Roster,
    pub(crate) key: SecretKey,
    pub(crate) timeout: Option<Duration>,
    pub(crate) lie: Option<Lie>,
    pub(crate) history: KeyHistory,
}

/// The operator's word on whether a key has voted before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyHistory {
    Unknown,
    Unused,
}

impl Roster {
    /// Reads a TOML file with the tables `[members]` and `[clients]`, which give the public key of each name.
    ///
    /// # Errors
    /// [`SetupError::File`] names the line or the entry at fault.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, SetupError> {
        let (path, text) = (path.as_ref(), read_text(path.as_ref())?);
        if let Some(place) = text.lines().position(|line| line.contains(PREFIX)) {
            let reason = "this is a secret key: list the public one, which `synod bft keygen --show` prints";
            return Err(file_error(path, format!("line {}: {reason}", place + 1)));
        }
        // Only the message: the line could hold a secret key.
        let roster: Self = toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            file_error(path, format!("line {}: {}", before.split('\n').count(), error.message().trim()))
        })?;
        roster.genesis("group").map_err(|error| file_error(path, error))?;
        Ok(roster)
    }

    /// Lists the node `name` as a member, or replaces its key. A member's key signs commands only if it is listed as a client too.
    #[must_use]
    pub fn member(mut self, name: impl Into<String>, key: PublicKey) -> Self {
        self.members.insert(name.into(), key);
        self
    }

    /// Lists a key that may sign commands and queries. The name is for people.
    #[must_use]
    pub fn client(mut self, name: impl Into<String>, key: PublicKey) -> Self {
        self.clients.insert(name.into(), key);
        self
    }

    /// Sets the number that tells a group from earlier ones with the same keys. Raise it for each restore. Default 0.
    #[must_use]
    pub fn incarnation(self, incarnation: u64) -> Self {
        Self { incarnation, ..self }
    }

    /// Sets the size of the log between two checkpoints. Default 32 MiB, minimum 16 KiB.
    #[must_use]
    pub fn checkpoint_bytes(self, bytes: usize) -> Self {
        Self { checkpoint_bytes: Some(bytes), ..self }
    }

    /// This roster for a node that signs with `key`.
    #[must_use]
    pub fn with_key(self, key: SecretKey) -> Participant {
        Participant { roster: self, key, timeout: None, lie: None, history: KeyHistory::Unknown }
    }

    /// What `apply` sees as `at.session.client` for the commands that `key` has signed. No two listed keys share it.
    #[must_use]
    pub fn client_id(key: &PublicKey) -> ClientId {
        ClientId(u64::from_le_bytes(std::array::from_fn(|place| key.0[place])))
    }

    pub(crate) fn genesis(&self, name: &str) -> Result<Genesis, SetupError> {
        if PeerName::new(name).is_none() {
            return Err(SetupError::Invalid(format!(
                "{name:?} is no name: 1 to 63 of a-z, 0-9 and inner hyphens"
            )));
        }
        let mut genesis = Genesis::new(name, self.incarnation, self.committee(0)?);
        genesis.checkpoint_bytes = self.checkpoint_bytes.unwrap_or(genesis.checkpoint_bytes);
        if !(16 << 10..=1 << 30).contains(&genesis.checkpoint_bytes) {
            return Err(SetupError::Invalid("checkpoint_bytes must be between 16 KiB and 1 GiB".to_owned()));
        }
        Ok(genesis)
    }

    pub(crate) fn committee(&self, epoch: u64) -> Result<Committee, SetupError> {
        let mut ids = BTreeMap::new();
        for (name, key) in self.members.iter().chain(&self.clients) {
            if !is_usable(key) {
                return Err(SetupError::Invalid(format!("the key of {name:?} is no Ed25519 public key")));
            }
            if *ids.entry(Self::client_id(key)).or_insert(key) != key {
                return Err(SetupError::Invalid(format!(
                    "the key of {name:?} begins like another: make a new one"
                )));
            }
        }
        let member = |(name, key): (&String, &PublicKey)| match PeerName::new(name) {
            Some(peer) => Ok(CommitteeMember::new(name, node_id(&peer), *key)),
            None => Err(SetupError::Invalid(format!("the member {name:?} has no valid name of a node"))),
        };
        let members = self.members.iter().map(member).collect::<Result<_, _>>()?;
        Committee::new(epoch, members, self.clients.values().copied().collect())
            .map_err(|error| SetupError::Invalid(error.to_string()))
    }
}

impl Participant {
    /// Sets how long a request may wait before this member votes to replace the leader. Default 2 s, minimum 10 ms.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout.max(Duration::from_millis(10))), ..self }
    }

    /// States that the key has never voted, so that its first start does not wait for f absent members.
    ///
    /// Use it for one start. If it is still set after a lost disk, the member may contradict its votes and be blamed.
    #[must_use]
    pub fn key_is_unused(self) -> Self {
        Self { history: KeyHistory::Unused, ..self }
    }

    /// Makes this member lie, for tests and demonstrations.
    #[must_use]
    pub fn lying(self, lie: Lie) -> Self {
        Self { lie: Some(lie), ..self }
    }
}
