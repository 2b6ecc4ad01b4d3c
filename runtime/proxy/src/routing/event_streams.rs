//! Answers a request with live reads. Each read of a shared connection passes its own route, as a request of its own would.

use std::future::poll_fn;
use std::sync::Arc;

use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt};
use http_body_util::StreamBody;
use hyper::body::Frame;
use hyper::header::{ACCEPT, HeaderValue, ORIGIN};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode, Version};
use synod::internal::actors::actor::CallerShare;
use synod::services::entities::LiveReadError;
use synod_app::internal::{
    EVENT_HEADERS, EventRead, EventStream, LAST_EVENT_ID, ReadFailure, check_names, query_pairs,
};
use synod_http::internal::ConnectionLimit;

use crate::auth::identity::Authentication;
use crate::document::matcher::Candidate;
use crate::document::route::ProxyRoute;
use crate::message::body::Body;
use crate::message::cutoff::Cutoff;
use crate::message::error::ProxyError;
use crate::message::path::{has_encoded_slash, normalise_path};
use crate::routing::carried_counts::{CarriedCounts, CarriedRead};
use crate::routing::handler::{RouteHandler, RoutedRequest};
use crate::targets::live::EVENT_STREAM;

impl RouteHandler {
    /// Gives a read to the request that carries it, or answers with its events.
    pub(super) fn pass_read(
        &self,
        routed: &mut RoutedRequest<'_>,
        head: &Parts,
        read: EventRead,
        cutoff: Option<Cutoff>,
    ) -> Response<Body> {
        let Some(carried) = routed.carried.take() else {
            return self.event_response(routed, head, vec![read], vec![cutoff]);
        };
        *carried = Some((read, cutoff));
        Response::default()
    }

