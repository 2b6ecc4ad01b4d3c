//! Stops actors after the work that they accepted: one on request, or all of the program at a shutdown.
//!
//! It polls their mailboxes, so that a message pays nothing for it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_macros::boxed;
use synod_protocols::Timestamp;
use synod_transport::CloseReason;
use synod_wire::{Head, decode, encode_body};
use tokio::time::{Instant, sleep, timeout};

use super::factory::Scope;
use super::grace::Grace;
use super::spawn::Spawned;
use super::watch::end_here;
use crate::actor::core::Core;
use crate::actor::discovery::messages::{CLOSING, LookupReply, LookupRequest, STOPPING};
use crate::actor::interface::{Interface, Remote};
use crate::actor::mailbox::queue::Mailbox;
use crate::actor::open_tells::OpenTells;
use crate::actor::reference::ActorRef;
use crate::actor::sending::route::request;
use crate::actor::system::ActorSystem;
use crate::actor::terminated::Reason;
use crate::boxed_join::join_all;
use crate::links::Session;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a killed actor may take to return its messages. Only a blocked thread takes longer.
const KILL_TIMEOUT: Duration = Duration::from_millis(100);
const PEER_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a peer may take beyond two round trips to answer whether it stops.
const PEER_TIMEOUT: Duration = Duration::from_millis(100);
/// How long a peer may take beyond eight round trips to send its last messages.
const CLOSING_TIMEOUT: Duration = Duration::from_millis(500);

impl<A: Remote> Spawned<A> {
    /// As [`ActorSystem::drain`].
    pub fn drain(&self) {
        begin_drain(&self.scope.system.core, self.scope.mailbox.clone());
    }
}

impl Scope {
    /// In a shutdown, stops this actor as soon as it and its children are idle, without waiting for other actors.
    #[doc(hidden)]
    #[boxed]
    pub async fn stop_early_at_shutdown(&self) {
        let core = &*self.system.core;
        core.shutdown.closed.wait().await;
        // Without a node that could take over, it goes on serving the local actors.
        let peers =
            core.links.members().into_iter().map(|peer| async move { is_stopping(core, &peer).await });
        if !core.shutdown.hides(&self.mailbox.offer) || !join_all(peers).await.contains(&false) {
            return std::future::pending().await;
        }
        while !is_tree_idle(core, self.mailbox.actor) {
            sleep(POLL_INTERVAL).await;
        }
        drain_tree(core, self.mailbox.clone(), Reason::Shutdown).await;
    }
}

impl ActorSystem {
    /// Stops an actor of this node after its queued messages and open answers. Further messages fail with `Stopped`, not executed.
    /// Its children are drained before it stops. There is no time limit: [`watch`](Self::watch) it, and [`kill`](Self::kill) it if need be.
    ///
    /// Returns `false` if the actor is on another node, or has stopped.
    #[must_use = "an actor of another node is not drained"]
    pub fn drain<I: Interface>(&self, reference: &ActorRef<I>) -> bool {
        self.mailbox_of(reference).map(|mailbox| begin_drain(&self.core, mailbox)).is_some()
    }

    /// Lets the actors finish what they accepted, stops them, sends what is left and closes the links. Each step gets `grace`.
    /// Accepted work that makes progress gets up to four times as long.
    ///
    /// If this future is dropped after its first poll, the shutdown goes on in the background.
    #[boxed]
    pub async fn shutdown(&self, grace: Duration) {
        let stop = |system: Self| {
            Box::pin(async move {
                system.finish_accepted_work(Grace::begin(grace)).await;
                system.release_stopping_peers();
                system.close(grace).await;
            })
        };
        let guard = self.on_cancel(stop(self.clone()));
        stop(self.clone()).await;
        guard.disarm();
    }

    /// Asks the peers that stop at the same time to wait for the program's actors and tells on this node.
    #[doc(hidden)]
    pub fn announce_shutdown(&self) {
        let core = &*self.core;
        let may_have_work = core.entity_router.get().is_some() || !program_actors(core).is_empty();
        core.shutdown.needs_peers.store(may_have_work, Relaxed);
    }

