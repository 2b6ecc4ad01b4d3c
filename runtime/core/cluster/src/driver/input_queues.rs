//! The input queues of all drivers that share the machines of one protocol. A machine's id says which driver has it.
//!
//! If the first driver shares the thread of the links, a further one takes its machines that run code of the program.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;
use synod_protocols::{NodeId, Protocol, SessionId};
use synod_wire::address::MachineId;

use crate::driver::input_queue::{DriverInput, InputLimits, InputQueue, InputRefusal};
use crate::driver::network::frame;

/// Maximum number of drivers of one protocol.
pub(crate) const DRIVERS_MAX: usize = u64::BITS as usize;

pub(crate) struct InputQueues<P: Protocol> {
    queues: Vec<Arc<InputQueue<P>>>,
    /// The machines that the last driver has in place of the first. `None` without such a driver.
    program_machines: Option<RwLock<BTreeSet<MachineId>>>,
}

/// The drivers of one protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DriverThreads {
    /// So many, on threads for actors.
    Actors(usize),
    /// So many, the first on the thread of the links.
    Links(usize),
    /// The same, and one more that keeps the program's code off that thread.
    LinksWithoutProgram(usize),
}

impl<P: Protocol> InputQueues<P> {
    pub(crate) fn new(threads: DriverThreads, limits: InputLimits) -> Arc<Self> {
        let (drivers, program_machines) = match threads {
            DriverThreads::Actors(count) | DriverThreads::Links(count) => (count, None),
            DriverThreads::LinksWithoutProgram(count) => (count.saturating_add(1), Some(RwLock::default())),
        };
        let queues = (0..drivers.clamp(1, DRIVERS_MAX)).map(|_| InputQueue::new(limits)).collect();
        Arc::new(Self { queues, program_machines })
    }

    pub(crate) fn all(&self) -> &[Arc<InputQueue<P>>] {
        &self.queues
    }

    pub(crate) fn of(&self, machine: MachineId) -> &Arc<InputQueue<P>> {
        &self.queues[self.position(machine)]
    }

    /// Call it before a machine is created that runs code of the program.
    pub(crate) fn note_program_machine(&self, machine: MachineId) {
        if let Some(machines) = &self.program_machines {
            machines.write().insert(machine);
        }
    }

    /// Gives each driver an input.
    pub(crate) fn push_to_all(&self, input: impl Fn() -> DriverInput<P>) {
        self.queues.iter().for_each(|queue| queue.push(input()));
    }

    /// Gives a frame to each driver for which it has a message. Fails if one of them refuses it.
    pub(crate) fn push_frame(
        &self,
        from: NodeId,
        session: SessionId,
        body: &Bytes,
    ) -> Result<(), InputRefusal> {
        let (mut receivers, mut rest, mut result) = (0_u64, body.clone(), Ok(()));
        while self.queues.len() > 1
            && let Some(Ok((machine, _))) = frame::next(&mut rest)
        {
            receivers |= 1 << self.position(machine);
        }
        // The first driver counts a frame that has no whole message.
        for (_, queue) in self.queues.iter().enumerate().filter(|(at, _)| receivers.max(1) >> at & 1 == 1) {
            result = result
                .and(queue.push_peer(body.len(), DriverInput::Frame { from, session, body: body.clone() }));
        }
        result
    }

    fn position(&self, machine: MachineId) -> usize {
        let Some(program_machines) = &self.program_machines else {
            return (machine.0 % self.queues.len() as u64) as usize;
        };
        let last = self.queues.len() - 1;
        match (machine.0 % last as u64) as usize {
            0 if program_machines.read().contains(&machine) => last,
            position => position,
        }
    }
}
