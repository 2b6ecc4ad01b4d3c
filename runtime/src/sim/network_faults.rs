//! The faults of the network between simulated nodes. Random faults and cuts come from `synod_protocols::sim::Network`,
//! for batches in memory and for datagrams. This file adds the faults that only datagrams have.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_protocols::prng::Prng;
use synod_protocols::sim::{FaultKind, Network as FaultModel, NetworkConfig, Tally};
use synod_protocols::{NodeId, Timestamp};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::Instant;

/// The datagrams that paths of the simulated network carry, one of them drawn for each simulation: the least that QUIC asks for (RFC
/// 9000 §14), IPv6 without more, Ethernet, and more than the transport ever tries.
const PATHS: [usize; 4] = [1_200, 1_232, 1_452, 9_000];

/// What happens to datagrams beyond what a [`NetworkConfig`] says. The network in memory carries none, and nothing of it happens there.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Datagrams {
    /// The probability that a datagram arrives with other bytes than it was sent with.
    pub corruption: f64,
    /// The largest datagram that gets through, in bytes; `None` for what the paths carry without faults.
    pub largest: Option<usize>,
}

/// The weather, shared by whoever makes it and the network that suffers it.
#[derive(Clone)]
pub(crate) struct NetworkFaults {
    origin: Instant,
    state: Arc<Mutex<NetworkFaultState>>,
}

struct NetworkFaultState {
    model: FaultModel,
    datagrams: Datagrams,
    /// What paths carry without faults.
    path: usize,
    /// Whether the narrowness of paths has had an effect.
    narrow: bool,
    rng: Prng,
    tally: Tally,
}

impl Datagrams {
    /// Datagrams arrive as they were sent.
    #[must_use]
    pub const fn calm() -> Self {
        Self { corruption: 0.0, largest: None }
    }
}

impl NetworkFaults {
    /// Weather for these nodes, calm until told otherwise.
    pub(crate) fn new(seed: u64, names: &[PeerName]) -> Self {
        let mut rng = Prng::fork(seed, 1);
        let model = FaultModel::new(seed, NetworkConfig::calm(), names.iter().map(node_id));
        let path = *rng.pick(&PATHS).expect("there are some");
        let state = NetworkFaultState {
            model,
            datagrams: Datagrams::calm(),
            path,
            narrow: false,
            rng,
            tally: Tally::default(),
        };
        Self { origin: Instant::now(), state: Arc::new(Mutex::new(state)) }
    }

    /// Cuts directed paths as one fault.
    pub(crate) fn cut(&self, kind: FaultKind, paths: &[(NodeId, NodeId)]) {
        self.state.lock().model.cut(kind, paths.iter().copied());
    }

    /// Delays all messages between two nodes.
    pub(crate) fn distance(&self, one: NodeId, other: NodeId, delay: std::time::Duration) {
        self.state.lock().model.part(one, other, delay);
    }

    /// Ends every cut and all that happens to datagrams, and behaves as `config` says from here on.
    pub(crate) fn heal(&self, config: NetworkConfig) {
        let mut state = self.state.lock();
        state.model.heal_all();
        state.model.configure(config);
        state.datagrams = Datagrams::calm();
    }

    /// Lets this happen to datagrams from here on.
    pub(crate) fn strike_datagrams(&self, datagrams: Datagrams) {
        let mut state = self.state.lock();
        if datagrams.largest.is_some_and(|largest| largest < state.path) {
            state.tally.request(FaultKind::NarrowPath);
            state.narrow = false;
        }
        state.datagrams = datagrams;
    }

    /// The faults asked for and injected.
    pub(crate) fn tally(&self) -> Tally {
        let state = self.state.lock();
        let mut all = state.model.tally().clone();
        all.merge(&state.tally);
        all
    }

    /// When a batch arrives, if it gets through.
    pub(crate) fn batch(&self, from: NodeId, to: NodeId, bytes: usize) -> Option<Duration> {
        let now = self.now();
        self.state.lock().model.route(now, from, to, bytes).delays().first().copied()
    }

    /// When which copies of a datagram arrive.
    pub(crate) fn datagram(
        &self,
        from: NodeId,
        to: NodeId,
        datagram: &[u8],
        deliver: &mut dyn FnMut(Duration, &[u8]),
    ) {
        let now = self.now();
        let state = &mut *self.state.lock();
        if !state.fits(datagram.len()) {
            return;
        }
        for &delay in state.model.route(now, from, to, datagram.len()).delays() {
            match state.corrupted(datagram) {
                None => deliver(delay, datagram),
                Some(changed) => deliver(delay, &changed),
            }
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp(u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }
}

impl NetworkFaultState {
    /// Whether the paths carry so many bytes.
    fn fits(&mut self, bytes: usize) -> bool {
        if bytes > self.path {
            // No fault: who looks for the largest datagram has to find out so.
            return false;
        }
        let fits = self.datagrams.largest.is_none_or(|largest| bytes <= largest);
        if !fits && !self.narrow {
            self.narrow = true;
            self.tally.inject(FaultKind::NarrowPath);
        }
        fits
    }

    /// The datagram with other bytes, if chance wants it so: one byte changed, or its end missing.
    fn corrupted(&mut self, datagram: &[u8]) -> Option<Vec<u8>> {
        if self.datagrams.corruption <= 0.0 || datagram.is_empty() {
            return None;
        }
        if !self.rng.chance(self.datagrams.corruption) {
            return None;
        }
        let mut changed = datagram.to_vec();
        let at = self.rng.below(datagram.len() as u64) as usize;
        if self.rng.chance(0.1) {
            changed.truncate(at);
        } else {
            changed[at] ^= self.rng.between(1, 255) as u8;
        }
        self.tally.request(FaultKind::Corruption);
        self.tally.inject(FaultKind::Corruption);
        Some(changed)
    }
}
