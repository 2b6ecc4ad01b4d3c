//! The input queues of all drivers that share the machines of one protocol. A machine's id says which driver has it.

use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::{NodeId, Protocol, SessionId};
use synod_wire::address::MachineId;

use crate::driver::input_queue::{DriverInput, InputLimits, InputQueue, InputRefusal};
use crate::driver::network::frame;

/// Maximum number of drivers of one protocol.
pub(crate) const DRIVERS_MAX: usize = u64::BITS as usize;

pub(crate) struct InputQueues<P: Protocol>(Vec<Arc<InputQueue<P>>>);

impl<P: Protocol> InputQueues<P> {
    pub(crate) fn new(drivers: usize, limits: InputLimits) -> Arc<Self> {
        Arc::new(Self((0..drivers.clamp(1, DRIVERS_MAX)).map(|_| InputQueue::new(limits)).collect()))
    }

    pub(crate) fn all(&self) -> &[Arc<InputQueue<P>>] {
        &self.0
    }

    pub(crate) fn of(&self, machine: MachineId) -> &Arc<InputQueue<P>> {
        &self.0[self.position(machine)]
    }

    /// Gives each driver an input.
    pub(crate) fn push_to_all(&self, input: impl Fn() -> DriverInput<P>) {
        self.0.iter().for_each(|queue| queue.push(input()));
    }

    /// Gives a frame to each driver for which it has a message. Fails if one of them refuses it.
    pub(crate) fn push_frame(
        &self,
        from: NodeId,
        session: SessionId,
        body: &Bytes,
    ) -> Result<(), InputRefusal> {
        let (mut receivers, mut rest, mut result) = (0_u64, body.clone(), Ok(()));
        while self.0.len() > 1
            && let Some(Ok((machine, _))) = frame::next(&mut rest)
        {
            receivers |= 1 << self.position(machine);
        }
        // The first driver counts a frame that has no whole message.
        for (_, queue) in self.0.iter().enumerate().filter(|(at, _)| receivers.max(1) >> at & 1 == 1) {
            result = result
                .and(queue.push_peer(body.len(), DriverInput::Frame { from, session, body: body.clone() }));
        }
        result
    }

    fn position(&self, machine: MachineId) -> usize {
        (machine.0 % self.0.len() as u64) as usize
    }
}
