//! The errors of a connection that was not established, and of an identity that was not renewed.

use std::net::SocketAddr;

use crate::peer::{PeerName, Role};

/// A connection that did not come about.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{endpoint}: {error}")]
pub struct Refusal {
    /// The address dialled, or the one the peer came from.
    pub endpoint: String,
    /// Whom we dialled, when we dialled somebody by name.
    pub expected: Option<PeerName>,
    /// What was wrong.
    pub error: TransportError,
}

/// Why a connection did not come about.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransportError {
    /// The peer's certificate was not issued by this cluster's authority.
    #[error("the certificate was issued by another authority")]
    WrongAuthority,
    /// The peer's certificate has expired.
    #[error("the certificate has expired")]
    Expired,
    /// The authority that issued the peer's certificate has expired.
    #[error("the certificate's authority has expired: make another one with `synod ca init`")]
    AuthorityExpired,
    /// The peer's certificate is not valid yet.
    #[error("the certificate is not valid yet, or this machine's clock is behind")]
    NotYetValid,
    /// The peer's certificate is one of those that this process was told to accept no longer.
    #[error("the certificate was revoked")]
    Revoked,
    /// The peer's certificate names another cluster.
    #[error("the certificate is for the cluster {found:?}, this is {expected:?}")]
    WrongCluster {
        /// This cluster.
        expected: String,
        /// The certificate's.
        found: String,
    },
    /// The peer's certificate names another node than the one dialled.
    #[error("the certificate is for the node {found}, expected {expected}")]
    WrongNode {
        /// Whom we dialled.
        expected: PeerName,
        /// Who answered.
        found: PeerName,
    },
    /// A client answered where a member was dialled.
    #[error("{found:?} {name} answered where a member was dialled")]
    WrongRole {
        /// Who answered.
        name: PeerName,
        /// The role in its certificate.
        found: Role,
    },
    /// The peer showed no certificate.
    #[error("the peer showed no certificate")]
    NoCertificate,
    /// The certificate is malformed or has no usable name.
    #[error("the certificate is unusable: {0}")]
    BadCertificate(String),
    /// The peer speaks another version of the link protocol.
    #[error("the peer speaks link version {found}, this node {supported}")]
    Version {
        /// The peer's version.
        found: u16,
        /// Ours.
        supported: u16,
    },
    /// The peer is this very node.
    #[error("the address is this node's own")]
    Myself,
    /// Two living processes bear one name. The one that started later keeps it.
    #[error("two processes are {name}, at {} and, started later, at {}: stop one of them", .at[0], .at[1])]
    Namesakes {
        /// The name.
        name: PeerName,
        /// Where they are, first the one that is refused.
        at: Box<[SocketAddr; 2]>,
    },
    /// A later incarnation of the same name was connected last: this is an earlier one.
    #[error("incarnation {found} comes after incarnation {known} of the same name has connected")]
    Superseded {
        /// The incarnation that was refused.
        found: u64,
        /// The one that is connected.
        known: u64,
    },
    /// The peer broke the handshake's rules.
    #[error("the handshake is malformed: {0}")]
    Handshake(String),
    /// The peer refused us.
    #[error("the peer refused: {0}")]
    RefusedByPeer(String),
    /// The address could not be resolved or reached in time.
    #[error("unreachable: {0}")]
    Unreachable(String),
}

/// An identity that did not take the place of the one before; everything stays as it was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RenewError {
    /// It names somebody else.
    #[error("the certificate is for {found:?}, this process is {expected:?}")]
    Another {
        /// This process.
        expected: String,
        /// Whom the certificate names.
        found: String,
    },
    /// TLS cannot use it.
    #[error("the identity cannot be used: {0}")]
    Unusable(String),
    /// Whoever trusts the authorities that come with it would refuse it.
    #[error("whoever trusts the same authorities would refuse it: {0}")]
    Unacceptable(TransportError),
    /// Links of this kind have no certificates.
    #[error("there are no certificates on this network")]
    NoCertificates,
}

impl TransportError {
    /// All kinds of refusals, for a metric that is there before the first one.
    pub const KINDS: [&str; 15] = [
        "wrong_authority",
        "expired",
        "not_yet_valid",
        "revoked",
        "wrong_cluster",
        "wrong_node",
        "wrong_role",
        "no_certificate",
        "bad_certificate",
        "version",
        "myself",
        "superseded",
        "handshake",
        "refused_by_peer",
        "unreachable",
    ];

    /// The word for a metric's label, one of [`TransportError::KINDS`].
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::WrongAuthority => "wrong_authority",
            Self::Expired | Self::AuthorityExpired => "expired",
            Self::NotYetValid => "not_yet_valid",
            Self::Revoked => "revoked",
            Self::WrongCluster { .. } => "wrong_cluster",
            Self::WrongNode { .. } => "wrong_node",
            Self::WrongRole { .. } => "wrong_role",
            Self::NoCertificate => "no_certificate",
            Self::BadCertificate(_) => "bad_certificate",
            Self::Version { .. } => "version",
            Self::Myself => "myself",
            Self::Superseded { .. } | Self::Namesakes { .. } => "superseded",
            Self::Handshake(_) => "handshake",
            Self::RefusedByPeer(_) => "refused_by_peer",
            Self::Unreachable(_) => "unreachable",
        }
    }
}
