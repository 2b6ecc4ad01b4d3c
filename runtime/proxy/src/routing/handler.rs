//! The way of one request: route, authentication, rate limit, rewriting, target, and the headers of the response.

use std::cell::RefCell;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Body as _;
use hyper::header::{ALLOW, CACHE_CONTROL, HeaderValue, ORIGIN, RETRY_AFTER};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode, Uri};
use synod::Node;
use synod::internal::telemetry::TraceSpan;
use synod::protocols::prng::Prng;
use synod_app::internal::{EventRead, ServingProbe};
use synod_discovery::calls::CallOptions;
use tokio::sync::watch;

use crate::auth::identity::{Authentication, ClientIdentity, error_response};
use crate::auth::sign_in::{self, SIGN_IN_BYTES_MAX};
use crate::document::cors::preflight_method;
use crate::document::header_edits::CLIENT_HEADER;
use crate::document::matcher::Candidate;
use crate::document::route::{ProxyRoute, TokenEnd};
use crate::document::sticky::StickySession;
use crate::document::table::RouteTable;
use crate::document::target::RouteTarget;
use crate::document::template::Variables;
use crate::message::body::Body;
use crate::message::cutoff::Cutoff;
use crate::message::error::ProxyError;
use crate::message::scheme::Scheme;
use crate::message::streams::StreamKind;
use crate::openapi;
use crate::routing::access_log::{RequestRecord, log_unrouted};
use crate::routing::carried_counts::CarriedRead;
use crate::routing::live_table::{LiveRoute, LiveTable};
use crate::routing::service::Routing;
use crate::routing::{caching, client_limits, trace_headers};
use crate::server::handler::{Handler, RequestFacts};
use crate::targets::clients::RouteCall;
use crate::targets::{actor, entity, file, http, index, live};
use crate::upstream::client::Upstream;

/// The handler of one worker thread.
pub(crate) struct RouteHandler {
    pub(super) node: Node,
    pub(super) routing: Arc<Routing>,
    upstream: Upstream,
    /// This thread's own count of references, so that threads write no shared one.
    table: RefCell<(watch::Receiver<Arc<LiveTable>>, Rc<SharedTable>)>,
    rng: RefCell<Prng>,
    probe: Option<Arc<ServingProbe>>,
}

struct SharedTable(Arc<LiveTable>);

/// One request on its route.
pub(super) struct RoutedRequest<'a> {
    pub(super) table: &'a Arc<LiveTable>,
    pub(super) facts: &'a RequestFacts,
    /// Takes its live read in place of a response, if the connection of another request carries it.
    pub(super) carried: Option<&'a mut Option<(EventRead, Option<Cutoff>)>>,
    /// The read that it then is, for the rate limit.
    pub(super) read: Option<CarriedRead<'a>>,
    pub(super) route: &'a ProxyRoute,
    live: &'a LiveRoute,
    address: IpAddr,
    pub(super) record: RequestRecord<'a>,
    /// The values of `response_headers`, once the client is known.
    response_values: Option<Vec<HeaderValue>>,
    /// The position of the last target that was tried.
    target: Option<usize>,
    sticky: Option<Box<StickyRequest>>,
}

/// What the cookie of a route with `sticky` needs of its request.
struct StickyRequest {
    session: StickySession,
    scheme: Scheme,
    /// The id of the last one that was tried, unless the line of the access log has it.
    instance: Option<String>,
}

impl RouteHandler {
    /// Give each thread its own `worker`.
    pub(crate) fn new(node: Node, routing: Arc<Routing>, upstream: Upstream, worker: u64) -> Self {
        let mut tables = routing.tables.subscribe();
        let table = Rc::new(SharedTable(tables.borrow_and_update().clone()));
        let rng = RefCell::new(Prng::fork(node.env().seed, worker));
        let probe = node.service::<ServingProbe>();
        Self { node, routing, upstream, table: RefCell::new((tables, table)), rng, probe }
    }

    async fn answer_probe(&self) -> Response<Body> {
        let mut response = Response::new(Body::default());
        if !ServingProbe::passes(&self.node).await {
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        }
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }

    fn table(&self) -> Rc<SharedTable> {
        let (tables, table) = &mut *self.table.borrow_mut();
        if tables.has_changed().unwrap_or(false) {
            *table = Rc::new(SharedTable(tables.borrow_and_update().clone()));
        }
        table.clone()
    }

