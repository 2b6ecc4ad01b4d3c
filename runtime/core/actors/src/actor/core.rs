//! The state that all parts of an actor system share: identity, actors, links and counters.
//!
//! No behaviour beyond counting and giving back; who sends and who receives stands elsewhere.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use synod_protocols::Timestamp;
use synod_telemetry::TraceSampler;
use synod_transport::{CloseReason, Lane, PeerName, Role};
use synod_wire::error::{AskError, Cause};
use synod_wire::{Gathered, Head, encode_body};
use tokio::sync::{Notify, Semaphore};

use super::bond_table::Bonds;
use super::call_outcomes::CallOutcomes;
use super::catalogue::Catalogue;
use super::counters::ActorCounters;
use super::dead_letter::DeadLetter;
use super::entity_router::EntityRouterSlot;
use super::failures::ActorFailures;
use super::incarnation::CurrentIncarnation;
use super::mailbox::ask_deadlines::AskDeadlines;
use super::mailbox::ask_table::{AskEvent, NewAsk};
use super::mailbox::item::{LocalItem, MailboxItem};
use super::mailbox::queue::Mailbox;
use super::mailbox::window_accounts::WindowUpdate;
use super::open_tells::OpenTells;
use super::registry::{ActorWatcher, Registry};
use super::room_waiters::RoomWaiters;
use super::settings::Settings;
use super::shutdown_state::ShutdownState;
use super::terminated::{Reason, Terminated};
use crate::env::spawn_boxed;
use crate::links::{
    Admission, Greetings, LinkDeadlines, LinkSendError, Links, Origin, Session, Unsent, put,
    reply_after_messages,
};
use crate::log_throttle::LogThrottle;
use crate::overload::InterfaceLoads;
use crate::wait_graph::EntityWaiters;

/// The shared parts of an actor system.
pub struct Core {
    /// Itself, for what goes on after a call has ended.
    me: Weak<Self>,
    pub settings: Settings,
    /// The incarnation of this process, which began with that of the settings.
    pub present: CurrentIncarnation,
    pub registry: Registry,
    pub(crate) catalogue: Catalogue,
    pub(crate) bonds: Bonds,
    pub links: Arc<Links>,
    pub greetings: Arc<Greetings>,
    /// When the deadlines of asks to actors of this node pass.
    pub(crate) ask_deadlines: AskDeadlines,
    /// When those of requests over links pass.
    pub(crate) link_deadlines: LinkDeadlines,
    /// Told when a request with an earlier deadline than all others was entered, and at shutdown.
    pub(crate) sooner: Arc<Notify>,
    pub counters: ActorCounters,
    pub failures: ActorFailures,
    /// The reasons that were logged for each message that this node could not read.
    unreadable: Mutex<LogThrottle>,
    /// The cycles of waiting actors, and the refusals of streams, that were logged.
    pub(crate) warnings: Mutex<LogThrottle>,
    pub entity_waiters: EntityWaiters,
    /// One for each source and each reader of a stream.
    pub(crate) stream_permits: Arc<Semaphore>,
    pub outcomes: CallOutcomes,
    pub(crate) interface_loads: InterfaceLoads,
    pub shutdown: ShutdownState,
    /// Where the next actor without a name goes.
    pub(crate) turn: AtomicUsize,
    /// The seed of the next backoff.
    pub jitter_seed: AtomicU64,
    /// Who takes messages to entities, once this node knows where they are.
    pub entity_router: EntityRouterSlot,
    /// The same for transient entities.
    pub transient_router: EntityRouterSlot,
    /// The tells that each of the two routers has not finished.
    pub(crate) entity_tells: OpenTells,
    pub(crate) transient_tells: OpenTells,
    pub(crate) room_waiters: RoomWaiters,
    /// Set if this node exports traces.
    pub(crate) trace_sampler: OnceLock<TraceSampler>,
    /// What the embedding program wants its actors to find. Not kept alive by them: it holds this system in its turn.
    pub(crate) attached: OnceLock<Weak<dyn Any + Send + Sync>>,
}

/// A wait for which some milliseconds do not count.
const LONG: std::time::Duration = std::time::Duration::from_secs(1);

