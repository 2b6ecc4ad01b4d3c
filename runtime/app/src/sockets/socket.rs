//! [`Socket`]: the handle of one WebSocket, and what lives as long as the socket does.

use std::any::Any;
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};
use std::{fmt, mem};

use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use serde::Serialize;
use synod::internal::actors::actor::CallerShare;
use synod::node::Node;
use synod::services::entities::Principal;
use tokio::sync::oneshot;

use crate::sockets::close::INTERNAL_ERROR;
use crate::sockets::frame::TextFrame;
use crate::sockets::queue::SendQueue;
use crate::sockets::resume_cursors::ResumeCursors;

/// The handle of one WebSocket, from [`Upgrade::socket`](crate::sockets::Upgrade::socket). Clones are the same socket, on any thread.
///
/// It works before the upgrade is accepted. Dropping it closes nothing.
#[derive(Clone)]
pub struct Socket(Arc<SharedSocket>);

/// What the upgrade's request says of the client.
pub(crate) struct SocketRequest {
    pub(crate) cursors: ResumeCursors,
    pub(crate) address: Option<IpAddr>,
    /// Set if the handler has taken a `SignedIn`.
    pub(crate) principal: OnceLock<Principal>,
    /// The user of its first `appear`.
    pub(crate) user: OnceLock<String>,
}

/// Ends its socket when it is dropped. The upgrade has it at first, and then the connection's task.
pub(crate) struct SocketOwner(pub(crate) Socket);

struct SharedSocket {
    node: Node,
    queue: SendQueue,
    request: SocketRequest,
    /// `None` once the socket has ended.
    attachments: Mutex<Option<SocketAttachments>>,
}

#[derive(Default)]
struct SocketAttachments {
    guards: Vec<(String, Box<dyn Any + Send>)>,
    new_tasks: Vec<TaskStart>,
    connection: Option<Waker>,
}

type TaskStart = Box<dyn FnOnce() -> LocalBoxFuture<'static, ()> + Send>;

impl Socket {
    /// Sends a value as JSON, without waiting. A closed socket drops it.
    ///
    /// A full queue closes the socket with 1013, and a value without a JSON form closes it with 1011.
    pub fn send(&self, value: &(impl Serialize + ?Sized)) {
        self.push_encoded(TextFrame::of(value));
    }

    /// Completes when the client has taken nearly all messages, or the socket is closed. Await it before each of many messages.
    pub async fn ready(&self) {
        self.0.queue.room().await;
    }

    /// Closes the socket after the messages that were sent, and then stops its actor. Only the first close counts.
    ///
    /// Use 1000 for a normal end, and 4000 to 4999 for your own causes. A code that RFC 6455 forbids becomes 1011.
    /// The client gets the first 123 bytes of the reason.
    pub fn close(&self, code: u16, reason: &str) {
        self.0.queue.close(code, reason);
    }

    /// Completes when the socket is closed, for any cause. End a task of your own with it.
    pub async fn closed(&self) {
        self.0.queue.closed().await;
    }

    pub(crate) fn node(&self) -> &Node {
        &self.0.node
    }

    pub(crate) fn queue(&self) -> &SendQueue {
        &self.0.queue
    }

    pub(crate) fn request(&self) -> &SocketRequest {
        &self.0.request
    }

    /// Keeps `guard` until the socket ends or the name is released. It replaces the name's earlier guard or task.
    ///
    /// A socket that has ended drops it at once. No guard is dropped under a lock of the socket.
    pub(crate) fn keep(&self, name: &str, guard: impl Any + Send) {
        self.replace_guard(name, Some(Box::new(guard)));
    }

    /// The shared guard with this name, which the first call creates. `None` once the socket has ended.
    pub(crate) fn kept<T: Any + Default + Send + Sync>(&self, name: &str) -> Option<Arc<T>> {
        let mut attachments = self.0.attachments.lock();
        let guards = &mut attachments.as_mut()?.guards;
        if let Some((_, guard)) = guards.iter().find(|(other, _)| other == name) {
            return guard.downcast_ref::<Arc<T>>().cloned();
        }
        let guard = Arc::<T>::default();
        guards.push((name.to_owned(), Box::new(guard.clone())));
        Some(guard)
    }

