//! The subscribers of this node, by channel and pattern. Delivers each message to them.
//!
//! A channel is also the topic `redis/NAME`, to which programs publish. A node that does not reach this listener publishes there too,
//! and repeats each message for patterns in the topic `redis/`.

use std::collections::{BTreeMap, HashMap};
use std::num::NonZeroUsize;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::node::Node;
use synod::services::topics::{Subscription, Topic};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use crate::protocol::glob::Pattern;
use crate::protocol::refusal::Refusal;
use crate::protocol::reply::Message;
use crate::pubsub::outbox::Outbox;

/// So many publications to a topic wait for the task that delivers them.
const WAITING: NonZeroUsize = NonZeroUsize::new(4_096).expect("it is not zero");

/// What a client subscribes to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Interest {
    /// The channel of this name.
    Channel(String),
    /// Every channel whose name matches.
    Pattern(Pattern),
}

impl Interest {
    /// The channel or pattern as it was written.
    pub(crate) fn name(&self) -> Bytes {
        match self {
            Self::Channel(name) => name.clone().into(),
            Self::Pattern(pattern) => pattern.text(),
        }
    }

    /// What the names of its channels begin with.
    pub(crate) fn prefix(&self) -> &str {
        match self {
            Self::Channel(name) => name,
            Self::Pattern(pattern) => pattern.prefix(),
        }
    }
}

/// The subscribers of a node.
pub(crate) struct LocalSubscribers {
    node: Node,
    runtime: Handle,
    table: Arc<Mutex<Table>>,
}

/// Outboxes by their address.
type Subscribers = BTreeMap<usize, Arc<Outbox>>;

#[derive(Default)]
struct Table {
    channels: HashMap<String, (Subscribers, Bridge)>,
    patterns: HashMap<Pattern, Subscribers>,
    /// Runs while there is a pattern.
    everything: Option<Bridge>,
}

/// The task that delivers what is published to a topic. It ends with this value.
struct Bridge(AbortHandle);

impl LocalSubscribers {
    pub(crate) fn new(node: Node) -> Self {
        Self { node, runtime: Handle::current(), table: Arc::default() }
    }

    pub(crate) fn enter(&self, interest: &Interest, outbox: &Arc<Outbox>) -> Result<(), Refusal> {
        let mut table = self.table.lock();
        let subscribers = match interest {
            Interest::Channel(name) => {
                if !table.channels.contains_key(name) {
                    let (heard, channel) = (self.topic::<Bytes>(name)?.bridge(WAITING), name.clone());
                    let bridge =
                        self.bridge(heard, move |table, it| table.for_channel(&(channel.clone(), it).into()));
                    table.channels.insert(name.clone(), (Subscribers::new(), bridge));
                }
                &mut table.channels.get_mut(name).expect("it was added").0
            }
            Interest::Pattern(pattern) => {
                if table.everything.is_none() {
                    let heard = self.topic::<Message>("")?.bridge(WAITING);
                    table.everything = Some(self.bridge(heard, |table, it| table.for_patterns(&it.into())));
                }
                table.patterns.entry(pattern.clone()).or_default()
            }
        };
        subscribers.insert(Arc::as_ptr(outbox).addr(), outbox.clone());
        Ok(())
    }

    /// The outbox gets no further message for this interest.
    pub(crate) fn leave(&self, interest: &Interest, outbox: &Arc<Outbox>) {
        let mut table = self.table.lock();
        let is_last =
            |all: &mut Subscribers| all.remove(&Arc::as_ptr(outbox).addr()).is_some() && all.is_empty();
        match interest {
            Interest::Channel(name) => {
                if table.channels.get_mut(name).is_some_and(|(all, _)| is_last(all)) {
                    table.channels.remove(name);
                }
            }
            Interest::Pattern(pattern) => {
                if table.patterns.get_mut(pattern).is_some_and(is_last) {
                    table.patterns.remove(pattern);
                }
                if table.patterns.is_empty() {
                    table.everything = None;
                }
            }
        }
    }

    /// Returns how many subscriptions the message met.
    pub(crate) fn deliver(&self, message: &Message) -> usize {
        let (message, table) = (Arc::new(message.clone()), self.table.lock());
        table.for_channel(&message) + table.for_patterns(&message)
    }

    /// The topic of a channel, or that for patterns if the name is empty.
    pub(crate) fn topic<M: Serialize + DeserializeOwned + Clone + Send + 'static>(
        &self,
        name: &str,
    ) -> Result<Topic<M>, Refusal> {
        self.node.topic(&format!("redis/{name}")).map_err(|error| Refusal::new(format!("ERR {error}")))
    }

    fn bridge<M: Send + 'static>(
        &self,
        mut heard: Subscription<M>,
        deliver: impl Fn(&Table, M) -> usize + Send + 'static,
    ) -> Bridge {
        let table: Weak<_> = Arc::downgrade(&self.table);
        let task = self.runtime.spawn(async move {
            // The protocol of Redis has no message for a loss.
            while let (Some(message), Some(table)) = (heard.next_ignoring_missed().await, table.upgrade()) {
                deliver(&table.lock(), message);
            }
        });
        Bridge(task.abort_handle())
    }
}

impl Table {
    fn for_channel(&self, message: &Arc<Message>) -> usize {
        let subscribers = self.channels.get(&message.0).into_iter().flat_map(|(all, _)| all.values());
        subscribers.inspect(|outbox| outbox.push(message, None)).count()
    }

    fn for_patterns(&self, message: &Arc<Message>) -> usize {
        let mut count = 0;
        for (pattern, all) in self.patterns.iter().filter(|(it, _)| it.matches(message.0.as_bytes())) {
            all.values().for_each(|outbox| outbox.push(message, Some(pattern)));
            count += all.len();
        }
        count
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        self.0.abort();
    }
}
