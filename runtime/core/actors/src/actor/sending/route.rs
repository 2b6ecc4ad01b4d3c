//! The way from a reference to its actor: a mailbox on this node, or a link and the numbers agreed on it.
//!
//! Found once and kept; a way over a link that broke is looked for again.

use std::mem;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use synod_protocols::Timestamp;
use synod_transport::{Lane, PeerName};
use synod_wire::error::{AskError, Cause};
use synod_wire::{Head, MANIFEST_BYTES_MAX, Manifest, decode, encode_body};
use tokio::time::timeout;

use super::entity_target::EntityTarget;
use crate::actor::catalogue::InterfaceKey;
use crate::actor::core::Core;
use crate::actor::mailbox::queue::Mailbox;
use crate::actor::target::Target;
use crate::links::{Agreement, Flow, Quarantine, Reachability, ReplyBody, ReplyFuture, Session};

/// The way to an actor of this node.
#[derive(Clone)]
pub(crate) struct Local {
    pub(crate) mailbox: Arc<Mailbox>,
    /// The interface's position among the actor's.
    pub(crate) interface: u16,
}

/// The way over a link.
pub(crate) type Linked = (Arc<Session>, Arc<Agreement>, Arc<Flow>);

/// An actor, and the way to it as seen from one node.
pub(crate) enum Destination {
    /// Of this node, and known since it came to life.
    Born(Arc<Core>, Local),
    /// Known by its coordinates. In a box, because most references are to actors of the same node, and one for each.
    Named(Box<RoutedTarget>),
    /// An entity, which has no place of its own.
    Entity(Box<EntityTarget>),
}

/// An actor that is looked for.
pub(crate) struct RoutedTarget {
    target: Target,
    core: Option<Arc<Core>>,
    found: CachedRoute,
}

/// The way that was found before.
enum CachedRoute {
    /// On this node; it never changes, whatever incarnation this process takes later.
    Here(OnceLock<Local>),
    /// None: the actor was one of another process of this node, or is known by an earlier incarnation of this one.
    Past,
    /// Over a link, which may break.
    There(Mutex<Option<Linked>>),
}

impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(entity) = self.entity() {
            return f.write_str(&entity.name);
        }
        let (node, incarnation, actor) = self.names();
        write!(f, "{node}/{incarnation}/{}.{}", actor >> 32, actor as u32)
    }
}

impl Destination {
    pub(crate) fn new(target: Target, core: Option<Arc<Core>>) -> Self {
        let found = match &core {
            Some(core) if target.is_of(core.name(), core.incarnation()) => CachedRoute::Here(OnceLock::new()),
            Some(core) if target.node == *core.name() => CachedRoute::Past,
            Some(_) | None => CachedRoute::There(Mutex::default()),
        };
        Self::Named(Box::new(RoutedTarget { target, core, found }))
    }

    /// An actor of this node with this mailbox; `None` when it does not serve the interface.
    pub(crate) fn born(core: &Arc<Core>, mailbox: &Arc<Mailbox>, key: InterfaceKey) -> Option<Self> {
        let interface = mailbox.offer.position(key.id)?;
        Some(Self::Born(core.clone(), Local { mailbox: mailbox.clone(), interface }))
    }

    pub(crate) fn core(&self) -> Result<&Arc<Core>, AskError> {
        match self {
            Self::Born(core, _) => Ok(core),
            Self::Named(named) => named.core.as_ref().ok_or(AskError::not_executed(Cause::Unbound)),
            Self::Entity(entity) => entity.core(),
        }
    }

    /// The entity that is named.
    pub(crate) fn entity(&self) -> Option<&EntityTarget> {
        match self {
            Self::Entity(entity) => Some(entity),
            Self::Born(..) | Self::Named(_) => None,
        }
    }

