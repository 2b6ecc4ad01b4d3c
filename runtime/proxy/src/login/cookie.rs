//! A token in a cookie. A browser also sends it with the requests of other sites' pages, so each request has its origin checked.

use synod_app::internal::is_allowed_origin;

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
    /// A request that names no page may only read.
    pub(crate) fn allows(&self, request: &BrowserRequest<'_>) -> bool {
        let header = request.header;
        if let Some(is_allowed) = is_allowed_origin(request.scheme, header, &self.origins) {
            return is_allowed;
        }
        let only_reads = request.is_safe && header("upgrade").is_none();
        match header("sec-fetch-site") {
            None | Some(b"none") => only_reads,
            // The user follows a link. The other site cannot read the answer.
            Some(_) => only_reads && matches!(header("sec-fetch-dest"), Some(b"document")),
        }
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