impl Core {
    pub(crate) fn new(settings: Settings, origin: Origin, me: Weak<Self>) -> Self {
        let counters = ActorCounters::new(&settings.metrics);
        Self {
            me,
            unreadable: Mutex::default(),
            warnings: Mutex::default(),
            entity_waiters: EntityWaiters::default(),
            stream_permits: Arc::new(Semaphore::new(settings.limits.streams_max.min(Semaphore::MAX_PERMITS))),
            greetings: Arc::new(Greetings::new(Admission::new(settings.name.clone(), origin))),
            present: CurrentIncarnation::new(settings.incarnation.0),
            jitter_seed: AtomicU64::new(settings.env.seed),
            settings,
            registry: Registry::default(),
            catalogue: Catalogue::default(),
            bonds: Bonds::default(),
            links: Arc::default(),
            ask_deadlines: AskDeadlines::default(),
            link_deadlines: LinkDeadlines::default(),
            sooner: Arc::default(),
            counters,
            failures: ActorFailures::default(),
            outcomes: CallOutcomes::default(),
            interface_loads: InterfaceLoads::default(),
            shutdown: ShutdownState::default(),
            turn: AtomicUsize::new(0),
            entity_router: EntityRouterSlot::new(),
            transient_router: EntityRouterSlot::new(),
            entity_tells: OpenTells::default(),
            transient_tells: OpenTells::default(),
            room_waiters: RoomWaiters::default(),
            trace_sampler: OnceLock::new(),
            attached: OnceLock::new(),
        }
    }

    /// For what goes on after a call has ended, and does not keep the system alive.
    pub(crate) fn me(&self) -> Weak<Self> {
        self.me.clone()
    }

    pub(crate) fn name(&self) -> &PeerName {
        &self.settings.name
    }

    pub fn incarnation(&self) -> u64 {
        self.present.number()
    }

    pub fn now(&self) -> Timestamp {
        self.settings.env.clock.now()
    }

    /// Runs a future on one of the places for actors.
    pub fn run(&self, place: usize, work: impl Future<Output = ()> + Send + 'static) {
        self.settings.env.spawner.start_at(place, Box::new(move || drop(spawn_boxed(work))));
    }

    /// Reports a message that came back or never left.
    pub fn dead_letter(&self, letter: DeadLetter) {
        let cause = letter.error.cause.as_str().to_owned();
        self.counters.dead_letters.get_or_create(&vec![("cause", cause)]).inc();
        tracing::debug!(
            node = %self.name(), target_node = %letter.node, actor = letter.actor, id = letter.message,
            error = %letter.error, "dead letter"
        );
        // Whoever reports a letter has more to do.
        if catch_unwind(AssertUnwindSafe(|| (self.settings.dead_letters.0)(letter))).is_err() {
            tracing::error!(node = %self.name(), "the hook for dead letters panicked");
        }
    }

    /// Reports a failed tell that never left this node.
    pub(crate) fn local_dead_letter(&self, actor: u64, message: &str, error: AskError) {
        let (node, message) = (self.name().clone(), message.to_owned());
        self.dead_letter(DeadLetter { node, actor, message, error, body: None });
    }

    /// Counts a frame that is none.
    pub(crate) fn hostile(&self, session: &Session, fault: &'static str) {
        self.counters.hostile.get_or_create(&vec![("fault", fault.to_owned())]).inc();
        tracing::debug!(node = %self.name(), peer = %session.peer().name, fault, "malformed frame");
    }

    /// Says to a peer that its message was not delivered.
    pub(crate) fn refuse(&self, session: &Arc<Session>, head: &Head, body: &Bytes, error: AskError) {
        self.count_refusal(error.cause);
        match session.refuse(head, body, error) {
            Ok(()) => {}
            Err(Unsent { error: LinkSendError::Full | LinkSendError::TooLarge, lane, head, body }) => {
                self.send_later(session.clone(), lane, head, body);
            }
            Err(Unsent { head, body, .. }) => self.strand(session, &head, Some(body)),
        }
    }