    /// Its node, that node's incarnation, and its slot and generation there.
    pub(crate) fn names(&self) -> (&PeerName, u64, u64) {
        match self {
            Self::Born(core, local) => (core.name(), core.incarnation(), local.mailbox.actor),
            Self::Named(named) => {
                let Target { node, incarnation, actor } = &named.target;
                match (&named.found, &named.core) {
                    (CachedRoute::Here(_), Some(core)) => (node, core.incarnation(), *actor),
                    (CachedRoute::Here(_) | CachedRoute::There(_) | CachedRoute::Past, _) => {
                        (node, *incarnation, *actor)
                    }
                }
            }
            Self::Entity(entity) => (&entity.here, 0, 0),
        }
    }

    /// The same, to keep.
    pub(crate) fn target(&self) -> Target {
        let (node, incarnation, actor) = self.names();
        Target { node: node.clone(), incarnation, actor }
    }

    pub(crate) fn actor(&self) -> u64 {
        self.names().2
    }

    /// The lane on which its messages stay in order.
    pub(crate) fn lane(&self) -> Lane {
        Lane::for_target(self.actor())
    }

    fn found(&self) -> Option<&CachedRoute> {
        match self {
            Self::Born(..) | Self::Entity(_) => None,
            Self::Named(named) => Some(&named.found),
        }
    }

    /// The way over a link that was found before, for use in place: counting references to what two threads share costs as much as
    /// sending. `None` for an actor of this node.
    pub(crate) fn linked(&self) -> Option<MutexGuard<'_, Option<Linked>>> {
        match self.found()? {
            CachedRoute::Here(_) | CachedRoute::Past => None,
            CachedRoute::There(linked) => Some(linked.lock()),
        }
    }

    /// The way to an actor of this node that was found before.
    pub(crate) fn settled(&self) -> Option<&Local> {
        match self {
            Self::Born(_, local) => Some(local),
            Self::Named(named) => match &named.found {
                CachedRoute::Here(local) => local.get(),
                CachedRoute::There(_) | CachedRoute::Past => None,
            },
            Self::Entity(_) => None,
        }
    }

    /// The way to an actor of this node; `None` for one of another.
    pub(crate) fn local(&self, key: fn() -> InterfaceKey) -> Result<Option<&Local>, AskError> {
        if let Some(local) = self.settled() {
            return Ok(Some(local));
        }
        let known = match self.found() {
            Some(CachedRoute::Here(known)) => known,
            Some(CachedRoute::Past) => return Err(AskError::not_executed(Cause::StaleIncarnation)),
            Some(CachedRoute::There(_)) | None => return Ok(None),
        };
        let mailbox = self.core()?.registry.find(self.actor()).map_err(AskError::not_executed)?;
        let interface = mailbox.offer.position(key().id).ok_or(AskError::not_executed(Cause::Unsupported))?;
        Ok(Some(known.get_or_init(|| Local { mailbox, interface })))
    }

    /// The way to an actor of another node, if it is known without waiting.
    pub(crate) fn route_now(&self, key: fn() -> InterfaceKey) -> Result<Option<Linked>, AskError> {
        if let Some(known) = self.linked().and_then(|linked| linked.clone()) {
            return Ok(Some(known));
        }
        let core = self.core()?;
        let ((node, incarnation, _), key) = (self.names(), key());
        match core.links.way(node, incarnation, key.quarantine) {
            Reachability::Up(session) => {
                Ok(agreed(core, &session, key).map(|agreed| self.over(session, agreed, key)))
            }
            Reachability::Expected => Ok(None),
            Reachability::Stale => Err(AskError::not_executed(Cause::StaleIncarnation)),
            Reachability::Quarantined => Err(AskError::not_executed(Cause::Quarantined)),
            Reachability::Departed | Reachability::Nowhere => Err(AskError::not_executed(Cause::Unreachable)),
        }
    }

    /// The same, waiting for a link and for the peer's manifest.
    pub(crate) async fn route(&self, key: fn() -> InterfaceKey, limit: Duration) -> Result<Linked, AskError> {
        if let Some(route) = self.route_now(key)? {
            return Ok(route);
        }
        let core = self.core()?;
        let deadline = core.deadline(limit);
        let (key, wait_max) = (key(), limit.min(core.settings.limits.connect_timeout));
        let session = linked(core, &self.target(), key.quarantine, wait_max).await?;
        let agreed = match agreed(core, &session, key) {
            Some(agreed) => agreed,
            None => describe(core, &session, key, deadline).await?,
        };
        Ok(self.over(session, agreed, key))
    }

    /// The way led over a link that is gone.
    pub(crate) fn forget(&self) {
        self.keep(None);
    }

    fn over(&self, session: Arc<Session>, agreed: Arc<Agreement>, key: InterfaceKey) -> Linked {
        let flow = session.flows.open(self.actor(), agreed.window, key.quarantine);
        self.keep(Some((session.clone(), agreed.clone(), flow.clone())));
        (session, agreed, flow)
    }

    fn keep(&self, way: Option<Linked>) {
        // What was known before is dropped without the lock.
        let _before = self.linked().map(|mut linked| mem::replace(&mut *linked, way));
    }
}

