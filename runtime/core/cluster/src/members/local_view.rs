//! One node's picture of the cluster: the current view, the members of the first map, and the reports of unreachable members.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_protocols::membership::Accusations;
use synod_protocols::raft::{Duty, Status};
use synod_protocols::repair::Delays;
use synod_protocols::small_code::CollectMap;
use synod_protocols::{NodeId, Timestamp};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::kv::{Kv, receives_changes};
use crate::members::failure_detector::FailureDetector;
use crate::members::fencing::state::Fencing;
use crate::members::messages::{MapMembers, MembersReply, ViewChanges};
use crate::members::repair::state::SelfRepair;
use crate::members::view::{MemberState, View};
use crate::members::view_history::ViewHistory;
use crate::node::Founders;

/// After this time without a report from a node, its last one no longer counts.
pub(crate) const REPORT_LIFETIME: Duration = Duration::from_secs(15);

/// How often a node looks whether a fence on it has come into force or lapsed.
const FENCE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The knowledge of one node, shared by its tasks.
pub struct LocalView {
    pub(crate) system: ActorSystem,
    pub(crate) map: Kv,
    pub repair: Arc<SelfRepair>,
    pub fencing: Fencing,
    /// The last measurements of this node, one a second.
    pub(super) recent_delays: Mutex<VecDeque<Delays>>,
    pub detector: FailureDetector,
    /// That of this process before it was ever taken for dead.
    pub(super) first_incarnation: u64,
    founders: Founders,
    view: Mutex<ViewHistory>,
    /// One channel for each subscriber. A shared one wakes its receivers in random order, and a simulation would not repeat.
    subscribers: Mutex<Vec<watch::Sender<Arc<View>>>>,
    ended: watch::Sender<bool>,
    left: watch::Sender<bool>,
    state: Mutex<State>,
    /// Told when a node reports something new.
    pub(crate) reported: Notify,
}

#[derive(Default)]
struct State {
    core: MapMembers,
    leader: Option<String>,
    /// What each node reported last, and when.
    reports: BTreeMap<PeerName, (Timestamp, BTreeSet<PeerName>)>,
    accusations: Accusations,
}

impl LocalView {
    /// Who founded the cluster's first map.
    pub(crate) fn founders(&self) -> &Founders {
        &self.founders
    }

    pub(crate) fn new(system: ActorSystem, map: Kv, founders: Founders) -> Self {
        let state = State { core: MapMembers::of(&founders), ..State::default() };
        Self {
            repair: Arc::new(SelfRepair::new(&system)),
            fencing: Fencing::new(system.clone()),
            recent_delays: Mutex::default(),
            detector: FailureDetector::new(),
            first_incarnation: system.incarnation(),
            system,
            map,
            founders,
            view: Mutex::default(),
            subscribers: Mutex::default(),
            ended: watch::Sender::new(false),
            left: watch::Sender::new(false),
            state: Mutex::new(state),
            reported: Notify::new(),
        }
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.view.lock().latest().clone()
    }

    pub(crate) fn views(&self) -> watch::Receiver<Arc<View>> {
        let mut subscribers = self.subscribers.lock();
        let (sender, receiver) = watch::channel(self.view());
        subscribers.retain(|subscriber| !subscriber.is_closed());
        subscribers.push(sender);
        receiver
    }

    /// Takes a view if it is later than the present one. Says whether it is.
    pub(crate) fn learn(&self, view: View) -> bool {
        let subscribers = self.subscribers.lock();
        let view = {
            let mut present = self.view.lock();
            if view.number <= present.latest().number {
                return false;
            }
            // First, so that who acts on the view finds those ended who are no members any more.
            let processes = view.present().map(|(name, member)| (name.clone(), member.incarnation));
            self.system.set_members(processes.collect_map());
            let members = view.members.iter().filter(|(_, member)| member.state != MemberState::Removed);
            let members = members.map(|(name, _)| name.clone()).collect();
            self.system.core.greetings.with(|admission| admission.members = members);
            present.push(view);
            present.latest().clone()
        };
        for subscriber in subscribers.iter() {
            subscriber.send_replace(view.clone());
        }
        true
    }

    /// The node has ended.
    pub(crate) fn end(&self) {
        self.ended.send_replace(true);
        self.detector.end();
    }

    /// The node is no member any more.
    pub(crate) fn leave(&self) {
        self.left.send_replace(true);
    }

