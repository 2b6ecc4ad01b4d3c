//! QUIC on the simulated network: what bad datagrams do to links, which is nothing or their end, and that a seed is one run to the last byte.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use synod_transport::simulated::{self, Body, Conditions, Network, Process};
use synod_transport::{
    Address, Config, FrameWriter, Lane, Link, LinkError, PeerName, Role, Transport, TransportError,
};
use tokio::task::{LocalSet, spawn_local};

mod expiry;
mod names;

use crate::recorder::{Heard, Node, Recorder};

const NOW: Duration = Duration::from_secs(1_800_000_000);
const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// Conditions that a test changes as it goes, and what they have done.
#[derive(Clone)]
struct FaultyNetwork(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    rng: u64,
    /// In a hundred: lost, doubled, late by up to 20 ms, changed.
    lost: u64,
    doubled: u64,
    late: u64,
    changed: u64,
    /// How long everything takes beside that.
    slow: Duration,
    /// Who is heard by nobody.
    mute: &'static str,
    /// The largest datagram that gets through.
    largest: usize,
    /// Of every datagram that was sent.
    hash: u64,
    sent: u64,
    spoilt: u64,
    swallowed: u64,
}

impl State {
    fn below(&mut self, bound: u64) -> u64 {
        self.rng = self.rng.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.rng >> 33) % bound
    }
}

impl Conditions for FaultyNetwork {
    fn carry(
        &mut self,
        from: &PeerName,
        _to: &PeerName,
        datagram: &[u8],
        deliver: &mut dyn FnMut(Duration, &[u8]),
    ) {
        let state = &mut *self.0.lock().expect("no test panics here");
        state.sent += 1;
        for byte in datagram {
            state.hash = (state.hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3);
        }
        if datagram.len() > state.largest {
            state.swallowed += 1;
            return;
        }
        if state.below(100) < state.lost || from.as_str() == state.mute {
            return;
        }
        let copies = 1 + u64::from(state.below(100) < state.doubled);
        for _ in 0..copies {
            let mut delay = Duration::from_millis(2) + state.slow;
            if state.below(100) < state.late {
                delay += Duration::from_millis(state.below(20));
            }
            let mut bytes = datagram.to_vec();
            if state.below(100) < state.changed {
                let at = state.below(bytes.len() as u64) as usize;
                bytes[at] ^= 1 << state.below(8);
                state.spoilt += 1;
            }
            deliver(delay, &bytes);
        }
    }
}

impl FaultyNetwork {
    fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State { rng: seed, largest: 9_000, ..State::default() })))
    }

    fn set<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.0.lock().expect("no test panics here"))
    }
}

fn name(name: &str) -> PeerName {
    PeerName::new(name).expect("a name")
}

fn run<T>(test: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    LocalSet::new().block_on(&runtime.expect("a runtime"), test)
}

fn process(node: &str, seed: u64) -> Process {
    Process {
        name: name(node),
        role: Role::Member,
        cluster: "shop".to_owned(),
        incarnation: 1,
        seed,
        wall: Arc::new(|| NOW),
        config: Config::lan(SocketAddr::from(([0, 0, 0, 0], 7400))),
    }
}

/// Starts a process; `years` is how far its wall clock is ahead.
fn start(network: &Network, node: &str, seed: u64, years: u32) -> Node {
    start_as(network, Process { wall: Arc::new(move || NOW + YEAR * years), ..process(node, seed) })
}

fn start_as(network: &Network, process: Process) -> Node {
    let recorder = Arc::new(Recorder::default());
    let spawn = |body: Body| drop(spawn_local(body()));
    let transport = simulated::start(network, process, recorder.clone(), spawn).expect("it starts");
    let counted = Arc::downgrade(&transport);
    let metrics =
        Arc::new(move || counted.upgrade().map(|transport| transport.metrics()).unwrap_or_default());
    Node { transport, recorder, metrics }
}

fn address(node: &Node, of: &str) -> Address {
    Address { endpoint: node.transport.local_address().to_string(), name: Some(name(of)) }
}

async fn pair(faulty: &FaultyNetwork, seed: u64) -> (Node, Node, Arc<dyn Link>) {
    let network = Network::new(seed, faulty.clone());
    let (a, b) = (start(&network, "a", seed, 0), start(&network, "b", seed + 1, 0));
    a.transport.connect(address(&b, "b"));
    let link = a.recorder.link(0).await;
    b.recorder.link(0).await;
    (a, b, link)
}

