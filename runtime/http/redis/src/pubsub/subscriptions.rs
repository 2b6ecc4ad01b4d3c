//! The subscriptions of one client: `SUBSCRIBE`, `UNSUBSCRIBE`, and the same for patterns.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use synod_http::internal::{Caller, Need};

use crate::commands::command::SessionCommand;
use crate::commands::keyless::channel;
use crate::protocol::glob::Pattern;
use crate::protocol::refusal::Refusal;
use crate::protocol::reply::Reply;
use crate::pubsub::broker::Broker;
use crate::pubsub::outbox::Outbox;
use crate::pubsub::subscribers::Interest;

/// Maximum number of subscriptions of a client.
const SUBSCRIPTIONS_MAX: usize = 10_000;

/// What one client subscribes to.
pub(crate) struct Subscriptions {
    broker: Arc<Broker>,
    interests: HashSet<Interest>,
    outbox: Arc<Outbox>,
}

impl Subscriptions {
    pub(crate) fn new(broker: Arc<Broker>, outbox: Arc<Outbox>) -> Self {
        Self { broker, interests: HashSet::new(), outbox }
    }

    /// One reply for each channel or pattern. A client that may read the keys that begin so may listen to the channels that do.
    pub(crate) async fn subscribe(
        &mut self,
        caller: &Caller,
        act: SessionCommand,
        words: &[Bytes],
    ) -> Vec<Reply> {
        // A listener that does not know this one would publish past it.
        self.broker.listeners().await;
        let kind = if act == SessionCommand::Subscribe { "subscribe" } else { "psubscribe" };
        let mut subscribe = |word| {
            let interest = interest(act, word)?;
            caller.check(None, Need::Read(interest.prefix()))?;
            if !self.interests.contains(&interest) {
                if self.len() >= SUBSCRIPTIONS_MAX {
                    return Err(Refusal::new(format!(
                        "ERR a client has at most {SUBSCRIPTIONS_MAX} subscriptions"
                    )));
                }
                self.broker.local_subscribers.enter(&interest, &self.outbox)?;
                self.interests.insert(interest);
            }
            Ok(self.confirmation(kind, Reply::Bulk(word.clone())))
        };
        words.iter().map(|word| subscribe(word).unwrap_or_else(Reply::from)).collect()
    }

    /// One reply for each channel or pattern. Without any, all of the kind are meant.
    pub(crate) fn unsubscribe(&mut self, act: SessionCommand, words: &[Bytes]) -> Vec<Reply> {
        let of_patterns = act == SessionCommand::UnsubscribePattern;
        let kind = if of_patterns { "punsubscribe" } else { "unsubscribe" };
        let is_meant = |interest: &&Interest| matches!(interest, Interest::Pattern(_)) == of_patterns;
        let names: Vec<Bytes> = match words {
            [] => self.interests.iter().filter(is_meant).map(Interest::name).collect(),
            words => words.to_vec(),
        };
        if names.is_empty() {
            return vec![self.confirmation(kind, Reply::Null)];
        }
        let unsubscribe = |name: Bytes| {
            if let Some(interest) = interest(act, &name).ok().and_then(|it| self.interests.take(&it)) {
                self.broker.local_subscribers.leave(&interest, &self.outbox);
            }
            self.confirmation(kind, Reply::Bulk(name))
        };
        names.into_iter().map(unsubscribe).collect()
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.interests.len()
    }

    /// Whether a caller may have all of them.
    pub(crate) fn are_allowed(&self, caller: Option<&Caller>) -> bool {
        let may =
            |it: &Interest| caller.is_some_and(|caller| caller.check(None, Need::Read(it.prefix())).is_ok());
        self.interests.iter().all(may)
    }

    /// Ends all, and drops the messages that wait.
    pub(crate) fn clear(&mut self) {
        for interest in self.interests.drain() {
            self.broker.local_subscribers.leave(&interest, &self.outbox);
        }
        while self.outbox.pop().is_some() {}
    }

    fn confirmation(&self, kind: &'static str, name: Reply) -> Reply {
        Reply::Push(vec![Reply::bulk(kind), name, Reply::count(self.len())])
    }
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        self.clear();
    }
}

fn interest(act: SessionCommand, word: &Bytes) -> Result<Interest, Refusal> {
    if matches!(act, SessionCommand::SubscribePattern | SessionCommand::UnsubscribePattern) {
        Pattern::read(word).map(Interest::Pattern)
    } else {
        channel(word).map(|name| Interest::Channel(name.to_owned()))
    }
}
