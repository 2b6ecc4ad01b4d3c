//! All links of a node by peer.
//!
//! A table, told by the demultiplexer what comes and goes; it reads no frames.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use synod_protocols::small_code::CollectMap;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, SessionId};
use synod_transport::{Address, CloseReason, Peer, PeerName, Refusal, Role, Transport, TransportError};
use synod_wire::address::{ProtocolId, node_id};
use tokio::sync::Notify;

use super::courier::{Inbox, Spoken};
use super::dead_incarnations::DeadIncarnations;
use super::dial_targets::DialTargets;
use super::member_incarnations::MemberIncarnations;
use super::node_searches::NodeSearches;
use super::quarantine::Quarantine;
use super::reachability::Reachability;
use super::session::Session;

/// The table.
#[derive(Default)]
pub struct Links {
    pub(super) state: RwLock<State>,
    transport: OnceLock<Arc<dyn Transport>>,
    /// Told when a link or a connection of it comes or goes.
    pub changed: Notify,
    /// Members of which nobody has told this node.
    pub(crate) searches: NodeSearches,
    /// The members of the cluster, on a node that is told of them.
    pub(crate) view: MemberIncarnations,
    /// Looked at for everything that arrives.
    any_quarantined: AtomicBool,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) sessions: BTreeMap<PeerName, Arc<Session>>,
    pub(super) nodes: BTreeMap<NodeId, PeerName>,
    pub(super) heard: VecMap<ProtocolId, ProtocolReceiver>,
    /// The latest incarnation of each peer that was ever linked, but for clients that left long ago.
    incarnations: BTreeMap<PeerName, u64>,
    /// Those that said goodbye, by their incarnation.
    departed: BTreeMap<PeerName, u64>,
    /// Those that were awaited for the reconnect window, in vain, by their incarnation.
    lapsed: BTreeMap<PeerName, u64>,
    /// The linked peers of whom a watcher was told that they are down, by their incarnation.
    quarantined: BTreeMap<PeerName, u64>,
    /// Those of whom a watcher was ever told so, whether they had been linked or not.
    dead: DeadIncarnations,
    /// The clients that have left, first those that left first.
    left: VecDeque<PeerName>,
    targets: DialTargets,
}

/// How many clients that have left are remembered. Members are few, and those of a cluster.
const LEFT_MAX: usize = 1 << 12;

impl State {
    /// A client has left. Of the one that left first nothing is remembered when there are too many: it is a stranger then.
    fn leave(&mut self, client: &PeerName) {
        self.left.push_back(client.clone());
        if self.left.len() > LEFT_MAX
            && let Some(forgotten) = self.left.pop_front()
        {
            for known in [&mut self.incarnations, &mut self.departed, &mut self.lapsed, &mut self.quarantined]
            {
                known.remove(&forgotten);
            }
        }
    }
}

/// How a protocol is spoken here, and who hears its frames.
pub(super) struct ProtocolReceiver {
    pub(super) protocol: Spoken,
    pub(super) inbox: Arc<dyn Inbox>,
}

impl Links {
    pub(crate) fn attach(&self, transport: Arc<dyn Transport>) {
        if self.transport.set(transport).is_err() {
            unreachable!("a node opens its transport once");
        }
    }

    pub(crate) fn transport(&self) -> Option<&Arc<dyn Transport>> {
        self.transport.get()
    }

    /// Keeps a link to this address from here on.
    pub(crate) fn connect(&self, address: Address) {
        match &address.name {
            Some(name) => {
                let mut state = self.state.write();
                state.nodes.insert(node_id(name), name.clone());
                state.targets.named.insert(name.clone(), address.endpoint.clone());
                state.targets.learned.remove(name);
            }
            None => {
                self.state.write().targets.seeds.insert(address.endpoint.clone());
            }
        }
        if let Some(transport) = self.transport.get() {
            transport.connect(address);
        }
    }

