//! The headers that a route sets and removes, and those that only the gateway may set.

use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, HOST, HeaderMap, HeaderName, HeaderValue};

use crate::document::error::{Checked, read};
use crate::document::syntax::HeaderEditsSyntax;
use crate::document::template::{Template, TemplateScope, Variables};
use crate::message::error::ProxyError;
use crate::message::hop_by_hop::is_hop_by_hop;

/// Tells an instance who the authenticated client is.
pub(crate) const CLIENT_HEADER: &str = "synod-client";
const FORWARDING: [&str; 4] = ["x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-request-id"];

#[derive(Debug, Default)]
pub(crate) struct HeaderEdits {
    set: Vec<(HeaderName, Template)>,
    remove: Vec<HeaderName>,
}

/// The headers that carry a client's identity on any route.
#[derive(Debug)]
pub(crate) struct IdentityHeaders(Vec<HeaderName>);

impl HeaderEdits {
    pub(super) fn read(syntax: Option<&HeaderEditsSyntax>, scope: TemplateScope<'_>) -> Checked<Self> {
        let Some(HeaderEditsSyntax { set, remove }) = syntax else { return Ok(Self::default()) };
        let set = set.iter().map(|(name, value)| read(value, |value| setting(name, value, scope)));
        let remove = remove.iter().map(|name| read(name, |name| editable(name)));
        Ok(Self { set: set.collect::<Checked<_>>()?, remove: remove.collect::<Checked<_>>()? })
    }

    pub(crate) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.set.iter().map(|(_, template)| template)
    }

    /// The values for [`HeaderEdits::apply`].
    pub(crate) fn values(&self, variables: Variables<'_>) -> Result<Vec<HeaderValue>, ProxyError> {
        self.set.iter().map(|(_, template)| template.header(variables)).collect()
    }

    /// Removes the other spellings of its headers from a request. An instance may read `x_role` as the `x-role` of the route.
    pub(crate) fn remove_other_spellings(&self, headers: &mut HeaderMap) {
        for own in self.set.iter().map(|(name, _)| name).chain(&self.remove) {
            remove_where(headers, |name| name != own.as_str() && is_alike(own.as_str(), name));
        }
    }

    /// Without `values`, it sets only the headers that have no variable.
    pub(crate) fn apply(&self, values: Option<Vec<HeaderValue>>, headers: &mut HeaderMap) {
        for name in &self.remove {
            headers.remove(name);
        }
        let mut values = values.into_iter().flatten();
        for (name, template) in &self.set {
            let constant = || HeaderValue::from_bytes(template.constant()?.as_bytes()).ok();
            if let Some(value) = values.next().or_else(constant) {
                if value.is_empty() && template.is_optional() {
                    headers.remove(name);
                } else {
                    headers.insert(name, value);
                }
            }
        }
    }
}

impl IdentityHeaders {
    pub(super) fn of<'a>(edits: impl Iterator<Item = &'a HeaderEdits>) -> Self {
        let mut names = vec![HeaderName::from_static(CLIENT_HEADER)];
        for (name, template) in edits.flat_map(|edits| &edits.set) {
            if template.uses_identity() && !names.contains(name) {
                names.push(name.clone());
            }
        }
        Self(names)
    }

    /// Removes them in any spelling, and the other spellings of the headers in which the server has put the client's address.
    pub(crate) fn remove_from(&self, headers: &mut HeaderMap) {
        remove_where(headers, |name| {
            self.has(name) || FORWARDING.iter().any(|it| *it != name && is_alike(it, name))
        });
    }

    /// Some servers add trailers to the headers.
    pub(crate) fn remove_from_trailers(&self, trailers: &mut HeaderMap) {
        let is_checked = |name: &str| matches!(name, "forwarded" | "authorization" | "cookie" | "host");
        remove_where(trailers, |name| {
            self.has(name) || is_checked(name) || FORWARDING.iter().any(|it| is_alike(it, name))
        });
    }

    fn has(&self, name: &str) -> bool {
        self.0.iter().any(|own| is_alike(own.as_str(), name))
    }
}

/// CGI and WSGI servers read `_` and `.` in a name as `-`.
pub(crate) fn is_alike(one: &str, other: &str) -> bool {
    let plain = |byte: u8| if byte.is_ascii_alphanumeric() { byte } else { b'-' };
    one.len() == other.len() && one.bytes().map(plain).eq(other.bytes().map(plain))
}

pub(crate) fn remove_where(headers: &mut HeaderMap, is_forged: impl Fn(&str) -> bool) {
    while let Some(name) = headers.keys().find(|name| is_forged(name.as_str())).cloned() {
        headers.remove(name);
    }
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, String> {
    name.parse().map_err(|_| format!("{name:?} is no name of a header"))
}

fn editable(name: &str) -> Result<HeaderName, String> {
    let header = header_name(name)?;
    if is_hop_by_hop(&header) || header == CONTENT_LENGTH || header == CLIENT_HEADER {
        return Err(format!("a route cannot change {header}, because the gateway sets it"));
    }
    Ok(header)
}

fn setting(name: &str, text: &str, scope: TemplateScope<'_>) -> Result<(HeaderName, Template), String> {
    let (name, template) = (editable(name)?, Template::parse(text, scope)?);
    if template.uses_identity() && (name == AUTHORIZATION || name == HOST) {
        return Err(format!("{name} cannot carry the client's identity, because clients send it too"));
    }
    if text.trim_ascii() != text || HeaderValue::from_bytes(template.sample().as_bytes()).is_err() {
        return Err("the value of a header has no control characters and no outer spaces".to_owned());
    }
    Ok((name, template))
}
