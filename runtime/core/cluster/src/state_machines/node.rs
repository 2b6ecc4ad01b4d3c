//! Declares a state machine on a node, and finds its handle.

use std::any::{Any, type_name};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::raft::Raft;
use synod_protocols::{NodeId, Protocol};
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id};
use tokio::time::sleep;

use crate::node::{Node, Service};
use crate::replicated::{AdmissionResult, Remote, VOTER_MACHINES, part_of_service};
use crate::service_error::ServiceError;
use crate::state_machine::StateMachine;
use crate::state_machines::admission::MachineAdmission;
use crate::state_machines::controller::MachineController;
use crate::state_machines::guarded_forward::GuardedForward;
use crate::state_machines::initial_state::InitialState;
use crate::state_machines::types::MachineTypes;

/// How often a handle learns the voters.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct DeclaredMachine {
    name: String,
    handle: Box<dyn MachineHandle>,
    admission: AdmissionResult,
}

impl Service for DeclaredMachine {}

trait MachineHandle: Any + Send + Sync {
    fn set_voters(&self, voters: &BTreeSet<NodeId>);
}

impl<S: StateMachine + Sync> MachineHandle for Remote<S> {
    fn set_voters(&self, voters: &BTreeSet<NodeId>) {
        self.meet(voters);
    }
}

impl Node {
    /// Declares a state machine that the voters of the cluster keep, also when they change. Every node calls this at each start,
    /// with the same name. The replica starts in the background, once the first map answers.
    ///
    /// The cluster stores the types and the first initial state. If this program would misread the data, the node runs no replica and
    /// does not become ready, and the handle refuses all calls.
    ///
    /// # Errors
    /// [`ServiceError`]: the node has no cluster, or the name is invalid or in use. Nothing runs then.
    pub fn host_state_machine<S: StateMachine + Sync>(
        &self,
        name: &str,
        initial: S,
    ) -> Result<(), ServiceError> {
        let service = format!("{VOTER_MACHINES}{name}");
        let handle = self.remote::<S>(&service, [self.name().as_str()])?;
        let admission = AdmissionResult::default();
        let guarded = GuardedForward { inner: handle.forward().clone(), admission: admission.clone() };
        let handle = Box::new(handle.with_forward(Arc::new(guarded)));
        let machine = DeclaredMachine { name: name.to_owned(), handle, admission };
        self.declare_machine(machine, &MachineTypes::of::<S>(name), Box::new(initial))
    }

    /// The handle of a state machine that `App::state_machine` or [`Node::host_state_machine`] has declared.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] if this node has declared none with this name and type.
    pub fn state_machine<S: StateMachine>(&self, name: &str) -> Result<Remote<S>, ServiceError> {
        let machine = self.declared_machine(name);
        let handle = machine.as_ref().and_then(|it| (&*it.handle as &dyn Any).downcast_ref::<Remote<S>>());
        handle.cloned().ok_or_else(|| {
            let state = type_name::<S>();
            ServiceError::Settings(format!(
                "this node has no state machine {name} of the type {state}: declare it with App::state_machine"
            ))
        })
    }

    fn declare_machine(
        &self,
        machine: DeclaredMachine,
        types: &MachineTypes,
        initial: Box<dyn InitialState>,
    ) -> Result<(), ServiceError> {
        let (machine, cluster) = (Arc::new(machine), self.cluster()?);
        let name = machine.name.as_str();
        PeerName::new(name).ok_or_else(|| ServiceError::Name(name.to_owned()))?;
        if self.declared_machine(name).is_some() {
            return Err(ServiceError::Settings(format!("the state machine {name} is declared twice")));
        }
        if self.drivers().is_some_and(|it| it.store().knows(MachineId::of(Raft::NAME, name)))
            || self.replicas().replica(name).is_some()
            || self.has_restored_part(&part_of_service(name))
        {
            return Err(ServiceError::Settings(format!(
                "{name} would begin without the data that Node::replicated stored under that name: keep that call, or choose another name"
            )));
        }
        let admission = machine.admission.clone();
        let controller = Arc::new(MachineController::new(name, cluster.clone(), self.replicas(), admission));
        self.add_service(machine.clone());
        self.add_service(controller.clone());
        cluster.spawn_task(controller.run(MachineAdmission::new(types, initial, self.accepted_changes())));
        let local = cluster.local.clone();
        cluster.spawn_task(async move {
            loop {
                machine.handle.set_voters(&local.core().founders().voters.iter().map(node_id).collect());
                sleep(POLL_INTERVAL).await;
            }
        });
        Ok(())
    }

    pub(super) fn declared_machine(&self, name: &str) -> Option<Arc<DeclaredMachine>> {
        self.service_with(|it: &DeclaredMachine| it.name == name)
    }
}