    /// Dials a peer at an address that another node reported. It replaces an earlier report while there is no link, but no configured address.
    pub fn learn(&self, name: &PeerName, endpoint: &str) {
        let state = self.state.read();
        let is_linked = state.sessions.get(name).is_some_and(|session| session.carrier().is_some());
        let stays =
            |present: &String| present == endpoint || is_linked || !state.targets.learned.contains(name);
        if endpoint.is_empty() || state.targets.named.get(name).is_some_and(stays) {
            return;
        }
        drop(state);
        self.forget(name);
        self.connect(Address { endpoint: endpoint.to_owned(), name: Some(name.clone()) });
        self.state.write().targets.learned.insert(name.clone());
    }

    /// The way to one incarnation of a peer, for an interface to which `quarantine` means this.
    pub(crate) fn way(&self, name: &PeerName, incarnation: u64, quarantine: Quarantine) -> Reachability {
        let state = self.state.read();
        let latest = state.incarnations.get(name).copied();
        if latest.is_some_and(|latest| incarnation < latest) {
            return Reachability::Stale;
        }
        if quarantine == Quarantine::Holds && state.quarantined.get(name) == Some(&incarnation) {
            return Reachability::Quarantined;
        }
        if let Some(session) = state.sessions.get(name)
            && session.peer().incarnation == incarnation
        {
            return Reachability::Up(session.clone());
        }
        if state.departed.get(name) == Some(&incarnation) {
            return Reachability::Departed;
        }
        let awaited = latest.is_some()
            || state.targets.foreign_seeds() > 0
            || state.targets.named.contains_key(name)
            || self.view.incarnation_of(name).is_some();
        if awaited { Reachability::Expected } else { Reachability::Nowhere }
    }

    /// The name of a member that is dialled, or was linked at some time.
    pub fn name_of(&self, node: NodeId) -> Option<PeerName> {
        self.state.read().nodes.get(&node).cloned()
    }

    /// The same, where it is reached, and whether a connection to it is up.
    pub fn location_of(&self, node: NodeId) -> Option<(PeerName, Option<String>, bool)> {
        let state = self.state.read();
        let name = state.nodes.get(&node)?.clone();
        let session = state.sessions.get(&name);
        let met = || Some(session?.link().remote_address()?.to_string());
        // The peer may have moved since it was dialled. A host name follows it, and a configured address may lead through NAT.
        let dialled = state.targets.named.get(&name);
        let fixed =
            dialled.filter(|it| it.parse::<SocketAddr>().is_err() || !state.targets.learned.contains(&name));
        let endpoint = fixed.cloned().or_else(met).or_else(|| dialled.cloned());
        Some((name, endpoint, session.is_some_and(|session| session.carrier().is_some())))
    }

    /// Whether this node keeps a link to a peer by an address of its own.
    pub fn is_dialled(&self, name: &PeerName) -> bool {
        self.state.read().targets.named.contains_key(name)
    }

    /// Whether this process has ever had a link to a member.
    pub fn has_met(&self, name: &PeerName) -> bool {
        self.state.read().incarnations.contains_key(name)
    }

    /// Dials a peer no longer by the address that it has here.
    pub fn forget(&self, name: &PeerName) {
        let endpoint = self.state.write().targets.named.remove(name);
        if let (Some(endpoint), Some(transport)) = (endpoint, self.transport.get()) {
            transport.forget(&Address { endpoint, name: Some(name.clone()) });
        }
    }

    /// How many peers are dialled.
    pub fn dialled(&self) -> usize {
        let state = self.state.read();
        state.targets.named.len() + state.targets.foreign_seeds()
    }

    /// Notes why there is no link. Gives whether this node dials the peer.
    pub(crate) fn note_obstacle(&self, refusal: &Refusal) -> bool {
        let is_dialled = self.state.write().targets.note(refusal);
        if is_dialled && refusal.expected.is_none() && refusal.error == TransportError::Myself {
            self.changed.notify_waiters();
        }
        is_dialled
    }

    /// An address that is dialled leads to a peer.
    pub(crate) fn is_reached(&self, endpoint: &str) {
        self.state.write().targets.own.remove(endpoint);
    }