    pub(super) async fn serve(
        &self,
        routed: &mut RoutedRequest<'_>,
        mut head: Parts,
        mut body: Body,
    ) -> Result<Response<Body>, ProxyError> {
        let (route, address) = (routed.route, routed.address);
        check_segments(&head)?;
        // Authentication may remove a token, which the routes of the reads need too.
        let as_sent = route.carries_reads().then(|| Box::new(head.clone()));
        // In boxes, because the future of every request would have their size.
        let (identity, cutoff) = match route.authentication {
            Authentication::None => (None, None),
            Authentication::Token | Authentication::Jwt(_) | Authentication::Login => {
                Box::pin(self.admit(routed, &mut head)).await?
            }
        };
        let variables = Variables { head: &head, identity: identity.as_ref(), address };
        routed.response_values = Some(route.response_headers.values(variables)?);
        let permit = if route.is_limited() {
            let (limiter, open) = (&self.routing.limiter, &routed.live.open);
            Box::pin(client_limits::admit(route, limiter, open, variables, routed.read)).await?
        } else {
            None
        };
        route.body_bytes_max.map_or(Ok(()), |bytes| body.limit(bytes))?;
        cutoff.iter().for_each(|cutoff| body.end_at(cutoff.clone()));
        let (first, options) = self.choose(routed, variables);
        let options = if route.is_repeatable(&head.method) { options.repeatable() } else { options };
        let call =
            RouteCall { node: &self.node, route, clients: &routed.live.clients, position: first, options };
        let last_target = routed.target.insert(first);
        match &route.targets[first].target {
            RouteTarget::Answer(answer) => answer.response(variables),
            RouteTarget::File(target) => file::serve(&self.node, &routed.table.table, target, variables),
            RouteTarget::SignIn => Box::pin(self.sign_in(head, body)).await,
            RouteTarget::Actor(target) => Box::pin(actor::ask(call, target, variables, body)).await,
            RouteTarget::Entity(target) if target.live.is_some() && live::wants_events(&head) => {
                let read = Box::pin(live::open(call, target, variables)).await;
                Ok(self.pass_read(routed, &head, read, cutoff))
            }
            RouteTarget::Index(target) if target.is_live && live::wants_events(&head) => {
                let read = Box::pin(index::open(call, target, variables)).await;
                Ok(self.pass_read(routed, &head, read, cutoff))
            }
            RouteTarget::LiveReads => {
                Box::pin(self.carry_reads(routed, as_sent.as_deref().unwrap_or(&head), cutoff)).await
            }
            RouteTarget::Entity(target) => Box::pin(entity::ask(call, target, variables, body)).await,
            RouteTarget::Index(target) => Box::pin(index::query(call, target, variables)).await,
            RouteTarget::OpenApi(title) => {
                Box::pin(openapi::document::serve(call, title, &self.table().0.table.routes)).await
            }
            RouteTarget::Http(target) => {
                let streaming = identity.as_ref().filter(|_| route.token_end == TokenEnd::Streams);
                let method = head.method.clone();
                let token_end = |identity: &ClientIdentity| identity.end(&method, &route.name);
                if let Some((identity, kind)) = streaming.zip(StreamKind::of(&head.headers)) {
                    body.end_stream_at(token_end(identity), kind);
                }
                rewrite(route, &mut head, identity.as_ref(), address)?;
                let instance = routed.record.line.as_mut().map(|line| &mut line.instance);
                let instance = instance.or(routed.sticky.as_mut().map(|sticky| &mut sticky.instance));
                let sent = pin!(http::forward(
                    call,
                    target.protocol,
                    &self.upstream,
                    Request::from_parts(head, body),
                    instance,
                    last_target
                ));
                let mut response = Cutoff::around(cutoff.clone(), sent).await?;
                cutoff.into_iter().for_each(|cutoff| response.body_mut().end_at(cutoff));
                if let Some((identity, kind)) = streaming.zip(StreamKind::of_response(&response)) {
                    response.body_mut().end_stream_at(token_end(identity), kind);
                }
                permit.into_iter().for_each(|permit| response.body_mut().on_end(move |_| drop(permit)));
                Ok(response)
            }
        }
    }

    /// Checks the token, and the route's rules on it. Returns the client, and the moment at which its request has to end.
    async fn admit(
        &self,
        routed: &mut RoutedRequest<'_>,
        head: &mut Parts,
    ) -> Result<(Option<ClientIdentity>, Option<Cutoff>), ProxyError> {
        let (ProxyRoute { name, authentication, access, token_end, .. }, address) =
            (routed.route, routed.address);
        let tokens = self.routing.tokens.as_ref();
        let Some(identity) = authentication.check(&self.node, head, name, tokens).await? else {
            return Ok((None, None));
        };
        routed.record.client = Some(identity.name.clone());
        if let Some(line) = &mut routed.record.line {
            line.client = Some(identity.name.clone());
        }
        let variables = Variables { head, identity: Some(&identity), address };
        access.check(&identity.claims, variables)?;
        routed.route.check_separators(variables)?;
        let cutoff = (*token_end == TokenEnd::AllRequests).then(|| identity.end(&head.method, name));
        Ok((Some(identity), cutoff))
    }

