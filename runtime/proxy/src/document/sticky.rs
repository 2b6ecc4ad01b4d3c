//! The cookie that keeps a client on one instance. All state is in the cookie, so it holds at every gateway.

use std::hash::{BuildHasher, RandomState};

use hyper::HeaderMap;
use hyper::header::{CACHE_CONTROL, COOKIE, HeaderName, HeaderValue, SET_COOKIE};
use synod::internal::wire::address::stable_hash;
use synod_discovery::calls::CallOptions;

use crate::document::cors::Cors;
use crate::document::error::{Checked, Mistake, absent};
use crate::document::syntax::{StickySyntax, Text};
use crate::login::cookie::cookie_values;
use crate::message::scheme::Scheme;

#[derive(Debug)]
pub(crate) struct StickyCookie {
    pub(crate) name: String,
    max_age_seconds: Option<u64>,
    /// The route allows pages of other sites to send cookies.
    is_cross_site: bool,
}

/// The value of a cookie. It grants nothing, so it is not signed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct StickySession {
    /// A uniform number, which chooses the target and is the key of the consistent hash.
    pub(crate) draw: u64,
    /// The hash of the id of the instance that answered last. It keeps the client when a new instance takes its key.
    instance: Option<u64>,
}

impl StickyCookie {
    pub(super) fn read(syntax: &StickySyntax, route: &str, cors: Option<&Cors>) -> Checked<Self> {
        let max_age_seconds = syntax.max_age.as_ref().map(|it| it.get_ref().0.as_secs());
        absent(syntax.max_age.as_ref().filter(|_| max_age_seconds == Some(0)), "the minimum is \"1s\"")?;
        let name = syntax.cookie.as_ref().map_or_else(|| Ok(format!("synod-{route}")), cookie_name)?;
        Ok(Self { name, max_age_seconds, is_cross_site: cors.is_some_and(|cors| cors.has_credentials) })
    }

    /// `None` if the request has no valid cookie.
    pub(crate) fn session(&self, request: &HeaderMap) -> Option<StickySession> {
        let lines = request.get_all(COOKIE).iter();
        lines.flat_map(|line| cookie_values(line.as_bytes(), &self.name)).find_map(StickySession::parse)
    }

    pub(crate) fn set(
        &self,
        StickySession { draw, instance }: StickySession,
        scheme: Scheme,
        response: &mut HeaderMap,
    ) {
        let reach = match scheme {
            Scheme::Https if self.is_cross_site => "SameSite=None; Secure",
            Scheme::Https => "SameSite=Lax; Secure",
            Scheme::Http => "SameSite=Lax",
        };
        let instance = instance.map(|hash| format!("{hash:016x}")).unwrap_or_default();
        let mut line = format!("{}={draw:016x}{instance}; Path=/; HttpOnly; {reach}", self.name);
        line.extend(self.max_age_seconds.map(|seconds| format!("; Max-Age={seconds}")));
        // A shared cache would give all clients one cookie.
        response.append(CACHE_CONTROL, HeaderValue::from_static("private"));
        response.append(SET_COOKIE, HeaderValue::try_from(line).expect("the name was checked"));
    }
}

impl StickySession {
    /// Not from the node's generator, whose seed a client must not learn.
    pub(crate) fn random() -> Self {
        Self { draw: RandomState::new().hash_one(0), instance: None }
    }

    pub(crate) fn options(self) -> CallOptions {
        CallOptions::new().key(self.draw.to_be_bytes()).pinned(self.instance)
    }

    /// The same session at the instance with this id, or at none.
    pub(crate) fn at(self, instance: Option<&str>) -> Self {
        Self { instance: instance.map(|id| stable_hash(id.as_bytes())), ..self }
    }

    fn parse(value: &[u8]) -> Option<Self> {
        let (draw, instance) = str::from_utf8(value).ok()?.split_at_checked(16)?;
        Some(Self {
            draw: u64::from_str_radix(draw, 16).ok()?,
            instance: u64::from_str_radix(instance, 16).ok(),
        })
    }
}

/// Names of cookies have the syntax of those of headers, but their case counts.
pub(super) fn cookie_name(text: &Text) -> Checked<String> {
    let name = text.get_ref();
    if name.len() > 128 || name.parse::<HeaderName>().is_err() {
        return Err(Mistake::at(text, format_args!("{name:?} is no name of a cookie")));
    }
    Ok(name.clone())
}
