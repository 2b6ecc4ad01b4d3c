//! Calls the program's routes on a simulated node. Requests take no time to travel, and partitions do not affect them.

use std::borrow::Cow;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::body::{BoxBody, MessageBody, to_bytes};
use actix_web::dev::{Payload, Service as _};
use actix_web::http::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use actix_web::http::{Method, Uri};
use actix_web::test::{TestRequest, init_service};
use actix_web::web::{Bytes, Data};
use futures_util::future::LocalBoxFuture;
#[cfg(feature = "ws")]
use futures_util::stream::{BoxStream, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::error::{AskError, Cause};
use synod::node::{Node, Service};
use synod_http::internal::LoadShedder;
use synod_macros::boxed;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::live::responder::EndlessBody;
use crate::request_metrics::RequestMetrics;
use crate::server::{Routes, application};
use crate::settings::Settings;

/// An HTTP client of one start of a simulated node. Handlers run in the node's process, so they are paused and killed with it.
#[derive(Clone, Debug)]
pub struct SimClient {
    requests: mpsc::UnboundedSender<SimRequest>,
    headers: HeaderMap,
}

/// The answer of a route, with its whole body. That of [`LiveEvents`](crate::LiveEvents) ends after 10 seconds without an event.
#[derive(Clone, Debug)]
pub struct SimResponse {
    status: u16,
    headers: HeaderMap,
    body: Bytes,
}

pub(crate) struct SimRequest {
    method: Method,
    uri: Uri,
    pub(crate) headers: HeaderMap,
    body: SimBody,
    read: AnswerReader,
}

pub(crate) enum SimBody {
    Whole(Bytes),
    /// The bytes of an upgraded connection.
    #[cfg(feature = "ws")]
    Open(BoxStream<'static, Bytes>),
}

/// It runs in the node's process, because a response cannot leave its thread.
pub(crate) type AnswerReader = Box<dyn FnOnce(HttpResponse) -> LocalBoxFuture<'static, ()> + Send>;

struct SimListener(mpsc::UnboundedSender<SimRequest>);

impl Service for SimListener {}

impl SimClient {
    /// A client of a node that [`App::start_simulated`](crate::App::start_simulated) has started.
    ///
    /// # Panics
    /// If the program has no routes. A server of [`App::serve`](crate::App::serve) does not run in simulation.
    #[must_use]
    pub fn of(node: &Node) -> Self {
        let listener = node.service::<SimListener>().expect("this node has no simulated routes");
        Self { requests: listener.0.clone(), headers: HeaderMap::new() }
    }

    /// The same client, which sends this header with each request.
    ///
    /// # Panics
    /// If the name or the value is not valid.
    #[must_use]
    pub fn with_header(&self, name: &str, value: &str) -> Self {
        let (mut client, name) = (self.clone(), HeaderName::try_from(name).expect("bad name of a header"));
        client.headers.insert(name, HeaderValue::from_str(value).expect("bad value of a header"));
        client
    }

    /// Sends `GET`.
    ///
    /// # Errors
    /// As [`SimClient::request`].
    pub async fn get(&self, path: &str) -> Result<SimResponse, AskError> {
        self.request("GET", path, b"").await
    }

    /// Sends `POST` with a body of JSON. Pass `()` to a route that reads none.
    ///
    /// # Errors
    /// As [`SimClient::request`], or the body has no JSON form.
    pub async fn post(&self, path: &str, body: impl Serialize) -> Result<SimResponse, AskError> {
        let body = serde_json::to_vec(&body).map_err(|_| AskError::not_executed(Cause::Encode))?;
        self.request("POST", path, &body).await
    }

    /// Sends any request, and waits without a deadline. A body has the type `application/json` unless a header names another.
    ///
    /// # Errors
    /// The node was killed before the request (not executed) or during it (unknown), or the body of the response broke off (unknown).
    ///
    /// # Panics
    /// If the method or the path is not valid.
    #[boxed]
    pub async fn request(&self, method: &str, path: &str, body: &[u8]) -> Result<SimResponse, AskError> {
        let method: Method = method.parse().expect("bad method");
        let (reply, response) = oneshot::channel();
        let read = SimResponse::reader(method.clone(), reply);
        let mut request = self.new_request(method, path, SimBody::Whole(Bytes::copy_from_slice(body)), read);
        request.headers.insert(CONTENT_LENGTH, body.len().into());
        if !body.is_empty() && !request.headers.contains_key(CONTENT_TYPE) {
            request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        self.submit(request)?;
        response.await.map_err(|_| AskError::unknown(Cause::Unreachable))
    }

    pub(crate) fn new_request(
        &self,
        method: Method,
        path: &str,
        body: SimBody,
        read: AnswerReader,
    ) -> SimRequest {
        let uri = path.parse().expect("bad path: percent-encode it");
        SimRequest { method, uri, headers: self.headers.clone(), body, read }
    }

    pub(crate) fn submit(&self, request: SimRequest) -> Result<(), AskError> {
        self.requests.send(request).map_err(|_| AskError::not_executed(Cause::Unreachable))
    }
}

impl SimResponse {
    /// The status, such as 200.
    #[must_use]
    pub const fn status(&self) -> u16 {
        self.status
    }

    /// The first header of this name, if it is text.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The body.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.body
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }

    /// The body as JSON.
    ///
    /// # Panics
    /// If it is no `T`. The message has the status and the body.
    #[must_use]
    pub fn json<T: DeserializeOwned>(&self) -> T {
        let value = serde_json::from_slice(&self.body);
        value.unwrap_or_else(|error| panic!("{error} in the answer {} {}", self.status, self.text()))
    }

    fn reader(method: Method, reply: oneshot::Sender<Self>) -> AnswerReader {
        Box::new(move |answer| {
            Box::pin(async move {
                if let Some(response) = Self::read(answer, method).await {
                    // The client may have stopped waiting.
                    let _ = reply.send(response);
                }
            })
        })
    }

    /// `None` if the body breaks off.
    async fn read(answer: HttpResponse, method: Method) -> Option<Self> {
        let (head, body) = answer.into_parts();
        let body = if method == Method::HEAD {
            Bytes::new()
        } else if head.extensions().contains::<EndlessBody>() {
            events_so_far(body).await
        } else {
            to_bytes(body).await.ok()?
        };
        Some(Self { status: head.status().as_u16(), headers: head.headers().clone(), body })
    }
}

impl SimBody {
    fn into_payload(self) -> Payload {
        match self {
            Self::Whole(bytes) => bytes.into(),
            #[cfg(feature = "ws")]
            Self::Open(chunks) => Payload::Stream { payload: chunks.map(Ok).boxed_local() },
        }
    }
}

async fn events_so_far(mut body: BoxBody) -> Bytes {
    let (mut events, silence) = (Vec::new(), Duration::from_secs(10));
    while let Ok(Some(Ok(chunk))) = timeout(silence, poll_fn(|task| body.as_pin_mut().poll_next(task))).await
    {
        events.extend(chunk);
    }
    events.into()
}

/// Serves the routes until the node is killed. Call it in the node's process.
pub(crate) fn serve(node: &Node, routes: Vec<Routes>, settings: Arc<dyn Settings>) {
    let ((sender, mut requests), node) = (mpsc::unbounded_channel(), Data::new(node.clone()));
    node.add_service(Arc::new(SimListener(sender)));
    actix_rt::spawn(async move {
        // A test that calls no route does not pay for building them.
        let mut next = requests.recv().await;
        let (metrics, shedder) = (RequestMetrics::register(&node), LoadShedder::of(&node));
        let service = init_service(application(&routes, node, &*settings, metrics, shedder)).await;
        while let Some(SimRequest { method, uri, headers, body, read }) = next {
            let request = TestRequest::with_uri(&uri.to_string()).method(method);
            let request = headers.into_iter().fold(request, TestRequest::insert_header);
            let mut request = request.peer_addr(([127, 0, 0, 1], 0).into()).to_request();
            *request.payload() = body.into_payload();
            let answering = service.call(request);
            actix_rt::spawn(async move {
                read(answering.await.map_or_else(|it| it.error_response(), |it| it.into_parts().1)).await;
            });
            next = requests.recv().await;
        }
    });
}