    /// Completes when the node is no member any more.
    pub(crate) async fn left(&self) {
        // The sender is in `self`.
        let _ = self.left.subscribe().wait_for(|left| *left).await;
    }

    /// The time for people, in milliseconds after the Unix epoch.
    pub(crate) fn wall_ms(&self) -> u64 {
        u64::try_from(self.system.env().clock.wall().as_millis()).unwrap_or(u64::MAX)
    }

    /// Does some work until the node ends.
    pub(crate) async fn until_end(&self, work: impl Future<Output = ()>) {
        let mut ended = self.ended.subscribe();
        tokio::select! {
            biased;
            _ = ended.wait_for(|ended| *ended) => {}
            () = work => {}
        }
    }

    /// Who holds the first map, as far as this node knows.
    pub(crate) fn core(&self) -> MapMembers {
        self.state.lock().core.clone()
    }

    /// Whether the source of [`LocalView::core`] also named a leader.
    pub(crate) fn knows_leader(&self) -> bool {
        self.state.lock().leader.is_some()
    }

    /// The other voters of the first map to which a link is up.
    pub(crate) fn linked_voters(&self) -> Vec<PeerName> {
        let linked = self.core().voters.into_iter().filter_map(|voter| self.system.core.links.member(&voter));
        linked.map(|session| session.peer().name.clone()).collect()
    }

    /// Whether `name` is this node, or a link to it is up.
    pub fn is_linked(&self, name: &PeerName) -> bool {
        name == self.system.name() || self.system.core.links.member(name.as_str()).is_some()
    }

    /// The running members to which this node's link is broken, or was lately.
    pub(crate) fn broken_links(&self) -> Vec<PeerName> {
        let view = self.view();
        let runs = |name: &&PeerName| view.members.get(*name).is_some_and(|it| it.state.is_present());
        self.fencing.links.lock().broken().filter(runs).cloned().collect()
    }

    pub(crate) fn fenced(&self) -> Vec<PeerName> {
        let (view, fenced) = (self.view(), self.fencing.row().fenced);
        view.members
            .keys()
            .filter(|name| fenced.contains(&node_id(name)))
            .take(fenced.len())
            .cloned()
            .collect()
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.fencing.row().fenced.contains(&node_id(self.system.name()))
    }

    pub(crate) async fn until_fenced(&self) {
        while !self.is_fenced() {
            let _unchanged = timeout(FENCE_POLL_INTERVAL, self.fencing.changed.notified()).await;
        }
    }

    pub(crate) async fn until_unfenced(&self) {
        while self.is_fenced() {
            let _unchanged = timeout(FENCE_POLL_INTERVAL, self.fencing.changed.notified()).await;
        }
    }

    /// Another node told who holds the first map.
    pub(crate) fn set_core(&self, core: MapMembers, leader: Option<String>) {
        let is_only_voter = core.is_only(self.system.name());
        let ids = |names: &[String]| -> BTreeSet<NodeId> {
            names.iter().filter_map(|name| PeerName::new(name)).map(|name| node_id(&name)).collect()
        };
        let voters = ids(&core.voters);
        let all = Some(&voters | &ids(&core.witnesses));
        self.system.core.greetings.with(|it| (it.is_only_voter, it.core) = (is_only_voter, all));
        let mut state = self.state.lock();
        let is_news = state.core != core;
        (state.core, state.leader) = (core, leader);
        drop(state);
        if is_news && !voters.is_empty() {
            self.map.meet(&voters);
        }
    }

    /// Whether this node's replica of the first map receives changes. Notes who holds and leads the map if it does.
    pub(crate) async fn receives_changes(&self) -> bool {
        let status = self.map.status().await.ok().filter(receives_changes);
        match &status {
            Some(status) => self.read_core(status),
            None => self.state.lock().leader = None,
        }
        self.system.core.greetings.with(|admission| admission.has_leader = status.is_some());
        status.is_some()
    }

    /// This node's replica of the first map tells who holds it.
    fn read_core(&self, status: &Status) {
        let view = self.view();
        let name_of = |node: NodeId| {
            let local = view.members.keys().chain([self.system.name()]).find(|name| node_id(name) == node);
            local.cloned().or_else(|| self.system.core.links.name_of(node))
        };
        let with = |duties: &[Duty]| {
            let members = status.membership.members().iter();
            let members = members.filter(|(_, member)| duties.contains(&member.duty));
            members.filter_map(|(&node, _)| Some(name_of(node)?.to_string())).collect()
        };
        let witnesses = with(&[Duty::Witness, Duty::JoiningWitness]);
        let leader = status.leader.and_then(name_of).map(|name| name.to_string());
        self.set_core(MapMembers { voters: with(&[Duty::Voter]), witnesses }, leader);
    }

