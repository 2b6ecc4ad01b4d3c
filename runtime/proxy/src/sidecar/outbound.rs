//! Carries the program's calls of one service to that service's sidecars.

use std::slice;
use std::sync::Arc;

use hyper::{HeaderMap, Request, Response, StatusCode};
use synod_discovery::calls::CallOptions;
use synod_http::internal::{is_own_host, is_own_page};

use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::routing::trace_headers;
use crate::sidecar::state::Sidecar;
use crate::targets::http::forward_to;
use crate::upstream::client::Upstream;
use crate::upstream::outbound::{Outbound, UpstreamProtocol};

pub(super) struct OutboundHandler {
    sidecar: Arc<Sidecar>,
    upstream: Upstream,
    /// Of its service in `--call`.
    position: usize,
    options: CallOptions,
}

impl OutboundHandler {
    /// `seed` chooses the instance of a sticky service.
    pub(super) fn new(sidecar: Arc<Sidecar>, upstream: Upstream, position: usize, seed: u64) -> Self {
        let is_sticky = sidecar.options.sticky.contains(&sidecar.options.call[position].0);
        let options = if is_sticky { CallOptions::new().key(seed.to_le_bytes()) } else { CallOptions::new() };
        Self { sidecar, upstream, position, options }
    }

    pub(super) async fn handle(&self, request: Request<Body>) -> Response<Body> {
        let Sidecar { options, metrics, sampler, .. } = &*self.sidecar;
        let ((mut head, body), service) = (request.into_parts(), &options.call[self.position].0);
        let span = sampler
            .as_ref()
            .and_then(|it| trace_headers::begin_with(it, &mut head, None, || format!("call {service}")));
        let mut response = self.call(Request::from_parts(head, body)).await.unwrap_or_else(|error| {
            metrics.count_unanswered(service);
            error.into_response()
        });
        trace_headers::end(span, &mut response);
        response
    }

    async fn call(&self, request: Request<Body>) -> Result<Response<Body>, ProxyError> {
        self.refuse_web_pages(request.headers())?;
        let protocol = UpstreamProtocol::needed_by(&request);
        let mut request = Outbound::new(request, protocol).await?;
        request.set_tls({
            let access = self.sidecar.access.borrow();
            access.check_own_certificate()?;
            Some(access.callees[self.position].clone())
        });
        forward_to(self.sidecar.callees[self.position].client(), self.options, &self.upstream, request).await
    }

    /// A page in a browser on this machine reaches the port, and would call as this sidecar's service.
    fn refuse_web_pages(&self, headers: &HeaderMap) -> Result<(), ProxyError> {
        let options = &self.sidecar.options;
        let service = slice::from_ref(&options.call[self.position].0);
        let header = |name: &str| headers.get(name).map(|it| it.to_str().unwrap_or_default());
        let (host, site) = (header("host"), header("sec-fetch-site"));
        let is_own = host.is_none_or(|host| is_own_host(host, service))
            // The GET of an image or a link has no `Origin`.
            && !matches!(site, Some("cross-site" | "same-site"))
            && header("origin").is_none_or(|origin| is_own_page(origin, site, host));
        if is_own || options.allow_web_pages {
            return Ok(());
        }
        let message = "the request has a foreign Host, Origin or Sec-Fetch-Site, so it may come from a web page: leave those out, or start the sidecar with --allow-web-pages";
        Err(ProxyError::new(StatusCode::FORBIDDEN, "denied", message))
    }
}
