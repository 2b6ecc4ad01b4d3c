//! Three processes of synod, started by `synod demo`.

use std::error::Error;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;

/// Three processes; dropping this ends them and removes what they wrote.
pub(crate) struct Nodes {
    demo: Child,
    /// Where the nodes listen, the leader of the map first.
    pub(crate) http: Vec<SocketAddr>,
}

/// A line of what the demo prints.
#[derive(Deserialize)]
struct Line {
    /// Empty when the line tells something else.
    #[serde(default)]
    nodes: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    node: String,
    http: SocketAddr,
    leader: Option<String>,
}

impl Nodes {
    /// Starts the processes and waits until all know the leader.
    ///
    /// # Errors
    /// When the program does not run, or says that the nodes do not start.
    pub(crate) fn start(program: &Path, directory: Option<&Path>) -> Result<Self, Box<dyn Error>> {
        let mut command = Command::new(program);
        command.args(["demo", "--json", "--port", &first_port()?.to_string()]);
        if let Some(directory) = directory {
            command.env("TMPDIR", directory);
        }
        let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
        let mut demo = child.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
        let mut lines = BufReader::new(demo.stdout.take().expect("piped")).lines();
        let mut nodes = Self { demo, http: Vec::new() };
        while nodes.http.is_empty() {
            let line = lines.next().ok_or("synod demo ended before its nodes were ready")??;
            let Line { nodes: rows } = serde_json::from_str(&line)?;
            nodes.http = in_order(rows);
        }
        // The demo goes on telling how its nodes are, and would wait if nobody read that.
        std::thread::spawn(move || lines.for_each(drop));
        Ok(nodes)
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // One that has ended already is what is wanted.
        let _ = kill_process(Pid::from_child(&self.demo), Signal::TERM);
        let _ = self.demo.wait();
    }
}

/// The addresses, the leader's first; none while the nodes do not agree on a leader.
fn in_order(mut rows: Vec<Row>) -> Vec<SocketAddr> {
    let leader = rows.first().and_then(|row| row.leader.clone());
    if leader.is_none() || rows.iter().any(|row| row.leader != leader) {
        return Vec::new();
    }
    rows.sort_by_key(|row| Some(&row.node) != leader.as_ref());
    rows.into_iter().map(|row| row.http).collect()
}

/// The first of three consecutive ports that are free.
fn first_port() -> Result<u16, Box<dyn Error>> {
    // Below those that Linux gives to connections.
    let free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let first = (20_000..32_000).step_by(3).find(|&first| (first..first + 3).all(free));
    Ok(first.ok_or("no three consecutive ports are free on 127.0.0.1")?)
}
