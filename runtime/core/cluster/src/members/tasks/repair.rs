//! The task of self-repair on each node. It keeps only timers in memory, so a restart can delay a repair but never hasten one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::NodeId;
use synod_protocols::raft::Role;
use synod_protocols::repair::{Downtime, RepairMember, RepairRoster, RepairStanding};
use synod_protocols::vec_map::VecMap;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::{Instant, timeout};

use crate::kv::{Consistency, KvError, receives_entries};
use crate::members::local_view::LocalView;
use crate::members::repair::row::RepairRow;
use crate::members::repair::state::{PROBLEMS_MAX, RepairFindings, RepairProgress};
use crate::members::view::{ClusterMember, MemberState, View};
use crate::node::Node;
use crate::replicated::{Replicas, Vacancies, VoteDemand, is_map};

/// The pause between two rounds, for each hundred members.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often a node without the first map's data reads the row while nothing is due.
const IDLE_READ_INTERVAL: Duration = Duration::from_secs(60);
/// The same for a node that leads a named group, or a service of the program.
const LEADER_READ_INTERVAL: Duration = Duration::from_secs(5);
/// How long the vote of a member that leaves waits for a spare to start the group.
const SPARE_TIMEOUT: Duration = Duration::from_secs(5);
const LEAVING: [MemberState; 2] = [MemberState::Leaving, MemberState::Removed];
/// How long shards wait for the first map's vote to move.
const VOTE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of groups that one leader repairs at a time.
const CHANGES_MAX: usize = 4;

struct RepairController {
    local: Arc<LocalView>,
    replicas: Arc<Replicas>,
    downtimes: VecMap<NodeId, Downtime>,
    row: RepairRow,
    /// When the row was read. `None` after a failure.
    read: Option<Instant>,
    /// The lost members, and when that set last changed.
    lost: (BTreeSet<NodeId>, Instant),
    /// The same for the members that are drained or removed.
    leaving: (BTreeSet<NodeId>, Instant),
    /// The running members that are fenced or cannot store. They count as down.
    unfit: BTreeSet<NodeId>,
}

/// Runs until the node ends.
pub(crate) async fn repair(local: Arc<LocalView>) {
    let Some(replicas) = Node::around(&local.system).map(|node| node.replicas()) else { return };
    let mut views = local.views();
    let mut controller = RepairController {
        local: local.clone(),
        replicas,
        downtimes: VecMap::new(),
        row: RepairRow::default(),
        read: None,
        lost: (BTreeSet::new(), Instant::now()),
        leaving: (BTreeSet::new(), Instant::now()),
        unfit: BTreeSet::new(),
    };
    loop {
        let before = local.view();
        let pause = POLL_INTERVAL * (1 + before.members.len() as u32 / 100);
        let begun = Instant::now();
        let _ =
            timeout(pause, views.wait_for(|view| members_in(view, &LEAVING) != controller.leaving.0)).await;
        // No member can rejoin while the first map does not answer, so that time does not count.
        if controller.read.is_some() {
            controller.count(&before, pause.min(begun.elapsed()));
        }
        if let Err(error) = controller.step().await {
            tracing::debug!(node = %local.system.name(), %error, "self-repair waits for the first map");
            controller.read = None;
            local.repair.report_findings(None);
            local.repair.report_votes(RepairProgress::default());
        }
    }
}

impl RepairController {
    fn count(&mut self, view: &View, time: Duration) {
        let counted = |(name, member): (&PeerName, &ClusterMember)| {
            let node = node_id(name);
            let mut downtime = self.downtime(node);
            match member.state {
                MemberState::Down => downtime.add_down(time),
                MemberState::Up | MemberState::Joining if self.unfit.contains(&node) => {
                    downtime.add_down(time)
                }
                MemberState::Up | MemberState::Leaving => downtime.add_up(time),
                MemberState::Joining => downtime.add_down(Duration::ZERO),
                MemberState::Removed => return None,
            }
            Some((node, downtime))
        };
        self.downtimes = view.members.iter().filter_map(counted).collect();
    }