    /// Drops the guard or ends the task with this name.
    pub(crate) fn release(&self, name: &str) {
        self.replace_guard(name, None);
    }

    /// Runs a task on the connection's thread, from `accept` until the socket ends. Its name is that of a guard.
    pub(crate) fn spawn(
        &self,
        name: &str,
        start: impl FnOnce() -> LocalBoxFuture<'static, ()> + Send + 'static,
    ) {
        let (guard, released) = oneshot::channel::<()>();
        self.keep(name, guard);
        let task: TaskStart = Box::new(move || {
            Box::pin(async move {
                tokio::select! {
                    biased;
                    _ = released => {}
                    () = start() => {}
                }
            })
        });
        let mut attachments = self.0.attachments.lock();
        let Some(open) = attachments.as_mut() else { return };
        open.new_tasks.push(task);
        open.connection.take().into_iter().for_each(Waker::wake);
    }

    /// Runs the tasks of [`Socket::spawn`]. It never completes.
    pub(crate) async fn run_tasks(&self) {
        let mut running = FuturesUnordered::new();
        poll_fn(|task| {
            let new_tasks = self.0.attachments.lock().as_mut().map(|open| {
                open.connection = Some(task.waker().clone());
                mem::take(&mut open.new_tasks)
            });
            running.extend(new_tasks.into_iter().flatten().map(|start| start()));
            while let Poll::Ready(Some(())) = running.poll_next_unpin(task) {}
            Poll::<()>::Pending
        })
        .await;
    }

    fn push_encoded(&self, frame: serde_json::Result<TextFrame>) {
        match frame {
            Ok(frame) => self.0.queue.push(&frame),
            Err(error) => self.close(INTERNAL_ERROR, &format!("a message has no JSON form: {error}")),
        }
    }

    fn replace_guard(&self, name: &str, guard: Option<Box<dyn Any + Send>>) {
        // Locals are dropped before parameters, so a refused guard is dropped after the lock.
        let mut attachments = self.0.attachments.lock();
        let Some(SocketAttachments { guards, .. }) = attachments.as_mut() else { return };
        let earlier = guards.iter().position(|(other, _)| other == name).map(|at| guards.swap_remove(at));
        guards.extend(guard.map(|guard| (name.to_owned(), guard)));
        drop(attachments);
        drop(earlier);
    }
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").field("address", &self.0.request.address).finish_non_exhaustive()
    }
}

impl SocketRequest {
    /// The caller who has signed in, or else all anonymous clients of the address.
    pub(crate) fn share(&self) -> Option<CallerShare> {
        let caller = self.principal.get().map(Principal::id);
        Some(CallerShare::at(self.address?, caller.as_deref()))
    }

    /// As [`Self::share`], but anonymous users of one address count apart, so that one of them cannot lock out the others.
    pub(crate) fn connection_share(&self) -> Option<CallerShare> {
        match self.user.get().filter(|_| self.principal.get().is_none()) {
            Some(user) => Some(CallerShare::unverified(self.address?, user)),
            None => self.share(),
        }
    }
}

impl SocketOwner {
    pub(crate) fn new(node: Node, queue: SendQueue, request: SocketRequest) -> Self {
        queue.statistics().open.inc();
        let attachments = Mutex::new(Some(SocketAttachments::default()));
        Self(Socket(Arc::new(SharedSocket { node, queue, request, attachments })))
    }
}

impl Drop for SocketOwner {
    fn drop(&mut self) {
        let SharedSocket { queue, attachments, .. } = &*self.0.0;
        queue.close(INTERNAL_ERROR, "the socket's task has failed");
        let attachments = attachments.lock().take();
        drop(attachments);
        queue.statistics().open.dec();
    }
}
