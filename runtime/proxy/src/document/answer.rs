//! A target that calls nothing: a redirect, or a fixed status and body.

use std::fmt;

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue, LOCATION};
use hyper::{Response, StatusCode};
use synod_discovery::internal::http::parse_url;

use crate::document::error::{Checked, absent, read};
use crate::document::matcher::host_of;
use crate::document::syntax::TargetSyntax;
use crate::document::template::{Template, TemplateScope, Variables};
use crate::message::body::Body;
use crate::message::error::ProxyError;

const HOST: &str = "{host}";

#[derive(Debug)]
pub(crate) struct FixedAnswer {
    status: StatusCode,
    /// With its type.
    body: Option<(Bytes, HeaderValue)>,
    pub(crate) redirect: Option<RedirectRule>,
}

/// The parts are separate, so that no value in a link can change the site to which it leads.
#[derive(Debug)]
pub(crate) struct RedirectRule {
    written: String,
    /// Scheme and authority, or empty.
    origin: String,
    path: Template,
    /// From `?` or `#` on.
    rest: Template,
}

impl FixedAnswer {
    pub(super) fn read(syntax: &TargetSyntax, scope: TemplateScope<'_>) -> Checked<Self> {
        let redirect =
            syntax.redirect.as_ref().map(|it| read(it, |it| RedirectRule::parse(it, scope))).transpose()?;
        let status = |code: &u16| match (matches!(code, 301..=303 | 307 | 308), redirect.is_some()) {
            (false, true) => Err("the status of a redirect is 301, 302, 303, 307 or 308".to_owned()),
            (true, false) => Err("this status needs redirect".to_owned()),
            _ => StatusCode::from_u16(*code)
                .ok()
                .filter(|_| (200..600).contains(code))
                .ok_or_else(|| "status is from 200 to 599".to_owned()),
        };
        let status =
            syntax.status.as_ref().map_or(Ok(StatusCode::TEMPORARY_REDIRECT), |it| read(it, status))?;
        absent(
            syntax.body.as_ref().filter(|_| matches!(status.as_u16(), 204 | 205 | 304)),
            "this status has no body",
        )?;
        absent(syntax.content_type.as_ref().filter(|_| syntax.body.is_none()), "content_type needs body")?;
        let content_type = match &syntax.content_type {
            Some(text) => read(text, |it| {
                HeaderValue::from_bytes(it.as_bytes()).map_err(|_| format!("{it:?} is no value of a header"))
            })?,
            None => HeaderValue::from_static("text/plain; charset=utf-8"),
        };
        let body = syntax.body.as_ref().map(|text| (text.get_ref().clone().into(), content_type));
        Ok(Self { status, body, redirect })
    }

    pub(crate) fn response(&self, variables: Variables<'_>) -> Result<Response<Body>, ProxyError> {
        let mut response = Response::<Body>::default();
        *response.status_mut() = self.status;
        if let Some((bytes, content_type)) = &self.body {
            response.headers_mut().insert(CONTENT_TYPE, content_type.clone());
            *response.body_mut() = Body::full(bytes.clone());
        }
        if let Some(redirect) = &self.redirect {
            let location = HeaderValue::from_bytes(redirect.location(variables)?.as_bytes());
            let location = location
                .map_err(|_| ProxyError::bad_request("bad_value", "the query has a control character"))?;
            response.headers_mut().insert(LOCATION, location);
        }
        Ok(response)
    }
}

impl RedirectRule {
    pub(crate) fn location(&self, variables: Variables<'_>) -> Result<String, ProxyError> {
        let (host, rest) = (host_of(&variables.head.headers), self.rest.query(variables)?);
        if host.is_empty() && self.origin.contains(HOST) {
            return Err(ProxyError::bad_request("bad_host", "this redirect needs the request's Host"));
        }
        let mut location = self.origin.replace(HOST, host) + &self.path.path(variables)?;
        let kept = variables.head.uri.query().filter(|_| !rest.starts_with('?'));
        location.extend(kept.into_iter().flat_map(|query| ["?", query]));
        Ok(if rest == "?" { location } else { location + &rest })
    }

    pub(crate) fn depends_on_client(&self) -> bool {
        [&self.path, &self.rest].iter().any(|it| it.uses_identity() || it.uses_address())
    }

    fn parse(text: &str, scope: TemplateScope<'_>) -> Result<Self, String> {
        if !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("a redirect percent-encodes spaces and special characters".to_owned());
        }
        // `{claim.NAME?}` begins no query.
        let end = text.match_indices(['?', '#']).map(|(at, _)| at).find(|at| !text[*at..].starts_with("?}"));
        let (start, rest) = text.split_at(end.unwrap_or(text.len()));
        let slash = start.match_indices('/').nth(if start.starts_with('/') { 0 } else { 2 });
        let (origin, path) = slash.map_or((start, "/"), |(at, _)| start.split_at(at));
        if !start.starts_with('/') && parse_url(&origin.replace(HOST, "x")).is_err() {
            return Err(
                "a redirect is /PATH or https://HOST/PATH, and only {host} can stand before its path"
                    .to_owned(),
            );
        }
        Ok(Self {
            written: text.to_owned(),
            origin: origin.to_owned(),
            path: Template::parse_path(path, scope).map_err(|it| it.replace("rewritten", "redirect's"))?,
            rest: Template::parse(rest, scope)?,
        })
    }
}

impl fmt::Display for FixedAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.redirect {
            Some(redirect) => write!(f, "redirect {} ({})", redirect.written, self.status.as_u16()),
            None => write!(f, "status {}", self.status.as_u16()),
        }
    }
}
