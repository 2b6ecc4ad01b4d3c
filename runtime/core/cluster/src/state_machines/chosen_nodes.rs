//! Starts a state machine on the nodes that a program has chosen, and compares its types with those that the cluster has stored.
//!
//! The start does not wait for the first map, because the other members may start only afterwards. The replica is suspended meanwhile.

use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use tokio::time::sleep;

use crate::members::Cluster;
use crate::node::{DataCheck, Drain, Node, Problem, ProblemKind, Service};
use crate::replicated::{AdmissionResult, Group, ProgramChecks, Replicated, founding_of};
use crate::service_error::ServiceError;
use crate::state_machine::StateMachine;
use crate::state_machines::admission::{AdmissionObstacle, RETRY_INTERVAL, SchemaAdmission};
use crate::state_machines::types::MachineTypes;

/// Keeps the node unready, and in its cluster, after its program was refused.
struct RefusedMachine(String);

impl Node {
    /// Starts this node's replica of a state machine. Every member calls this with the same name, members and initial state.
    ///
    /// In a cluster, the handle works once the first map answers. The map records that the service exists, so that members that lose
    /// their disks do not found it again. It also stores the types. If this program would misread the data, the replica ends, the node
    /// does not become ready, and each call of the handle that can fail does so.
    ///
    /// A replica starts once in the life of a process. Wait for it to the end, which takes long after a long log: where this future is
    /// dropped before, the replica may run, but nobody gets a handle to it until the process starts anew.
    ///
    /// # Errors
    /// [`ServiceError`]; nothing of the service runs then.
    pub async fn replicated<S: StateMachine + Sync>(
        &self,
        name: &str,
        members: impl IntoIterator<Item = impl AsRef<str>>,
        initial: S,
    ) -> Result<Replicated<S>, ServiceError> {
        self.replicated_by(name, &Group::of(members), initial).await
    }

    /// Starts this node's replica of a state machine, whose group has founders and perhaps witnesses, and others that may be taken
    /// in later. Every one of them calls this with the same name, group and initial state.
    ///
    /// # Errors
    /// [`ServiceError`]; nothing of the service runs then.
    pub async fn replicated_by<S: StateMachine + Sync>(
        &self,
        name: &str,
        group: &Group,
        initial: S,
    ) -> Result<Replicated<S>, ServiceError> {
        let admission = self.cluster().ok().map(|_| AdmissionResult::default());
        let checks = ProgramChecks { admission: admission.clone(), ..ProgramChecks::default() };
        let replicated = self.start_recorded_replica(name, group, initial, checks).await?;
        if let Some(admission) = admission {
            self.begin_admission(&MachineTypes::of::<S>(name), group, admission)?;
        }
        Ok(replicated)
    }

    fn begin_admission(
        &self,
        types: &MachineTypes,
        group: &Group,
        result: AdmissionResult,
    ) -> Result<(), ServiceError> {
        let schema = SchemaAdmission::of_founding(
            types,
            founding_of(&types.name, &group.voters)?,
            self.accepted_changes(),
        );
        let cluster = self.cluster()?;
        cluster.spawn_task(admit(cluster.clone(), types.name.clone(), schema, result));
        Ok(())
    }
}

/// Ends with the replica at the latest.
async fn admit(cluster: Cluster, name: String, schema: SchemaAdmission, result: AdmissionResult) {
    while cluster.node().is_some_and(|node| node.replicas().replica(&name).is_some()) {
        match schema.admit(cluster.map()).await {
            Ok(()) => {
                result.get_or_init(|| Ok(()));
                return;
            }
            Err(AdmissionObstacle::Retry) => sleep(RETRY_INTERVAL).await,
            Err(AdmissionObstacle::Refused(reason)) => {
                return refuse(&cluster, &name, &reason, &result).await;
            }
        }
    }
}

async fn refuse(cluster: &Cluster, name: &str, reason: &str, result: &AdmissionResult) {
    let Some(node) = cluster.node() else { return };
    let text = format!("the state machine {name} does not run on this node: {reason}");
    tracing::error!(node = %node.name(), "{text}");
    node.add_service(Arc::new(RefusedMachine(text.clone())));
    result.get_or_init(|| Err(text));
    // It fails only without a directory, where no replica runs.
    drop(node.stop_replicated(name).await);
}

impl Service for RefusedMachine {
    fn data_check(&self) -> DataCheck {
        DataCheck::Refused(self.0.clone())
    }

    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(Err(Problem::new("replicas", self.0.clone()).of_kind(ProblemKind::NoFacts))))
    }

    fn drain<'a>(&'a self, _: &'a Drain) -> BoxFuture<'a, bool> {
        Box::pin(ready(false))
    }
}
