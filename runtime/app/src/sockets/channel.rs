//! [`Channel`]: a name under which any code publishes JSON to the sockets of all nodes, and the methods by which a socket takes part.
//!
//! It is a topic of finished JSON. No node decodes a publication, so none drops what another version of the program has published.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use actix_web::web::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use synod::internal::actors::actor::{CallRules, CallerShare};
use synod::node::Node;
use synod::services::topics::Topic;

use crate::sockets::channel_error::{
    ChannelError, NAME_BYTES_MAX, PUBLICATION_BYTES_MAX, SOCKET_CHANNELS_MAX,
};
use crate::sockets::channel_hub::HubHandle;
use crate::sockets::presence::PresenceEntry;
use crate::sockets::socket::Socket;

/// The name of a socket's guard of its channels.
const GUARD: &str = "channels";

/// Broadcasts values of the type `T`, as JSON, to the sockets that have [joined](Socket::join) it on any node. It stores nothing.
///
/// Clones are the same channel. Any route, actor or call of a workflow can open it, also on a node without sockets.
///
/// ```
/// use synod_app::prelude::*;
/// use synod_app::sockets::Channel;
///
/// async fn announce(node: Data<Node>, text: String) -> HttpResult<&'static str> {
///     Channel::open(&node, "news")?.publish(&text)?;
///     Ok("sent")
/// }
/// ```
pub struct Channel<T: ?Sized> {
    raw: Arc<RawChannel>,
    message: PhantomData<fn(&T)>,
}

/// A channel without its type.
struct RawChannel {
    node: Node,
    name: String,
    topic: Topic<Bytes>,
}

/// The channels that one socket has joined or appears in.
#[derive(Default)]
struct SocketChannels(Mutex<Vec<HubHandle>>);

impl<T: ?Sized> Channel<T> {
    /// Opens the channel with this name. It needs no other node, and does not wait.
    ///
    /// # Errors
    /// The name is empty, or has more than 200 bytes.
    pub fn open(node: &Node, name: &str) -> Result<Self, ChannelError> {
        Ok(Self { raw: RawChannel::open(node, name)?, message: PhantomData })
    }

    /// The name, as frames have it.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.raw.name
    }

    /// Sends `{"channel": NAME, "data": message}` to all members, without waiting. A member that it does not reach gets `missed`.
    ///
    /// # Errors
    /// The message has no JSON form or more than 256 KiB, or the request may only read.
    pub fn publish(&self, message: &T) -> Result<(), ChannelError>
    where
        T: Serialize,
    {
        self.raw.publish(serde_json::to_vec(message)?)
    }

    /// The users that [appear](Socket::appear) in the channel, with their values. A change on another node shows within a second.
    ///
    /// It takes a round trip if no socket of this node uses the channel. It is no lock: a node omits those that it cannot reach.
    ///
    /// # Errors
    /// The node has its 50,000 channels.
    pub async fn present(&self) -> Result<BTreeMap<String, Value>, ChannelError> {
        let handle = self.raw.open_handle(None)?;
        handle.ready().await;
        Ok(handle.presence().parse())
    }
}

impl Socket {
    /// Joins a channel until [`Socket::leave`] or the socket's end. Joining again changes nothing.
    ///
    /// After it returns, the client gets each later publication once and in its publisher's order, or `{"channel": NAME, "missed": true}`,
    /// or is closed. It also gets the channel's presence. The first member on a node waits for a round trip, and at most a second.
    ///
    /// # Errors
    /// The socket has its 100 channels, the node its 50,000, or the client its share of those.
    pub async fn join<T: ?Sized>(&self, channel: &Channel<T>) -> Result<(), ChannelError> {
        channel.raw.join(self).await
    }

