//! The right that a route needs, and its check before the handler runs.

use actix_web::HttpRequest;

use crate::auth::admin::admit;
use crate::auth::authenticator::Caller;
use crate::auth::clients::Need;
use crate::auth::{authenticator, origin};
use crate::config::Config;
use crate::fault::Fault;
use crate::request::key;

/// The right that a [`Route`](crate::Route) needs by the file of `http.tokens`. Without that file, every client has all rights.
#[derive(Clone, Copy, Debug)]
pub struct Right(Rule);

#[derive(Clone, Copy, Debug)]
enum Rule {
    Open,
    Client,
    Read(KeySource),
    Write(KeySource),
    Fixed(Need<'static>),
    /// With what the node does, for the refusal.
    Admin(&'static str),
    Backup(&'static str),
}

/// The key of the first map whose rights cover a request.
#[derive(Clone, Copy, Debug)]
enum KeySource {
    Template(&'static str),
    Function(KeyFunction),
}

type KeyFunction = fn(&HttpRequest) -> Result<String, Fault>;

impl Right {
    /// Needs no token. For probes.
    pub(crate) const OPEN: Self = Self(Rule::Open);
    /// Any client passes, and the handler checks each key. For maps, whose keys stand in the query, in headers or in the body too.
    pub(crate) const EACH_KEY: Self = Self(Rule::Client);
    /// `administer`, from where `http.backup` allows it.
    pub(crate) const BACKUP: Self = Self(Rule::Backup("gives backups"));
    /// Shows stored data, as a backup does.
    pub(crate) const INSPECT: Self = Self(Rule::Backup("lets entities be inspected"));

    /// Any client of the file.
    #[must_use]
    pub const fn client() -> Self {
        Self(Rule::Client)
    }

    /// `read` for this key of the first map. `{name}` stands for a parameter of the path, as in `"tickets/{queue}"`.
    #[must_use]
    pub const fn read(key: &'static str) -> Self {
        Self(Rule::Read(KeySource::Template(key)))
    }

    /// `write` for this key of the first map, as in [`Right::read`].
    #[must_use]
    pub const fn write(key: &'static str) -> Self {
        Self(Rule::Write(KeySource::Template(key)))
    }

    /// `administer`, from where `http.members` allows it: by default only from the node's own machine.
    #[must_use]
    pub const fn administer() -> Self {
        Self::admin("lets this route be used")
    }

    /// As [`Right::administer`]. A refusal says from where the node `does` it.
    pub(crate) const fn admin(does: &'static str) -> Self {
        Self(Rule::Admin(does))
    }

    /// `read` for the key that a function finds in the request.
    pub(crate) const fn read_of(key: KeyFunction) -> Self {
        Self(Rule::Read(KeySource::Function(key)))
    }

    /// `write` for the key that a function finds in the request.
    pub(crate) const fn write_of(key: KeyFunction) -> Self {
        Self(Rule::Write(KeySource::Function(key)))
    }

    /// The same right in the request's map for all requests, from any machine.
    pub(crate) const fn fixed(need: Need<'static>) -> Self {
        Self(Rule::Fixed(need))
    }

    pub(super) const fn is_open(self) -> bool {
        matches!(self.0, Rule::Open)
    }

    /// Whether `path` has every parameter that the key names.
    pub(super) fn fits(self, path: &str) -> bool {
        let (Rule::Read(KeySource::Template(key)) | Rule::Write(KeySource::Template(key))) = self.0 else {
            return true;
        };
        let fits = |part: &str| part.split_once('}').is_some_and(|(name, _)| has_parameter(path, name));
        key.split('{').skip(1).all(fits)
    }

    /// Refuses a client that lacks the right, and a write from a web page of another site.
    pub(super) fn check(self, request: &HttpRequest, config: &Config) -> Result<(), Fault> {
        if !request.method().is_safe() {
            origin::check_origin(request)?;
        }
        match self.0 {
            // The middleware has refused unknown clients.
            Rule::Open | Rule::Client => Ok(()),
            Rule::Read(key) => key.check(request, |key| Need::Read(key)),
            Rule::Write(key) => key.check(request, |key| Need::Write(key)),
            Rule::Fixed(need) => authenticator::check(request, [need]),
            Rule::Admin(does) => admit(request, config, config.members, "http.members", does),
            Rule::Backup(does) => admit(request, config, config.backup, "http.backup", does),
        }
    }
}

impl KeySource {
    fn check(self, request: &HttpRequest, need: fn(&str) -> Need<'_>) -> Result<(), Fault> {
        let caller = Caller::of(request)?;
        let key = match (&caller, self) {
            (Caller::Anybody, _) => return Ok(()),
            (Caller::Known(_), Self::Template(template)) => fill(template, request)?,
            (Caller::Known(_), Self::Function(find)) => find(request)?,
        };
        caller.check(None, need(&key))
    }
}

/// Whether the pattern of a path has `{name}` or `{name:…}`.
pub(super) fn has_parameter(path: &str, name: &str) -> bool {
    path.split('{').skip(1).any(|part| part.split([':', '}']).next() == Some(name))
}

fn fill(template: &str, request: &HttpRequest) -> Result<String, Fault> {
    let mut parts = template.split('{');
    let mut key = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once('}').expect("the router has checked that the key fits");
        key.extend([&key::parameter(request, name)?, rest]);
    }
    Ok(key)
}
