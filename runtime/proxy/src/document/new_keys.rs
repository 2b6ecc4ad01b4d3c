//! Finds the keys that earlier versions cannot read. Their gateway would keep its earlier routes, and admit clients that the new ones refuse.

use crate::document::live_keys::LiveMode;
use crate::document::route::ProxyRoute;
use crate::document::syntax::{DocumentSyntax, JwtSyntax, RouteSyntax, TargetSyntax};
use crate::document::target::{EntityTarget, RouteTarget};
use crate::document::values::OneOrMany;
use crate::login::jwt_keys::JwtKey;

/// For version 0.3.0.
pub(super) fn first_level_4_key(routes: &[ProxyRoute]) -> Option<&'static str> {
    let has_tail = |target: &RouteTarget| {
        matches!(
            target,
            RouteTarget::Entity(EntityTarget { live: Some(LiveMode::Follow { tail: Some(_) }), .. })
        )
    };
    first_set(&[("tail", routes.iter().flat_map(|it| &it.targets).any(|it| has_tail(&it.target)))])
}

/// For version 0.2.1.
pub(super) fn first_newest_key(document: &DocumentSyntax) -> Option<&'static str> {
    let text = format!("{:?}{:?}", document.route, document.defaults);
    let mut parameters = text.split("{query.").skip(1).filter_map(|it| it.split(['}', ':']).next());
    let mut sets = document.jwt.values().filter_map(|it| it.get_ref().jwks.as_ref());
    let has_null = sets.any(|it| it.get_ref().replace(char::is_whitespace, "").contains(r#""d":null"#));
    first_set(&[
        (r#""d": null in jwks"#, has_null),
        ("strict", document.strict.is_some()),
        ("fallback", text.contains("fallback: Some(")),
        ("{query.NAME?}", parameters.any(|it| it.ends_with('?'))),
    ])
}

/// For version 0.2.0.
pub(super) fn first_new_key(document: &DocumentSyntax) -> Option<&'static str> {
    let mut routes = document.route.iter().map(|it| it.get_ref()).chain([&document.defaults]);
    routes.find_map(of_route).or_else(|| document.jwt.values().find_map(|it| of_issuer(it.get_ref())))
}

fn of_route(route: &RouteSyntax) -> Option<&'static str> {
    let own = first_set(&[
        ("auth = \"login\"", route.auth.as_ref().is_some_and(|it| it.get_ref() == "login")),
        ("{caller}", uses_caller(route)),
        ("scheme", route.scheme.is_some()),
        ("sticky", route.sticky.is_some()),
        ("max_body_bytes", route.max_body_bytes.is_some()),
        ("scopes", route.scopes.is_some()),
        ("claims", route.claims.is_some()),
        ("end_with_token", route.end_with_token.is_some()),
    ]);
    own.or_else(|| match route.to.as_ref()?.get_ref() {
        OneOrMany::One(target) => of_target(target),
        OneOrMany::Many(targets) => targets.iter().find_map(|it| of_target(it.get_ref())),
    })
}

/// Templates stand under many keys, so it searches the text of all.
pub(super) fn uses_caller(route: &RouteSyntax) -> bool {
    let is_parameter = |path: &str| path.contains("{caller}") || path.contains("{*caller}");
    format!("{route:?}").contains("{caller}")
        && !route.path.as_ref().is_some_and(|it| is_parameter(it.get_ref()))
}

fn of_target(target: &TargetSyntax) -> Option<&'static str> {
    first_set(&[
        ("file", target.file.is_some()),
        ("sign_in", target.sign_in.is_some()),
        ("exact_run", target.exact_run.is_some()),
        ("per_caller", target.per_caller.is_some()),
        ("redirect", target.redirect.is_some()),
        ("openapi", target.openapi.is_some()),
        ("status", target.status.is_some()),
        ("live", target.live.is_some() || target.follow.is_some()),
        ("live_reads", target.live_reads.is_some()),
        ("index", target.index.is_some()),
        ("mesh", target.mesh.is_some()),
    ])
}

fn of_issuer(issuer: &JwtSyntax) -> Option<&'static str> {
    first_set(&[
        ("jwks_url", issuer.jwks_url.is_some()),
        ("cookie", issuer.cookie.is_some()),
        ("a list or nothing in audience", !issuer.audience.as_ref().is_some_and(|it| it.get_ref().is_str())),
        (
            "an unusable key or more than 16 in jwks",
            issuer.jwks.as_ref().is_some_and(|it| !is_plain_set(it.get_ref())),
        ),
    ])
}

fn is_plain_set(text: &str) -> bool {
    let set: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
    let written = set["keys"].as_array().into_iter().flatten().filter(|key| key["use"] != "enc").count();
    written <= 16 && JwtKey::of_set(text).is_ok_and(|usable| usable.len() == written)
}

fn first_set(keys: &[(&'static str, bool)]) -> Option<&'static str> {
    keys.iter().find(|(_, is_set)| *is_set).map(|(key, _)| *key)
}