    /// Why one of those whom this node dials cannot be reached, as far as known.
    pub fn obstacle(&self) -> Option<Refusal> {
        let state = self.state.read();
        let stands = |refusal: &&Refusal| match &refusal.expected {
            Some(name) => state.targets.named.contains_key(name) && !state.sessions.contains_key(name),
            None => state.targets.seeds.contains(&refusal.endpoint),
        };
        state.targets.obstacle.as_ref().filter(stands).cloned()
    }

    /// Whether this incarnation of a peer stayed away for too long and has not been back.
    pub(crate) fn has_lapsed(&self, name: &PeerName, incarnation: u64) -> bool {
        self.state.read().lapsed.get(name) == Some(&incarnation)
    }

    /// A watcher is told that this incarnation of a peer is down: actors do not talk with it again. Gives how many are kept so, and
    /// the link to it if there is one; `None` when it was so before, or there is no such peer.
    pub(crate) fn quarantine(
        &self,
        name: &PeerName,
        incarnation: u64,
    ) -> Option<(usize, Option<Arc<Session>>)> {
        let mut state = self.state.write();
        // What said goodbye does not come back. What another one has followed may: it stood still meanwhile.
        if state.departed.get(name) == Some(&incarnation) {
            return None;
        }
        state.dead.insert(name, incarnation);
        if state.incarnations.get(name) != Some(&incarnation) {
            return None;
        }
        if state.quarantined.insert(name.clone(), incarnation) == Some(incarnation) {
            return None;
        }
        self.any_quarantined.store(true, Ordering::Release);
        Some((state.quarantined.len(), state.sessions.get(name).cloned()))
    }

    /// Whether actors of this peer and of this node do not talk.
    pub(crate) fn is_quarantined(&self, peer: &Peer) -> bool {
        self.any_quarantined.load(Ordering::Acquire)
            && self.state.read().quarantined.get(&peer.name) == Some(&peer.incarnation)
    }

    /// The peers with which actors of this node do not talk, and their incarnations.
    pub(crate) fn quarantined(&self) -> Vec<(PeerName, u64)> {
        self.state.read().quarantined.iter().map(|(name, incarnation)| (name.clone(), *incarnation)).collect()
    }

    /// The links to members over which a connection is up, by name.
    pub fn members(&self) -> Vec<Arc<Session>> {
        let state = self.state.read();
        let up = |session: &&Arc<Session>| session.peer().role == Role::Member && session.carrier().is_some();
        state.sessions.values().filter(up).cloned().collect()
    }

    /// The link to a peer. Its connection may be away.
    pub(crate) fn of(&self, name: &PeerName) -> Option<Arc<Session>> {
        self.state.read().sessions.get(name).cloned()
    }

    /// The link to one member, if a connection is up.
    pub fn member(&self, name: &str) -> Option<Arc<Session>> {
        let session = self.of(&PeerName::new(name)?)?;
        (session.peer().role == Role::Member && session.carrier().is_some()).then_some(session)
    }

    /// The processes at the other ends of the links to members.
    pub fn member_peers(&self) -> Vec<Peer> {
        self.members().iter().map(|session| session.peer().clone()).collect()
    }

    /// The members that are dialled or linked, and whether a connection to each is up.
    pub fn peers(&self) -> BTreeMap<PeerName, bool> {
        let state = self.state.read();
        let members = state.sessions.values().filter(|session| session.peer().role == Role::Member);
        let linked = members.map(|link| (link.peer().name.clone(), link.carrier().is_some()));
        state.targets.named.keys().map(|name| (name.clone(), false)).chain(linked).collect_map()
    }

    /// All links, by name.
    pub(crate) fn all(&self) -> Vec<Arc<Session>> {
        self.state.read().sessions.values().cloned().collect()
    }

