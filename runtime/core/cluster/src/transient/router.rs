//! Takes this node's messages to transient entities, in order for each kind.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::poll_fn;
use parking_lot::Mutex;
use synod_actors::actor::{ActorRef, ActorSystem, EntityEnvelope, EntityRouter, TRANSIENT};
use synod_actors::overload::{FirstCall, RequestMark};
use synod_actors::retry::{Backoff, Retry};
use synod_protocols::vec_map::VecMap;
use synod_telemetry::TraceSpan;
use synod_wire::address::stable_hash;
use synod_wire::error::{AskError, Cause, outcome_of};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout_at};

use crate::node::{Node, Service};
use crate::transient::hosts::{Hosts, KeyOwner, RING_LIFETIME, is_silent};
use crate::transient::messages::{TransientApi, TransientCall, TransientReply, group_of};

/// Maximum number of bytes that are on their way to one kind.
const WAITING_BYTES_MAX: usize = 32 << 20;
/// What a letter takes besides its message.
const ENVELOPE_BYTES: usize = 512;
/// Maximum number of kinds. References that arrive in messages may name any.
const KINDS_MAX: usize = 1_024;
/// A retry waits until the ring is read again. Jitter would reorder the retries.
const BACKOFF: Backoff = Backoff::between(RING_LIFETIME, RING_LIFETIME).jitter(0);
/// How often an unanswered ask checks that its host still runs.
const HOST_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The ways to all kinds.
pub struct TransientRouter {
    system: ActorSystem,
    routes: Mutex<VecMap<String, KindRoute>>,
}

struct KindRoute {
    envelopes: mpsc::UnboundedSender<(EntityEnvelope, OwnedSemaphorePermit, Option<FirstCall>)>,
    room: Arc<Semaphore>,
}

impl TransientRouter {
    pub fn start(system: &ActorSystem) -> Arc<Self> {
        let router = Arc::new(Self { system: system.clone(), routes: Mutex::default() });
        system.core.transient_router.get_or_init(|| Arc::downgrade(&router) as Weak<dyn EntityRouter>);
        router
    }

    fn open(&self, kind: &str) -> KindRoute {
        let ((envelopes, mut queue), group) =
            (mpsc::unbounded_channel::<(EntityEnvelope, _, _)>(), group_of(kind));
        let (system, mut known) = (self.system.clone(), None);
        self.system.core.run(stable_hash(kind.as_bytes()) as usize, async move {
            while let Some((envelope, room, first_call)) = queue.recv().await {
                if known.is_none() {
                    known = timeout_at(envelope.until, find(&system, &group)).await.ok().flatten();
                }
                match &known {
                    Some(hosts) => send(&system, hosts, envelope, room, first_call).await,
                    None => system.finish_envelope(envelope, Err(AskError::not_executed(Cause::Unreachable))),
                }
            }
        });
        KindRoute { envelopes, room: Arc::new(Semaphore::new(WAITING_BYTES_MAX)) }
    }
}

impl Service for TransientRouter {
    fn end(&self) {
        self.routes.lock().clear();
    }
}

impl EntityRouter for TransientRouter {
    fn accept(&self, mut envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        RequestMark::count_call();
        let first_call = FirstCall::before_effect().filter(|_| envelope.answer.is_some());
        let receiver = || stable_hash(envelope.entity.as_bytes());
        match &first_call {
            Some(call) => call.note_receiver(receiver()),
            None => RequestMark::note_later_message(receiver),
        }
        let (kind, mut routes) = (parts(&envelope).0, self.routes.lock());
        if routes.lookup(kind).is_none() && routes.len() < KINDS_MAX {
            routes.insert(kind.to_owned(), self.open(kind));
        }
        let Some(route) = routes.lookup(kind) else { return Err(envelope) };
        let bytes = WAITING_BYTES_MAX.min(ENVELOPE_BYTES + envelope.body.len());
        let Ok(room) = route.room.clone().try_acquire_many_owned(bytes as u32) else { return Err(envelope) };
        envelope.note_accepted();
        route.envelopes.send((envelope, room, first_call)).map_err(|refused| refused.0.0)
    }
}

