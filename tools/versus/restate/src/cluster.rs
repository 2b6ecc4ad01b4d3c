//! Three nodes of Restate on loopback. Each has all roles, and a record is synced on two of them before it counts.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::Failure;
use crate::connection::Connection;
use crate::process::child_command;

const NODES: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Dropping it kills the nodes and deletes their data.
pub(crate) struct Cluster {
    children: Vec<Child>,
    addresses: Vec<Addresses>,
    root: TempDir,
}

struct Addresses {
    fabric: SocketAddr,
    admin: SocketAddr,
    ingress: SocketAddr,
}

impl Cluster {
    pub(crate) fn start(program: &Path, partitions: u16) -> Result<Self, Failure> {
        let root = tempfile::Builder::new().prefix("versus-restate-").tempdir()?;
        let mut cluster = Self { children: Vec::new(), addresses: free_addresses()?, root };
        for node in 0..NODES {
            let path = |extension| cluster.root.path().join(format!("node{node}.{extension}"));
            fs::write(path("toml"), cluster.configuration(node, partitions))?;
            let (log, mut command) = (File::create(path("log"))?, child_command(program)?);
            command
                .arg("--no-logo")
                .arg("--config-file")
                .arg(path("toml"))
                .arg("--base-dir")
                .arg(path("data"));
            command.env("DO_NOT_TRACK", "1").stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
            cluster.children.push(command.spawn()?);
        }
        Ok(cluster)
    }

    /// Registers the deployment, and waits until every node takes requests and every partition answers a query.
    pub(crate) async fn connect(&mut self, deployment: SocketAddr) -> Result<Vec<Connection>, Failure> {
        let (deadline, mut attempt) = (Instant::now() + TIMEOUT, 0);
        loop {
            sleep(POLL_INTERVAL).await;
            for (node, child) in self.children.iter_mut().enumerate() {
                if let Some(status) = child.try_wait()? {
                    let log = fs::read_to_string(self.root.path().join(format!("node{node}.log")))?;
                    return Err(format!("a node of Restate ended with {status}:\n{log}").into());
                }
            }
            attempt += 1;
            match self.try_connect(deployment, attempt).await {
                Ok(connections) => return Ok(connections),
                Err(error) if Instant::now() > deadline => {
                    return Err(format!("Restate does not become ready: {error}").into());
                }
                Err(_) => {}
            }
        }
    }

    /// Asks Restate how many rows its tables have. `rows` is the part of a query after `FROM`.
    pub(crate) async fn count(&self, rows: &str) -> Result<u64, Failure> {
        let query = json!({ "query": format!("SELECT count(*) AS n FROM {rows}") });
        let answer =
            Connection::open(self.addresses[0].admin).await?.post("/query", query.to_string()).await?;
        let answer: Value = serde_json::from_slice(&answer)?;
        Ok(answer["rows"][0]["n"]
            .as_u64()
            .ok_or_else(|| format!("Restate's answer has no count: {answer}"))?)
    }

    async fn try_connect(&self, deployment: SocketAddr, attempt: u32) -> Result<Vec<Connection>, Failure> {
        let registration = json!({ "uri": format!("http://{deployment}") }).to_string();
        Connection::open(self.addresses[0].admin).await?.post("/deployments", registration).await?;
        let mut connections = Vec::new();
        for (node, addresses) in self.addresses.iter().enumerate() {
            let mut connection = Connection::open(addresses.ingress).await?;
            connection.run_workflow(&format!("ready-{node}-{attempt}"), 0).await?;
            connections.push(connection);
        }
        self.count("sys_invocation").await?;
        Ok(connections)
    }

    /// Restate's defaults, without statistics and compression, which only cost processor time here.
    fn configuration(&self, node: usize, partitions: u16) -> String {
        let Addresses { fabric, admin, ingress } = &self.addresses[node];
        let all: Vec<String> = self.addresses.iter().map(|it| format!("http://{}/", it.fabric)).collect();
        let is_first = node == 0;
        format!(
            r#"
            node-name = "node{node}"
            auto-provision = {is_first}
            default-replication = 2
            default-num-partitions = {partitions}
            listen-mode = "tcp"
            bind-ip = "127.0.0.1"
            advertised-host = "127.0.0.1"
            bind-address = "{fabric}"
            advertised-address = "http://{fabric}/"
            disable-telemetry = true
            disable-prometheus = true
            log-filter = "warn"
            log-disable-ansi-codes = true
            rocksdb-perf-level = "disable"
            metadata-client.addresses = {all:?}
            admin.bind-address = "{admin}"
            ingress.bind-address = "{ingress}"
            networking.disable-compression = true
            worker.storage.rocksdb-disable-statistics = true
            log-server.rocksdb-disable-statistics = true
            log-server.rocksdb-disable-wal-compression = true
            log-server.rocksdb-disable-wal-fsync = false
            "#
        )
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in &mut self.children {
            if let Err(error) = child.kill().and_then(|()| child.wait()) {
                eprintln!("a node of Restate does not end: {error}");
            }
        }
    }
}

fn free_addresses() -> Result<Vec<Addresses>, Failure> {
    // Held until all are chosen, so that they differ.
    let mut held = Vec::new();
    let mut next = || {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr();
        held.push(listener);
        address
    };
    (0..NODES).map(|_| Ok(Addresses { fabric: next()?, admin: next()?, ingress: next()? })).collect()
}
