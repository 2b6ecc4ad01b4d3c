//! Recognises a request of a browser or program on the node's own machine.

use std::net::IpAddr;

use hyper::header::HOST;
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Version};
use synod_http::internal::is_proxy_header;

/// An extension of a request that came over loopback and through no proxy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DirectRequest;

impl DirectRequest {
    /// Give it the headers as they arrived. By default nginx adds none, but it speaks HTTP/1.0.
    pub(crate) fn of(listener: IpAddr, peer: IpAddr, version: Version, headers: &HeaderMap) -> Option<Self> {
        let is_direct = is_loopback(listener)
            && is_loopback(peer)
            && version >= Version::HTTP_11
            && !headers.keys().any(|name| is_proxy_header(name.as_str()));
        is_direct.then_some(Self)
    }
}

/// Whether a request is direct, and names this machine. A site can let its own name resolve to loopback.
pub(crate) fn is_local(head: &Parts) -> bool {
    let authority = head.headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let host = authority.as_ref().map_or("", Authority::host).trim_matches(['[', ']']);
    let is_own = host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(is_loopback);
    is_own && head.extensions.get::<DirectRequest>().is_some()
}

const fn is_loopback(address: IpAddr) -> bool {
    address.to_canonical().is_loopback()
}
