//! Resolves a name to a reference: first among this node's actors, then at all peers at once.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use synod_macros::boxed;
use synod_transport::{Lane, Peer, PeerName, Refusal};
use synod_wire::error::Cause;
use synod_wire::{Head, decode, encode_body};
use tokio::time::sleep;

use super::core::Core;
use super::discovery::messages::{CLOSING, LookupReply, LookupRequest, NODE, STOPPING};
use super::discovery::node_search;
use super::interface::Interface;
use super::reference::ActorRef;
use super::sending::route::request;
use super::system::ActorSystem;
use super::target::Target;
use super::untyped::UntypedRef;
use crate::links::{Session, reply_after_messages};

/// Why a name gave no reference.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// This node and all its peers say that they have no such actor.
    #[error("no actor is called {0:?}")]
    NotFound(String),
    /// There is such an actor, and it serves other interfaces.
    #[error("{name:?} does not serve {wanted:?}, but {serves:?}")]
    WrongInterface {
        /// The actor's name.
        name: String,
        /// What was asked for.
        wanted: &'static str,
        /// What it serves.
        serves: Vec<String>,
    },
    /// There is such an actor, and this node or client may not call it.
    #[error("{0:?} may not be called from here")]
    Denied(String),
    /// Nobody who answered has such an actor, and some did not answer.
    #[error("{silent} of the peers did not answer{}", because(obstacle.as_ref()))]
    Unreachable {
        /// How many.
        silent: usize,
        /// Why one of them is not linked, if that is known.
        obstacle: Option<Refusal>,
    },
}

fn because(obstacle: Option<&Refusal>) -> String {
    obstacle.map(|refusal| format!(" ({refusal})")).unwrap_or_default()
}

/// The longest name that is looked for, in bytes.
const NAME_BYTES_MAX: usize = 4096;

impl ActorSystem {
    /// The actor with this name, wherever it is; the first node that has it wins.
    ///
    /// # Errors
    /// [`LookupError`]; it waits at most the connect timeout for peers to which there is no link.
    pub async fn lookup<I: Interface>(&self, name: &str) -> Result<ActorRef<I>, LookupError> {
        self.lookup_at(None, name).await
    }

    /// The same for a name that only the node `home` can have. The other nodes are not asked, unless this one has no address of it.
    #[doc(hidden)]
    pub async fn lookup_at<I: Interface>(
        &self,
        home: Option<&PeerName>,
        name: &str,
    ) -> Result<ActorRef<I>, LookupError> {
        let core = &self.core;
        let question = LookupRequest { name: name.to_owned(), interface: I::NAME.to_owned() };
        if let Some(mailbox) = core.registry.named(name) {
            if let Some(reference) = ActorRef::born(core, &mailbox) {
                return Ok(reference);
            }
            let serves = mailbox.offer.interfaces.iter().map(|offered| offered.name.to_owned()).collect();
            return Err(LookupError::WrongInterface { name: question.name, wanted: I::NAME, serves });
        }
        let target = ask_peers(core, home, question, I::NAME).await?;
        Ok(ActorRef::new(target, Some(core.clone())))
    }

    /// As [`lookup`](Self::lookup), for a caller that has only the name of the interface.
    ///
    /// # Errors
    /// [`LookupError`].
    #[doc(hidden)]
    pub async fn lookup_untyped(&self, name: &str, interface: &str) -> Result<UntypedRef, LookupError> {
        if let Some(mailbox) = self.core.registry.named(name) {
            return Ok(self.untyped(self.name().clone(), self.incarnation(), mailbox.actor, interface));
        }
        let question = LookupRequest { name: name.to_owned(), interface: interface.to_owned() };
        let Target { node, incarnation, actor } =
            ask_peers(&self.core, None, question, "the interface").await?;
        Ok(self.untyped(node, incarnation, actor, interface))
    }

    /// The actor with this name on one node. `None` at once without a link to that node.
    pub async fn lookup_on<I: Interface>(&self, node: &str, name: &str) -> Option<ActorRef<I>> {
        self.find_on(node, name).await.ok()
    }

    /// The same, with the reason for a failure.
    #[doc(hidden)]
    pub async fn find_on<I: Interface>(&self, node: &str, name: &str) -> Result<ActorRef<I>, Cause> {
        let core = &self.core;
        if node == self.name().as_str() {
            let mailbox = core.registry.named(name).ok_or(Cause::NoSuchActor)?;
            return ActorRef::born(core, &mailbox).ok_or(Cause::Unsupported);
        }
        let session = core.links.member(node).ok_or(Cause::Unreachable)?;
        let question = LookupRequest { name: name.to_owned(), interface: I::NAME.to_owned() };
        let (reply, session) = ask_peer(core, session, encode_body(&question)).await;
        let actor = match reply.ok_or(Cause::Unreachable)? {
            LookupReply::Found(actor) => actor,
            LookupReply::NotFound | LookupReply::Node(_) => return Err(Cause::NoSuchActor),
            LookupReply::WrongInterface(_) => return Err(Cause::Unsupported),
            LookupReply::Denied => return Err(Cause::Denied),
        };
        let target =
            Target { node: session.peer().name.clone(), incarnation: session.peer().incarnation, actor };
        Ok(ActorRef::new(target, Some(core.clone())))
    }
}

