//! Learns from the hosts whether a route's kind is for the gateway alone, and gives the caller to the messages that take it.

use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use synod::internal::actors::actor::CallEffect;
use synod::internal::entities::GatewayAccess;
use synod::services::entities::Entities;
use tokio::time::Instant;

use crate::document::route::ProxyRoute;
use crate::document::template::Variables;
use crate::message::error::ProxyError;
use crate::targets::clients::RouteCall;

/// How long the answer of a host counts.
const LIFETIME: Duration = Duration::from_secs(2);

/// What one target of a route calls.
#[derive(Clone, Copy)]
pub(crate) struct KindCall<'a> {
    pub(crate) call: RouteCall<'a>,
    pub(crate) pool: &'a Entities,
    pub(crate) kind: &'a str,
    /// The id of a message or workflow. `None` for an index without columns.
    pub(crate) message: Option<&'a str>,
}

impl KindCall<'_> {
    /// Runs `send` with the right access. Hosts are first asked after a refusal, so kinds that are open to clients cost nothing.
    pub(crate) async fn run<T>(
        self,
        send: impl AsyncFn(GatewayAccess) -> Result<T, ProxyError>,
    ) -> Result<T, ProxyError> {
        let mut access = match self.known() {
            Some((_, access)) if !access.is_outsider() => self.access().await?,
            Some(_) | None => GatewayAccess::Outsider,
        };
        loop {
            let refusal = match send(access).await {
                Err(error) if error.cause == "denied" && access.is_outsider() => error,
                result => return result,
            };
            access = Box::pin(self.ask_hosts()).await?;
            if access.is_outsider() {
                return Err(refusal);
            }
        }
    }

    /// A recent answer of the hosts.
    pub(crate) async fn access(self) -> Result<GatewayAccess, ProxyError> {
        match self.known() {
            Some((learnt, access)) if learnt.elapsed() < LIFETIME => Ok(access),
            Some(_) | None => Box::pin(self.ask_hosts()).await,
        }
    }

    fn known(self) -> Option<(Instant, GatewayAccess)> {
        *self.call.clients[self.call.position].access.lock()
    }

    /// Concurrent requests share one question. While no host answers, the last answer stays.
    async fn ask_hosts(self) -> Result<GatewayAccess, ProxyError> {
        let (clients, began) = (&self.call.clients[self.call.position], Instant::now());
        let mut asked = clients.access_asked.lock().await;
        if *asked < Some(began) {
            let access = self.pool.gateway_access(self.kind, self.message).await;
            let access = access.or_else(|| Some(self.known()?.1));
            *asked = Some(Instant::now());
            *clients.access.lock() = asked.zip(access);
        }
        self.known().map(|(_, access)| access).ok_or_else(|| {
            let message = format_args!("no host of the kind {} answers", self.kind);
            ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message)
        })
    }
}

impl ProxyRoute {
    /// Whether the request's token may only read.
    pub(super) fn is_reader(&self, variables: Variables<'_>) -> bool {
        variables.identity.is_some_and(|it| !it.may_write(&self.name))
    }
}

/// What a request with this method may do at its host.
pub(super) fn effect_of(method: &Method) -> CallEffect {
    if method.is_safe() { CallEffect::ReadOnly } else { CallEffect::Write }
}

/// The encoded message, with the request's caller if it takes one.
pub(crate) fn with_caller(
    access: GatewayAccess,
    message: &Bytes,
    variables: Variables<'_>,
) -> Result<Bytes, ProxyError> {
    if access != GatewayAccess::WithCaller {
        return Ok(message.clone());
    }
    let identity = variables.identity.ok_or_else(|| {
        ProxyError::new(
            StatusCode::BAD_GATEWAY,
            "bad_route",
            "the message takes its caller, so its route needs auth",
        )
    })?;
    let message = identity.principal.added_to(message);
    message.ok_or_else(|| ProxyError::bad_request("bad_json", "the body has to be a JSON object"))
}