    /// A link came up.
    pub(crate) fn up(&self, session: &Arc<Session>) {
        {
            let mut state = self.state.write();
            let peer = session.peer().clone();
            state.incarnations.insert(peer.name.clone(), peer.incarnation);
            state.departed.remove(&peer.name);
            if state.quarantined.get(&peer.name) == Some(&peer.incarnation)
                || state.dead.hold(&peer.name, peer.incarnation)
            {
                state.quarantined.insert(peer.name.clone(), peer.incarnation);
                self.any_quarantined.store(true, Ordering::Release);
            } else {
                state.quarantined.remove(&peer.name);
            }
            state.lapsed.remove(&peer.name);
            // Also a member may have left as a client: it is not to be forgotten with them.
            state.left.retain(|left| *left != peer.name);
            if peer.role == Role::Member {
                state.nodes.insert(session.node(), peer.name.clone());
            }
            state.sessions.insert(peer.name, session.clone());
            // Whoever is not reached still says so again.
            state.targets.obstacle = None;
        }
        self.carried(session);
    }

    /// Another connection carries a link, or none does.
    pub(crate) fn carried(&self, session: &Session) {
        let number = session.link().connection();
        // Under the lock, so that a subscription comes before or after.
        let (before, inboxes) = {
            let state = self.state.write();
            (
                session.set_carrier(number),
                state.heard.values().map(|heard| heard.inbox.clone()).collect::<Vec<_>>(),
            )
        };
        if session.peer().role == Role::Member {
            for inbox in &inboxes {
                if let Some(before) = before {
                    inbox.unreachable(session.node(), before);
                }
                if let Some(number) = number {
                    inbox.reachable(session.node(), SessionId(number));
                }
            }
        }
        self.changed.notify_waiters();
    }

    /// A link has ended, in order or not; once is enough.
    pub(crate) fn down(&self, gone: &Session, reason: &CloseReason) {
        let name = &gone.peer().name;
        {
            let mut state = self.state.write();
            let present = state.sessions.get(name);
            if present.is_none_or(|present| present.link().session() != gone.link().session()) {
                return;
            }
            state.sessions.remove(name);
            match reason {
                CloseReason::Shutdown => {
                    state.departed.insert(name.clone(), gone.peer().incarnation);
                }
                // Not one that was closed in the middle of its life.
                CloseReason::Idle | CloseReason::Lost(_) if gone.carrier().is_none() => {
                    state.lapsed.insert(name.clone(), gone.peer().incarnation);
                }
                CloseReason::Idle
                | CloseReason::Lost(_)
                | CloseReason::GivenUp
                | CloseReason::Replaced
                | CloseReason::Restarted
                | CloseReason::Forgotten
                | CloseReason::Violation(_) => {}
            }
            if gone.peer().role == Role::Client {
                state.leave(name);
            }
        }
        self.carried(gone);
    }
}

#[cfg(test)]
mod tests {
    use synod_transport::Config;
    use synod_transport::memory::{Calm, MemoryTransport, Network, Process};

    use super::*;
    use crate::links::dead_incarnations::NAMES_MAX;
    use crate::links::link_holder::LinkHolder;

    fn name(text: &str) -> PeerName {
        PeerName::new(text).expect("a name")
    }

    fn start(network: &Network, peer: Peer) -> (Arc<MemoryTransport>, Arc<LinkHolder>) {
        let config = Config::lan(([127, 0, 0, 1], 0).into());
        let process = Process { peer, cluster: "test".into(), seed: 1, config };
        let heard = Arc::new(LinkHolder::default());
        let spawn = |task| drop(tokio::task::spawn_local(task));
        (MemoryTransport::start(network, process, heard.clone(), spawn).expect("it starts"), heard)
    }

    /// A link to the first incarnation of a peer, as another node has it.
    async fn link_to(peer: &str, role: Role) -> Arc<Session> {
        open_link_to(peer, role).await.0
    }