    async fn sign_in(&self, head: Parts, mut body: Body) -> Result<Response<Body>, ProxyError> {
        Ok(sign_in::answer(&self.node, head, &body.read_all(SIGN_IN_BYTES_MAX).await?).await?.map(Body::from))
    }

    /// The position of the first target, and how its instance is chosen.
    fn choose(&self, routed: &mut RoutedRequest<'_>, variables: Variables<'_>) -> (usize, CallOptions) {
        let (route, headers) = (routed.route, &variables.head.headers);
        if let Some(cookie) = &route.sticky {
            let session = cookie.session(headers).unwrap_or_else(StickySession::random);
            routed.sticky =
                Some(Box::new(StickyRequest { session, scheme: Scheme::of(headers), instance: None }));
            return (route.target_at(session.draw), session.options());
        }
        match route.key.as_ref().and_then(|key| key.text(variables).ok()) {
            Some(key) => (route.target_of_key(&key), CallOptions::new().key(&*key)),
            None => (route.target_at(self.rng.borrow_mut().next_u64()), CallOptions::new()),
        }
    }
}

impl Handler for RouteHandler {
    async fn handle(&self, request: Request<Body>, facts: RequestFacts) -> Response<Body> {
        let (shared, (mut head, mut body)) = (self.table(), request.into_parts());
        let LiveTable { table, routes, unmatched, .. } = &*shared.0;
        table.identity_headers.remove_from(&mut head.headers);
        if let Some(direct) = facts.direct.filter(|_| table.uses_login) {
            head.extensions.insert(direct);
        }
        if !body.is_end_stream() {
            let shared = shared.clone();
            body.edit_trailers(move |trailers| {
                shared.0.table.identity_headers.remove_from_trailers(trailers)
            });
        }
        if self.probe.as_ref().is_some_and(|it| it.matches(head.method.as_str(), head.uri.path())) {
            return self.answer_probe().await;
        }
        let preflight = preflight_route(table, &head);
        let position = match preflight.map_or_else(|| table.find(&Candidate::of(&head)), Ok) {
            Ok(position) => position,
            Err(allowed) => {
                let (response, cause) = no_route(self, &shared.0, &allowed);
                unmatched.record(response.status().as_u16(), Some(cause), Duration::ZERO);
                self.refused(Some(&head), &facts, response.status(), cause);
                return response;
            }
        };
        let (route, live) = (&table.routes[position], &routes[position]);
        let mut routed = RoutedRequest::begin(&shared.0, position, &head, &facts);
        let origin = route.cors.as_ref().and_then(|_| head.headers.get(ORIGIN).cloned());
        let span = trace_headers::begin(&self.node, route, &mut head);
        let result = match route.cors.as_ref().filter(|_| preflight.is_some()) {
            Some(cors) => cors.preflight(&head.headers),
            None => TraceSpan::around(span.as_ref(), pin!(self.serve(&mut routed, head, body))).await,
        };
        let cause = result.as_ref().err().map(|error| error.cause);
        let mut response = result.unwrap_or_else(error_response);
        if cause.is_some()
            && response.status() == StatusCode::SERVICE_UNAVAILABLE
            && self.node.system().is_closed_for_writes()
        {
            response.headers_mut().entry(RETRY_AFTER).or_insert(HeaderValue::from_static("1"));
        }
        caching::set_headers(route, routed.target, routed.response_values.take(), &mut response);
        routed.renew_cookie(&mut response, cause);
        if let Some(cors) = &route.cors {
            cors.add_to(origin, response.headers_mut());
        }
        caching::vary_by_accept(route, response.headers_mut());
        if let Some(metrics) = routed.target.and_then(|position| live.target_metrics.get(position)) {
            metrics.record(response.status().as_u16());
        }
        trace_headers::end(span, &mut response);
        routed.record.finish(&mut response, cause);
        response
    }

    fn refused(&self, head: Option<&Parts>, facts: &RequestFacts, status: StatusCode, cause: &'static str) {
        if self.table().0.table.logs_unrouted {
            log_unrouted(head, facts, status, cause);
        }
    }
}

impl<'a> RoutedRequest<'a> {
    pub(super) fn begin(
        table: &'a Arc<LiveTable>,
        position: usize,
        head: &Parts,
        facts: &'a RequestFacts,
    ) -> Self {
        let (route, live) = (&table.table.routes[position], &table.routes[position]);
        let (record, address) = (RequestRecord::begin(route, &live.metrics, head, facts), facts.client);
        let (carried, read, response_values, target, sticky) = Default::default();
        Self { table, facts, carried, read, route, live, address, record, response_values, target, sticky }
    }

