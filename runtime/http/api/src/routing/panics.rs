//! Turns a panic of a route into status 500, and reports it as a problem of the node.
//!
//! actix-web would close the connection without an answer, and a load balancer would repeat the request on every node.

use std::error::Error;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::dev::ServiceResponse;
use actix_web::http::{Method, StatusCode};
use actix_web::web::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod::Node;
use synod::error::Outcome;
use synod::node::{Problem, ProblemKind, Service};
use tokio::time::Instant;

use crate::routing::http_error::HttpError;

/// How long a panic stays a problem.
const REPORT_TIME: Duration = Duration::from_secs(60);
/// The text of a panic may quote data, so only the log has it.
const PANICKED: &str = "the route panicked: read the node's log";

type NextChunk = Option<Result<Bytes, Box<dyn Error>>>;

/// When a route has panicked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PanicMoment {
    /// The client gets status 500.
    BeforeHead,
    /// The client has another status already, and its response breaks off.
    InBody,
}

/// A streamed body that breaks off at a panic.
struct GuardedBody<R> {
    body: BoxBody,
    size: BodySize,
    /// Comes before the further chunks of `body`.
    next: Option<NextChunk>,
    report: Option<R>,
}

/// The route of a node that has panicked last, and when.
#[derive(Default)]
struct LastPanic(Mutex<Option<(String, Instant)>>);

/// Awaits an answer, and calls `report` if it or its body panics.
///
/// # Errors
/// The error of `answer`, or status 500 after a panic.
pub async fn catch_panics(
    answer: Pin<&mut dyn Future<Output = actix_web::Result<ServiceResponse>>>,
    report: impl FnOnce(PanicMoment) + Unpin + 'static,
) -> actix_web::Result<ServiceResponse> {
    let mut report = Some(report);
    if let Ok(answer) = AssertUnwindSafe(answer).catch_unwind().await {
        let (response, mut has_panicked) = (answer?, false);
        let size = response.response().body().size();
        if size.is_eof() {
            return Ok(response);
        }
        // A body that panics at once can still get the right status. These two heads must not wait for their bodies.
        let may_begin = response.request().method() != Method::HEAD && !response.status().is_informational();
        let waker = poll_fn(|task| Poll::Ready(may_begin.then(|| task.waker().clone()))).await;
        let response = response.map_body(|_, body| match body.try_into_bytes() {
            Ok(bytes) => bytes.boxed(),
            Err(mut body) => match first_chunk(&mut body, waker.as_ref()) {
                Ok(next) => GuardedBody { body, size, next, report: report.take() }.boxed(),
                Err(_) => {
                    has_panicked = true;
                    body
                }
            },
        });
        if !has_panicked {
            return Ok(response);
        }
    }
    report.into_iter().for_each(|report| report(PanicMoment::BeforeHead));
    Err(HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, PANICKED).with_outcome(Outcome::Unknown).into())
}

/// Makes a panic a problem of the node. `port` is the owner of the route, such as `the program`.
pub fn report_panic(node: &Node, route: &str, port: &str) {
    if node.service::<LastPanic>().is_none() {
        node.add_service(Arc::new(LastPanic::default()));
    }
    if let Some(last) = node.service::<LastPanic>() {
        let text = format!("the route {route} of {port} panicked in the last minute: read the node's log");
        *last.0.lock() = Some((text, Instant::now()));
    }
}

/// Polls a body once, if there is a waker. `None` if it is not ready.
fn first_chunk(body: &mut BoxBody, waker: Option<&Waker>) -> std::thread::Result<Option<NextChunk>> {
    let Some(waker) = waker else { return Ok(None) };
    Ok(match poll_caught(body, &mut Context::from_waker(waker))? {
        Poll::Ready(chunk) => Some(chunk),
        Poll::Pending => None,
    })
}

fn poll_caught(body: &mut BoxBody, task: &mut Context<'_>) -> std::thread::Result<Poll<NextChunk>> {
    catch_unwind(AssertUnwindSafe(|| body.as_pin_mut().poll_next(task)))
}

impl<R: FnOnce(PanicMoment) + Unpin> MessageBody for GuardedBody<R> {
    type Error = Box<dyn Error>;

    fn size(&self) -> BodySize {
        self.size
    }

    fn poll_next(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<NextChunk> {
        if let Some(next) = self.next.take() {
            return Poll::Ready(next);
        }
        poll_caught(&mut self.body, task).unwrap_or_else(|_| {
            self.report.take().into_iter().for_each(|report| report(PanicMoment::InBody));
            // The server discards its buffer after an error. The pause lets it write the head first.
            self.next = Some(Some(Err(PANICKED.into())));
            task.waker().wake_by_ref();
            Poll::Pending
        })
    }
}

impl Service for LastPanic {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let recent = self.0.lock().clone().filter(|(_, at)| at.elapsed() < REPORT_TIME);
        let problem =
            recent.map(|(text, _)| Problem::new("requests", text).of_kind(ProblemKind::FailingRequests));
        Box::pin(ready(Vec::from_iter(problem)))
    }
}
