//! A node's state of each channel in use: one subscription to its topic, its members, and its presence.
//!
//! The node's entries of presence are its value for the topic, so they go with its connections.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix_web::web::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod::internal::actors::actor::{CallerShare, ShareCharge, ShareCounter};
use synod::internal::cluster::topics::{PeerValues, SubscriberGuard};
use synod::node::{Node, Service};
use synod::services::topics::Topic;
use synod::telemetry::Gauge;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::sockets::channel_error::{ChannelError, NODE_CHANNELS_MAX};
use crate::sockets::channel_members::ChannelMembers;
use crate::sockets::presence::{LocalPresence, PresenceEntry, PresenceList};
use crate::sockets::queue::SendQueue;
use crate::sockets::statistics::SocketStatistics;

/// Minimum time between two updates of a channel's presence, so that many joins share their frames.
const PRESENCE_INTERVAL: Duration = Duration::from_millis(200);

/// One use of a channel, by a socket or a reader of the presence. Dropping it leaves the channel and its presence.
pub(crate) struct HubHandle {
    /// No other handle of the node has it.
    pub(crate) id: u64,
    hub: Arc<ChannelHub>,
    hubs: Arc<ChannelHubs>,
}

/// The hubs of a node. Two threads may add one each, and both use the first.
#[derive(Default)]
struct ChannelHubs(Mutex<State>);

#[derive(Default)]
struct State {
    open: BTreeMap<String, (Arc<ChannelHub>, HubClients)>,
    last_id: u64,
    shares: ShareCounter,
}

/// The handles of one hub. The hub counts towards the share of the client with the oldest handle.
struct HubClients {
    /// By the id of the handle.
    handles: BTreeMap<u64, Option<CallerShare>>,
    /// With the id of the handle whose client is charged.
    charge: Option<(u64, ShareCharge)>,
}

struct ChannelHub {
    name: String,
    topic: Topic<Bytes>,
    subscription: SubscriberGuard,
    members: Arc<ChannelMembers>,
    presence: Mutex<LocalPresence>,
    /// Counts the entries of all channels of the node.
    presence_entries: Gauge,
    /// Ends the task of the presence.
    _running: oneshot::Sender<()>,
}

impl HubHandle {
    /// The first handle of a channel subscribes the node to its topic.
    pub(crate) fn open(
        node: &Node,
        name: &str,
        topic: &Topic<Bytes>,
        client: Option<CallerShare>,
    ) -> Result<Self, ChannelError> {
        let hubs = ChannelHubs::of(node);
        let mut state = hubs.0.lock();
        state.last_id += 1;
        let id = state.last_id;
        let State { open, shares, .. } = &mut *state;
        if !open.contains_key(name) {
            if open.len() >= NODE_CHANNELS_MAX {
                return Err(ChannelError::NodeFull);
            }
            let enter = |client| shares.enter(client, NODE_CHANNELS_MAX).ok_or(ChannelError::OverShare);
            let charge = client.map(enter).transpose()?.map(|charge| (id, charge));
            let clients = HubClients { handles: BTreeMap::new(), charge };
            open.insert(name.to_owned(), (ChannelHub::start(node, id as usize, name, topic), clients));
        }
        let (hub, clients) = open.get_mut(name).expect("the hub is open");
        clients.add(id, client, shares);
        let hub = hub.clone();
        drop(state);
        Ok(Self { id, hub, hubs })
    }

    pub(crate) fn channel(&self) -> &str {
        &self.hub.name
    }

    /// Completes when the other nodes publish to this one, and have sent their presence.
    pub(crate) fn ready(&self) -> BoxFuture<'static, ()> {
        self.hub.subscription.ready()
    }

    pub(crate) fn join(&self, queue: &SendQueue) {
        self.hub.members.add(self.id, queue);
        self.hub.update_presence_soon();
    }

    pub(crate) fn appear(
        &self,
        entry: PresenceEntry,
        client: Option<CallerShare>,
    ) -> Result<(), ChannelError> {
        let peers = self.hub.topic.peer_values().all();
        if self.hub.presence.lock().set(self.id, entry, client, &peers)? {
            self.hub.presence_entries.inc();
        }
        self.hub.update_presence_soon();
        Ok(())
    }

    pub(crate) fn presence(&self) -> PresenceList {
        self.hub.merged_presence()
    }
}

