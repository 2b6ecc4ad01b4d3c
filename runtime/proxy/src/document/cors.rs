//! Cross-origin resource sharing, as the Fetch standard defines it. A route's rule replaces what an instance answers.

use std::time::Duration;

use hyper::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, HeaderMap, HeaderValue, ORIGIN, VARY,
};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, Response, StatusCode};

use crate::document::error::{Checked, Mistake, read};
use crate::document::header_edits::header_name;
use crate::document::syntax::{CorsSyntax, Text};
use crate::message::body::Body;
use crate::message::error::ProxyError;

const DEFAULT_MAX_AGE: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct Cors {
    /// In lower case. `None` allows all.
    origins: Option<Vec<String>>,
    /// `None` allows those that a preflight asks for.
    headers: Option<HeaderValue>,
    expose: HeaderValue,
    pub(crate) has_credentials: bool,
    max_age: Duration,
}

impl Cors {
    pub(super) fn read(syntax: &CorsSyntax) -> Checked<Self> {
        let written = syntax.origins.get_ref();
        let is_open = written.iter().any(|origin| origin.get_ref() == "*");
        if written.is_empty() {
            return Err(Mistake::at(&syntax.origins, "name at least one origin, or \"*\""));
        }
        if is_open && syntax.credentials {
            return Err(Mistake::at(&syntax.origins, "with credentials, name each origin instead of \"*\""));
        }
        let origins = written.iter().map(|text| read(text, |text| origin(text)));
        Ok(Self {
            origins: (!is_open).then(|| origins.collect()).transpose()?,
            headers: syntax.headers.as_deref().map(name_list).transpose()?,
            expose: name_list(&syntax.expose)?,
            has_credentials: syntax.credentials,
            max_age: syntax.max_age.map_or(DEFAULT_MAX_AGE, |it| it.0),
        })
    }

    /// The answer to a preflight whose method matches the route. [`Cors::add_to`] completes it.
    pub(crate) fn preflight(&self, request: &HeaderMap) -> Result<Response<Body>, ProxyError> {
        if !request.get(ORIGIN).is_some_and(|origin| self.allows(origin)) {
            return Err(refused());
        }
        let mut response = Response::new(Body::default());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        let method = request.get(ACCESS_CONTROL_REQUEST_METHOD);
        let allowed = self.headers.as_ref().or_else(|| request.get(ACCESS_CONTROL_REQUEST_HEADERS));
        headers.extend(method.map(|it| (ACCESS_CONTROL_ALLOW_METHODS, it.clone())));
        headers.extend(allowed.map(|it| (ACCESS_CONTROL_ALLOW_HEADERS, it.clone())));
        headers.insert(ACCESS_CONTROL_MAX_AGE, self.max_age.as_secs().into());
        headers.insert(
            VARY,
            HeaderValue::from_static("Access-Control-Request-Method, Access-Control-Request-Headers"),
        );
        Ok(response)
    }

    /// Sets the headers of any answer, also of an error, so that the page can read it.
    pub(crate) fn add_to(&self, origin: Option<HeaderValue>, response: &mut HeaderMap) {
        for name in
            [ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_EXPOSE_HEADERS]
        {
            response.remove(name);
        }
        let allowed = if self.origins.is_some() {
            response.append(VARY, HeaderValue::from_static("Origin"));
            origin.filter(|origin| self.allows(origin))
        } else {
            Some(HeaderValue::from_static("*"))
        };
        let Some(allowed) = allowed else { return };
        response.insert(ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        if self.has_credentials {
            response.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
        if !self.expose.is_empty() {
            response.insert(ACCESS_CONTROL_EXPOSE_HEADERS, self.expose.clone());
        }
    }

    pub(crate) fn allows(&self, origin: &HeaderValue) -> bool {
        self.origins.as_ref().is_none_or(|origins| origins.iter().any(|known| origin == known))
    }
}

/// The method that a preflight asks about. `None` for any other request.
pub(crate) fn preflight_method(head: &Parts) -> Option<Method> {
    if head.method != Method::OPTIONS || !head.headers.contains_key(ORIGIN) {
        return None;
    }
    Method::from_bytes(head.headers.get(ACCESS_CONTROL_REQUEST_METHOD)?.as_bytes()).ok()
}

fn refused() -> ProxyError {
    ProxyError::new(
        StatusCode::FORBIDDEN,
        "origin_refused",
        "the route does not allow requests from this origin",
    )
}

/// As a browser writes it: in lower case, and without the scheme's default port.
pub(super) fn origin(text: &str) -> Result<String, String> {
    let lower = text.to_ascii_lowercase();
    let parts = lower.split_once("://").filter(|(scheme, host)| {
        !scheme.is_empty() && host.parse::<Authority>().is_ok() && !host.contains(['*', '@'])
    });
    let default_port = match parts {
        Some(("http", _)) => ":80",
        Some(("https", _)) => ":443",
        Some(_) => "",
        None => {
            return Err(format!(
                "{text:?} is no origin: write a scheme and a host, as in \"https://a.example\""
            ));
        }
    };
    Ok(lower.strip_suffix(default_port).unwrap_or(&lower).to_owned())
}

fn name_list(names: &[Text]) -> Checked<HeaderValue> {
    let names = names.iter().map(|name| read(name, |name| header_name(name).map(|name| name.to_string())));
    let list = names.collect::<Checked<Vec<_>>>()?.join(", ");
    Ok(HeaderValue::from_str(&list).expect("names of headers are valid in a value"))
}
