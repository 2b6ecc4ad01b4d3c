//! [`Upgrade`]: a request for a WebSocket, from its checks to the start of its actor.

use std::future::{Ready, ready};
use std::sync::OnceLock;

use actix_web::dev::Payload;
use actix_web::error::InternalError;
use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{Error, FromRequest, HttpMessage, HttpRequest};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use serde::de::DeserializeOwned;
use synod::actor::{Accepts, ActorRef, Invocation, Remote, RemoteMessage, Serves, SpawnError};
use synod::internal::actors::actor::{CallRules, ShareCharge};
use synod::node::Node;
use synod::services::Outcome;
use synod::services::entities::Principal;
use synod_http::internal::ConnectionLimit;
use synod_macros::boxed;
use tokio::sync::OwnedSemaphorePermit;

use crate::client_address::{client_address, unlisted_proxy};
use crate::http::{HttpError, HttpResult};
use crate::long_responses::{self, NoRoom};
use crate::sockets::config::SocketConfig;
use crate::sockets::connection::SocketConnection;
use crate::sockets::frame::TextFrame;
use crate::sockets::handshake;
use crate::sockets::queue::SendQueue;
use crate::sockets::reader::MessageReader;
use crate::sockets::receiver::{MessageReceiver, NODE_STOPS, ReceiveAnswer, start_actor};
use crate::sockets::response::SocketResponse;
use crate::sockets::resume_cursors::{AWAITED_FRAME, CURSORS_BYTES_MAX, ResumeCursors};
use crate::sockets::socket::{Socket, SocketOwner, SocketRequest};
use crate::sockets::statistics::SocketStatistics;
use crate::token_end::TokenEnd;

/// A request for a WebSocket, as the argument of a `GET` route. Dropping it ends its [`Socket`], so a handler may fail with `?`.
///
/// The handler does not run for a request that is no upgrade (426), for a page of another origin (403), or while the node stops or
/// its port is full (503). [`SocketConfig`] sets the limits.
pub struct Upgrade {
    request: HttpRequest,
    response: SocketResponse,
    owner: SocketOwner,
    reader: MessageReader,
}

pub(crate) type ReceiverStart = LocalBoxFuture<'static, Result<Box<dyn MessageReceiver>, SpawnError>>;

impl Upgrade {
    /// The socket. What you send before [`accept`](Self::accept) waits in its queue.
    #[must_use]
    pub fn socket(&self) -> Socket {
        let socket = &self.owner.0;
        // The handler's other arguments may have been extracted after this one.
        if let Some(principal) = self.request.extensions().get::<Principal>() {
            socket.request().principal.get_or_init(|| principal.clone());
        }
        socket.clone()
    }

    /// Starts a clone of `actor`, and opens the socket. `receive` is a method of the actor's reference, such as `VisitorRef::receive`.
    ///
    /// Each message of the client is decoded from JSON into the method's one parameter. The actor gets them one at a time, in order and
    /// at most once. It stops when the socket ends, and the socket closes when it stops or panics.
    ///
    /// # Errors
    /// 403 if the request's token may only read, 429 if the client has its share of the node's sockets, and 500 if the actor cannot start.
    pub async fn accept<A, R, I, T, M>(
        self,
        actor: A,
        receive: impl Fn(&R, T) -> Invocation<I, M> + 'static,
    ) -> HttpResult<SocketResponse>
    where
        A: Remote + Clone + Send,
        R: From<ActorRef<I>> + synod::internal::actors::actor::CallsWith<M, T> + 'static,
        I: Serves<A> + Accepts<M>,
        T: DeserializeOwned + 'static,
        M: RemoteMessage,
        M::Result: ReceiveAnswer,
    {
        let start: ReceiverStart = Box::pin(start_actor(self.socket(), actor, receive));
        self.open(start).await
    }

    #[boxed(local)]
    pub(crate) async fn open(self, start: ReceiverStart) -> HttpResult<SocketResponse> {
        let Self { request, response, owner, reader } = self;
        // The request's rules do not reach the actor.
        if CallRules::check_write().is_err() {
            let message = "a socket's actor may write, and the token may only read";
            return Err(HttpError::new(StatusCode::FORBIDDEN, message));
        }
        let response = response.with_share(admit_client(&request, owner.0.request())?);
        let failure = |cause: String| {
            HttpError::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                format!("cannot start the socket's actor: {cause}"),
            )
        };
        // The client may leave meanwhile. A task of its own goes on, and then drops the receiver, which stops the actor.
        let started = actix_rt::spawn(start).await.map_err(|panic| failure(panic.to_string()))?;
        let receiver = started.map_err(|error| failure(error.to_string()))?;
        let token_end = request.extensions().get::<TokenEnd>().cloned();
        actix_rt::spawn(SocketConnection { owner, reader, receiver, token_end }.run().boxed_local());
        Ok(response)
    }

    fn check(request: &HttpRequest, payload: &mut Payload) -> Result<Self, Error> {
        let default = SocketConfig::default();
        let shared = || request.app_data::<Data<SocketConfig>>().map(|config| config.get_ref());
        let config = request.app_data::<SocketConfig>().or_else(shared).unwrap_or(&default);
        handshake::check_origin(request, &config.origins)?;
        let Some(node) = request.app_data::<Data<Node>>() else {
            return Err(
                HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, "a socket needs a route of `App`").into()
            );
        };
        if node.stopping().now_or_never().is_some() {
            return Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, NODE_STOPS).into());
        }
        let connection = admit(request)?;
        // Last, because a page asks by a plain `GET` why its handshake has failed.
        let accept_key = handshake::accept_key(request)?;
        let queue = SendQueue::new(config, SocketStatistics::of(node));
        let mut reader = MessageReader::new(payload.take(), config, queue.clone());
        let cursors = ResumeCursors::of_query(request.query_string(), &queue);
        if cursors.are_awaited() {
            reader.allow_first_message(CURSORS_BYTES_MAX);
            queue.push(&TextFrame::from_json(&[AWAITED_FRAME]));
        }
        let client = SocketRequest {
            cursors,
            address: client_address(request),
            principal: OnceLock::new(),
            user: OnceLock::new(),
        };
        Ok(Self {
            request: request.clone(),
            response: SocketResponse::new(accept_key, queue.clone(), connection),
            owner: SocketOwner::new(node.get_ref().clone(), queue, client),
            reader,
        })
    }
}

impl FromRequest for Upgrade {
    type Error = Error;
    type Future = Ready<Result<Self, Error>>;

    fn from_request(request: &HttpRequest, payload: &mut Payload) -> Self::Future {
        ready(Self::check(request, payload))
    }
}

/// Counts the connection towards the port's limit. A simulated node has none.
fn admit(request: &HttpRequest) -> Result<Option<OwnedSemaphorePermit>, Error> {
    let Some(limit) = request.app_data::<Data<ConnectionLimit>>() else { return Ok(None) };
    let Some(permit) = limit.admit_long() else {
        let refusal = long_responses::refusal(NoRoom::PortFull, Outcome::NotExecuted);
        return Err(InternalError::from_response(ConnectionLimit::REFUSAL, refusal).into());
    };
    Ok(Some(permit))
}

/// Counts the connection towards its client's share of that limit. Only after the handler is it known who the client is.
fn admit_client(request: &HttpRequest, client: &SocketRequest) -> Result<Option<ShareCharge>, NoRoom> {
    let Some(limit) = request.app_data::<Data<ConnectionLimit>>() else { return Ok(None) };
    let admit = |share| limit.admit_client(share, unlisted_proxy(request)).ok_or(NoRoom::OverShare);
    client.connection_share().map(admit).transpose()
}
