//! Refuses requests from web pages of other sites. A page that is open on a node's machine reaches whatever the machine does.
//! A page whose name resolves to the node's address even passes for the node's own (DNS rebinding).
//!
//! Browsers tell on their pages; other programs say nothing of the kind and pass. No authentication.

use std::net::IpAddr;

use actix_web::HttpRequest;
use actix_web::http::Version;
use actix_web::http::header::{HOST, ORIGIN};
use actix_web::http::uri::Authority;

use crate::fault::Fault;

/// Refuses what a page of another site sends.
pub(crate) fn check_origin(request: &HttpRequest) -> Result<(), Fault> {
    let header = |name: &str| request.headers().get(name).map(|it| it.to_str().unwrap_or_default());
    match header(ORIGIN.as_str()) {
        Some(origin) if !is_own_page(origin, header("sec-fetch-site"), host(request)) => {
            Err(Fault::Forbidden(format!("the request comes from a web page of another site ({origin})")))
        }
        Some(_) | None => Ok(()),
    }
}

/// Refuses what is asked of a host that this node does not know as its own.
pub(crate) fn check_host(request: &HttpRequest, names: &[String]) -> Result<(), Fault> {
    // No browser leaves it out.
    let Some(host) = host(request).filter(|host| !is_own_host(host, names)) else { return Ok(()) };
    let words = "this node does not know itself as {host}: ask its address or localhost, or name it in http.hosts or http.peers";
    Err(Fault::Forbidden(words.replace("{host}", host)))
}

/// Whether the headers `Origin`, `Sec-Fetch-Site` and `Host` show a page of the site that is asked.
#[doc(hidden)]
#[must_use]
pub fn is_own_page(origin: &str, site: Option<&str>, host: Option<&str>) -> bool {
    // A proxy may have changed the host; the browser has seen the one before it, and no page can write this header.
    if site == Some("same-origin") {
        return true;
    }
    let from = origin.split_once("://").map(|(_, from)| from);
    from.zip(host).is_some_and(|(from, host)| from.eq_ignore_ascii_case(host))
}

/// Whether a header `Host` has an address, `localhost` or one of `names`, which no other site can point at this machine.
#[doc(hidden)]
#[must_use]
pub fn is_own_host(host: &str, names: &[String]) -> bool {
    let authority = host.parse::<Authority>().ok();
    let name = authority.as_ref().map_or("", Authority::host);
    let address = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    address.is_ok() || covers("localhost", name) || names.iter().any(|known| covers(known, name))
}

/// Whether a proxy has passed the request on. By default nginx adds no header, but it sends a `Host` with HTTP/1.0.
pub(crate) fn is_forwarded(request: &HttpRequest) -> bool {
    let headers = request.headers();
    let is_of_nginx = request.version() < Version::HTTP_11 && headers.contains_key(HOST);
    is_of_nginx || headers.keys().any(|name| is_proxy_header(name.as_str()))
}

/// Whether a header with this name in lower case shows that a proxy has passed the request on.
#[must_use]
pub fn is_proxy_header(name: &str) -> bool {
    matches!(name, "forwarded" | "via" | "x-real-ip") || name.starts_with("x-forwarded-")
}

/// The host that is asked, with its port where one was written. Not what a proxy, or a page, says of it in other headers.
fn host(request: &HttpRequest) -> Option<&str> {
    let authority = request.uri().authority().map(Authority::as_str);
    authority.or_else(|| Some(request.headers().get(HOST)?.to_str().unwrap_or_default()))
}

/// Whether a name, as certificates write them, is that of a host.
fn covers(known: &str, host: &str) -> bool {
    match known.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => host.eq_ignore_ascii_case(known),
    }
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn a_page_is_known_by_its_origin() {
        let asked = |origin: &str, host: &str, site: &str| {
            let request = TestRequest::put().insert_header((ORIGIN, origin)).insert_header((HOST, host));
            check_origin(&request.insert_header(("Sec-Fetch-Site", site)).to_http_request()).is_ok()
        };
        for (origin, host, site, passes) in [
            ("http://node:8080", "node:8080", "", true),
            ("https://Node", "node", "", true),
            ("http://evil.example", "node:8080", "", false),
            ("http://node:3000", "node:8080", "same-site", false),
            ("null", "node:8080", "cross-site", false),
            ("null", "", "", false),
            ("https://app.example", "10.0.0.1:8080", "same-origin", true),
        ] {
            assert_eq!(asked(origin, host, site), passes, "{origin} at {host}");
        }
        assert!(check_origin(&TestRequest::put().to_http_request()).is_ok());
    }

    #[test]
    fn a_host_is_an_address_or_known_by_name() {
        let names = ["node-1.example".to_owned(), "*.synod.example".to_owned()];
        let asked = |host: &str| {
            check_host(&TestRequest::get().insert_header((HOST, host)).to_http_request(), &names).is_ok()
        };
        for host in [
            "127.0.0.1:8080",
            "[::1]:8080",
            "localhost",
            "LocalHost:1",
            "node-1.example:8080",
            "a.synod.example",
        ] {
            assert!(asked(host), "{host}");
        }
        for host in
            ["evil.example", "evil.example:8080", "127.0.0.1.evil.example", "synod.example", "", "a b"]
        {
            assert!(!asked(host), "{host:?}");
        }
        assert!(check_host(&TestRequest::get().to_http_request(), &names).is_ok());
    }
}
