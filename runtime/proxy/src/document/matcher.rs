//! The conditions of one route on scheme, host, path, method and headers.

use hyper::Method;
use hyper::header::{ACCESS_CONTROL_REQUEST_HEADERS, HOST, HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;

use crate::document::error::{Checked, Mistake, read};
use crate::document::header_edits::header_name;
use crate::document::path_pattern::PathPattern;
use crate::document::syntax::{Key, RouteSyntax, Text};
use crate::message::hop_by_hop::lists;
use crate::message::scheme::Scheme;

/// Those of HTTP, its extensions and caches. With a mistyped one, requests would pass a route's rules by, and reach a later route.
const METHODS: &str = "GET HEAD POST PUT DELETE OPTIONS TRACE PATCH QUERY PURGE BAN LINK UNLINK SEARCH REPORT ACL \
                       PROPFIND PROPPATCH MKCOL MKCALENDAR COPY MOVE LOCK UNLOCK";

/// A browser can send these headers although its preflight has not announced them.
const UNANNOUNCED: [&str; 6] =
    ["accept", "accept-language", "content-language", "content-type", "cookie", "range"];

/// Empty `hosts` and `headers` set no condition.
#[derive(Debug)]
pub(crate) struct Matcher {
    pub(crate) path: PathPattern,
    pub(crate) scheme: Option<Scheme>,
    /// In lower case. `*.example` stands for all names below `example`.
    pub(crate) hosts: Vec<String>,
    pub(crate) methods: Vec<Method>,
    /// `None` stands for any value.
    pub(crate) headers: Vec<(HeaderName, Option<HeaderValue>)>,
}

/// The first condition that a request fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mismatch<'a> {
    Path,
    Scheme,
    Host,
    Header(&'a HeaderName),
    /// All other conditions hold.
    Method,
}

impl Matcher {
    pub(super) fn read(route: &RouteSyntax, path: &Text) -> Checked<Self> {
        let mut methods = list(&route.methods, method)?;
        if methods.contains(&Method::GET) && !methods.contains(&Method::HEAD) {
            methods.push(Method::HEAD);
        }
        let headers = route.headers.iter().flat_map(|headers| headers.get_ref());
        let headers = headers.map(|(name, value)| read(value, |value| header_condition(name, value)));
        Ok(Self {
            path: read(path, |path| PathPattern::parse(path))?,
            scheme: route.scheme,
            hosts: list(&route.hosts, host)?,
            methods,
            headers: headers.collect::<Checked<_>>()?,
        })
    }

    /// For a preflight, a condition holds if the request that follows may have the header.
    pub(crate) fn check(&self, request: &Candidate<'_>) -> Result<(), Mismatch<'_>> {
        if !self.path.matches(request.path) {
            return Err(Mismatch::Path);
        }
        if self.scheme.is_some_and(|scheme| scheme != Scheme::of(request.headers)) {
            return Err(Mismatch::Scheme);
        }
        if !self.hosts.is_empty() && !self.has_host(host_of(request.headers)) {
            return Err(Mismatch::Host);
        }
        let may_follow =
            |name: &HeaderName| UNANNOUNCED.contains(&name.as_str()) || announces(request.headers, name);
        for (name, expected) in
            self.headers.iter().filter(|(name, _)| !(request.is_preflight && may_follow(name)))
        {
            let mut values = request.headers.get_all(name).iter();
            if !values.any(|value| expected.as_ref().is_none_or(|expected| expected == value)) {
                return Err(Mismatch::Header(name));
            }
        }
        if !self.methods.contains(request.method) {
            return Err(Mismatch::Method);
        }
        Ok(())
    }

    /// Whether the request that follows this preflight is sure to meet the conditions on headers.
    pub(crate) fn is_decided_by(&self, preflight: &HeaderMap) -> bool {
        self.headers.iter().all(|(name, value)| value.is_none() && announces(preflight, name))
    }

    /// Whether it matches every request that `other` matches.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let has_hosts = !other.hosts.is_empty() && other.hosts.iter().all(|host| self.has_host(host));
        let has_methods = other.methods.iter().all(|it| self.methods.contains(it));
        let is_implied = |(name, value): &(HeaderName, Option<HeaderValue>)| {
            other.headers.iter().any(|theirs| theirs.0 == name && (value.is_none() || theirs.1 == *value))
        };
        self.path.covers(&other.path)
            && (self.scheme.is_none() || self.scheme == other.scheme)
            && (self.hosts.is_empty() || has_hosts)
            && has_methods
            && self.headers.iter().all(is_implied)
    }

    fn has_host(&self, host: &str) -> bool {
        self.hosts.iter().any(|pattern| match pattern.strip_prefix('*') {
            Some(end) => {
                host.len() > end.len()
                    && host.as_bytes()[host.len() - end.len()..].eq_ignore_ascii_case(end.as_bytes())
            }
            None => host.eq_ignore_ascii_case(pattern),
        })
    }
}

/// What routes look at in a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate<'a> {
    pub(crate) path: &'a str,
    /// For a preflight of CORS, the method that it asks about.
    pub(crate) method: &'a Method,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) is_preflight: bool,
}

impl<'a> Candidate<'a> {
    pub(crate) fn of(head: &'a Parts) -> Self {
        Self { path: head.uri.path(), method: &head.method, headers: &head.headers, is_preflight: false }
    }
}

fn announces(preflight: &HeaderMap, name: &HeaderName) -> bool {
    lists(preflight, &ACCESS_CONTROL_REQUEST_HEADERS, name.as_str())
}

/// Without the port and a last dot.
pub(super) fn host_of(headers: &HeaderMap) -> &str {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let host = host.rsplit_once(':').filter(|(_, port)| !port.contains(']')).map_or(host, |(host, _)| host);
    host.strip_suffix('.').unwrap_or(host)
}

fn list<T>(items: &Key<Vec<Text>>, parse: fn(&str) -> Result<T, String>) -> Checked<Vec<T>> {
    let Some(items) = items else { return Ok(Vec::new()) };
    if items.get_ref().is_empty() {
        return Err(Mistake::at(items, "an empty list matches nothing: name at least one value"));
    }
    items.get_ref().iter().map(|item| read(item, |item| parse(item))).collect()
}

pub(crate) fn method(text: &str) -> Result<Method, String> {
    let method = text.parse().ok().filter(|_| METHODS.split(' ').any(|known| known == text));
    method.ok_or_else(|| format!("{text:?} is no known method: write one in upper case, such as \"GET\""))
}

fn host(text: &str) -> Result<String, String> {
    let text = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        !label.is_empty()
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    let bracketed = text.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let is_ipv6 = bracketed.is_some_and(|it| it.parse::<std::net::Ipv6Addr>().is_ok());
    if is_ipv6 || text.strip_prefix("*.").unwrap_or(text).split('.').all(is_label) {
        return Ok(text.to_ascii_lowercase());
    }
    Err(format!("{text:?} is no host: write an ASCII name without scheme and port, which may begin with *."))
}

fn header_condition(name: &str, value: &str) -> Result<(HeaderName, Option<HeaderValue>), String> {
    let expected = (value != "*").then(|| HeaderValue::from_bytes(value.as_bytes())).transpose();
    Ok((header_name(name)?, expected.map_err(|_| format!("{value:?} is no value of a header"))?))
}