    /// The same with both ends, which keep it open.
    async fn open_link_to(peer: &str, role: Role) -> (Arc<Session>, [Arc<MemoryTransport>; 2]) {
        let network = Network::new(Calm(std::time::Duration::from_millis(1)));
        let (here, heard) = start(&network, Peer { name: name("a"), role: Role::Member, incarnation: 1 });
        let (there, _) = start(&network, Peer { name: name(peer), role, incarnation: 1 });
        there.connect(Address { endpoint: here.local_address().to_string(), name: None });
        while heard.links().is_empty() {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        (Arc::new(Session::new(heard.links().remove(0))), [here, there])
    }

    async fn run(test: impl Future<Output = ()>) {
        tokio::task::LocalSet::new().run_until(test).await;
    }

    #[test]
    fn a_reported_address_replaces_a_reported_one_but_no_configured_one() {
        let links = Links::default();
        links.connect(Address { endpoint: "b:1".into(), name: Some(name("b")) });
        for (peer, reported, dialled) in
            [("b", "b:2", "b:1"), ("c", "c:1", "c:1"), ("c", "c:2", "c:2"), ("c", "", "c:2")]
        {
            links.learn(&name(peer), reported);
            assert_eq!(links.state.read().targets.named[&name(peer)], dialled, "after {reported:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_moved_is_located_by_its_link_unless_it_has_a_host_name_or_a_configured_address() {
        run(async {
            let (session, _ends) = open_link_to("b", Role::Member).await;
            let met = session.link().remote_address().expect("the link is up").to_string();
            for (dialled, is_configured, expected) in [
                ("192.0.2.1:1", false, met.as_str()),
                ("192.0.2.1:1", true, "192.0.2.1:1"),
                ("b:1", false, "b:1"),
            ] {
                let links = Links::default();
                if is_configured {
                    links.connect(Address { endpoint: dialled.into(), name: Some(name("b")) });
                }
                links.learn(&name("b"), dialled);
                links.up(&session);
                assert_eq!(links.location_of(session.node()).and_then(|it| it.1).as_deref(), Some(expected));
            }
        })
        .await;
    }

    #[test]
    fn clients_that_left_long_ago_are_forgotten() {
        let mut state = State::default();
        let names: Vec<_> = (0..=LEFT_MAX).map(|number| name(&format!("c{number}"))).collect();
        for name in &names {
            state.incarnations.insert(name.clone(), 1);
            state.departed.insert(name.clone(), 1);
            state.leave(name);
        }
        assert_eq!((state.incarnations.len(), state.departed.len()), (LEFT_MAX, LEFT_MAX));
        assert!(!state.incarnations.contains_key(&names[0]), "the first goes first");
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_was_a_client_is_not_forgotten_with_the_clients() {
        run(async {
            let links = Links::default();
            let (client, member) = (link_to("b", Role::Client).await, link_to("b", Role::Member).await);
            links.up(&client);
            links.down(&client, &CloseReason::GivenUp);
            links.up(&member);
            assert!(links.quarantine(&name("b"), 1).is_some());
            for number in 0..=LEFT_MAX {
                links.state.write().leave(&name(&format!("c{number}")));
            }
            assert!(matches!(links.way(&name("b"), 1, Quarantine::Holds), Reachability::Quarantined));
            links.down(&member, &CloseReason::Shutdown);
            assert!(matches!(links.way(&name("b"), 1, Quarantine::Spares), Reachability::Departed));
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_is_in_quarantine_stays_there_however_many_others_are_down() {
        run(async {
            let (links, before) = (Links::default(), link_to("b", Role::Member).await);
            links.up(&before);
            assert!(links.quarantine(&name("b"), 1).is_some());
            for number in 0..=NAMES_MAX {
                links.quarantine(&name(&format!("c{number}")), 1);
            }
            links.down(&before, &CloseReason::GivenUp);
            links.up(&link_to("b", Role::Member).await);
            assert!(matches!(links.way(&name("b"), 1, Quarantine::Holds), Reachability::Quarantined));
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_peer_that_stayed_away_was_awaited_in_vain() {
        run(async {
            for (reason, in_vain) in [(CloseReason::Idle, true), (CloseReason::GivenUp, false)] {
                let (links, session) = (Links::default(), link_to("b", Role::Member).await);
                links.up(&session);
                session.set_carrier(None);
                links.down(&session, &reason);
                assert_eq!(links.has_lapsed(&session.peer().name, 1), in_vain, "{reason:?}");
            }
        })
        .await;
    }
}
