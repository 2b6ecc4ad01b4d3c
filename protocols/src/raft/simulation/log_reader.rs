//! A reader outside the group that pins the logs of all nodes, and moves its pin at random times.

use std::time::Duration;

use crate::prng::Prng;
use crate::raft::{LogPin, Raft};
use crate::sim::{Lists, World};
use crate::types::Timestamp;

/// Maximum time between two moves of the pin.
const PAUSE_MAX: Duration = Duration::from_secs(8);

pub(super) struct LogReader {
    rng: Prng,
    pin: LogPin,
    moves_at: Timestamp,
}

impl LogReader {
    /// Each fourth seed has a bound that its logs reach.
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Prng::fork(seed, 0x91_4410);
        let bytes_max = if seed % 4 == 3 { rng.between(1 << 8, 1 << 14) } else { u64::MAX };
        Self { rng, pin: LogPin { bytes_max, ..LogPin::default() }, moves_at: Timestamp::ZERO }
    }

    /// Gives the pin to the node that has just stepped, so the nodes learn of a move at different times.
    pub(super) fn visit(&mut self, world: &mut World<Raft, Lists>, node: usize) {
        let now = world.now();
        let Some(process) = &mut world.nodes[node].process else { return };
        let machine = &mut process.interpreter.machine;
        if now >= self.moves_at {
            self.moves_at = now.after(self.rng.duration(Duration::ZERO, PAUSE_MAX));
            self.pin.after = self.pin.after.max(machine.applying.applied);
            if self.rng.chance(0.2) {
                self.pin.purged = self.pin.purged.max(machine.commit);
            }
        }
        machine.pin_log(Some(self.pin));
    }
}