    /// The stream also closes when the routes change, so that no reader keeps a right that they have withdrawn.
    ///
    /// `cutoffs` has that of each read, and then that of a shared connection.
    fn event_response(
        &self,
        routed: &RoutedRequest<'_>,
        head: &Parts,
        mut reads: Vec<EventRead>,
        cutoffs: Vec<Option<Cutoff>>,
    ) -> Response<Body> {
        let id = head.headers.get("last-event-id").map(HeaderValue::as_bytes);
        let client = CallerShare::at(routed.facts.client, None);
        let permit = self.routing.streams.enter(client, self.routing.connections_max);
        if permit.is_none() {
            reads.iter_mut().for_each(|it| it.read = Err(LiveReadError::AboveShare.into()));
        }
        // With HTTP/2, other requests can use the same connection.
        let holds_connection = head.version < Version::HTTP_2 && reads.iter().any(|it| it.read.is_ok());
        let long = holds_connection.then(|| self.routing.connection_limit.admit_long());
        if matches!(long, Some(None)) {
            let refusal = || ReadFailure {
                status: 503,
                cause: "too_many_connections",
                error: ConnectionLimit::REFUSAL.into(),
            };
            reads.iter_mut().for_each(|it| it.read = Err(refusal()));
        }
        let count = reads.len();
        let mut events = EventStream::new(reads, id, head.uri.query().unwrap_or_default());
        for (position, cutoff) in cutoffs.into_iter().enumerate() {
            let Some(mut cutoff) = cutoff else { continue };
            let end = poll_fn(move |context| cutoff.poll_reached(context).map(Into::into));
            events.fail_at((position < count).then_some(position), Box::pin(end));
        }
        let (mut tables, own) = (self.routing.tables.subscribe(), routed.table.clone());
        events.close_at(Box::pin(async move { drop(tables.wait_for(|it| !Arc::ptr_eq(it, &own)).await) }));
        events.close_at(Box::pin(self.node.stopping().map(move |()| drop((permit, long)))));
        let mut response =
            Response::new(Body::of_stream(StreamBody::new(events.map(|it| Ok(Frame::data(it))))));
        for (name, value) in EVENT_HEADERS {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }

    /// Serves a target with `live_reads`. Each parameter of the query is the name of a read, and its path.
    pub(super) async fn carry_reads(
        &self,
        carrier: &RoutedRequest<'_>,
        head: &Parts,
        cutoff: Option<Cutoff>,
    ) -> Result<Response<Body>, ProxyError> {
        if head.method != Method::GET {
            return Err(ProxyError::bad_request("bad_method", "live reads need GET"));
        }
        let mut paths = query_pairs(head.uri.query().unwrap_or_default());
        paths.retain(|(name, _)| name != LAST_EVENT_ID);
        let names: Vec<&str> = paths.iter().map(|(name, _)| name.as_str()).collect();
        check_names(&names).map_err(|rule| ProxyError::bad_request("bad_value", rule))?;
        let counts = &CarriedCounts::default();
        let opened = join_all(paths.into_iter().map(|(name, path)| async move {
            let opened =
                self.open_carried(carrier, head, CarriedRead { name: &name, path: &path, counts }).await;
            match opened {
                Ok((read, cutoff)) => (EventRead { name: Some(name), ..read }, cutoff),
                Err(error) => (
                    EventRead {
                        name: Some(name),
                        error_status: error.status.as_u16(),
                        read: Err(error.into()),
                    },
                    None,
                ),
            }
        }));
        let (reads, mut cutoffs): (Vec<_>, Vec<_>) = opened.await.into_iter().unzip();
        cutoffs.push(cutoff);
        Ok(self.event_response(carrier, head, reads, cutoffs))
    }

    async fn open_carried(
        &self,
        carrier: &RoutedRequest<'_>,
        head: &Parts,
        read: CarriedRead<'_>,
    ) -> Result<(EventRead, Option<Cutoff>), ProxyError> {
        let (head, table) = (carried_head(head, read.path)?, &carrier.table.table);
        let no_route = || {
            ProxyError::new(StatusCode::NOT_FOUND, "no_route", "no route with live = true matches the read")
        };
        let is_live = |position: &usize| table.routes[*position].targets.iter().all(|it| it.target.is_live());
        let position = table.find(&Candidate::of(&head)).ok().filter(is_live).ok_or_else(no_route)?;
        let route = &table.routes[position];
        // `None` if a page of this origin cannot read the answer, and otherwise whether it can with its cookies.
        let granted = |by: &ProxyRoute| {
            let cors =
                by.cors.as_ref().filter(|cors| head.headers.get(ORIGIN).is_some_and(|it| cors.allows(it)))?;
            Some(cors.has_credentials && !matches!(route.authentication, Authentication::None))
        };
        if granted(carrier.route) > granted(route) {
            let message = "the route of the read does not allow the page's origin or credentials";
            return Err(ProxyError::new(StatusCode::FORBIDDEN, "origin_refused", message));
        }
        let mut opened = None;
        let error = {
            let mut routed = RoutedRequest::begin(carrier.table, position, &head, carrier.facts);
            routed.carried = Some(&mut opened);
            routed.read = Some(read);
            let error = Box::pin(self.serve(&mut routed, head, Body::default())).await.err();
            let mut counted = error.clone().map(ProxyError::into_response).unwrap_or_default();
            routed.record.finish(&mut counted, error.as_ref().map(|it| it.cause));
            error
        };
        opened.ok_or_else(|| error.unwrap_or_else(no_route))
    }
}

/// The carrier's request with another path and query.
fn carried_head(carrier: &Parts, target: &str) -> Result<Parts, ProxyError> {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    let (path, mut head) = (normalise_path(path)?, carrier.clone());
    let uri = format!("{path}{query}").parse().ok().filter(|_| !has_encoded_slash(&path));
    head.uri = uri.ok_or_else(|| {
        ProxyError::bad_request("bad_path", "the read has a bad query, or %2F or a backslash in its path")
    })?;
    head.headers.insert(ACCEPT, HeaderValue::from_static(EVENT_STREAM));
    Ok(head)
}