impl Drop for HubHandle {
    fn drop(&mut self) {
        let hub = &self.hub;
        hub.members.remove(self.id);
        if hub.presence.lock().remove(self.id) {
            hub.update_presence_soon();
            hub.presence_entries.dec();
        }
        let mut state = self.hubs.0.lock();
        let State { open, shares, .. } = &mut *state;
        let (_, clients) = open.get_mut(&hub.name).expect("a hub is open while it has handles");
        clients.remove(self.id, shares);
        if clients.handles.is_empty() {
            // Under the lock, so that it cannot erase the entries of the channel's next hub.
            hub.send_presence();
            state.open.remove(&hub.name);
        }
    }
}

impl HubClients {
    fn add(&mut self, id: u64, client: Option<CallerShare>, shares: &ShareCounter) {
        self.handles.insert(id, client);
        self.charge_oldest(shares);
    }

    fn remove(&mut self, id: u64, shares: &ShareCounter) {
        self.handles.remove(&id);
        self.charge.take_if(|(charged, _)| *charged == id);
        self.charge_oldest(shares);
    }

    fn charge_oldest(&mut self, shares: &ShareCounter) {
        if self.charge.is_none() {
            let oldest = self.handles.iter().find_map(|(id, client)| client.map(|client| (*id, client)));
            self.charge = oldest.map(|(id, client)| (id, shares.charge(client, 1)));
        }
    }
}

impl ChannelHubs {
    fn of(node: &Node) -> Arc<Self> {
        if let Some(hubs) = node.service::<Self>() {
            return hubs;
        }
        node.add_service(Arc::<Self>::default());
        node.service::<Self>().expect("a node keeps its services")
    }
}

impl Service for ChannelHubs {}

impl ChannelHub {
    fn start(node: &Node, place: usize, name: &str, topic: &Topic<Bytes>) -> Arc<Self> {
        let members = Arc::new(ChannelMembers::new(name));
        let receivers = members.clone();
        let (running, ended) = oneshot::channel();
        let hub = Arc::new(Self {
            name: name.to_owned(),
            topic: topic.clone(),
            subscription: topic.on_receive(move |received| receivers.broadcast(received)),
            members,
            presence: Mutex::default(),
            presence_entries: SocketStatistics::of(node).presence_entries.clone(),
            _running: running,
        });
        let task = update_presence(Arc::downgrade(&hub), topic.peer_values().clone(), ended);
        node.env().spawner.start_at(place, Box::new(move || drop(actix_rt::spawn(task.boxed_local()))));
        hub
    }

    fn update_presence_soon(&self) {
        self.topic.peer_values().changed.notify_one();
    }

    fn send_presence(&self) {
        // Locked until it is sent, so that an older value cannot follow a newer one.
        let mut presence = self.presence.lock();
        if let Some(value) = presence.take_change() {
            self.topic.set_value(value);
        }
    }

    fn merged_presence(&self) -> PresenceList {
        let own = self.presence.lock().entries();
        PresenceList::merge(own, &self.topic.peer_values().all())
    }
}

/// Tells peers and members of each change, at once or at the end of the interval.
async fn update_presence(hub: Weak<ChannelHub>, peers: Arc<PeerValues>, mut ended: oneshot::Receiver<()>) {
    let mut shown = PresenceList::default();
    loop {
        tokio::select! {
            biased;
            _ = &mut ended => break,
            () = peers.changed.notified() => {}
        }
        {
            let Some(hub) = hub.upgrade() else { break };
            hub.send_presence();
            let now = hub.merged_presence();
            hub.members.show_presence(&shown, &now);
            shown = now;
        }
        sleep(PRESENCE_INTERVAL).await;
    }
    // This task may have taken a wake-up that was meant for the channel's next hub.
    peers.changed.notify_one();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hub_counts_for_the_oldest_client_that_is_still_there() {
        let shares = ShareCounter::default();
        let [ann, bob] = ["ann", "bob"].map(CallerShare::of);
        // The last of two places goes only to a client that has none.
        let charged = || [ann, bob].map(|client| shares.enter(client, 2).is_none());
        let mut clients = HubClients { handles: BTreeMap::new(), charge: None };
        for (id, client) in [(1, Some(ann)), (2, None), (3, Some(bob))] {
            clients.add(id, client, &shares);
        }
        assert_eq!(charged(), [true, false]);
        clients.remove(1, &shares);
        assert_eq!(charged(), [false, true]);
        clients.remove(3, &shares);
        assert_eq!(charged(), [false, false]);
    }
}
