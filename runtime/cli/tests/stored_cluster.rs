//! The directories of a cluster of dea9174 open whole: three founders and a node that joined, ended by `kill -9`.
//!
//! The archive also holds the files of the nodes, a backup, and in `expected.json` what was written.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use serde_json::Value;
use synod_testkit::{Ports, Process, http, until};

const BINARY: &str = env!("CARGO_BIN_EXE_synod");
const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored_cluster/dea9174.tar.xz");
const NODES: usize = 4;
/// The first QUIC, HTTP and Redis port in the stored files.
const STORED_PORTS: [usize; 3] = [24_101, 24_111, 24_121];

#[derive(Deserialize)]
struct Expected {
    /// Keys of the first map, of a group and of registers, by route. A deleted key has no value.
    paths: BTreeMap<String, Option<String>>,
    /// Values of entities.
    cells: BTreeMap<String, u64>,
    /// Fields of a Redis hash.
    hash: BTreeMap<String, String>,
}

#[test]
#[ignore = "step stored_maps: starts clusters from released data"]
fn a_cluster_of_dea9174_holds_what_it_held() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    run(root, "tar", &["-xJf", ARCHIVE]);
    let expected: Expected = serde_json::from_slice(&fs::read(root.join("expected.json")).unwrap()).unwrap();
    assert!(expected.paths.len() > 100 && expected.cells.len() > 50 && expected.hash.len() == 30);
    let cluster = Cluster::start(root);

    for (node, (path, value)) in (0..NODES).cycle().zip(&expected.paths) {
        assert_eq!(&cluster.http(node, "GET", path, ""), value, "{path}");
    }
    for (node, (cell, value)) in (0..NODES).cycle().zip(&expected.cells) {
        let read = cluster.http(node, "POST", &format!("/entities/cell/{cell}/chaos.Access"), "\"Read\"");
        assert_eq!(read.as_deref().map(str::trim), Some(value.to_string().as_str()), "{cell}");
    }
    for (field, value) in &expected.hash {
        assert_eq!(&cluster.redis(2, &["HGET", "a-hash", field]), value, "{field}");
    }
    // The session was stored with a time to live.
    assert_eq!(cluster.redis(0, &["GET", "a-session"]), "kept");
    assert!(cluster.redis(0, &["TTL", "a-session"])[1..].parse::<i64>().unwrap() > 0);
    assert!(run(root, BINARY, &["backup", "--check", "--map", "map.backup"]).contains("whole"));

    let version = env!("CARGO_PKG_VERSION");
    until("four members announce the present version", || {
        let nodes: Value = serde_json::from_str(&cluster.http(3, "GET", "/nodes", "")?).unwrap();
        let nodes = nodes["nodes"].as_array().unwrap();
        (nodes.len() == NODES && nodes.iter().all(|node| node["version"] == version)).then_some(())
    });
    assert_eq!(run(root, BINARY, &["--version"]), format!("synod {version}\n"));
}

/// The running nodes, which are killed when it is dropped.
struct Cluster {
    processes: Vec<Process>,
    /// QUIC, HTTP and Redis port of each node.
    ports: Ports,
}

impl Cluster {
    /// Starts the stored directories on free ports, with new certificates: the archive holds no keys.
    fn start(root: &Path) -> Self {
        run(root, BINARY, &["ca", "init", "--dir", "ca", "--cluster", "shop"]);
        let mut cluster = Self { processes: Vec::new(), ports: Ports::reserve() };
        for number in 1..=NODES {
            run(root, BINARY, &["ca", "issue", "--dir", "ca", "--name", &format!("node-{number}")]);
            let file = root.join(format!("{number}.toml"));
            let mut text = fs::read_to_string(&file).unwrap();
            for node in 0..NODES {
                for (kind, stored) in STORED_PORTS.iter().enumerate() {
                    let port = cluster.ports.port(3 * node + kind);
                    text = text.replace(&format!(":{}\"", stored + node), &format!(":{port}\""));
                }
            }
            fs::write(&file, text).unwrap();
            run(root, BINARY, &["migrate", "--config", file.to_str().unwrap(), "--all-stopped"]);
            let mut command = Command::new(BINARY);
            command.args(["node", "--chaos-entities", "--config"]).arg(file);
            cluster.processes.push(Process::spawn(command.envs(crate::RAFT_TIMING)));
        }
        for node in 0..NODES {
            cluster.http(node, "GET", "/readyz", "").expect("the route exists");
        }
        cluster
    }

    /// The body of an answer, or `None` for 404. Repeats the request while the node is unavailable.
    fn http(&self, node: usize, method: &str, path: &str, body: &str) -> Option<String> {
        until(&format!("{method} {path} at node {node}"), || {
            match http::request(self.ports.address(3 * node + 1), method, path, body)? {
                (200, body) => Some(Some(body)),
                (404, _) => Some(None),
                (503 | 504, _) => None,
                answer => panic!("{method} {path}: {answer:?}"),
            }
        })
    }

    /// The text of a bulk reply, or else the first line of the reply. Repeats the command after an error.
    fn redis(&self, node: usize, words: &[&str]) -> String {
        until(&format!("{words:?} at node {node}"), || {
            let bulks: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            let stream =
                http::send_raw(self.ports.address(3 * node + 2), &format!("*{}\r\n{bulks}", words.len()))?;
            let mut lines = BufReader::new(stream).lines();
            let first = lines.next()?.ok().filter(|line| !line.starts_with('-'))?;
            if first.starts_with('$') && first != "$-1" { lines.next()?.ok() } else { Some(first) }
        })
    }
}

fn run(directory: &Path, program: &str, arguments: &[&str]) -> String {
    synod_testkit::run(Command::new(program).args(arguments).current_dir(directory)).success()
}