    /// Stops the program's actors after their messages, and then delivers the open tells to entities.
    #[doc(hidden)]
    #[boxed]
    pub async fn finish_accepted_work(&self, grace: Grace) {
        let core = &*self.core;
        // This node may be the only host of their entities, which are actors of the program.
        let _late = timeout(grace.period, until_finished(&[&core.transient_tells])).await;
        self.stop_program_actors(grace).await;
        deliver_tells(core, grace).await;
    }

    /// Lets the peers that stop at the same time go on, because this node has finished its work.
    #[doc(hidden)]
    pub fn release_stopping_peers(&self) {
        self.core.shutdown.needs_peers.store(false, Relaxed);
    }

    /// Gives the program's actors time to finish their work, and then to stop.
    #[boxed]
    async fn stop_program_actors(&self, grace: Grace) {
        let core = &*self.core;
        let _again = core.shutdown.closed.set(());
        core.shutdown.unfinished.store(0, Relaxed);
        // Local messages still pass, because accepted work may need other actors.
        // An actor that keeps telling itself always has one message, which is no backlog.
        let mut has_progress = || longest_moving_backlog(core) > 1;
        grace.without_last_period().wait(Box::pin(until_quiet(core)), &mut has_progress).await;
        let began = Instant::now();
        let trees: Vec<_> = roots(program_actors(core))
            .into_iter()
            .map(|root| drain_tree(core, root, Reason::Shutdown))
            .collect();
        let drained = Box::pin(async { drop(join_all(trees).await) });
        grace.with_half_periods().wait(drained, &mut || longest_moving_backlog(core) > 0).await;
        // An actor with too much work still has time to save its state.
        let left = grace.period.saturating_sub(began.elapsed()).max(grace.period / 2);
        end_all(core, program_actors(core), left, |it| stop_once(it, Reason::Shutdown)).await;
        let stubborn = program_actors(core);
        let killed_actors = stubborn.len();
        end_all(core, stubborn, grace.period.min(KILL_TIMEOUT), |it| it.kill(Reason::Shutdown)).await;
        let messages = core.shutdown.unfinished.load(Relaxed) + core.shutdown.detached_answers.load(Relaxed);
        if messages + killed_actors > 0 {
            tracing::warn!(node = %core.name(), messages, killed_actors, "shutting down: actors left work unfinished");
        }
    }

    /// Completes when no linked member is finishing its accepted work.
    #[doc(hidden)]
    #[boxed]
    pub async fn wait_for_stopping_peers(&self) {
        let wait = |peer| async move {
            while is_stopping(&self.core, &peer).await {
                sleep(PEER_POLL_INTERVAL).await;
            }
        };
        join_all(self.core.links.members().into_iter().map(wait)).await;
    }

    /// Stops the remaining actors, and closes the links.
    #[doc(hidden)]
    #[boxed]
    pub async fn close(&self, grace: Duration) {
        let core = &*self.core;
        // Parents stop their children. Actors that do not stop in time end with their thread.
        end_all(core, roots(core.registry.mailboxes()), grace, |it| it.stop(Reason::Shutdown)).await;
        let sent = async {
            // Messages that are on their way are refused while the links can still carry the refusals.
            let peers = core.links.all().into_iter().filter(|peer| peer.carrier().is_some());
            let announcements: Vec<_> = peers.map(|peer| announce_close(core, peer)).collect();
            join_all(announcements).await;
            while !core.links.all().iter().all(|session| session.has_sent_all()) {
                sleep(POLL_INTERVAL).await;
            }
        };
        // Closing the links waits only for the frames in their lanes.
        let _late = timeout(grace, sent).await;
        self.transport().close(CloseReason::Shutdown, grace).await;
        core.sooner.notify_one();
    }
}

fn begin_drain(core: &Arc<Core>, mailbox: Arc<Mailbox>) {
    mailbox.seal();
    let shared = core.clone();
    core.run(0, async move {
        // Its messages may need its children.
        until_idle(&shared, &mailbox).await;
        drain_tree(&shared, mailbox, Reason::Stopped).await;
    });
}