    async fn step(&mut self) -> Result<(), KvError> {
        // Before the row is read, which then names the successors of the members that leave.
        let (view, led) = (self.local.view(), self.replicas.led_for_repair());
        let leaving = members_in(&view, &LEAVING);
        if leaving != self.leaving.0 {
            self.leaving = (leaving, Instant::now());
        }
        self.unfit = self.local.fencing.unfit();
        let status = self.local.map.status().await.ok();
        let is_voter = status.as_ref().is_some_and(|it| it.voters.contains(&it.id));
        let has_data = status.as_ref().is_some_and(receives_entries);
        let is_due = self.downtimes.keys().any(|node| self.time_left(*node).is_zero());
        let interval = match (led.is_empty(), self.leaving.0.is_empty()) {
            (true, _) => IDLE_READ_INTERVAL,
            (false, true) => LEADER_READ_INTERVAL,
            (false, false) => Duration::ZERO,
        };
        let is_old = self.read.is_none_or(|at| at.elapsed() >= interval);
        if has_data {
            self.read_row(Consistency::Stale).await?;
        }
        let has_vacancies = led.iter().any(|service| self.row.vacancies(service).is_some());
        if self.row.has_work()
            || has_vacancies
            || !has_data && (is_voter || is_due || is_old || self.row.is_suspended)
        {
            self.read_row(Consistency::Linearizable).await?;
        }
        if status.is_some_and(|it| it.role == Role::Leader) && view.number > 0 {
            self.mark(&view).await?;
        }
        let now_ms = self.local.wall_ms();
        self.row.replacements.retain(|it| it.holds(&view, now_ms));
        let is_asked = has_vacancies || !self.leaving.0.is_empty() || !self.row.replacements.is_empty();
        let is_repairing = self.row.has_work() && !self.row.is_suspended;
        let demand = (is_repairing || is_asked && !led.is_empty()).then(|| self.demand(&view));
        let lost = demand.as_ref().map(|it| it.roster.with(RepairStanding::Lost)).unwrap_or_default();
        if lost != self.lost.0 {
            self.lost = (lost, Instant::now());
        }
        self.local.repair.report_findings(Some(self.findings(&view)));
        let progress = match demand {
            Some(demand) => self.move_votes(led, demand, &view).await?,
            None => RepairProgress::default(),
        };
        let pending = progress.pending;
        if self.local.repair.report_votes(progress) != pending && is_repairing {
            tracing::info!(node = %self.local.system.name(), pending, "self-repair: votes left to move");
        }
        Ok(())
    }

    async fn read_row(&mut self, consistency: Consistency) -> Result<(), KvError> {
        self.row = RepairRow::read(&self.local.map, consistency).await?.0;
        self.read = Some(Instant::now());
        Ok(())
    }

    /// Writes which members are overdue.
    async fn mark(&mut self, view: &View) -> Result<(), KvError> {
        let overdue = |row: &RepairRow| -> BTreeSet<NodeId> {
            let members = view.members.iter().map(|(name, member)| (node_id(name), member.state));
            let is_overdue = |(node, state): &(NodeId, MemberState)| match state {
                MemberState::Removed => false,
                _ if row.overdue.contains(node) => !self.downtime(*node).is_stable(),
                MemberState::Leaving => false,
                MemberState::Joining | MemberState::Up if !self.unfit.contains(node) => false,
                MemberState::Joining | MemberState::Up | MemberState::Down => {
                    !row.is_suspended && self.time_left(*node).is_zero()
                }
            };
            members.filter(is_overdue).map(|(node, _)| node).collect()
        };
        if overdue(&self.row) != self.row.overdue {
            let row = RepairRow::amend(&self.local.map, &|row| row.overdue = overdue(row)).await?;
            let members = names(view, &(&row.overdue - &self.row.overdue));
            if !members.is_empty() {
                tracing::warn!(node = %self.local.system.name(), members, "self-repair begins for members that are down or unfit for too long");
            }
            self.row = row;
        }
        Ok(())
    }

    fn demand(&self, view: &View) -> VoteDemand {
        // The machine of a witness is not meant to hold data.
        let (roster, witnesses) =
            (self.roster(view), self.local.founders().witnesses.iter().map(node_id).collect());
        VoteDemand {
            spares: &roster.with(RepairStanding::Up) - &witnesses,
            roster,
            leaving: self.leaving.0.clone(),
            removed: members_in(view, &[MemberState::Removed]),
            successors: self.row.replacements.iter().map(|it| (it.old, it.new)).collect(),
            awaits_spares: self.leaving.1.elapsed() < SPARE_TIMEOUT,
        }
    }

    fn roster(&self, view: &View) -> RepairRoster {
        let member = |(name, member): (&PeerName, &ClusterMember)| {
            let is_overdue = self.row.overdue.contains(&node_id(name)) && !self.row.is_suspended;
            let is_unfit = self.unfit.contains(&node_id(name)) && !LEAVING.contains(&member.state);
            let standing = match (if is_unfit { MemberState::Down } else { member.state }, is_overdue) {
                (MemberState::Up, false) => RepairStanding::Up,
                (MemberState::Up, true) => RepairStanding::Returned,
                (MemberState::Down, true) => RepairStanding::Lost,
                (MemberState::Down, false)
                | (MemberState::Joining | MemberState::Leaving | MemberState::Removed, _) => {
                    RepairStanding::Absent
                }
            };
            (node_id(name), RepairMember::new(standing, &member.zone, &member.roles))
        };
        view.members.iter().map(member).collect()
    }

