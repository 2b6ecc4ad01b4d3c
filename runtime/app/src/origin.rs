//! Decides whether the page that has caused a request belongs to this site. Sockets and the login's cookie both ask that.

/// Whether the page is of the request's own origin, or of one in `known`, which are in lower case. `None` if the request names no page.
///
/// `header` gives the first value of a header, by its name in lower case. Pages can set neither `Origin` nor `Sec-Fetch-Site`.
/// Browsers send the latter only to HTTPS and loopback, and some omit it for WebSockets.
#[must_use]
pub fn is_allowed_origin<'a>(
    scheme: &str,
    header: &dyn Fn(&str) -> Option<&'a [u8]>,
    known: &[String],
) -> Option<bool> {
    let site = header("sec-fetch-site");
    if matches!(site, Some(b"same-origin")) {
        return Some(true);
    }
    let origin = header("origin")?;
    let is_known = known.iter().any(|it| it.as_bytes() == origin);
    // A proxy may have ended TLS. The page of the secure site is no less trusted than that of the plain one.
    let is_own = |host: &[u8]| is_origin_of(origin, scheme, host) || is_origin_of(origin, "https", host);
    Some(is_known || (site.is_none() && header("host").is_some_and(is_own)))
}

fn is_origin_of(origin: &[u8], scheme: &str, host: &[u8]) -> bool {
    let default_port = if scheme == "https" { ":443" } else { ":80" };
    let host = host.strip_suffix(default_port.as_bytes()).unwrap_or(host);
    origin.eq_ignore_ascii_case(&[scheme.as_bytes(), b"://", host].concat())
}
