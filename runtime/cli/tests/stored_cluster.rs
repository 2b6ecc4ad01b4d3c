//! The directories of a cluster of dea9174 open whole: three founders and a node that joined, ended by `kill -9`.
//!
//! The archive also holds the files of the nodes, a backup, and in `expected.json` what was written.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;

const BINARY: &str = env!("CARGO_BIN_EXE_synod");
const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored_cluster/dea9174.tar.xz");
const NODES: usize = 4;
/// Bounds a test that fails.
const TIMEOUT: Duration = Duration::from_secs(120);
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
    assert!(run(root, BINARY, &["backup", "--check", "map.backup"]).contains("whole"));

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
    processes: Vec<Child>,
    /// QUIC, HTTP and Redis port of each node.
    ports: [[u16; 3]; NODES],
}

impl Cluster {
    /// Starts the stored directories on free ports, with new certificates: the archive holds no keys.
    fn start(root: &Path) -> Self {
        run(root, BINARY, &["ca", "init", "--dir", "ca", "--cluster", "shop"]);
        let mut cluster = Self { processes: Vec::new(), ports: free_ports() };
        for number in 1..=NODES {
            run(root, BINARY, &["ca", "issue", "--dir", "ca", "--name", &format!("node-{number}")]);
            let file = root.join(format!("{number}.toml"));
            let mut text = fs::read_to_string(&file).unwrap();
            for (node, ports) in cluster.ports.iter().enumerate() {
                for (stored, port) in STORED_PORTS.iter().zip(ports) {
                    text = text.replace(&format!(":{}\"", stored + node), &format!(":{port}\""));
                }
            }
            fs::write(&file, text).unwrap();
            let log = File::create(root.join(format!("{number}.log"))).unwrap();
            let mut command = Command::new(BINARY);
            command.args(["node", "--chaos-entities", "--config"]).arg(file).stdin(Stdio::null()).stderr(log);
            cluster.processes.push(command.spawn().unwrap());
        }
        for node in 0..NODES {
            cluster.http(node, "GET", "/readyz", "").expect("the route exists");
        }
        cluster
    }

    /// The body of an answer, or `None` for 404. Repeats the request while the node is unavailable.
    fn http(&self, node: usize, method: &str, path: &str, body: &str) -> Option<String> {
        until(&format!("{method} {path} at node {node}"), || {
            let mut stream = connect(self.ports[node][1])?;
            write!(stream, "{method} {path} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len())
                .ok()?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer).ok()?;
            let (head, body) = answer.split_once("\r\n\r\n")?;
            match head.split(' ').nth(1)? {
                "200" => Some(Some(body.to_owned())),
                "404" => Some(None),
                "503" | "504" => None,
                _ => panic!("{method} {path}: {answer}"),
            }
        })
    }

    /// The text of a bulk reply, or else the first line of the reply. Repeats the command after an error.
    fn redis(&self, node: usize, words: &[&str]) -> String {
        until(&format!("{words:?} at node {node}"), || {
            let mut stream = connect(self.ports[node][2])?;
            let bulks: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            write!(stream, "*{}\r\n{bulks}", words.len()).ok()?;
            let mut lines = BufReader::new(stream).lines();
            let first = lines.next()?.ok().filter(|line| !line.starts_with('-'))?;
            if first.starts_with('$') && first != "$-1" { lines.next()?.ok() } else { Some(first) }
        })
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // An error means that it has ended.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Ports below those of outgoing connections, and apart from those of the other tests.
fn free_ports() -> [[u16; 3]; NODES] {
    let is_free = |port: &u16| {
        TcpListener::bind(("127.0.0.1", *port)).is_ok() && UdpSocket::bind(("127.0.0.1", *port)).is_ok()
    };
    let first = 8_500 + (std::process::id() % 100) as u16 * 12;
    let mut free = (first..10_000).filter(is_free);
    [(); NODES].map(|()| [(); 3].map(|()| free.next().expect("a free port")))
}

fn connect(port: u16) -> Option<TcpStream> {
    let stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(20))).ok()?;
    Some(stream)
}

fn run(directory: &Path, program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if let Some(found) = attempt() {
            return found;
        }
        thread::sleep(Duration::from_millis(50));
    }
    panic!("not within {TIMEOUT:?}: {what}");
}