    /// Shows `user` with a value in the channel's presence, until [`Socket::leave`] or the socket's end. Call it again to change the value.
    ///
    /// A user with several sockets is one entry with the latest value, and leaves with the last socket. The socket need not have joined.
    ///
    /// # Errors
    /// The user and the value have more than 1 KiB of JSON, the channel's presence is full, the client has its share of it, or as for [`Socket::join`].
    pub fn appear<T: ?Sized>(
        &self,
        channel: &Channel<T>,
        user: &str,
        value: &(impl Serialize + ?Sized),
    ) -> Result<(), ChannelError> {
        channel.raw.appear(self, user, serde_json::to_string(value)?)
    }

    /// Leaves a channel and its presence.
    pub fn leave<T: ?Sized>(&self, channel: &Channel<T>) {
        channel.raw.leave(self);
    }
}

impl RawChannel {
    fn open(node: &Node, name: &str) -> Result<Arc<Self>, ChannelError> {
        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            return Err(ChannelError::Name);
        }
        let topic = node.topic::<Bytes>(&format!("synod/channel/{name}")).map_err(ChannelError::Topic)?;
        Ok(Arc::new(Self { node: node.clone(), name: name.to_owned(), topic }))
    }

    fn publish(&self, json: Vec<u8>) -> Result<(), ChannelError> {
        if json.len() > PUBLICATION_BYTES_MAX {
            return Err(ChannelError::PublicationTooLarge(json.len()));
        }
        // Bytes of this size can always be encoded, which leaves one cause.
        self.topic.publish_with_low_priority(&Bytes::from(json)).map_err(|_| ChannelError::ReadOnly)?;
        Ok(())
    }

    fn join<'a>(&'a self, socket: &'a Socket) -> BoxFuture<'a, Result<(), ChannelError>> {
        Box::pin(async move {
            let Some(channels) = socket.kept::<SocketChannels>(GUARD) else { return Ok(()) };
            let (id, ready) = self.with_handle(socket, &channels, |handle| (handle.id, handle.ready()))?;
            ready.await;
            // The socket may have left meanwhile.
            if let Some(handle) = channels.0.lock().iter().find(|handle| handle.id == id) {
                handle.join(socket.queue());
            }
            Ok(())
        })
    }

    fn appear(&self, socket: &Socket, user: &str, value: String) -> Result<(), ChannelError> {
        CallRules::begin_write().map_err(|_| ChannelError::ReadOnly)?;
        let entry = PresenceEntry::new(user, value, self.node.env().clock.wall().as_micros() as u64)?;
        let Some(channels) = socket.kept::<SocketChannels>(GUARD) else { return Ok(()) };
        socket.request().user.get_or_init(|| user.to_owned());
        self.with_handle(socket, &channels, |handle| handle.appear(entry, socket.request().share()))?
    }

    fn leave(&self, socket: &Socket) {
        if let Some(channels) = socket.kept::<SocketChannels>(GUARD) {
            channels.0.lock().retain(|handle| handle.channel() != self.name);
        }
    }

    /// Runs `work` with the socket's handle of this channel, which its first use opens.
    fn with_handle<R>(
        &self,
        socket: &Socket,
        channels: &SocketChannels,
        work: impl FnOnce(&HubHandle) -> R,
    ) -> Result<R, ChannelError> {
        let mut handles = channels.0.lock();
        if let Some(handle) = handles.iter().find(|handle| handle.channel() == self.name) {
            return Ok(work(handle));
        }
        if handles.len() >= SOCKET_CHANNELS_MAX {
            return Err(ChannelError::SocketFull);
        }
        let handle = self.open_handle(socket.request().share())?;
        let result = work(&handle);
        handles.push(handle);
        Ok(result)
    }

    fn open_handle(&self, client: Option<CallerShare>) -> Result<HubHandle, ChannelError> {
        HubHandle::open(&self.node, &self.name, &self.topic, client)
    }
}

impl<T: ?Sized> Clone for Channel<T> {
    fn clone(&self) -> Self {
        Self { raw: self.raw.clone(), message: PhantomData }
    }
}

impl<T: ?Sized> fmt::Debug for Channel<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Channel").field(&self.raw.name).finish()
    }
}
