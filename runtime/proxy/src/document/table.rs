//! [`RouteTable`]: a whole document after its checks. The first route that matches serves a request.

use std::fmt;
use std::sync::Arc;

use hyper::Method;
use synod_discovery::config::{Document, DocumentFormat};

use crate::auth::identity::Authentication;
use crate::document::error::{Checked, Mistake, RoutesError, absent};
use crate::document::header_edits::IdentityHeaders;
use crate::document::issuer::issuer;
use crate::document::matcher::{Candidate, Mismatch};
use crate::document::route::{Issuers, ProxyRoute};
use crate::document::syntax::{DocumentSyntax, RouteSyntax};
use crate::document::target::RouteTarget;
use crate::login::jwt::JwtIssuer;

/// The name of the routes in the configuration centre.
pub const ROUTES_DOCUMENT: &str = "synod-proxy";
const ROUTES_MAX: usize = 1_000;
const KEY_URLS_MAX: usize = 64;
/// Bounds the labels of the metrics of calls.
const CALLEES_MAX: usize = 400;

/// The routes of a document that has no mistake.
pub struct RouteTable {
    pub(crate) routes: Vec<ProxyRoute>,
    pub(crate) identity_headers: IdentityHeaders,
    /// `[defaults]` has `access_log`, which then includes the requests that reach no route.
    pub(crate) logs_unrouted: bool,
    /// A route needs the node's section `[login]`.
    pub(crate) uses_login: bool,
    pub(crate) issuers: Vec<Arc<JwtIssuer>>,
    pub(super) syntax: Box<DocumentSyntax>,
}

impl RouteTable {
    /// Checks a document. It does not ask whether the targets exist.
    ///
    /// # Errors
    /// The first mistake, with its line.
    pub fn parse(document: &Document) -> Result<Self, RoutesError> {
        if document.format() != DocumentFormat::Toml {
            return Err(RoutesError {
                line: 1,
                reason: "routes are written in TOML, not in JSON".to_owned(),
            });
        }
        Self::parse_text(document.text())
    }

