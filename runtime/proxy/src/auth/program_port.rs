//! The login at the program's own port. It converts the requests of actix-web, and the gateway's code checks them.

use std::borrow::Cow;

use actix_web::dev::Payload;
use actix_web::error::InternalError;
use actix_web::web::{Bytes, Data};
use actix_web::{FromRequest, HttpMessage, HttpRequest, HttpResponse, http};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use hyper::header::{HOST, HeaderValue, UPGRADE};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, Version};
use synod::Node;
use synod::internal::actors::actor::{CallRules, CallerShare};
use synod::services::entities::Principal;
use synod_app::internal::TokenEnd;
use synod_macros::boxed;

use crate::auth::identity::{ClientIdentity, check_login, error_response};
use crate::auth::sign_in;
use crate::message::error::ProxyError;
use crate::message::loopback::DirectRequest;
use crate::message::scheme::X_FORWARDED_PROTO;

/// Stands for the port in the rights of a token file. No route can have this name.
const ROUTE: &str = "@app";

/// The verified token of a request to `listen.app`. A handler that takes it runs only with one, and its live reads end with it.
///
/// It needs the feature [`Login`](crate::Login).
pub struct SignedIn {
    identity: ClientIdentity,
    end: TokenEnd,
}

/// A handler for the trial sign-in: `.post("/sign-in", trial_sign_in)`. It also answers `GET` and `DELETE`.
#[boxed(local)]
pub async fn trial_sign_in(node: Data<Node>, request: HttpRequest, body: Bytes) -> HttpResponse {
    let answer = async {
        let mut head = head_of(&request)?;
        head.uri = request.uri().to_string().parse().unwrap_or_default();
        sign_in::answer(&node, head, &body).await
    };
    converted(answer.await.unwrap_or_else(error_response))
}

impl SignedIn {
    /// The argument for a parameter with `#[caller]`.
    #[must_use]
    pub fn caller(&self) -> Principal {
        self.identity.principal.clone()
    }

    /// A claim of the JWT: a string as it is, and any other value as JSON. `a.b` is a nested claim.
    #[must_use]
    pub fn claim(&self, name: &str) -> Option<Cow<'_, str>> {
        self.identity.claims.text(name)
    }

    /// `false` for a token of the file that may only read. The handles of synod then refuse the handler's writes.
    ///
    /// Check it before other effects, and before you spawn a task.
    #[must_use]
    pub fn may_write(&self) -> bool {
        self.identity.may_write(ROUTE)
    }

    /// Whether the JWT lists this word in `scope` or `scp`.
    #[must_use]
    pub fn has_scope(&self, scope: &str) -> bool {
        self.identity.claims.has_scope(scope)
    }

    /// Completes when the JWT expires or its key is withdrawn, or a token of the file loses its right. End a stream of your own with it.
    pub fn ended(&self) -> impl Future<Output = ()> + use<> {
        self.end.0.clone()
    }

    async fn check(node: &Node, request: &HttpRequest) -> Result<Self, ProxyError> {
        let mut head = head_of(request)?;
        let identity = check_login(node, &mut head, ROUTE).await?;
        if !identity.may_write(ROUTE) {
            CallRules::forbid_writes();
        }
        // The actor of a socket goes on writing, so the socket ends with that right.
        let keeps_writing = head.headers.contains_key(UPGRADE) && identity.may_write(ROUTE);
        let method = if keeps_writing { Method::POST } else { head.method.clone() };
        let mut cutoff = identity.end(&method, ROUTE);
        let end = TokenEnd(
            std::future::poll_fn(move |task| cutoff.poll_reached(task).map(drop)).boxed_local().shared(),
        );
        request.extensions_mut().insert(end.clone());
        // Its keys, workflows and live reads count towards this caller's shares.
        CallerShare::of(&identity.principal.id()).make_current();
        request.extensions_mut().insert(identity.principal.clone());
        Ok(Self { identity, end })
    }
}

impl FromRequest for SignedIn {
    type Error = actix_web::Error;
    type Future = LocalBoxFuture<'static, Result<Self, Self::Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let request = request.clone();
        Box::pin(async move {
            let node = Data::<Node>::extract(&request).await?;
            let refusal = |error: ProxyError| {
                InternalError::from_response(error.cause, converted(error_response(error)))
            };
            Ok(Self::check(&node, &request).await.map_err(refusal)?)
        })
    }
}

/// The head as the gateway's server gives it: with `Host`, and with the scheme of the port.
fn head_of(request: &HttpRequest) -> Result<Parts, ProxyError> {
    let mut builder = Request::builder().method(request.method().as_str());
    if let Some(authority) = request.uri().authority() {
        builder = builder.header(HOST, authority.as_str());
    }
    let builder = request
        .headers()
        .iter()
        .fold(builder, |it, (name, value)| it.header(name.as_str(), value.as_bytes()));
    let (mut head, ()) =
        builder.body(()).map_err(|error| ProxyError::bad_request("bad_head", error))?.into_parts();
    let port = request.app_config();
    let version =
        if request.version() < http::Version::HTTP_11 { Version::HTTP_10 } else { Version::HTTP_11 };
    if let Some(peer) = request.peer_addr()
        && let Some(direct) = DirectRequest::of(port.local_addr().ip(), peer.ip(), version, &head.headers)
    {
        head.extensions.insert(direct);
    }
    head.headers
        .insert(X_FORWARDED_PROTO, HeaderValue::from_static(if port.secure() { "https" } else { "http" }));
    Ok(head)
}

fn converted(response: Response<String>) -> HttpResponse {
    let status =
        http::StatusCode::from_u16(response.status().as_u16()).expect("both crates allow the same numbers");
    let mut builder = HttpResponse::build(status);
    for (name, value) in response.headers() {
        builder.append_header((name.as_str(), value.as_bytes()));
    }
    builder.body(response.into_body())
}
