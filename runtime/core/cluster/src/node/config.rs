//! The complete, validated configuration of a node, and its errors.
//!
//! Builds nothing and reads nothing: `file` parses it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Deserializer};
use synod_storage::DamagedLog;
use synod_transport::PeerName;

use crate::node::founders::Founders;
use crate::node::profile::Profile;

/// Everything a node of the command line is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// The cluster's name, which the certificate has to bear.
    pub cluster: String,
    /// This node's name, which the certificate has to bear.
    pub node: PeerName,
    /// Where the node keeps its log and snapshots.
    pub directory: PathBuf,
    /// What the node does when its log is found damaged.
    pub damaged_log: DamagedLog,
    /// Where peers reach this node over QUIC.
    pub quic: SocketAddr,
    /// Where outsiders reach this node over HTTP; `None` for no gateway.
    pub http: Option<HttpConfig>,
    /// Where Redis clients reach this node; `None` if they do not.
    pub redis: Option<RedisConfig>,
    /// The node's credential.
    pub tls: TlsConfig,
    /// The other members, by name.
    pub peers: BTreeMap<PeerName, String>,
    /// Who founds the map's group: every name there is, unless it is said.
    pub founders: Founders,
    /// Addresses of members. A node that has some and is no founder joins the cluster of the node that answers there.
    pub join: Vec<String>,
    /// What the node tells the other members of itself.
    pub profile: Profile,
    /// Timing and sizes of consensus.
    pub raft: RaftConfig,
    /// How links outlive their connections.
    pub link: LinkConfig,
    /// Who may use the replicated key-value map.
    pub kv: KvConfig,
}

/// How links come about, and outlive their connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LinkConfig {
    /// How long one dial of a peer may take, and a peer that dials this node. Five round trips or more. Looking up its name does not count.
    #[serde(rename = "connect_timeout_ms", deserialize_with = "millis")]
    pub connect_timeout: Duration,
    /// For how long a peer whose connection broke is awaited; after that, what it has not acknowledged comes back to its senders. Longer
    /// outlasts longer cuts, and lets senders and watchers wait longer for the word that a node is gone.
    #[serde(rename = "reconnect_window_ms", deserialize_with = "millis")]
    pub reconnect_window: Duration,
    /// How many bytes of each lane are kept until the peer has said that it received them; beyond, the lane waits. Bandwidth times round
    /// trip, and what is sent during a break; 512 KiB or more.
    pub replay_bytes_max: usize,
}

/// The name of the replicated key-value map that a node of the command line serves.
pub const KV: &str = "kv";

/// Who may use the replicated key-value map.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KvConfig {
    /// The cluster's clients too, over QUIC; by default members only.
    pub clients: bool,
}

/// Where Redis clients reach a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedisConfig {
    /// The address.
    pub address: SocketAddr,
    /// The server's certificate chain and key in PEM; `None` for clear text.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// Who may do what. Without it every client may do everything.
    pub tokens: Option<PathBuf>,
    /// The groups that are the databases from 1 on.
    pub groups: Vec<String>,
    /// The databases that are caches of the cluster, with the names of those.
    pub caches: BTreeMap<usize, String>,
    /// Maximum memory for the entries of each cache that this node owns.
    pub cache_bytes: u64,
    /// Maximum staleness of near copies. Zero for none.
    pub cache_staleness: Duration,
    /// Whether a cache runs a transaction key by key if it cannot do it in one step, and no key is watched.
    pub cache_splits_transactions: bool,
    /// How many clients may be connected.
    pub connections_max: usize,
}