    /// A node tells which members it cannot reach.
    pub(crate) fn report(&self, observer: &PeerName, unreachable: &BTreeSet<PeerName>) {
        let now = self.system.core.now();
        let is_news = self.state.lock().report(now, observer, unreachable);
        if is_news {
            self.reported.notify_one();
        }
    }

    /// Which members cannot reach which, as reported lately.
    pub(crate) fn unreachable(&self) -> BTreeMap<PeerName, BTreeSet<PeerName>> {
        let mut state = self.state.lock();
        state.forget_old_reports(self.system.core.now());
        let reports = state.reports.iter().filter(|(_, (_, unreachable))| !unreachable.is_empty());
        reports.map(|(observer, (_, unreachable))| (observer.clone(), unreachable.clone())).collect_map()
    }

    /// Reports that have stood for some time, as the decision about who leaves needs them.
    pub(crate) fn accusations(&self, for_long: Duration) -> Accusations {
        let (now, mut standing) = (self.system.core.now(), Accusations::default());
        let mut state = self.state.lock();
        state.forget_old_reports(now);
        for (subject, observers) in state.accusations.iter() {
            for (&observer, &since) in observers.iter().filter(|(_, since)| now.since(**since) >= for_long) {
                standing.accuse(since, observer, subject);
            }
        }
        standing
    }

    /// What this node tells one that has the view `after`.
    pub(crate) fn changes(&self, after: u64) -> ViewChanges {
        let (changes, fences) = (self.view.lock().changes(after), self.fencing.known());
        let state = self.state.lock();
        ViewChanges { core: state.core.clone(), leader: state.leader.clone(), fences, ..changes }
    }

    /// What this node tells one that asks for all members.
    pub(crate) fn reply(&self, asker: &str) -> MembersReply {
        let view = self.view();
        let (core, leader) = {
            let state = self.state.lock();
            (state.core.clone(), state.leader.clone())
        };
        let texts = |names: BTreeSet<PeerName>| names.iter().map(ToString::to_string).collect();
        let unreachable = self.unreachable().into_iter();
        let seen_at =
            PeerName::new(asker).and_then(|asker| self.system.core.links.location_of(node_id(&asker))?.1);
        MembersReply {
            number: view.number,
            members: view
                .members
                .iter()
                .map(|(name, member)| (name.to_string(), member.clone()))
                .collect_map(),
            founders: MapMembers::of(&self.founders),
            core,
            leader,
            seen_at,
            unreachable: unreachable.map(|(name, others)| (name.to_string(), texts(others))).collect_map(),
        }
    }
}

impl State {
    /// Gives whether the report differs from the observer's last one.
    fn report(&mut self, now: Timestamp, observer: &PeerName, unreachable: &BTreeSet<PeerName>) -> bool {
        if !unreachable.is_empty() {
            // Otherwise an accusation would keep the age of an expired one.
            self.forget_old_reports(now);
        }
        let before = self.reports.insert(observer.clone(), (now, unreachable.clone()));
        let before = before.map(|(_, before)| before).unwrap_or_default();
        for subject in before.difference(unreachable) {
            self.accusations.acquit(node_id(observer), node_id(subject));
        }
        for subject in unreachable {
            self.accusations.accuse(now, node_id(observer), node_id(subject));
        }
        before != *unreachable
    }

    fn forget_old_reports(&mut self, now: Timestamp) {
        let old = self.reports.extract_if(.., |_, (heard, _)| now.since(*heard) > REPORT_LIFETIME);
        for (observer, (_, unreachable)) in old {
            for subject in unreachable {
                self.accusations.acquit(node_id(&observer), node_id(&subject));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_accusation_begins_anew_after_its_report_has_expired() {
        let [observer, subject] = ["a", "b"].map(|name| PeerName::new(name).unwrap());
        let (mut state, unreachable) = (State::default(), BTreeSet::from([subject]));
        let mut accused_since = |now| {
            state.report(now, &observer, &unreachable);
            state.accusations.iter().next().unwrap().1[&node_id(&observer)]
        };
        let (first, late) = (Timestamp::ZERO, Timestamp::ZERO.after(3 * REPORT_LIFETIME));
        assert_eq!([first, first.after(REPORT_LIFETIME), late].map(&mut accused_since), [first, first, late]);
    }
}
