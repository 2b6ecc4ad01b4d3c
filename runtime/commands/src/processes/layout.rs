//! The names, addresses and files of a cluster of processes. Writes nothing.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// The cluster's name, unless it is an application's.
pub const CLUSTER: &str = "demo";
/// The directory of the authority, in the demo's.
pub(super) const AUTHORITY: &str = "ca";
/// The directory of the credential for clients, in the demo's, and the name it bears.
pub const CLIENT: &str = "client";

/// One node of the demo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The name of its cluster.
    pub cluster: &'static str,
    /// Its name.
    pub name: String,
    /// Its directory.
    pub directory: PathBuf,
    /// Where it serves HTTP.
    pub http: SocketAddr,
    /// Where it serves the routes of an application.
    pub app: Option<SocketAddr>,
    /// Where its peers reach it.
    pub quic: SocketAddr,
}

impl Place {
    /// The places of all nodes, below `root`.
    pub fn all(root: &Path, http: &[SocketAddr], quic: &[u16]) -> Vec<Self> {
        let place = |(number, (&http, &port)): (u16, (&SocketAddr, &u16))| {
            let name = format!("node-{number}");
            let quic = (Ipv4Addr::LOCALHOST, port).into();
            Self { cluster: CLUSTER, directory: root.join(&name), name, http, app: None, quic }
        };
        (1..).zip(http.iter().zip(quic)).map(place).collect()
    }

    /// Its configuration file.
    pub fn config(&self) -> PathBuf {
        self.directory.join("node.toml")
    }

    /// Where it keeps its log and snapshots.
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// What it logs.
    pub fn log(&self) -> PathBuf {
        self.directory.join("log.txt")
    }

    /// The text of its configuration file, whose paths are relative to it. `way` gives where it reaches a peer.
    pub fn text(&self, all: &[Self], way: impl Fn(&Self) -> SocketAddr) -> String {
        let Self { cluster, name, http, quic, .. } = self;
        let app = self.app.map(|address| format!("app = \"{address}\"\n")).unwrap_or_default();
        let mut text = format!(
            "# Written at each start.\n\
             cluster = \"{cluster}\"\nnode = \"{name}\"\ndirectory = \"data\"\n\n\
             [listen]\nquic = \"{quic}\"\nhttp = \"{http}\"\n{app}\n\
             [tls]\nauthority = \"ca.pem\"\ncertificate = \"{name}.pem\"\nkey = \"{name}-key.pem\"\n\n\
             [kv]\nclients = true\n\n\
             [peers]\n"
        );
        for peer in all.iter().filter(|peer| peer.name != *name) {
            text.push_str(&format!("{} = \"{}\"\n", peer.name, way(peer)));
        }
        text.push_str("\n[http.peers]\n");
        for peer in all.iter().filter(|peer| peer.name != *name) {
            text.push_str(&format!("{} = \"{}\"\n", peer.name, peer.http));
        }
        text
    }

    /// The command that starts the node by hand.
    pub fn command(&self, binary: &Path) -> String {
        format!("{} node --config {}", quoted(binary), quoted(&self.config()))
    }
}

/// A path as a shell takes it.
pub fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:@%,".contains(c);
    if text.chars().all(plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

#[cfg(test)]
mod tests {
    use synod::node::NodeConfig;

    use super::*;

    fn three() -> Vec<Place> {
        let http: Vec<SocketAddr> = (8080..8083).map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect();
        Place::all(Path::new("/tmp/a b"), &http, &[7001, 7002, 7003])
    }

    #[test]
    fn the_configuration_is_one_that_a_node_takes() {
        let places = three();
        let config = NodeConfig::parse(
            &places[1].text(&places, |peer| peer.quic),
            "node.toml",
            &places[1].directory,
            &[],
        )
        .unwrap();
        assert!(config.kv.clients, "the credential of the demo's client is of use");
        let http = config.http.unwrap();
        assert_eq!((http.address, http.peers.len()), (places[1].http, 2));
        assert_eq!(config.directory, Path::new("/tmp/a b/node-2/data"));
        let peers: Vec<(&str, &str)> =
            config.peers.iter().map(|(name, at)| (name.as_str(), at.as_str())).collect();
        assert_eq!(peers, [("node-1", "127.0.0.1:7001"), ("node-3", "127.0.0.1:7003")]);
    }

    #[test]
    fn the_command_survives_a_shell() {
        let command = three()[0].command(Path::new("/opt/it's/synod"));
        assert_eq!(command, "'/opt/it'\\''s/synod' node --config '/tmp/a b/node-1/node.toml'");
    }
}
