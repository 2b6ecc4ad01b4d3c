//! The headers that tell an instance about the client: `Forwarded` (RFC 7239), `X-Forwarded-*` and `X-Request-Id`.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;

use hyper::HeaderMap;
use hyper::header::{FORWARDED, HOST, HeaderName, HeaderValue};
use hyper::http::uri::Authority;
use synod_app::internal::TrustedProxies;

use crate::message::error::ProxyError;
use crate::message::scheme::X_FORWARDED_PROTO;

pub(super) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const ID_BYTES_MAX: usize = 128;
const HOST_BYTES_MAX: usize = 260;

/// The values of one connection, which are formatted once.
pub(super) struct Forwarding {
    peer: IpAddr,
    peer_text: HeaderValue,
    is_trusted: bool,
    scheme: &'static str,
    /// The host of the last request, and the value of `Forwarded` with it.
    last: RefCell<Option<(HeaderValue, HeaderValue)>>,
}

/// The request ids of one worker.
#[derive(Default)]
pub(super) struct RequestIds {
    key: RandomState,
    count: Cell<u64>,
}

impl Forwarding {
    pub(super) fn new(peer: IpAddr, scheme: &'static str, trusted: &TrustedProxies) -> Self {
        let is_trusted = trusted.contains(peer);
        Self { peer, peer_text: value(&peer.to_string()), is_trusted, scheme, last: RefCell::new(None) }
    }

    /// Sets the headers, and returns the client's address. Only a trusted proxy's own values stay.
    pub(super) fn apply(
        &self,
        headers: &mut HeaderMap,
        trusted: &TrustedProxies,
    ) -> Result<IpAddr, ProxyError> {
        let (host, forwarded) = (headers.get(HOST).cloned(), self.forwarded(headers.get(HOST))?);
        let scheme = HeaderValue::from_static(self.scheme);
        if self.is_trusted {
            let lines = headers.get_all(X_FORWARDED_FOR).into_iter().map(HeaderValue::as_bytes);
            let client = trusted.client(self.peer, lines);
            extend_list(headers, FORWARDED, &forwarded);
            extend_list(headers, X_FORWARDED_FOR, &self.peer_text);
            headers.entry(X_FORWARDED_PROTO).or_insert(scheme);
            if let Some(host) = host {
                headers.entry(X_FORWARDED_HOST).or_insert(host);
            }
            return Ok(client);
        }
        while let Some(name) = headers.keys().find(|name| describes_client(name.as_str())).cloned() {
            headers.remove(name);
        }
        headers.insert(FORWARDED, forwarded);
        headers.insert(X_FORWARDED_FOR, self.peer_text.clone());
        headers.insert(X_FORWARDED_PROTO, scheme);
        if let Some(host) = host {
            headers.insert(X_FORWARDED_HOST, host);
        }
        Ok(self.peer)
    }

    /// Also checks the host, which stands in quotes there.
    pub(super) fn forwarded(&self, host: Option<&HeaderValue>) -> Result<HeaderValue, ProxyError> {
        if let Some((last, forwarded)) = &*self.last.borrow()
            && Some(last) == host
        {
            return Ok(forwarded.clone());
        }
        let start = match self.peer {
            IpAddr::V4(peer) => format!("for={peer};proto={}", self.scheme),
            IpAddr::V6(peer) => format!("for=\"[{peer}]\";proto={}", self.scheme),
        };
        let Some(host) = host else { return Ok(value(&start)) };
        let host = host.to_str().ok().filter(|host| is_host(host));
        let host =
            host.ok_or_else(|| ProxyError::bad_request("bad_host", "Host is no host name or address"))?;
        let forwarded = value(&format!("{start};host=\"{host}\""));
        // A copy, because the original would keep the read buffer in memory.
        self.last.replace(Some((value(host), forwarded.clone())));
        Ok(forwarded)
    }
}

impl RequestIds {
    /// The client's id if it is harmless in a log, or else 32 new hex digits.
    pub(super) fn of(&self, headers: &HeaderMap) -> HeaderValue {
        let is_harmless = |id: &&HeaderValue| {
            (1..=ID_BYTES_MAX).contains(&id.len())
                && id.as_bytes().iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:=+/".contains(byte))
        };
        headers.get(X_REQUEST_ID).filter(is_harmless).cloned().unwrap_or_else(|| self.next())
    }

    fn next(&self) -> HeaderValue {
        let count = self.count.replace(self.count.get() + 2);
        let mut digits = [0; 32];
        for (half, count) in digits.as_chunks_mut::<16>().0.iter_mut().zip(count..) {
            let random = self.key.hash_one(count);
            for (index, digit) in half.iter_mut().enumerate() {
                *digit = b"0123456789abcdef"[(random >> (4 * index)) as usize & 15];
            }
        }
        HeaderValue::from_bytes(&digits).expect("hex digits are a valid value")
    }
}

/// Also the spellings with `_`, which CGI and WSGI servers do not tell apart. `Proxy` would set their variable `HTTP_PROXY`.
fn describes_client(name: &str) -> bool {
    let starts_with = |prefix: &str| {
        name.len() >= prefix.len()
            && prefix.bytes().zip(name.bytes()).all(|(ours, its)| ours == its || (ours, its) == (b'-', b'_'))
    };
    starts_with("x-forwarded-") || starts_with("x-real-ip") || name == "proxy"
}

/// Leaves one line, because many servers read only one.
fn extend_list(headers: &mut HeaderMap, name: HeaderName, item: &HeaderValue) {
    let lines: Vec<_> = headers.get_all(&name).iter().chain([item]).map(HeaderValue::as_bytes).collect();
    let list = HeaderValue::from_bytes(&lines.join(&b", "[..])).expect("a list of valid values is valid");
    headers.insert(name, list);
}

fn is_host(text: &str) -> bool {
    let port = text.rsplit_once(':').map_or("", |(_, port)| port);
    text.len() <= HOST_BYTES_MAX
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~:[]".contains(&byte))
        && (port.ends_with(']') || port.bytes().all(|byte| byte.is_ascii_digit()))
        && Authority::try_from(text).is_ok_and(|authority| !authority.host().is_empty())
}

fn value(text: &str) -> HeaderValue {
    HeaderValue::from_str(text).expect("addresses and checked hosts are valid values")
}