    /// The names of the routes, in their order.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.routes.iter().map(|route| route.name.as_str())
    }

    /// Whether the document has the line `strict = true`.
    pub(crate) fn is_marked(&self) -> bool {
        self.syntax.is_marked()
    }

    pub(crate) fn parse_text(text: &str) -> Result<Self, RoutesError> {
        let syntax = toml::from_str(text).map_err(|error: toml::de::Error| Mistake {
            offset: error.span().map_or(0, |span| span.start),
            reason: error
                .message()
                .replace("expected a sequence", "expected a list: [a, b], or [[route]] for a route"),
        });
        syntax.and_then(|syntax| Self::read(&syntax)).map_err(|mistake| mistake.in_text(text))
    }

    /// The position of the first route that matches. Without one, the methods of those that match all else.
    pub(crate) fn find(&self, request: &Candidate<'_>) -> Result<usize, Vec<&Method>> {
        let mut allowed = Vec::new();
        for (position, route) in self.routes.iter().enumerate() {
            match route.matcher.check(request) {
                Ok(()) => return Ok(position),
                Err(Mismatch::Method) => allowed.extend(&route.matcher.methods),
                Err(Mismatch::Path | Mismatch::Scheme | Mismatch::Host | Mismatch::Header(_)) => {}
            }
        }
        Err(allowed)
    }

    pub(super) fn read(syntax: &DocumentSyntax) -> Checked<Self> {
        let lax = syntax.strict.as_ref().filter(|it| !*it.get_ref());
        absent(
            lax,
            "the rules of `strict = false` no longer exist: check the routes, and write `strict = true`",
        )?;
        check_defaults(&syntax.defaults)?;
        if let Some(route) = syntax.route.get(ROUTES_MAX) {
            return Err(Mistake::at(route, format_args!("a document has at most {ROUTES_MAX} routes")));
        }
        if let Some(jwt) = syntax.jwt.values().filter(|it| it.get_ref().jwks_url.is_some()).nth(KEY_URLS_MAX)
        {
            return Err(Mistake::at(jwt, format_args!("at most {KEY_URLS_MAX} issuers have a jwks_url")));
        }
        let issuers = syntax.jwt.iter().map(|(name, jwt)| Ok((name.clone(), Arc::new(issuer(name, jwt)?))));
        let issuers: Issuers = issuers.collect::<Checked<_>>()?;
        let (mut routes, mut callees) = (Vec::<ProxyRoute>::new(), Vec::new());
        let has_caller =
            syntax.route.iter().any(|it| uses_caller(&it.get_ref().clone().or(syntax.defaults.clone())));
        for written in &syntax.route {
            let route = ProxyRoute::read(written, syntax, &issuers)?;
            let is_verified = has_caller || matches!(route.authentication, Authentication::Login);
            let hides_caller = is_verified && route.matcher.path.part("caller").is_some();
            absent(
                hides_caller.then_some(written),
                "the path's {caller} would hide the verified caller: rename it",
            )?;
            check_place(&route, &routes).map_err(|reason| Mistake::at(written, reason))?;
            route.targets.iter().try_for_each(|to| route.check_users_differ(to, &routes))?;
            let called = route.targets.iter().filter(|it| {
                !matches!(
                    it.target,
                    RouteTarget::Answer(_)
                        | RouteTarget::File(_)
                        | RouteTarget::SignIn
                        | RouteTarget::LiveReads
                )
            });
            for callee in called.map(|it| (it.callee.clone(), it.policy.clone())) {
                if !callees.contains(&callee) {
                    callees.push(callee);
                }
            }
            if callees.len() > CALLEES_MAX {
                let reason =
                    format_args!("a document has at most {CALLEES_MAX} different pairs of target and rules");
                return Err(Mistake::at(written, reason));
            }
            routes.push(route);
        }
        Ok(Self {
            logs_unrouted: syntax.defaults.access_log == Some(true),
            issuers: issuers.into_values().collect(),
            syntax: Box::new(syntax.clone()),
            ..Self::of(routes)
        })
    }

    fn of(mut routes: Vec<ProxyRoute>) -> Self {
        ProxyRoute::share_separators(&mut routes);
        let uses_login = routes.iter().any(|route| {
            matches!(route.authentication, Authentication::Login)
                || route.targets.iter().any(|it| matches!(it.target, RouteTarget::SignIn))
        });
        Self {
            uses_login,
            identity_headers: IdentityHeaders::of(routes.iter().map(|it| &it.request_headers)),
            routes,
            logs_unrouted: false,
            issuers: Vec::new(),
            syntax: Box::default(),
        }
    }
}

impl Default for RouteTable {
    fn default() -> Self {
        Self::of(Vec::new())
    }
}

impl fmt::Debug for RouteTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.names()).finish()
    }
}

fn check_defaults(defaults: &RouteSyntax) -> Checked<()> {
    let reason = "this key belongs to a route, and has no default";
    absent(defaults.name.as_ref().or(defaults.path.as_ref()).or(defaults.rewrite.as_ref()), reason)?;
    absent(defaults.hosts.as_ref().or(defaults.methods.as_ref()), reason)?;
    absent(defaults.headers.as_ref(), reason)?;
    absent(defaults.to.as_ref(), reason)
}

/// Templates stand under many keys, so it searches the text of all.
fn uses_caller(route: &RouteSyntax) -> bool {
    let is_parameter = |path: &str| path.contains("{caller}") || path.contains("{*caller}");
    format!("{route:?}").contains("{caller}")
        && !route.path.as_ref().is_some_and(|it| is_parameter(it.get_ref()))
}

/// A hidden route is refused, because its rules would seem to protect requests that never reach it.
fn check_place(route: &ProxyRoute, earlier: &[ProxyRoute]) -> Result<(), String> {
    let name = &route.name;
    if earlier.iter().any(|it| it.name == *name) {
        return Err(format!("another route has the name {name}"));
    }
    match earlier.iter().find(|it| it.matcher.covers(&route.matcher)) {
        Some(first) => {
            Err(format!("no request reaches {name}, because {} matches them all: move it up", first.name))
        }
        None => Ok(()),
    }
}