/// `None` without a cluster, or while its first map does not answer.
async fn find(system: &ActorSystem, group: &str) -> Option<Arc<Mutex<Hosts>>> {
    let names = Node::around(system)?.names().ok()?;
    Some(Arc::new(Mutex::new(Hosts::new(system.clone(), names.group(group).await.ok()?))))
}

/// Completes when the next letter may go.
async fn send(
    system: &ActorSystem,
    hosts: &Arc<Mutex<Hosts>>,
    envelope: EntityEnvelope,
    room: OwnedSemaphorePermit,
    first_call: Option<FirstCall>,
) {
    let (system, hosts, is_ask) = (system.clone(), hosts.clone(), envelope.answer.is_some());
    let mut sending = Box::pin(async move {
        let mut answer = deliver(&system, &hosts, &envelope, first_call.as_ref()).await;
        if let Some(call) = first_call.filter(|_| answer == Err(AskError::not_executed(Cause::MailboxFull))) {
            if call.needs_repeat() {
                answer = Box::pin(deliver(&system, &hosts, &envelope, None)).await;
            } else {
                call.request().note_refusal();
            }
        }
        system.finish_envelope(envelope, answer);
        drop(room);
    });
    if !is_ask {
        sending.await;
    } else if poll_fn(|task| Poll::Ready(sending.poll_unpin(task))).await.is_pending() {
        actix_rt::spawn(sending);
    }
}

async fn deliver(
    system: &ActorSystem,
    hosts: &Arc<Mutex<Hosts>>,
    envelope: &EntityEnvelope,
    first_call: Option<&FirstCall>,
) -> Result<Bytes, AskError> {
    // The last attempt has some time for its answer.
    let until = envelope.until.checked_sub(RING_LIFETIME).unwrap_or(envelope.until);
    let owner = KeyOwner { hosts, id: parts(envelope).1 };
    let retry = Retry::new(until, BACKOFF.pauses(0));
    match retry.run(owner, |host| attempt(system, host, envelope, first_call)).await? {
        TransientReply::Answered { answer } => Ok(answer),
        TransientReply::Failed { cause, outcome } => {
            Err(AskError { cause: Cause::from_code(cause), outcome: outcome_of(outcome) })
        }
    }
}

async fn attempt(
    system: &ActorSystem,
    host: ActorRef<TransientApi>,
    envelope: &EntityEnvelope,
    first_call: Option<&FirstCall>,
) -> Result<TransientReply, AskError> {
    let left = envelope
        .until
        .checked_duration_since(Instant::now())
        .ok_or(AskError::not_executed(Cause::Timeout))?;
    let patience_ms = envelope.answer.as_ref().map(|_| left.as_millis() as u64);
    let call = TransientCall {
        id: parts(envelope).1.to_owned(),
        message: envelope.message,
        body: envelope.body.clone(),
        patience_ms,
        is_refusable: first_call.is_some_and(FirstCall::is_refusable),
    };
    let sender = envelope.trace.as_deref().copied().map(TraceSpan::passing);
    match patience_ms {
        Some(_) => tokio::select! {
            biased;
            reply = TraceSpan::around(sender.as_ref(), host.ask(call).deadline(left)) => reply,
            () = silence_of(system, host.node().as_str()) => Err(AskError::unknown(Cause::Unreachable)),
        },
        None => {
            let telling = pin!(host.tell(call));
            TraceSpan::around(sender.as_ref(), telling).await?;
            Ok(TransientReply::Answered { answer: Default::default() })
        }
    }
}

/// Completes when the failure detector suspects a node. The link to a killed node lasts much longer.
async fn silence_of(system: &ActorSystem, node: &str) {
    sleep(HOST_CHECK_INTERVAL).await;
    while !is_silent(system, node) {
        sleep(HOST_CHECK_INTERVAL).await;
    }
}

/// Kind and id.
fn parts(envelope: &EntityEnvelope) -> (&str, &str) {
    envelope.entity.trim_start_matches(TRANSIENT).split_once('/').unwrap_or_default()
}
