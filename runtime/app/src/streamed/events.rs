//! [`StreamEvents`]: sends the items of a stream as server-sent events (HTML standard, §9.2).

use std::convert::Infallible;
use std::future::{Future, pending};

use actix_web::body::BoxBody;
use actix_web::web::{Bytes, Data};
use actix_web::{HttpMessage, HttpRequest, HttpResponse, Responder, ResponseError};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{LocalBoxStream, unfold};
use futures_util::{FutureExt, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use synod::Node;
use synod::actor::{StreamError, Streaming};
use tokio::time::sleep;

use crate::http::HttpError;
use crate::live::event_stream::{KEEP_ALIVE, KEEP_ALIVE_INTERVAL};
use crate::live::read_failure::ReadFailure;
use crate::live::responder::event_response;
use crate::methods::is_head;
use crate::token_end::TokenEnd;

/// The id of the event that completes a stream. A browser that connects again sends it, and gets 204, after which it stays away.
const COMPLETE_ID: &str = "complete";

/// A response that sends each item of a stream as a server-sent event with its JSON.
///
/// The last event has the type `end`. Its `status` is 200 if the stream is complete. A stream also ends with the token that the handler
/// has taken, and when the node stops. A client that leaves stops the source.
#[must_use]
pub struct StreamEvents {
    refusal: Option<StreamError>,
    events: EncodedEvents,
}

type EncodedEvents = LocalBoxStream<'static, Result<Bytes, ReadFailure>>;

struct OpenEvents {
    events: EncodedEvents,
    interruption: LocalBoxFuture<'static, ReadFailure>,
}

impl StreamEvents {
    /// A page gets the items in `onmessage`.
    pub fn of<T: Serialize + DeserializeOwned + 'static>(stream: Streaming<T>) -> Self {
        let refusal = stream.refusal();
        let events = stream.map(|item| event_of(serde_json::to_string(&item.map_err(failure_of)?)));
        Self { refusal, events: events.boxed_local() }
    }
}

impl Responder for StreamEvents {
    type Body = BoxBody;

    fn respond_to(self, request: &HttpRequest) -> HttpResponse {
        if request.headers().get("last-event-id").is_some_and(|id| id == COMPLETE_ID) {
            return HttpResponse::NoContent().finish();
        }
        if let Some(error) = self.refusal {
            return HttpResponse::from_error(HttpError::from(error));
        }
        let mut response = event_response();
        if is_head(request) {
            return response.finish();
        }
        let open = OpenEvents { events: self.events, interruption: interruption(request).boxed_local() };
        let chunks = unfold(Some(open), |open| async move { Some(open?.next_chunk().await) });
        response.streaming(chunks.map(Ok::<_, Infallible>))
    }
}

impl OpenEvents {
    /// Also gives itself back, unless the chunk is the last one.
    async fn next_chunk(mut self) -> (Bytes, Option<Self>) {
        let next = tokio::select! {
            // First, so that no item follows the end of a token.
            biased;
            failure = &mut self.interruption => Some(Err(failure)),
            event = self.events.next() => event,
            () = sleep(KEEP_ALIVE_INTERVAL) => Some(Ok(Bytes::from_static(KEEP_ALIVE))),
        };
        match next {
            Some(Ok(chunk)) => (chunk, Some(self)),
            Some(Err(failure)) => (failure.event(None).into(), None),
            None => {
                let complete = ReadFailure { status: 200, cause: "complete", error: Value::Null };
                (format!("id: {COMPLETE_ID}\n{}", complete.event(None)).into(), None)
            }
        }
    }
}

/// Completes when the request's token ends, or the node stops.
fn interruption(request: &HttpRequest) -> impl Future<Output = ReadFailure> + use<> {
    let token_end = request.extensions().get::<TokenEnd>().map(|end| end.0.clone().boxed_local());
    let stopping = request.app_data::<Data<Node>>().map(|node| node.stopping().boxed_local());
    let never = || pending().boxed_local();
    async move {
        tokio::select! {
            biased;
            () = token_end.unwrap_or_else(never) => ReadFailure::token_ended(),
            () = stopping.unwrap_or_else(never) => {
                ReadFailure { status: 503, cause: "unavailable", error: "the node stops".into() }
            }
        }
    }
}

fn event_of(json: serde_json::Result<String>) -> Result<Bytes, ReadFailure> {
    let error = "the item has no JSON form";
    let json = json.map_err(|_| ReadFailure { status: 500, cause: "bad_response", error: error.into() })?;
    // A `RawValue` may have line breaks, which would end the field.
    Ok(format!("data: {}\n\n", json.replace(['\n', '\r'], " ")).into())
}

fn failure_of(error: StreamError) -> ReadFailure {
    let cause = if matches!(error, StreamError::Source(_)) { "source_failed" } else { "broken" };
    let text = error.to_string().into();
    ReadFailure { status: HttpError::from(error).status_code().as_u16(), cause, error: text }
}
