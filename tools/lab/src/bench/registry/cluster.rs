//! Three voters and a node without a vote as processes, and requests to their registry.

use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::bench::kv::http::HttpClient;
use crate::bench::usage::Usage;
use crate::failure::Failure;
use crate::processes::{Children, Place, choose_http, choose_quic, last_words, prepare};

/// The last one has no vote.
pub(super) const NODES: usize = 4;
const VOTERS: &str = "members.voters=node-1,node-2,node-3";
const GRACE: Duration = Duration::from_secs(10);
/// How long a node may be unavailable.
const TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Dropping it stops the processes, and removes their files.
pub(super) struct RegistryCluster {
    places: Vec<Place>,
    children: Children,
    _root: TempDir,
}

/// A connection to one node.
pub(super) struct NodeClient<'a> {
    place: &'a Place,
    http: HttpClient,
}

impl RegistryCluster {
    pub(super) fn start(root: TempDir) -> Result<Self, Failure> {
        let binary = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find the path of this program: {error}")))?;
        let places = Place::all(root.path(), &choose_http(NODES as u16)?, &choose_quic(NODES as u16)?);
        prepare(root.path(), &places)?;
        let children = Children::start(&places, GRACE, |place| {
            let mut command = Command::new(&binary);
            command.args(["node", "--exit-with-stdin", "--set", VOTERS, "--config"]).arg(place.config());
            command
        })?;
        Ok(Self { places, children, _root: root })
    }

    /// A new connection to a node. Numbers beyond the last node begin with the first again.
    pub(super) fn client(&self, node: usize) -> NodeClient<'_> {
        let place = &self.places[node % NODES];
        NodeClient { place, http: HttpClient::new(place.http) }
    }

    /// What each process has used so far.
    pub(super) fn usage(&self) -> Result<Vec<Usage>, Failure> {
        (0..NODES).map(|node| Usage::of(&self.children.pid(node).to_string())).collect()
    }
}

impl NodeClient<'_> {
    /// The JSON that the node answers, or null. Repeats the request while the node is unavailable.
    pub(super) async fn call(&mut self, method: &str, path: &str, body: &str) -> Result<Value, Failure> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let (is_final, reason) = match self.http.send(method, path, body.as_bytes()).await {
                Ok(answer) if answer.status < 300 => {
                    return Ok(serde_json::from_slice(&answer.body).unwrap_or_default());
                }
                Ok(answer) => (answer.status < 500, String::from_utf8_lossy(&answer.body).into_owned()),
                Err(error) => (false, format!("{error}; its log ends with: {}", last_words(self.place))),
            };
            if is_final || Instant::now() >= deadline {
                return Err(Failure::new(format!("{method} {path} at {}: {reason}", self.place.name)));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
