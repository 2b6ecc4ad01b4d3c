//! [`LiveEvents`]: answers a request to the program's port with live reads.

use std::convert::Infallible;

use actix_web::body::BoxBody;
use actix_web::http::header::{ContentEncoding, HeaderValue};
use actix_web::web::Data;
use actix_web::{HttpMessage, HttpRequest, HttpResponse, HttpResponseBuilder, Responder};
use futures_util::{FutureExt, StreamExt};
use synod::Node;
use synod::internal::entities::RawLiveRead;
use synod::services::entities::{LiveRead, Principal};

use crate::client_address::client_address;
use crate::http::HttpError;
use crate::live::event_stream::{EVENT_HEADERS, EventRead, EventStream, check_names};
use crate::live::permission::permitted;
use crate::live::read_failure::ReadFailure;
use crate::methods::is_head;
use crate::token_end::TokenEnd;

/// A response that sends live reads as server-sent events, as the manual's page "Show an entity live" describes.
///
/// It resumes at `Last-Event-ID`. It ends with the token that the handler has taken, and when the node stops.
#[must_use]
pub struct LiveEvents {
    reads: Vec<EventRead>,
    permissions: Vec<RawLiveRead>,
}

/// Marks the response, so that a simulated client does not wait for its end.
pub(crate) struct EndlessBody;

impl LiveEvents {
    /// One read, whose events a page gets in `onmessage`.
    pub fn of<T>(read: LiveRead<T>) -> Self {
        let reads = vec![EventRead { name: None, read: Ok(read.into()), error_status: 400 }];
        Self { reads, permissions: Vec::new() }
    }

    /// No read yet. Add up to 100 by [`LiveEvents::with`].
    pub const fn named() -> Self {
        Self { reads: Vec::new(), permissions: Vec::new() }
    }

    /// Adds a read whose events have this name: 1 to 64 letters, digits, `-`, `_` and `.`. With a bad name, the request gets 400.
    pub fn with<T>(mut self, name: &str, read: LiveRead<T>) -> Self {
        if let Some(first) = self.reads.first_mut() {
            // Events without a name have this type.
            first.name.get_or_insert_with(|| "message".to_owned());
        }
        self.reads.push(EventRead { name: Some(name.to_owned()), read: Ok(read.into()), error_status: 400 });
        self
    }

    /// Sends answers only while `permission` gives `true`, for a right that another entity keeps. If you add several, all must hold.
    ///
    /// All reads end with 403 a moment after it gives `false`, and with 503 once it is no longer [live](LiveRead::is_live).
    pub fn only_while(mut self, permission: LiveRead<bool>) -> Self {
        self.permissions.push(permission.into());
        self
    }
}

impl Responder for LiveEvents {
    type Body = BoxBody;

    fn respond_to(mut self, request: &HttpRequest) -> HttpResponse {
        let names: Vec<&str> = self.reads.iter().map(|it| it.name.as_deref().unwrap_or("message")).collect();
        if let Err(rule) = check_names(&names) {
            return HttpResponse::from_error(HttpError::bad_request(rule));
        }
        let mut response = event_response();
        if is_head(request) {
            return response.finish();
        }
        let id = request.headers().get("last-event-id").map(HeaderValue::as_bytes);
        let extensions = request.extensions();
        if let Some(address) = client_address(request) {
            let reads = self.reads.iter_mut().filter_map(|it| it.read.as_mut().ok());
            for read in reads.chain(&mut self.permissions) {
                read.count_for(address, extensions.get::<Principal>());
            }
        }
        let mut events = EventStream::new(self.reads, id, request.query_string());
        if let Some(TokenEnd(end)) = extensions.get() {
            events.fail_at(None, Box::pin(end.clone().map(|()| ReadFailure::token_ended())));
        }
        if let Some(node) = request.app_data::<Data<Node>>() {
            events.close_at(Box::pin(node.stopping()));
        }
        response.extensions_mut().insert(EndlessBody);
        response.streaming(permitted(events, self.permissions).flatten_stream().map(Ok::<_, Infallible>))
    }
}

/// The status and the headers of a response with events.
pub(crate) fn event_response() -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    // A middleware that compresses would hold events back.
    response.insert_header(ContentEncoding::Identity);
    for header in EVENT_HEADERS {
        response.insert_header(header);
    }
    response
}
