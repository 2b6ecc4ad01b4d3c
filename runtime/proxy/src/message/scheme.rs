//! The scheme of a request, which tells whether its client uses TLS.

use hyper::HeaderMap;
use hyper::header::HeaderName;
use serde::Deserialize;

use crate::message::hop_by_hop::items;

pub(crate) const X_FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Scheme {
    Http,
    Https,
}

impl Scheme {
    /// That of the port, or the one that a trusted proxy reports. The server has replaced the header of any other client.
    pub(crate) fn of(request: &HeaderMap) -> Self {
        let is_secure = |it: &[u8]| it.eq_ignore_ascii_case(b"https") || it.eq_ignore_ascii_case(b"wss");
        if items(request, &X_FORWARDED_PROTO).next().is_some_and(is_secure) {
            Self::Https
        } else {
            Self::Http
        }
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }
}
