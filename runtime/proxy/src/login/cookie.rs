//! A token in a cookie. A browser also sends it with the requests of other sites' pages, so each request has its origin checked.

/// The cookie of one issuer.
#[derive(Debug)]
pub(crate) struct TokenCookie {
    pub(crate) name: String,
    /// The pages that may use it beside those of the request's own origin, in lower case.
    pub(crate) origins: Vec<String>,
}

/// What a request shows of the page that caused it.
pub(crate) struct BrowserRequest<'a> {
    pub(crate) scheme: &'a str,
    /// The method is GET, HEAD, OPTIONS or TRACE.
    pub(crate) is_safe: bool,
    /// The first value of a header, by its name in lower case.
    pub(crate) header: &'a dyn Fn(&str) -> Option<&'a [u8]>,
}

impl TokenCookie {
    /// Pages can set neither `Origin` nor `Sec-Fetch-*`. Browsers send the latter only to HTTPS and loopback.
    pub(crate) fn allows(&self, request: &BrowserRequest<'_>) -> bool {
        let header = request.header;
        let only_reads = request.is_safe && header("upgrade").is_none();
        match (header("origin"), header("sec-fetch-site")) {
            (_, Some(b"same-origin")) => true,
            (Some(origin), _) if self.origins.iter().any(|known| known.as_bytes() == origin) => true,
            (Some(origin), None) => request.is_own(origin),
            (Some(_), Some(_)) => false,
            (None, None | Some(b"none")) => only_reads,
            // The user follows a link. The other site cannot read the answer.
            (None, Some(_)) => only_reads && matches!(header("sec-fetch-dest"), Some(b"document")),
        }
    }
}

impl BrowserRequest<'_> {
    fn is_own(&self, origin: &[u8]) -> bool {
        let Some(host) = (self.header)("host") else { return false };
        let default_port = if self.scheme == "https" { ":443" } else { ":80" };
        let host = host.strip_suffix(default_port.as_bytes()).unwrap_or(host);
        origin.eq_ignore_ascii_case(&[self.scheme.as_bytes(), b"://", host].concat())
    }
}

/// The values with this name in one header `Cookie`, without quotes. Other cookies may hold any bytes.
pub(crate) fn cookie_values<'a>(line: &'a [u8], name: &str) -> impl Iterator<Item = &'a [u8]> {
    line.split(|byte| *byte == b';').filter_map(move |pair| {
        let value =
            pair.trim_ascii().strip_prefix(name.as_bytes())?.trim_ascii().strip_prefix(b"=")?.trim_ascii();
        Some(value.strip_prefix(b"\"").and_then(|it| it.strip_suffix(b"\"")).unwrap_or(value))
    })
}