/// Where outsiders reach a node over HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// The address.
    pub address: SocketAddr,
    /// Serve clear text beyond the loopback interface.
    pub allow_clear_text: bool,
    /// Serve beyond the loopback interface without `tokens`.
    pub allow_everybody: bool,
    /// Further names that a request's `Host` may have. If set, the `Host` is also checked beyond the loopback interface.
    pub hosts: Option<Vec<String>>,
    /// The server's certificate chain and key in PEM; `None` for clear text.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// The largest request body, in bytes.
    pub max_body: usize,
    /// How many connections may be open at a time, if the file says so; whoever comes then waits.
    pub connections_max: Option<usize>,
    /// Where other members serve HTTP, as clients reach them; told to clients, never dialled.
    pub peers: BTreeMap<PeerName, String>,
    /// Who may take a backup.
    pub backup: BackupAccess,
    /// Who may change the group's members.
    pub members: BackupAccess,
    /// The file that says which clients there are and what each may do; without it all may do everything.
    pub tokens: Option<PathBuf>,
    /// The authorities, in PEM, that issue certificates by which clients may prove themselves.
    pub client_authority: Option<PathBuf>,
}

/// Who may take a backup over HTTP: it holds the whole state, the recognised retries of all clients included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackupAccess {
    /// Nobody; backups are taken from the directory of a stopped node.
    Nobody,
    /// Whoever asks from the node's own machine.
    #[default]
    Loopback,
    /// Whoever reaches the node.
    Anybody,
}

/// The files of a node's credential, in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// The cluster's certificate authority.
    pub authority: PathBuf,
    /// The node's certificate.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The list of certificates that are accepted no longer, by fingerprint; none unless given.
    pub revoked: Option<PathBuf>,
}

/// Timing and sizes of consensus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RaftConfig {
    /// The shortest election timeout; the drawn one is less than twice as long. Ten round trips or more.
    #[serde(rename = "election_timeout_ms", deserialize_with = "millis")]
    pub election_timeout: Duration,
    /// How often a leader without traffic reassures its followers. A tenth to a third of the election timeout.
    #[serde(rename = "heartbeat_ms", deserialize_with = "millis")]
    pub heartbeat: Duration,
    /// A snapshot is taken after so many entries, and as many bytes of them as the last snapshot had; at the latest after ten times so many.
    pub snapshot_entries: u64,
    /// A snapshot is taken after so many bytes of entries, and as many as the last snapshot had.
    ///
    /// Once 16 MiB of entries follow the last snapshot, each member uses between 75 % and 100 % of this limit and of `snapshot_entries`.
    /// Members then rarely write their snapshots at the same time.
    pub snapshot_bytes: u64,
    /// A snapshot is taken once so much log time has passed since the last one and something was applied; zero for never by time.
    #[serde(rename = "snapshot_interval_ms", deserialize_with = "millis")]
    pub snapshot_interval: Duration,
    /// How many entries are kept below a snapshot, so that a member that is a little behind needs no snapshot.
    pub keep_entries: u64,
    /// Fewer of them when they are larger than so many bytes together. A node whose disk is full keeps none.
    pub keep_bytes: u64,
    /// How many bytes of snapshots the node sends to its peers a second, all groups together; zero for as many as it can.
    pub snapshot_rate: u64,
    /// A service that has had nothing to do for so long sleeps: it says nothing until somebody wants something, or the silence of a node
    /// is noticed by the one heartbeat that all services of a pair of nodes share. `None` for services that never sleep.
    #[serde(rename = "hibernate_after_ms", deserialize_with = "millis_or_never")]
    pub hibernate_after: Option<Duration>,
    /// Linearizable reads without a round of messages, as long as a majority has promised the leader to elect nobody else: faster, and
    /// right only while clocks keep to `clock_drift_ppm`. The same on every member. A member abstains from elections for an election
    /// timeout after its start; let that time pass before one starts again with this off or a shorter timeout.
    pub lease_reads: bool,
    /// By how many millionths the clock of any member may run faster or slower than true time; counts with `lease_reads` only.
    pub clock_drift_ppm: u32,
    /// How much this node is preferred as a leader: with a higher priority than the leader's it asks for the leader's place, once a majority
    /// would follow it. Zero for a node that never asks. Elections take no notice of it.
    pub priority: u32,
    /// Whether this node, when it reaches a majority and nobody leads it, fetches entries that it lacks from others before it campaigns. It ends
    /// a standstill in which the only node that hears a majority has an older log than those it hears.
    pub catch_up: bool,
    /// Messages with entries that may be on their way to one member unanswered.
    pub max_inflight_appends: usize,
    /// Bytes of entries that may be on their way to one member unanswered: bandwidth times round trip.
    pub max_inflight_bytes: usize,
    /// Bytes of commands that wait for their effect. A leader refuses what is beyond: not executed, busy.
    pub max_uncommitted_bytes: usize,
}