/// The link to the actor's node, waiting at most `limit` for it to come up.
pub(crate) async fn linked(
    core: &Core,
    target: &Target,
    quarantine: Quarantine,
    limit: Duration,
) -> Result<Arc<Session>, AskError> {
    let up = async {
        loop {
            let changed = core.links.changed.notified();
            tokio::pin!(changed);
            // Registered before the look, so that a link that comes up in between is not missed.
            changed.as_mut().enable();
            match core.links.way(&target.node, target.incarnation, quarantine) {
                Reachability::Up(session) => return Ok(session),
                Reachability::Stale => return Err(AskError::not_executed(Cause::StaleIncarnation)),
                Reachability::Quarantined => return Err(AskError::not_executed(Cause::Quarantined)),
                Reachability::Departed | Reachability::Nowhere => {
                    return Err(AskError::not_executed(Cause::Unreachable));
                }
                Reachability::Expected => changed.await,
            }
        }
    };
    timeout(limit, up).await.unwrap_or(Err(AskError::not_executed(Cause::Unreachable)))
}

/// Asks a peer's node, not one of its actors.
pub(crate) async fn request(
    core: &Core,
    session: &Arc<Session>,
    head: fn(u64) -> Head,
    body: Bytes,
    deadline: Timestamp,
) -> Result<Bytes, AskError> {
    let lost = AskError::not_executed(Cause::LinkLost);
    let (waiting, entered) = ReplyFuture::enter(session, deadline).ok_or(lost)?;
    if entered.sooner {
        core.sweep_at(deadline, session);
    }
    let sent = session.send_or_wait(Lane::Control, &head(waiting.correlation()), body).await;
    sent.map_err(|_| lost)?;
    waiting.await.map(ReplyBody::into_bytes)
}

fn agreed(core: &Core, session: &Session, key: InterfaceKey) -> Option<Arc<Agreement>> {
    session.manifests.agreement(key.id, key.name, || core.catalogue.shapes(key))
}

async fn describe(
    core: &Core,
    session: &Arc<Session>,
    key: InterfaceKey,
    deadline: Timestamp,
) -> Result<Arc<Agreement>, AskError> {
    learn_manifest(core, session, key.name, deadline).await?;
    agreed(core, session, key).ok_or(AskError::not_executed(Cause::Unsupported))
}

/// Asks the peer for the manifest of an interface, and keeps it.
pub(crate) async fn learn_manifest(
    core: &Core,
    session: &Arc<Session>,
    interface: &str,
    deadline: Timestamp,
) -> Result<(), AskError> {
    let unsupported = AskError::not_executed(Cause::Unsupported);
    let answer = request(core, session, Head::Describe, encode_body(&interface), deadline).await;
    // Whatever became of the description, the message itself has not left.
    let body = answer.map_err(|error| AskError::not_executed(error.cause))?;
    let manifest: Option<Manifest> = decode(&body, MANIFEST_BYTES_MAX).map_err(|_| unsupported)?;
    if !session.manifests.learn(manifest.ok_or(unsupported)?) {
        return Err(unsupported);
    }
    Ok(())
}