    fn findings(&self, view: &View) -> RepairFindings {
        let (own, mut lost_hosts) = (node_id(self.local.system.name()), self.lost.0.clone());
        if self.lost.1.elapsed() < VOTE_TIMEOUT {
            // Every move of a shard needs the first map, so that gets the network first.
            lost_hosts = &lost_hosts - &self.local.core().founders().voters.iter().map(node_id).collect();
        }
        let left = |node| (!self.row.overdue.contains(&node)).then(|| self.time_left(node));
        let down = view.members.iter().filter(|(_, member)| member.state == MemberState::Down);
        RepairFindings {
            is_suspended: self.row.is_suspended,
            down: down.map(|(name, _)| (name.to_string(), left(node_id(name)))).collect(),
            lost_hosts,
            has_just_returned: self.row.overdue.contains(&own) && !self.downtime(own).is_stable(),
        }
    }

    /// Takes one step in the groups that this node leads.
    async fn move_votes(
        &self,
        led: Vec<String>,
        mut demand: VoteDemand,
        view: &View,
    ) -> Result<RepairProgress, KvError> {
        let (local, mut progress, mut changes) = (&self.local, RepairProgress::default(), 0);
        for service in led {
            let stand_ins =
                if self.row.is_suspended { BTreeSet::new() } else { self.row.stand_ins(&service) };
            let (vacancies, has_room) = (self.row.vacancies(&service), changes < CHANGES_MAX);
            if !has_room {
                demand.spares.clear();
            }
            let Some(step) = self.replicas.plan_votes(&service, &demand, &stand_ins, vacancies).await else {
                continue;
            };
            progress.pending += step.lost.len();
            if !has_room {
                continue;
            }
            if progress.shortages.len() < PROBLEMS_MAX {
                progress.shortages.extend(shortage(&service, &names(view, &step.unreplaced), step.vacancies));
            }
            if step.stand_ins != stand_ins && !self.row.is_suspended {
                RepairRow::amend(&local.map, &|row| row.set_stand_ins(&service, &step.stand_ins)).await?;
            }
            // Before a vote is dropped, so that no crash loses the wanted number.
            if step.vacancies != vacancies {
                RepairRow::amend(&local.map, &|row| row.set_vacancies(&service, step.vacancies)).await?;
            }
            let mut is_changing = step.is_changing && step.unreplaced.is_empty();
            if let Some(change) = step.change {
                let voters = names(view, &change.voters);
                tracing::info!(node = %local.system.name(), service, voters, "self-repair changes the voters");
                is_changing = !self.replicas.begin_change(&service, change).await;
            }
            changes += usize::from(is_changing);
        }
        Ok(progress)
    }

    fn downtime(&self, node: NodeId) -> Downtime {
        self.downtimes.get(&node).copied().unwrap_or_default()
    }

    fn time_left(&self, node: NodeId) -> Duration {
        self.local.repair.delay.lock().saturating_sub(self.downtime(node).total())
    }
}

fn shortage(service: &str, nodes: &str, vacancies: Option<Vacancies>) -> Option<String> {
    let (group, remedy) = match service.split('/').nth(1) {
        _ if !is_map(service) => (format!("the service {service}"), "let the program call `change_members`"),
        Some(name) => (format!("the group {name}"), "add a node"),
        None => ("the first map".to_owned(), "add a node"),
    };
    if !nodes.is_empty() {
        return Some(format!(
            "no spare member can take the vote of {nodes} in {group}: start or mend {nodes}, or add a node in the same zone"
        ));
    }
    let Vacancies { wanted, left, .. } = vacancies.filter(|it| it.is_problem)?;
    Some(format!("{group} has {left} of {wanted} votes: {remedy}, or accept that with `synod repair shrink`"))
}

fn members_in(view: &View, states: &[MemberState]) -> BTreeSet<NodeId> {
    view.members.iter().filter(|(_, it)| states.contains(&it.state)).map(|(name, _)| node_id(name)).collect()
}

fn names(view: &View, nodes: &BTreeSet<NodeId>) -> String {
    let names = view.members.keys().filter(|name| nodes.contains(&node_id(name)));
    names.map(PeerName::as_str).collect::<Vec<_>>().join(", ")
}
