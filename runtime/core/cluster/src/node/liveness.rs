//! The one liveness machine of a node, which tells all its drivers when a peer falls silent.
//!
//! Decides nothing: the machine does (`synod_protocols::liveness`).

use std::sync::Arc;

use parking_lot::Mutex;
use synod_actors::links::Courier;
use synod_protocols::NodeId;
use synod_protocols::liveness::{Command, Config, Event, Liveness};
use synod_wire::address::MachineId;

use crate::driver::{DriverHandle, Host, Vigil};

/// The same on every node: the machines of all nodes are one group.
pub const NAME: &str = "pairs";

/// The liveness machine of a node, as its drivers hold it.
pub(crate) struct NodeLiveness {
    driver: DriverHandle<Liveness>,
    machine: MachineId,
    listeners: Arc<SilenceListeners>,
}

type SilenceListener = Box<dyn Fn(NodeId) + Send + Sync>;

#[derive(Default)]
struct SilenceListeners(Mutex<Vec<SilenceListener>>);

impl NodeLiveness {
    /// Hosts the machine.
    pub(crate) fn start(driver: DriverHandle<Liveness>, config: Config, courier: Arc<dyn Courier>) -> Self {
        let listeners = Arc::<SilenceListeners>::default();
        let told = listeners.clone();
        let machine = driver.host_bare(NAME, config, move || Box::new(LivenessHost { told, courier }));
        Self { driver, machine, listeners }
    }
}

impl Vigil for NodeLiveness {
    fn watch(&self, peer: NodeId) {
        self.driver.tell(self.machine, Command::Watch { peer });
    }

    fn release(&self, peer: NodeId) {
        self.driver.tell(self.machine, Command::Release { peer });
    }

    fn subscribe(&self, listener: SilenceListener) {
        self.listeners.0.lock().push(listener);
    }
}

/// Tells the drivers what the machine says.
struct LivenessHost {
    told: Arc<SilenceListeners>,
    /// Knows the names of peers.
    courier: Arc<dyn Courier>,
}

impl Host<Liveness> for LivenessHost {
    fn event(&mut self, event: &Event) {
        match *event {
            Event::Suspected { peer } => {
                tracing::info!(peer = self.courier.name_of(peer), "a peer has fallen silent");
                for listener in &*self.told.0.lock() {
                    listener(peer);
                }
            }
            Event::Heard { peer } => {
                tracing::info!(peer = self.courier.name_of(peer), "a peer that was silent was heard");
            }
        }
    }
}