/// Sends numbered frames of 600 bytes on one lane.
async fn send(link: &dyn Link, count: u32) {
    for number in 0..count {
        let mut encode = |out: &mut FrameWriter| {
            out.extend_from_slice(&number.to_le_bytes());
            out.extend_from_slice(&[number as u8; 596]);
        };
        while let Err(error) = link.send(Lane::Ordered(0), &mut encode) {
            assert_eq!(error, LinkError::Full);
            link.ready(Lane::Ordered(0)).await.expect("the link lives");
        }
        if number % 16 == 0 {
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
    }
}

/// Waits for all numbered frames; each has to be whole, in its place, and there once.
async fn heard_all(node: &Node, count: u32) {
    let bodies = node
        .recorder
        .until("all frames", |heard| {
            let bodies = Recorder::bodies(heard, Lane::Ordered(0));
            (bodies.len() >= count as usize).then_some(bodies)
        })
        .await;
    assert_eq!(bodies.len(), count as usize);
    for (number, body) in (0..count).zip(&bodies) {
        assert_eq!(body[..4], number.to_le_bytes());
        assert!(body.len() == 600 && body[4..].iter().all(|&byte| byte == number as u8), "frame {number}");
    }
}

#[test]
fn changed_lost_doubled_and_late_datagrams_change_nothing_that_is_heard() {
    run(async {
        let faulty = FaultyNetwork::new(11);
        let (a, b, link) = pair(&faulty, 1).await;
        faulty.set(|state| (state.lost, state.doubled, state.late, state.changed) = (5, 10, 30, 10));
        send(&*link, 3_000).await;
        heard_all(&b, 3_000).await;
        let spoilt = faulty.set(|state| state.spoilt);
        assert!(spoilt > 50, "{spoilt}");
        for node in [&a, &b] {
            assert_eq!(((node.metrics)().violations, (node.metrics)().links_opened), (0, 1));
        }
    });
}

#[test]
fn what_is_sent_gets_through_a_path_that_becomes_narrow() {
    run(async {
        let faulty = FaultyNetwork::new(12);
        let (_a, b, link) = pair(&faulty, 1).await;
        // Long enough to find out that the path is wide.
        send(&*link, 500).await;
        heard_all(&b, 500).await;
        faulty.set(|state| state.largest = 1_200);
        let lane = Lane::Ordered(1);
        link.send(lane, &mut |out| out.extend_from_slice(&[7; 200_000])).expect("room");
        let heard = b.recorder.frames(lane, 1).await;
        assert_eq!(heard[0].len(), 200_000);
        let swallowed = faulty.set(|state| state.swallowed);
        assert!(swallowed > 0, "nothing larger than the narrow path carries was sent");
    });
}

#[test]
fn a_seed_is_one_run_to_the_last_byte_and_another_seed_is_another() {
    let hash = |seed: u64, rng: u64| {
        run(async {
            let faulty = FaultyNetwork::new(rng);
            faulty.set(|state| (state.lost, state.late, state.changed) = (3, 20, 3));
            let (_a, b, link) = pair(&faulty, seed).await;
            send(&*link, 300).await;
            heard_all(&b, 300).await;
            faulty.set(|state| (state.hash, state.sent))
        })
    };
    let first = hash(1, 5);
    assert_eq!(first, hash(1, 5));
    assert_ne!(first, hash(2, 5), "keys, ids and certificates are the seed's");
    assert_ne!(first, hash(1, 6), "what is lost has to be sent again");
}

#[test]
fn a_certificate_expires_by_the_wall_clock_of_the_simulation() {
    run(async {
        let network = Network::new(1, FaultyNetwork::new(1));
        let (a, b) = (start(&network, "a", 1, 0), start(&network, "b", 2, 11));
        b.transport.connect(address(&a, "a"));
        b.recorder.refused("an expired certificate", |error| *error == TransportError::Expired).await;
        assert!(a.recorder.is_untouched());
    });
}

/// As by revocation, a certificate may be out of force before the connection is complete for which it was accepted.
#[test]
#[ignore = "slow"]
fn a_certificate_that_ends_while_its_connection_is_made_gets_no_link() {
    run(async {
        let mut distrusted = 0;
        for millis in 0..30 {
            let (network, is_later) =
                (Network::new(millis, FaultyNetwork::new(millis)), Arc::new(AtomicBool::new(false)));
            let clock = is_later.clone();
            let wall = Arc::new(move || NOW + YEAR * 20 * u32::from(clock.load(Ordering::Relaxed)));
            let (a, b) =
                (start_as(&network, Process { wall, ..process("a", 1) }), start(&network, "b", 2, 0));
            a.transport.connect(address(&b, "b"));
            tokio::time::sleep(Duration::from_millis(millis)).await;
            is_later.store(true, Ordering::Relaxed);
            tokio::time::sleep(Duration::from_secs(60)).await;
            if (a.metrics)().links_distrusted > 0 {
                distrusted += 1;
                assert_eq!(Recorder::living(&a.recorder.heard()), [], "after {millis} ms");
            }
        }
        assert!(
            distrusted > 0,
            "whoever was accepted stays, whatever came before the connection was complete"
        );
    });
}

#[test]
fn a_dial_that_the_peers_own_has_overtaken_is_no_refusal() {
    // Both ways round: the smaller name decides which connection is the link.
    for [early, late] in [["a", "b"], ["b", "a"]] {
        run(async {
            let faulty = FaultyNetwork::new(1);
            let network = Network::new(1, faulty.clone());
            let (first, second) = (start(&network, early, 1, 0), start(&network, late, 2, 0));
            faulty.set(|state| state.lost = 100);
            first.transport.connect(address(&second, late));
            tokio::time::sleep(Duration::from_millis(5)).await;
            faulty.set(|state| state.lost = 0);
            second.transport.connect(address(&first, early));
            first.recorder.link(0).await;
            // In simulated time: the lost datagram is sent again after a second.
            tokio::time::sleep(Duration::from_secs(5)).await;
            for node in [&first, &second] {
                let refused = |event: &Heard| matches!(event, Heard::Refused(_));
                assert!(!node.recorder.heard().iter().any(refused), "{early} dialled first, and in vain");
                assert_eq!((node.metrics)().links_opened, 1);
            }
        });
    }
}

#[test]
fn who_gives_up_in_the_middle_of_a_slow_reconnect_has_not_shut_down() {
    // Both ways round: the smaller name decides which connection is the link.
    for [dialler, other] in [["a", "b"], ["b", "a"]] {
        run(async {
            let faulty = FaultyNetwork::new(1);
            let network = Network::new(1, faulty.clone());
            let (mut hasty, mut slow) = (process(other, 1), process(dialler, 2));
            hasty.config.connect_timeout = Duration::from_millis(500);
            slow.config.connect_timeout = Duration::from_secs(2);
            let (impatient, patient) = (start_as(&network, hasty), start_as(&network, slow));
            patient.transport.connect(address(&impatient, other));
            let link = patient.recorder.link(0).await;
            impatient.recorder.link(0).await;
            faulty.set(|state| state.lost = 100);
            for node in [&patient, &impatient] {
                node.recorder.interrupted(1).await;
            }
            link.send(Lane::Control, &mut |out| out.extend_from_slice(b"kept")).expect("taken");
            // The dialler has all it waits for after 608 ms, and the other one hears of that 152 ms later: too late for its patience.
            faulty.set(|state| (state.lost, state.slow) = (0, Duration::from_millis(150)));
            let silent = |error: &TransportError| matches!(error, TransportError::Handshake(_));
            impatient.recorder.refused("a slow handshake", silent).await;
            faulty.set(|state| state.slow = Duration::ZERO);
            assert_eq!(impatient.recorder.frames(Lane::Control, 1).await, ["kept"], "{dialler} dialled");
            for node in [&patient, &impatient] {
                node.recorder.resumed(1).await;
                assert_eq!(Recorder::living(&node.recorder.heard()).len(), 1);
                assert_eq!((node.metrics)().links_opened, 1);
            }
        });
    }
}

#[test]
fn a_process_that_was_overtaken_during_its_handshake_does_not_displace_the_later_one() {
    run(async {
        let faulty = FaultyNetwork::new(1);
        let network = Network::new(1, faulty.clone());
        // The one whose name comes later has no say in which connection is the link.
        let (b, early) = (start(&network, "b", 1, 0), start(&network, "a", 2, 0));
        let mut later = Process { incarnation: 2, ..process("a", 3) };
        later.config.bind.set_port(7401);
        let late = start_as(&network, later);
        faulty.set(|state| state.slow = Duration::from_millis(100));
        early.transport.connect(address(&b, "b"));
        // It has said its hello, and will say its number for the link when it has heard the answer.
        tokio::time::sleep(Duration::from_millis(330)).await;
        faulty.set(|state| state.slow = Duration::ZERO);
        late.transport.connect(address(&b, "b"));
        late.recorder.link(0).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(b.transport.link(&name("a")).expect("a link").peer().incarnation, 2);
        for node in [&late, &b] {
            assert_eq!((node.metrics)().connections, 1);
        }
    });
}

#[test]
fn what_was_told_before_the_peer_knew_of_the_link_reaches_it_over_the_next_connection() {
    // Both ways round: the smaller name decides which connection is the link.
    for [early, late] in [["a", "b"], ["b", "a"]] {
        run(async {
            let faulty = FaultyNetwork::new(1);
            let network = Network::new(1, faulty.clone());
            let (first, second) = (start(&network, early, 1, 0), start(&network, late, 2, 0));
            faulty.set(|state| state.slow = Duration::from_millis(100));
            second.transport.connect(address(&first, early));
            // The last word of the handshake is on its way to the first, whose word about the link will be lost.
            tokio::time::sleep(Duration::from_millis(460)).await;
            faulty.set(|state| state.mute = early);
            let link = first.recorder.link(0).await;
            for number in 0..100 {
                let text = format!("{number}");
                link.send(Lane::Ordered(0), &mut |out| out.extend_from_slice(text.as_bytes())).expect("room");
            }
            first.recorder.interrupted(1).await;
            assert!(second.recorder.is_untouched(), "{late} has heard of no link");
            faulty.set(|state| (state.mute, state.slow) = ("", Duration::ZERO));
            let heard = second.recorder.frames(Lane::Ordered(0), 100).await;
            assert_eq!(heard, (0..100).map(|number| format!("{number}")).collect::<Vec<_>>());
            let back = second.recorder.link(0).await;
            back.send(Lane::Control, &mut |out| out.extend_from_slice(b"and back")).expect("room");
            assert_eq!(first.recorder.frames(Lane::Control, 1).await, ["and back"]);
            for node in [&first, &second] {
                assert_eq!(((node.metrics)().links_opened, (node.metrics)().violations), (1, 0));
            }
        });
    }
}
