//! The `tracing` spans in which requests, handlers and steps of a sampled trace run.
//!
//! A span names its parent in fields, which the exporter reads. A process without an exporter passes the parent's context on.

use std::future::poll_fn;
use std::pin::Pin;

use tracing::Span;
use tracing::field::Empty;
use tracing::span::Entered;

use super::trace_context::TraceContext;

/// A span of a sampled trace. It ends when its last clone is dropped.
#[derive(Clone, Debug)]
pub struct TraceSpan {
    span: Span,
    context: TraceContext,
}

/// Keeps a thread in a [`TraceSpan`].
pub struct TraceGuard<'a> {
    entered: Option<Entered<'a>>,
    outer: Option<TraceContext>,
}

impl TraceSpan {
    /// The context of what happens in this span.
    #[must_use]
    pub const fn context(&self) -> TraceContext {
        self.context
    }

    /// Polls a future in a span, if there is one.
    pub fn around<F: Future + Unpin>(span: Option<&Self>, mut future: F) -> impl Future<Output = F::Output> {
        poll_fn(move |task| {
            let _entered = span.map(Self::enter);
            Pin::new(&mut future).poll(task)
        })
    }

    /// Records the method of an HTTP request, and the pattern of its route.
    pub fn record_request(&self, method: &str, route: Option<&str>) {
        const KNOWN: [&str; 9] =
            ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"];
        let method = if KNOWN.contains(&method) { method } else { "_OTHER" };
        self.span.record("http.request.method", method).record("http.route", route);
    }

    /// Records the status of an HTTP response.
    pub fn record_status(&self, status: u16) {
        self.span.record("http.response.status_code", i64::from(status));
        if status >= 500 {
            self.span.record("error.type", status.to_string().as_str());
            self.record_failure();
        }
    }

    pub fn record_failure(&self) {
        self.span.record("otel.status_code", "error");
    }

    pub fn record_failed_attempt(&self, attempts: u32, reason: &str) {
        self.span.record("synod.failed_attempts", i64::from(attempts)).record("synod.failure", reason);
    }

    /// The span of a message's handler. `target` is the type of the actor, or the name of the entity.
    #[cold]
    pub fn handler(parent: TraceContext, message: &str, target: &str) -> Option<Self> {
        Self::open(Some(parent), "server", message, Some(target))
    }

    /// The span of a workflow or of one of its steps.
    #[cold]
    pub fn internal(parent: TraceContext, name: &str, entity: &str) -> Option<Self> {
        Self::open(Some(parent), "internal", name, Some(entity))
    }

    /// The span of an HTTP request. `None` if it has no parent and the process no exporter.
    pub(super) fn request(parent: Option<TraceContext>, name: &str) -> Option<Self> {
        Self::open(parent, "server", name, None)
    }

    /// Passes a context on, without a span of its own.
    pub const fn passing(context: TraceContext) -> Self {
        Self { span: Span::none(), context }
    }

    pub fn enter(&self) -> TraceGuard<'_> {
        let outer = TraceContext::replace_current(Some(self.context));
        TraceGuard { entered: Some(self.span.enter()), outer }
    }

    fn open(parent: Option<TraceContext>, kind: &str, name: &str, target: Option<&str>) -> Option<Self> {
        let ids = parent.map(TraceContext::ids);
        let trace_id = ids.map(|(trace, _)| format!("{trace:032x}"));
        let parent_id = ids.map_or_else(|| "none".to_owned(), |(_, span)| format!("{span:016x}"));
        let span = tracing::info_span!(
            parent: None,
            "trace",
            otel.name = name,
            otel.kind = kind,
            otel.status_code = Empty,
            http.request.method = Empty,
            http.route = Empty,
            "error.type" = Empty,
            http.response.status_code = Empty,
            synod.failed_attempts = Empty,
            synod.failure = Empty,
            synod.target = target,
            synod.trace = trace_id.as_deref(),
            synod.parent = parent_id.as_str()
        );
        // An exporter replaces the parent's context by that of the new span.
        let outer = TraceContext::replace_current(parent);
        let context = span.in_scope(TraceContext::current);
        TraceContext::replace_current(outer);
        let context = context?;
        if parent.is_none() {
            span.record("synod.trace", format!("{:032x}", context.ids().0).as_str());
        }
        Some(Self { span, context })
    }
}

impl Drop for TraceSpan {
    /// The exporter takes the last exit from a span for its end.
    fn drop(&mut self) {
        if !self.span.is_none() {
            drop(self.enter());
        }
    }
}

impl Drop for TraceGuard<'_> {
    fn drop(&mut self) {
        drop(self.entered.take());
        TraceContext::replace_current(self.outer);
    }
}