fn millis<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    u64::deserialize(from).map(Duration::from_millis)
}

/// In the file, zero is never.
fn millis_or_never<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    millis(from).map(|time| Some(time).filter(|time| !time.is_zero()))
}

/// Why a configuration was refused. Nothing was started.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file could not be read.
    #[error("cannot read {}: {source}", printable(&path.to_string_lossy()))]
    Read {
        /// The file.
        path: PathBuf,
        /// What the operating system said.
        source: std::io::Error,
    },
    /// The text is not TOML, or a key is missing, unknown or of another type.
    #[error("{}: {}", printable(origin), printable(reason))]
    Syntax {
        /// The file, or what stands in its place.
        origin: String,
        /// Line, column, key and reason.
        reason: String,
    },
    /// A value is impossible.
    #[error("{}: {}: {}", printable(origin), printable(key), printable(reason))]
    Value {
        /// The file, or what stands in its place.
        origin: String,
        /// The key, with dots.
        key: String,
        /// Why it is impossible.
        reason: String,
    },
    /// An override names a key that does not exist.
    #[error("{}: there is no key {key:?}; the keys are {known}", printable(origin))]
    UnknownKey {
        /// Where the override came from.
        origin: String,
        /// The key as it was written.
        key: String,
        /// The keys that exist.
        known: String,
    },
}

/// Escapes control characters, so that text from the file cannot break the line or command the terminal.
fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// A value that replaces one of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Override {
    /// Who said so: the environment variable or the command-line option.
    pub origin: String,
    /// The key, with dots.
    pub key: String,
    /// The value as text, read as the type of its key. Lists and tables as in TOML, or with commas: `a,b` and `a=b,c=d`.
    pub value: String,
}

impl Default for RaftConfig {
    /// Values for nodes in one data centre.
    fn default() -> Self {
        Self {
            election_timeout: Duration::from_millis(300),
            heartbeat: Duration::from_millis(50),
            snapshot_entries: 500_000,
            snapshot_bytes: 256 << 20,
            snapshot_interval: Duration::ZERO,
            keep_entries: 10_000,
            keep_bytes: 256 << 20,
            snapshot_rate: 0,
            hibernate_after: None,
            lease_reads: false,
            clock_drift_ppm: 10_000,
            priority: 0,
            catch_up: false,
            max_inflight_appends: 64,
            max_inflight_bytes: 8 << 20,
            max_uncommitted_bytes: 64 << 20,
        }
    }
}

impl Default for LinkConfig {
    /// Values for nodes in one data centre, under which those on different continents find each other, too.
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(3),
            reconnect_window: Duration::from_secs(3),
            replay_bytes_max: 8 << 20,
        }
    }
}

impl ConfigError {
    /// The same, blaming the override that set the value instead of the file. A later override wins.
    pub(crate) fn of_its_origin(mut self, overrides: &[Override]) -> Self {
        let Self::Value { origin, key, reason } = &mut self else { return self };
        let sets = |change: &&Override| {
            key.strip_prefix(&change.key).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        if let Some(change) = overrides.iter().rev().find(sets) {
            origin.clone_from(&change.origin);
        }
        // The file may be right, and what its value is compared with come from elsewhere.
        let is_word = |c: char| c.is_ascii_alphanumeric() || "._".contains(c);
        let is_named = |change: &&Override| {
            change.origin != *origin && reason.split(|c| !is_word(c)).any(|word| word == change.key)
        };
        if let Some(change) = overrides.iter().rev().find(is_named) {
            *reason = format!("{reason} ({} is set by {})", change.key, change.origin);
        }
        self
    }
}