#[boxed]
async fn ask_peers(
    core: &Arc<Core>,
    home: Option<&PeerName>,
    question: LookupRequest,
    wanted: &'static str,
) -> Result<Target, LookupError> {
    let body = encode_body(&question);
    let home = home.filter(|home| core.links.is_dialled(home) || core.links.member(home.as_str()).is_some());
    let mut asked = BTreeSet::new();
    let mut answers = FuturesUnordered::new();
    let (mut answered, mut denied, mut is_waiting) = (0, false, true);
    let mut timer = Box::pin(sleep(core.settings.limits.connect_timeout));
    loop {
        let changed = core.links.changed.notified();
        tokio::pin!(changed);
        // Registered before the look, so that a link that comes up in between is not missed.
        changed.as_mut().enable();
        let (sessions, expected) = match home {
            Some(home) => (core.links.member(home.as_str()).into_iter().collect(), 1),
            None => (core.links.members(), core.links.dialled()),
        };
        for session in sessions {
            if asked.insert(session.link().session()) {
                answers.push(ask_peer(core, session, body.clone()));
            }
        }
        if answers.is_empty() && (!is_waiting || answered >= expected) {
            let silent = expected.max(asked.len()).saturating_sub(answered);
            return Err(match (denied, silent) {
                (true, _) => LookupError::Denied(question.name),
                (false, 0) => LookupError::NotFound(question.name),
                (false, silent) => LookupError::Unreachable { silent, obstacle: core.links.obstacle() },
            });
        }
        tokio::select! {
            biased;
            Some((told, session)) = answers.next(), if !answers.is_empty() => match told {
                None => {}
                Some(LookupReply::NotFound | LookupReply::Node(_)) => answered += 1,
                Some(LookupReply::Denied) => {
                    answered += 1;
                    denied = true;
                }
                Some(LookupReply::WrongInterface(serves)) => {
                    return Err(LookupError::WrongInterface { name: question.name, wanted, serves });
                }
                Some(LookupReply::Found(actor)) => {
                    let peer = session.peer();
                    return Ok(Target { node: peer.name.clone(), incarnation: peer.incarnation, actor });
                }
            },
            () = changed => {}
            () = &mut timer, if is_waiting => is_waiting = false,
        }
    }
}

#[boxed]
async fn ask_peer(core: &Core, session: Arc<Session>, body: Bytes) -> (Option<LookupReply>, Arc<Session>) {
    let deadline = core.deadline(core.settings.limits.ask_timeout);
    let answer = request(core, &session, Head::Lookup, body, deadline).await.ok();
    let limit = core.settings.limits.message_bytes_max;
    (answer.and_then(|body| decode(&body, limit).ok()), session)
}

/// Replies to a peer's lookup. Returns `false` if it is malformed.
pub(crate) fn answer_lookup(core: &Core, session: &Arc<Session>, correlation: u64, body: &[u8]) -> bool {
    let Ok(question) = decode::<LookupRequest>(body, NAME_BYTES_MAX) else { return false };
    let (head, body) =
        (Head::Reply { correlation, stream: false }, reply_to(core, session.peer(), &question));
    if question.interface == CLOSING && !session.flows.is_closed() {
        session.flows.close();
        if let Some(task) = reply_after_messages(session.clone(), head, body) {
            core.run(0, task);
        }
    } else {
        core.send(session.clone(), Lane::Control, head, body);
    }
    true
}

fn reply_to(core: &Core, from: &Peer, question: &LookupRequest) -> Bytes {
    if question.interface == NODE {
        return node_search::answer(core, from, question);
    }
    let reasons = [&core.shutdown.needs_peers, &core.shutdown.backup_needs_peers];
    if question.interface == STOPPING && reasons.iter().any(|it| it.load(Ordering::Relaxed)) {
        return encode_body(&LookupReply::Found(0));
    }
    let told = match core.registry.named(&question.name).filter(|it| !core.shutdown.hides(&it.offer)) {
        None => LookupReply::NotFound,
        Some(mailbox) => {
            match mailbox.offer.interfaces.iter().find(|offered| offered.name == question.interface) {
                _ if !mailbox.offer.interfaces.iter().any(|offered| offered.is_for(from)) => {
                    LookupReply::Denied
                }
                Some(offered) if !offered.is_for(from) => LookupReply::Denied,
                Some(_) => LookupReply::Found(mailbox.actor),
                None => LookupReply::WrongInterface(
                    mailbox.offer.interfaces.iter().map(|offered| offered.name.to_owned()).collect(),
                ),
            }
        }
    };
    encode_body(&told)
}
