//! The request that the handler of an added route gets: it has passed the check of its right, and its body is complete.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix_web::web::{Data, Payload};
use actix_web::{HttpMessage, HttpRequest, HttpResponse};
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use serde::de::DeserializeOwned;
use synod::node::{Node, Service};

use crate::auth::authenticator::Caller;
use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::{Query, refuse_idempotency_key};
use crate::request::{body, key};
use crate::routing::http_error::{HttpError, HttpResult};
use crate::routing::long_poll::{self, LongPoll};
use crate::routing::right::Right;
use crate::state::gateway_state::GatewayState;

const NO_SERVICE: Fault = Fault::Elsewhere("this node does not run the service of this route");

/// The handler of an added route, without its type.
pub(super) type AddedHandler =
    dyn Fn(RouteRequest) -> LocalBoxFuture<'static, HttpResult<HttpResponse>> + Send + Sync;

/// A request to a [`Route`](crate::Route).
pub struct RouteRequest {
    http: HttpRequest,
    node: Node,
    body: Bytes,
    deadline: Deadline,
    caller: Caller,
    state: Data<GatewayState>,
}

impl RouteRequest {
    /// The node that received the request.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// The node's service of this type.
    ///
    /// # Errors
    /// Status 503 if the node has none.
    pub fn service<S: Service>(&self) -> HttpResult<Arc<S>> {
        Ok(self.node.service().ok_or(NO_SERVICE)?)
    }

    /// A parameter of the path, decoded as it was for the check of the right.
    ///
    /// # Errors
    /// Status 400 if it is not encoded properly, has a control character, or has a `/` although its pattern is not `{name:…}`.
    pub fn parameter(&self, name: &str) -> HttpResult<String> {
        Ok(key::parameter(&self.http, name)?)
    }

    /// The body, of at most `http.max_body_bytes`.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// The body as JSON.
    ///
    /// # Errors
    /// Status 400 if it is no `T`.
    pub fn json<T: DeserializeOwned>(&self) -> HttpResult<T> {
        serde_json::from_slice(&self.body)
            .map_err(|error| HttpError::bad_request(format!("the body: {error}")))
    }

    /// The time until the request's deadline, which `timeout_ms` or `Synod-Timeout-Ms` may set.
    #[must_use]
    pub fn time_left(&self) -> Duration {
        self.deadline.left()
    }

    /// The query and the headers.
    #[must_use]
    pub fn http(&self) -> &HttpRequest {
        &self.http
    }

    /// The client's name in the file of `http.tokens`. `None` without that file.
    #[must_use]
    pub fn client_name(&self) -> Option<&str> {
        match &self.caller {
            Caller::Known(client) => Some(&client.name),
            Caller::Anybody => None,
        }
    }

    /// The service of the mesh whose token the client has.
    #[doc(hidden)]
    #[must_use]
    pub fn client_service(&self) -> Option<&str> {
        match &self.caller {
            Caller::Known(client) => client.service.as_deref(),
            Caller::Anybody => None,
        }
    }

    /// The services of the mesh that have a token at this node. `None` if the node has no tokens.
    #[doc(hidden)]
    #[must_use]
    pub fn services_with_tokens(&self) -> Option<BTreeSet<String>> {
        let file = self.state.authenticator.follow_clients()?.borrow().clone();
        Some(file.clients.iter().filter_map(|client| client.service.clone()).collect())
    }

    /// Completes at the first change of the node's tokens after this call.
    #[doc(hidden)]
    pub fn tokens_changed(&self) -> LocalBoxFuture<'static, ()> {
        let clients = self.state.authenticator.follow_clients();
        Box::pin(async move {
            match clients {
                Some(mut clients) => drop(clients.changed().await),
                None => std::future::pending().await,
            }
        })
    }

    /// Whether the client may read this key of the first map. For lists that show only a part.
    #[must_use]
    pub fn may_read(&self, key: &str) -> bool {
        match &self.caller {
            Caller::Known(client) => client.may(None, Need::Read(key)),
            Caller::Anybody => true,
        }
    }

    /// Checks [`Right::read`] for a key that does not stand in the path.
    ///
    /// # Errors
    /// Status 403.
    pub fn check_read(&self, key: &str) -> HttpResult<()> {
        Ok(self.caller.check(None, Need::Read(key))?)
    }

    /// Checks [`Right::write`] for a key that does not stand in the path.
    ///
    /// # Errors
    /// Status 403.
    pub fn check_write(&self, key: &str) -> HttpResult<()> {
        Ok(self.caller.check(None, Need::Write(key))?)
    }

    /// Checks [`Right::administer`], for a route that needs it only for some requests.
    ///
    /// # Errors
    /// Status 403.
    pub fn check_administer(&self) -> HttpResult<()> {
        Ok(Right::admin("accepts such a request").check(&self.http, &self.state.config)?)
    }

    /// Reads a request, and runs a handler until the deadline.
    pub(super) async fn serve(
        http: HttpRequest,
        payload: Payload,
        state: Data<GatewayState>,
        handler: Arc<AddedHandler>,
    ) -> Result<HttpResult<HttpResponse>, Fault> {
        let mut request = Self::read(http, payload, state.clone()).await?;
        let long_poll = request.http.extensions().get::<LongPoll>().copied();
        if let Some(LongPoll(most)) = long_poll {
            let most = most.saturating_add(state.config.timeout);
            let asked = Query::only(&request.http, "timeout_ms").asked_deadline_of(&request.http, most)?;
            request.deadline = asked.unwrap_or_else(|| Deadline::new(most));
            let (deadline, caller) = (request.deadline, request.caller.clone());
            return deadline.wait(long_poll::run(handler(request), caller, &state)).await?;
        }
        let (deadline, is_read) = (request.deadline, request.http.method().is_safe());
        let answer = handler(request);
        if is_read { deadline.wait(answer).await } else { deadline.finish(answer).await }
    }

    async fn read(http: HttpRequest, payload: Payload, state: Data<GatewayState>) -> Result<Self, Fault> {
        if !http.method().is_safe() {
            refuse_idempotency_key(&http)?;
        }
        let deadline = Query::only(&http, "timeout_ms").deadline(&http, &state.config)?;
        let node = state.first.node().ok_or(NO_SERVICE)?;
        let body = body::read(&http, payload, state.config.body_limit, deadline).await?;
        let caller = Caller::of(&http)?;
        Ok(Self { http, node, body, deadline, caller, state })
    }
}