    /// What was to be sent does not reach its peer any more. If it was a member's tell on its way back, it is a dead letter here: its sender
    /// had let go of it when this node had taken it. What clients tell is nothing that this node's operators have to hear of.
    pub(crate) fn strand(&self, session: &Session, head: &Head, body: Option<Bytes>) {
        let &Head::Returned { message, target, error } = head else { return };
        if session.peer().role == Role::Client {
            return;
        }
        let message = self.catalogue.message_id(message).unwrap_or_default().to_owned();
        self.dead_letter(DeadLetter { node: self.name().clone(), actor: target, message, error, body });
    }

    /// Counts a refusal to a peer that has its share of something.
    pub(crate) fn limit_reached(&self, limit: &'static str) {
        self.counters.limits.get_or_create(&vec![("limit", limit.to_owned())]).inc();
    }

    /// Logs why the message with this id does not fit its receiver. The error that goes to its sender has no room for that.
    #[cold]
    pub fn unreadable_message(&self, id: &str, reason: &dyn std::fmt::Display) -> AskError {
        // The reason may quote a value.
        let reason = format!("{:.300}", reason.to_string());
        if self.unreadable.lock().is_new(id, &reason, self.now()) {
            tracing::warn!(node = %self.name(), id, reason, "a message does not fit this version's types, and is refused");
        }
        AskError::not_executed(Cause::Decode)
    }

    /// Counts a message of a peer that is not delivered.
    pub(crate) fn count_refusal(&self, cause: Cause) {
        self.counters.refused.get_or_create(&vec![("cause", cause.as_str().to_owned())]).inc();
    }

    /// Sends a frame with a ready body as soon as its lane has room.
    pub(crate) fn send(&self, session: Arc<Session>, lane: Lane, head: Head, body: Bytes) {
        let sent = session.send(lane, &head, &mut |out| put(&body, out));
        if matches!(sent, Err(LinkSendError::Full | LinkSendError::TooLarge)) {
            self.send_later(session, lane, head, body);
        }
    }

    /// Sends a frame, or a large message, that found no room, as soon as there is some.
    pub(crate) fn send_later(
        &self,
        session: Arc<Session>,
        lane: Lane,
        head: Head,
        body: impl Into<Gathered>,
    ) {
        let body = body.into();
        let (size, limit) = (body.len(), self.settings.limits.peer_answer_bytes_max);
        if size > 0 && !session.shares.answers.take(size, limit) {
            self.limit_reached("answers");
            return match head {
                // The request was executed, and its answer is not kept for as long as the peer does not read.
                Head::Reply { correlation, .. } => {
                    let head = Head::Failure { correlation, error: AskError::unknown(Cause::LinkFull) };
                    self.send(session, lane, head, Bytes::new());
                }
                _ => {
                    session.link().close(CloseReason::Violation("it reads no answers".to_owned()));
                    self.strand(&session, &head, None);
                }
            };
        }
        if !session.wait_for_room() {
            session.shares.answers.give(size);
            // Without a bound, a peer that asks and never reads would fill this node's memory.
            session.link().close(CloseReason::Violation("it reads no answers".to_owned()));
            return self.strand(&session, &head, None);
        }
        let core = self.me.clone();
        self.run(0, async move {
            // A link that breaks meanwhile has told the peer what it needs to know of its requests.
            if session.send_or_wait(lane, &head, body).await.is_err()
                && let Some(core) = core.upgrade()
            {
                core.strand(&session, &head, None);
            }
            session.shares.answers.give(size);
            session.waited_for_room();
        });
    }

    /// Tells everybody who waits for the end of an actor, and forgets it.
    pub(crate) fn terminate(&self, actor: u64, reason: Reason) {
        let terminated = Terminated { reason, incarnation: self.incarnation() };
        for watcher in self.registry.leave(actor, reason) {
            self.tell(watcher, terminated);
        }
    }

    /// Tells one watcher.
    pub(crate) fn tell(&self, watcher: ActorWatcher, terminated: Terminated) {
        match watcher {
            // Who dropped his watch does not want to know.
            ActorWatcher::Local(sender) => drop(sender.send(terminated)),
            ActorWatcher::Remote(session, correlation) => {
                session.shares.watches.give(1);
                let (head, body) = (Head::Reply { correlation, stream: false }, encode_body(&terminated));
                if matches!(terminated.reason, Reason::Denied | Reason::NoSuchActor | Reason::NodeDown) {
                    self.send(session, Lane::Control, head, body);
                } else if let Some(task) = reply_after_messages(session, head, body) {
                    self.run(0, task);
                }
            }
        }
    }