    /// Sets the sticky cookie if another instance has answered. After one that gave no answer, the balancer chooses again.
    fn renew_cookie(&self, response: &mut Response<Body>, cause: Option<&str>) {
        let Some((cookie, sticky)) = self.route.sticky.as_ref().zip(self.sticky.as_ref()) else { return };
        let tried = self.record.line.as_ref().map_or(&sticky.instance, |line| &line.instance).as_deref();
        let has_failed = cause.is_some() && response.status().is_server_error();
        let session = sticky.session.at(tried.filter(|_| !has_failed));
        if tried.is_some() && session != sticky.session {
            cookie.set(session, sticky.scheme, response.headers_mut());
        }
    }
}

fn check_segments(head: &Parts) -> Result<(), ProxyError> {
    if head.uri.path().split_once("/;").is_some_and(|(_, rest)| rest.contains('/')) {
        // Servlet containers drop such a segment, and would read a path that another route protects.
        return Err(ProxyError::bad_request("bad_path", "the path has an inner segment that begins with ;"));
    }
    Ok(())
}

/// The route that answers this request as a preflight of CORS.
///
/// A preflight has no values of headers. If those decide between routes, the first one that allows the origin answers.
fn preflight_route(table: &RouteTable, head: &Parts) -> Option<usize> {
    let method = preflight_method(head)?;
    let (origin, mut first) = (head.headers.get(ORIGIN)?, None);
    let request = Candidate { method: &method, is_preflight: true, ..Candidate::of(head) };
    for (position, route) in
        table.routes.iter().enumerate().filter(|(_, it)| it.matcher.check(&request).is_ok())
    {
        if route.cors.as_ref().is_some_and(|cors| cors.allows(origin)) {
            return Some(position);
        }
        if route.matcher.is_decided_by(&head.headers) {
            return route.cors.is_some().then_some(position);
        }
        first = first.or(route.cors.is_some().then_some(position));
    }
    first
}

/// Every template sees the request as the client sent it.
fn rewrite(
    route: &ProxyRoute,
    head: &mut Parts,
    identity: Option<&ClientIdentity>,
    address: IpAddr,
) -> Result<(), ProxyError> {
    let variables = Variables { head, identity, address };
    let values = route.request_headers.values(variables)?;
    if let Some(template) = &route.rewrite {
        let mut path = template.path(variables)?;
        path.extend(head.uri.query().into_iter().flat_map(|query| ["?", query]));
        let too_long =
            |_| ProxyError::new(StatusCode::URI_TOO_LONG, "bad_path", "the rewritten path is too long");
        head.uri = Uri::try_from(path).map_err(too_long)?;
    }
    route.request_headers.remove_other_spellings(&mut head.headers);
    route.request_headers.apply(Some(values), &mut head.headers);
    if let Some(name) = identity.and_then(|identity| HeaderValue::from_bytes(identity.name.as_bytes()).ok()) {
        head.headers.insert(CLIENT_HEADER, name);
    }
    Ok(())
}

fn no_route(handler: &RouteHandler, live: &LiveTable, allowed: &[&Method]) -> (Response<Body>, &'static str) {
    let mut allowed: Vec<&str> = allowed.iter().map(|method| method.as_str()).collect();
    allowed.sort_unstable();
    allowed.dedup();
    let (allowed, cause) = (allowed.join(", "), "no_route");
    // A start hook may still set default routes, or has just done so.
    let is_early = || synod_app::internal::is_starting(&handler.node) || !handler.table().0.routes.is_empty();
    let starting = (live.routes.is_empty() && is_early()).then_some("the node is still starting");
    let error = if let Some(obstacle) = live.source.obstacle().or(starting) {
        ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "routes_not_loaded", obstacle)
    } else if live.routes.is_empty() {
        ProxyError::new(StatusCode::NOT_FOUND, cause, "the gateway has no routes")
    } else if allowed.is_empty() {
        ProxyError::new(StatusCode::NOT_FOUND, cause, "no route matches the request")
    } else {
        ProxyError::new(StatusCode::METHOD_NOT_ALLOWED, cause, format_args!("this path takes only {allowed}"))
    };
    let (cause, mut response): (_, Response<Body>) = (error.cause, error.into_response());
    response
        .headers_mut()
        .extend(HeaderValue::from_str(&allowed).ok().filter(|it| !it.is_empty()).map(|it| (ALLOW, it)));
    (response, cause)
}
