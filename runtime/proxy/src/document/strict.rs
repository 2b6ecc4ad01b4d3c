//! The rules of `strict = true` for reading a route. `fit` compares it with the program.

use crate::document::access::AccessRules;
use crate::document::error::Checked;
use crate::document::syntax::{DocumentSyntax, RouteSyntax};
use crate::document::target::RouteTarget;
use crate::document::template::TemplateScope;

impl DocumentSyntax {
    pub(super) fn is_strict(&self) -> bool {
        self.strict == Some(true)
    }
}

/// `route` has its defaults, here and below.
pub(super) fn check_keys(document: &DocumentSyntax, route: &RouteSyntax, name: &str) -> Result<(), String> {
    let lacking = match (&route.auth, &route.methods) {
        (None, _) if document.is_strict() => "`auth`: write auth = \"login\", or \"none\" to admit everybody",
        (_, None) if document.is_strict() => "`methods`: write methods = [\"GET\"] to read, or [\"POST\"]",
        _ => return Ok(()),
    };
    Err(format!("the strict route {name} lacks the key {lacking}"))
}

pub(super) fn access(
    document: &DocumentSyntax,
    route: &RouteSyntax,
    scope: TemplateScope<'_>,
) -> Checked<AccessRules> {
    let mut rules = AccessRules::read(route, scope)?;
    if document.is_strict() {
        rules.inherit(&document.defaults, scope)?;
    }
    Ok(rules)
}

/// Whether the default limits apply. A file or a fixed answer costs no more than its refusal.
pub(super) fn has_limits<'a>(
    document: &DocumentSyntax,
    route: &RouteSyntax,
    mut targets: impl Iterator<Item = &'a RouteTarget>,
) -> bool {
    document.is_strict()
        && route.rate_limit.as_ref().is_none_or(|it| it.get_ref().0.is_some())
        && targets.any(|it| !matches!(it, RouteTarget::File(_) | RouteTarget::Answer(_)))
}