    /// Says to a peer what an actor's mailbox has let go.
    pub(crate) fn grant(&self, actor: u64, update: WindowUpdate) {
        let WindowUpdate { session, spent, grant } = update;
        self.send(session, Lane::Control, Head::Credit { target: actor, spent, grant }, Bytes::new());
    }

    /// Closes the mailbox of an actor that is no more: what was taken from it before and what waits in it comes back.
    pub(crate) fn close(&self, mailbox: &Mailbox, taken: impl IntoIterator<Item = MailboxItem>) {
        let (waiting, updates) = mailbox.close(Cause::Stopped);
        for item in taken.into_iter().chain(waiting) {
            let mut count = 1;
            if let MailboxItem::Remote(run) = &item {
                count = run.messages.len();
                self.counters.waiting.dec_by(i64::from(count));
            }
            self.shutdown.unfinished.fetch_add(count as usize, Ordering::Relaxed);
            // A message may panic when it is dropped. The others come back all the same, and the actor's end is told.
            let give_back = || self.give_back(mailbox, item, AskError::not_executed(Cause::Stopped));
            if catch_unwind(AssertUnwindSafe(give_back)).is_err() {
                tracing::error!(node = %self.name(), actor = mailbox.actor, "a message panicked that came back");
            }
        }
        self.counters.accounts.dec_by(updates.len() as i64);
        for update in updates {
            self.grant(mailbox.actor, update);
        }
    }

    /// Gives back a message that was accepted and will not be delivered.
    fn give_back(&self, mailbox: &Mailbox, item: MailboxItem, error: AskError) {
        match item {
            MailboxItem::Local(LocalItem { ask: Some(ask), .. }) => {
                mailbox.tell(ask, AskEvent::Failed(error))
            }
            MailboxItem::Local(LocalItem { call, .. }) => {
                self.local_dead_letter(mailbox.actor, call.id(), error)
            }
            MailboxItem::Remote(run) => {
                for mut frame in run.messages.frames() {
                    match Head::read(&mut frame) {
                        Ok(head) => self.refuse(&run.session, &head, &frame, error),
                        Err(_) => unreachable!("the demultiplexer has read this header"),
                    }
                }
            }
        }
    }

    /// Somebody is told that a peer is down. Whatever it does later, that stays true until it starts again: nobody here talks with it
    /// as if nothing had happened.
    pub(crate) fn quarantine(&self, name: &PeerName, incarnation: u64) {
        let Some((count, session)) = self.links.quarantine(name, incarnation) else { return };
        self.counters.quarantined.set(count as i64);
        self.warn_of(name, incarnation);
        if let Some(session) = session {
            session.flows.hold();
        }
    }

    /// Lets operators know whom this node's actors do not talk with.
    pub(crate) fn warn_of(&self, name: &PeerName, incarnation: u64) {
        tracing::warn!(
            node = %self.name(), peer = %name, incarnation,
            "the peer was taken for down: its actors are not talked with until it has started again"
        );
    }

    /// An ask has come into a mailbox: it is looked at again when the ask is due, if nothing else is before.
    pub(crate) fn expect(&self, mailbox: &Arc<Mailbox>, entered: &NewAsk) {
        if let Some(due) = entered.due
            && self.ask_deadlines.enter(due, mailbox)
        {
            self.sooner.notify_one();
        }
    }

    /// Has the sweeper visit a link at `due` or earlier.
    pub(crate) fn sweep_at(&self, due: Timestamp, session: &Session) {
        if self.link_deadlines.enter(due, &session.peer().name) {
            self.sooner.notify_one();
        }
    }

    /// The deadline of a request that waits for `limit` from here on.
    pub(crate) fn deadline(&self, limit: std::time::Duration) -> Timestamp {
        self.now().after(limit)
    }

    /// The same for an ask that stays on this node, of whose time a look at the clock would be a tenth: a long wait may end some
    /// thousandths early.
    pub(crate) fn deadline_nearly(&self, limit: std::time::Duration) -> Timestamp {
        let clock = &self.settings.env.clock;
        if limit < LONG { clock.now() } else { clock.lately() }.after(limit)
    }
}
