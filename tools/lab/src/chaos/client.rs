//! The clients of a run. Each sends one operation after the other to random nodes until it is stopped.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use synod::protocols::prng::Prng;

use super::http::ChaosClient;
use super::operation::{KeyOperation, Reply, SeenValue};
use super::recorder::Recorder;
use super::schedule::shuffle;
use super::workload::{ChaosWorkload, VersionedReply};
use crate::client::Endpoint;

/// How long a client thinks before it asks again.
pub(super) const THINK_TIME: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(30));
/// How often a last read is asked for, and how long the client waits before it asks again: a leader may be elected meanwhile.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_millis(500);

/// What all clients share.
pub(super) struct Clients<'a> {
    pub(super) endpoints: &'a [Endpoint],
    pub(super) keys: &'a [String],
    pub(super) clients: u64,
    pub(super) workload: &'a dyn ChaosWorkload,
    pub(super) recorder: &'a Recorder,
    pub(super) stop: &'a AtomicBool,
    pub(super) written: &'a AtomicU64,
    pub(super) seed: u64,
}

impl Clients<'_> {
    /// Asks until it is told to stop, as the client of this number.
    pub(super) fn run(&self, number: u64) {
        let mut prng = Prng::fork(self.seed, 0xC11E_0000 + number);
        let client = ChaosClient::new(self.workload);
        let mut seen: BTreeMap<&str, SeenValue> = BTreeMap::new();
        let mut process = number;
        while !self.stop.load(Ordering::Relaxed) {
            let key = prng.pick(self.keys).expect("there are keys").as_str();
            // Zero is nobody's.
            let fresh = || self.written.fetch_add(1, Ordering::Relaxed) + 1;
            let operation = KeyOperation::draw(&mut prng, seen.get(key).copied(), fresh);
            let (reply, version) = self.ask(&client, &mut prng, process, key, operation);
            match operation.holds(&reply) {
                Some(Some(value)) => drop(seen.insert(key, SeenValue { value, version })),
                Some(None) => drop(seen.remove(key)),
                None => {}
            }
            if matches!(reply, Reply::Unknown(_)) {
                // What a process does not know of is open for ever, so it is another one from here on.
                process += self.clients;
            }
            thread::sleep(prng.duration(THINK_TIME.0, THINK_TIME.1));
        }
    }

    fn ask(
        &self,
        client: &ChaosClient,
        prng: &mut Prng,
        process: u64,
        key: &str,
        operation: KeyOperation,
    ) -> VersionedReply {
        let mut nodes = self.endpoints.to_vec();
        shuffle(&mut nodes, prng);
        // Half of the clients' questions are asked again elsewhere when nobody knows what came of them.
        nodes.truncate(prng.between(1, 2) as usize);
        let idempotency_key = format!("{:016x}{:016x}", self.seed, prng.next_u64());
        self.record(process, key, operation, &|| client.ask(&nodes, key, operation, &idempotency_key))
    }

    /// Performs an operation, and shows it to the history and to the workload's checker.
    fn record(
        &self,
        process: u64,
        key: &str,
        operation: KeyOperation,
        perform: &dyn Fn() -> VersionedReply,
    ) -> VersionedReply {
        let asked = self.recorder.ask(process, key, operation);
        let (reply, version) = self.workload.observe(key, operation, perform);
        self.recorder.end(asked, &reply, version);
        (reply, version)
    }

    /// Reads every key at every node, as a process that comes after all others. Gives the numbers of the nodes that do not answer, and why.
    pub(super) fn read_all(&self) -> Vec<(usize, String)> {
        let client = ChaosClient::new(self.workload);
        let refusal = |node| self.keys.iter().find_map(|key| self.read_last(&client, node, key));
        self.endpoints
            .iter()
            .enumerate()
            .filter_map(|(number, node)| Some((number, refusal(node)?)))
            .collect()
    }

    /// Reads a key at a node, again if need be; gives why that cannot be done.
    fn read_last(&self, client: &ChaosClient, node: &Endpoint, key: &str) -> Option<String> {
        let mut refusal = None;
        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                thread::sleep(PAUSE);
            }
            let read = || client.ask(std::slice::from_ref(node), key, KeyOperation::Read, "");
            let (reply, _) = self.record(u64::MAX / 2, key, KeyOperation::Read, &read);
            match reply {
                Reply::Nothing(why) | Reply::Unknown(why) => refusal = Some(why),
                Reply::Value(_) | Reply::Done | Reply::Swapped(_) => return None,
            }
        }
        refusal
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{Shutdown, TcpListener};

    use super::*;
    use crate::workloads::map::{MapChaos, Reads};
    use crate::workloads::registers::chaos::RegisterChaos;

    /// Answers one request after the other, each on a connection of its own.
    fn answers(statuses: &'static [&'static str]) -> Endpoint {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            for status in statuses {
                let (mut stream, _) = listener.accept().unwrap();
                let _ = stream.read(&mut [0; 4_096]).unwrap();
                write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                    .unwrap();
                // A body that is left unread would reset the connection, and the answer with it.
                stream.shutdown(Shutdown::Write).unwrap();
                let _ = std::io::copy(&mut stream, &mut std::io::sink());
            }
        });
        Endpoint::plain(address)
    }

    #[test]
    fn a_last_read_is_asked_for_again_and_who_never_answers_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(&directory.path().join("h")).unwrap();
        let work = Clients {
            endpoints: &[answers(&["503 Busy", "404 Not Found"]), answers(&[])],
            keys: &["x".to_owned()],
            clients: 1,
            workload: &MapChaos(Reads::Linearizable),
            recorder: &recorder,
            stop: &AtomicBool::new(false),
            written: &AtomicU64::new(0),
            seed: 1,
        };
        let silent: Vec<usize> = work.read_all().into_iter().map(|(node, _)| node).collect();
        assert_eq!(silent, [1]);
        assert_eq!((recorder.tally().ok, recorder.tally().fail), (1, 1 + u64::from(ATTEMPTS)));
    }

    #[test]
    fn a_write_of_unknown_outcome_is_repeated_in_the_map_only() {
        for (workload, expected) in [
            (&MapChaos(Reads::Linearizable) as &dyn ChaosWorkload, Reply::Done),
            (&RegisterChaos::default(), Reply::Unknown("502 ".into())),
        ] {
            let nodes = [answers(&["502 Bad Gateway"]), answers(&["200 OK"])];
            let (reply, _) = ChaosClient::new(workload).ask(&nodes, "x", KeyOperation::Write(1), "mark");
            assert_eq!(reply, expected);
        }
    }
}
