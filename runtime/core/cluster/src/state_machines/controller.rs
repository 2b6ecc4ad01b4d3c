//! Starts this node's replica of a state machine, and keeps the group's members equal to the voters of the first map.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_protocols::NodeId;
use synod_protocols::raft::{Duty, Flaw, Membership, Role};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::sleep;

use crate::kv::receives_entries;
use crate::members::Cluster;
use crate::node::{DataCheck, Drain, Problem, ProblemKind, Service};
use crate::replicated::{AdmissionResult, Change, ProgramChecks, Replicas, Suspension, VOTER_MACHINES};
use crate::service_error::ServiceError;
use crate::state_machines::accepted_updates::next_update_entry;
use crate::state_machines::admission::{AdmissionObstacle, MachineAdmission, RETRY_INTERVAL};
use crate::state_machines::founding::MachineFounders;

const SERVICE: &str = "replicas";
const STARTING: &str = "is starting on this node, which needs the first map";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct MachineController {
    name: String,
    service: String,
    cluster: Cluster,
    replicas: Arc<Replicas>,
    state: Mutex<State>,
    admission: AdmissionResult,
    /// The number of acknowledged changes of `update`, once the program is admitted.
    accepted_updates: OnceLock<u16>,
}

#[derive(Clone)]
enum State {
    Starting,
    /// Too few voters have declared the machine.
    Unfounded,
    /// At the group's leader, `missing` is a voter without a replica.
    Running {
        missing: Option<PeerName>,
    },
    Failed(String),
}

impl MachineController {
    pub(super) fn new(
        name: &str,
        cluster: Cluster,
        replicas: Arc<Replicas>,
        admission: AdmissionResult,
    ) -> Self {
        let (name, service) = (name.to_owned(), format!("{VOTER_MACHINES}{name}"));
        Self {
            name,
            service,
            cluster,
            replicas,
            state: Mutex::new(State::Starting),
            admission,
            accepted_updates: OnceLock::new(),
        }
    }

    /// Runs until the node ends.
    pub(super) async fn run(self: Arc<Self>, mut program: MachineAdmission) {
        let founders = loop {
            match self.enter(&mut program).await {
                Ok(founders) => break founders,
                Err(AdmissionObstacle::Retry) => sleep(RETRY_INTERVAL).await,
                Err(AdmissionObstacle::Refused(reason)) => return self.refuse(reason),
            }
        };
        self.admission.get_or_init(|| Ok(()));
        let Some(node) = self.cluster.node() else { return };
        let group = founders.group(&node, &self.cluster);
        let checks = ProgramChecks { accepted_updates: self.accepted_updates(), ..ProgramChecks::default() };
        match program.initial.start_replica(node, self.service.clone(), group, checks).await {
            // A node without a directory only calls the others.
            Ok(()) | Err(ServiceError::NoDirectory) => loop {
                let missing = self.follow_voters().await;
                *self.state.lock() = State::Running { missing };
                sleep(POLL_INTERVAL).await;
            },
            Err(error) => *self.state.lock() = State::Failed(error.to_string()),
        }
    }

    /// A program that would misread founds nothing. Until the machine is founded it has no data, so no program's rows are stored.
    async fn enter(&self, program: &mut MachineAdmission) -> Result<MachineFounders, AdmissionObstacle> {
        program.schema.compare(self.cluster.map()).await?;
        let founders = MachineFounders::declare(&self.cluster, &self.name).await;
        let founders = founders.ok_or(AdmissionObstacle::Retry)?;
        if founders.voters.is_empty() {
            *self.state.lock() = State::Unfounded;
            return Err(AdmissionObstacle::Retry);
        }
        let accepted_updates = program.admit(self.cluster.map()).await?;
        self.accepted_updates.get_or_init(|| accepted_updates);
        Ok(founders)
    }

    fn refuse(&self, reason: String) {
        let text = format!("the state machine {} does not run on this node: {reason}", self.name);
        tracing::error!(node = %self.replicas.own_name, "{text}");
        self.admission.get_or_init(|| Err(text));
        *self.state.lock() = State::Failed(reason);
    }