/// Refuses further tells to entities, and waits for the open ones while they become fewer.
async fn deliver_tells(core: &Core, grace: Grace) {
    let all = [&core.entity_tells, &core.transient_tells];
    all.iter().for_each(|tells| tells.close());
    let count = || core.entity_tells.count() + core.transient_tells.count();
    let mut before = 0;
    let mut has_progress = || {
        let now = count();
        now < std::mem::replace(&mut before, now)
    };
    grace.wait(Box::pin(until_finished(&all)), &mut has_progress).await;
    if let tells @ 1.. = count() {
        tracing::error!(node = %core.name(), tells, "shutting down: tells that still wait for their entities may be lost");
    }
}

async fn until_finished(all: &[&OpenTells]) {
    while all.iter().any(|tells| tells.count() > 0) {
        sleep(POLL_INTERVAL).await;
    }
}

/// The most messages that wait for an actor that has taken one since the last call.
fn longest_moving_backlog(core: &Core) -> u32 {
    program_actors(core).iter().map(|it| it.take_moving_backlog()).max().unwrap_or(0)
}

fn program_actors(core: &Core) -> Vec<Arc<Mailbox>> {
    core.registry.mailboxes().into_iter().filter(|it| it.offer.is_of_the_program).collect()
}

fn roots(mut actors: Vec<Arc<Mailbox>>) -> Vec<Arc<Mailbox>> {
    let children: BTreeSet<u64> = actors.iter().flat_map(|it| it.signals.children()).collect();
    actors.retain(|it| !children.contains(&it.actor));
    actors
}

/// Completes after a moment at which all actors of the program were idle.
async fn until_quiet(core: &Core) {
    let was_active = || {
        let actors = program_actors(core).iter().filter(|it| it.take_activity()).count();
        actors + core.shutdown.detached_answers.load(Relaxed) > 0
    };
    loop {
        // One pass could miss a message to an actor that it has passed.
        was_active();
        if !was_active() {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Drains the children from the youngest to the eldest, and then the actor.
fn drain_tree(core: &Core, mailbox: Arc<Mailbox>, reason: Reason) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        for child in mailbox.signals.children().into_iter().rev() {
            if let Ok(child) = core.registry.find(child) {
                drain_tree(core, child, Reason::Shutdown).await;
            }
        }
        mailbox.seal();
        until_idle(core, &mailbox).await;
        stop_once(&mailbox, reason);
        end_here(core, mailbox.actor).await;
    })
}

async fn until_idle(core: &Core, mailbox: &Mailbox) {
    while !mailbox.is_idle() && core.registry.find(mailbox.actor).is_ok() {
        sleep(POLL_INTERVAL).await;
    }
}

fn is_tree_idle(core: &Core, actor: u64) -> bool {
    let Ok(mailbox) = core.registry.find(actor) else { return true };
    mailbox.is_idle() && mailbox.signals.children().into_iter().all(|child| is_tree_idle(core, child))
}

/// A second request would interrupt an actor that saves its state.
fn stop_once(mailbox: &Mailbox, reason: Reason) {
    mailbox.seal();
    if mailbox.signals.note_drained(reason) {
        mailbox.stop(reason);
    }
}

async fn end_all(core: &Core, actors: Vec<Arc<Mailbox>>, limit: Duration, signal: fn(&Mailbox)) {
    actors.iter().for_each(|it| signal(it));
    let ended = async {
        for mailbox in actors {
            end_here(core, mailbox.actor).await;
        }
    };
    let _late = timeout(limit, ended).await;
}

async fn is_stopping(core: &Core, peer: &Arc<Session>) -> bool {
    let deadline = core.deadline(PEER_TIMEOUT + 2 * peer.link().round_trip());
    let answer = request(core, peer, Head::Lookup, lookup_of(STOPPING), deadline).await;
    answer.is_ok_and(|body| {
        matches!(decode(&body, core.settings.limits.message_bytes_max), Ok(LookupReply::Found(_)))
    })
}

/// Completes when the peer's last message to an actor has arrived.
async fn announce_close(core: &Core, peer: Arc<Session>) {
    let confirmed = request(core, &peer, Head::Lookup, lookup_of(CLOSING), Timestamp::NEVER);
    let _silent = timeout(CLOSING_TIMEOUT + 8 * peer.link().round_trip(), confirmed).await;
}

fn lookup_of(interface: &str) -> Bytes {
    encode_body(&LookupRequest { name: interface.to_owned(), interface: interface.to_owned() })
}