    /// At the group's leader, changes the members and re-adds those with a new disk. Gives a voter that has no replica.
    async fn follow_voters(&self) -> Option<PeerName> {
        let replica = self.replicas.replica(&self.service).filter(|it| it.standing().role == Role::Leader)?;
        let (wanted, status) = (self.electors_of_first_map().await?, replica.status().await.ok()?);
        let present = electors(&status.membership);
        let all = |[voters, witnesses]: &[BTreeSet<NodeId>; 2]| voters | witnesses;
        let missing =
            self.replicas.first_without_replica(&self.service, &all(&wanted) - &all(&present)).await;
        let next = if missing.is_some() { present.clone() } else { wanted };
        let mut replace = all(&next);
        replace.retain(|node| status.flaws.get(node) == Some(&Flaw::OtherDisk { rejoins: false }));
        if next != present || !replace.is_empty() {
            tracing::info!(node = %self.replicas.own_name, service = self.service, "the state machine follows the voters");
            let ([voters, witnesses], since) = (next, Some(status.membership_index));
            let change = Change { voters, witnesses, learners: BTreeSet::new(), replace, since };
            self.replicas.begin_change(&self.service, change).await;
        }
        self.cluster.system().core.links.name_of(missing?)
    }

    async fn electors_of_first_map(&self) -> Option<[BTreeSet<NodeId>; 2]> {
        if let Some(map) = self.cluster.map().status().await.ok().filter(receives_entries) {
            return Some(electors(&map.membership));
        }
        let status = self.cluster.status().await;
        status.leader?;
        Some([status.voters, status.witnesses].map(|names| names.iter().map(node_id).collect()))
    }

    fn accepted_updates(&self) -> u16 {
        self.accepted_updates.get().copied().unwrap_or(0)
    }

    fn has_other_replay(&self) -> bool {
        self.replicas.replica(&self.service).and_then(|it| it.suspension()) == Some(Suspension::ReplayDiffers)
    }

    /// Why a replica with another state keeps its node unready, and the ways out.
    fn difference(&self) -> Problem {
        let (name, node) = (&self.name, &self.replicas.own_name);
        let advice = next_update_entry(name, self.accepted_updates()).advice();
        self.problem(&format!(
            "has another state on {node} than its log records, usually because `update` has changed. \
             Roll the deploy back, or keep one copy with `synod machine adopt {name} --from NODE`. {advice}"
        ))
    }

    async fn check_state(&self) -> Result<(), Problem> {
        if !self.replicas.differs(&self.service).await {
            Ok(())
        } else if self.has_other_replay() {
            Err(self.difference())
        } else {
            // The replica still answers, and `Replicas` reports it. This kind stops a deploy, and keeps no caller away.
            Err(self.difference().of_kind(ProblemKind::CopyBehind))
        }
    }

    fn problem(&self, text: &str) -> Problem {
        Problem::new(SERVICE, format!("the state machine {} {text}", self.name))
    }
}

impl Service for MachineController {
    fn data_check(&self) -> DataCheck {
        match self.admission.get() {
            Some(Err(reason)) => DataCheck::Refused(reason.clone()),
            // An unfounded machine has no data, and may wait for nodes that start after this one.
            None if matches!(*self.state.lock(), State::Starting) => DataCheck::Pending,
            Some(Ok(())) if self.has_other_replay() => DataCheck::Blocked(self.difference().text),
            Some(Ok(())) | None => DataCheck::Passed,
        }
    }

    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(match &*self.state.lock() {
            State::Starting => Err(self.problem(STARTING).of_kind(ProblemKind::CopyBehind)),
            State::Failed(cause) => Err(self
                .problem(&format!("does not run on this node: {cause}"))
                .of_kind(ProblemKind::NoFacts)),
            // Otherwise a rollout would stop at its first node.
            State::Unfounded => Ok(()),
            State::Running { .. } => return Box::pin(self.check_state()),
        }))
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let state = self.state.lock().clone();
        Box::pin(async move {
            vec![match state {
                State::Starting => self.problem(STARTING).of_kind(ProblemKind::NoFacts),
                State::Unfounded => self.problem("begins once most voters run a program that declares it"),
                State::Running { missing: Some(voter) } => self.problem(&format!(
                    "cannot move to the voter {voter}: start it with a program that declares it"
                )),
                State::Running { .. } if !self.replicas.has_leader(&self.service).await => self.problem(
                    "has no leader: unless a replica has stopped, start most voters on their volumes, with a program that declares it",
                ),
                // The readiness has the cause of a failure, and is among the node's problems.
                State::Failed(_) | State::Running { .. } => return Vec::new(),
            }]
        })
    }

    fn drain<'a>(&'a self, _: &'a Drain) -> BoxFuture<'a, bool> {
        // A running replica keeps the node for as long as its group needs it.
        Box::pin(ready(matches!(*self.state.lock(), State::Unfounded | State::Running { .. })))
    }
}

/// The voters and the witnesses once the current change is done. A voter counts also while its disk is replaced.
fn electors(membership: &Membership) -> [BTreeSet<NodeId>; 2] {
    let members = membership.goal().unwrap_or(membership.members());
    [Duty::Voter, Duty::Witness]
        .map(|duty| members.iter().filter(|(_, member)| member.duty == duty).map(|(node, _)| *node).collect())
}
