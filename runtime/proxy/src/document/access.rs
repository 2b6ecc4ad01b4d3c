//! The scopes and claims that a route requires of a verified token.

use hyper::StatusCode;
use toml::{Spanned, Value};

use crate::document::error::{Checked, absent, read};
use crate::document::syntax::RouteSyntax;
use crate::document::template::{Template, TemplateScope, Variable, Variables};
use crate::login::claims::Claims;
use crate::message::error::ProxyError;

/// A token has to meet all of them.
#[derive(Debug, Default)]
pub(crate) struct AccessRules {
    pub(crate) scopes: Vec<String>,
    claims: Vec<ClaimRule>,
}

#[derive(Debug)]
struct ClaimRule {
    name: String,
    /// One has to match. Each has its text as written.
    values: Vec<(ClaimValue, String)>,
}

#[derive(Debug)]
enum ClaimValue {
    Text(Template),
    Constant(serde_json::Value),
}

impl AccessRules {
    pub(super) fn read(route: &RouteSyntax, scope: TemplateScope<'_>) -> Checked<Self> {
        if !scope.has_claims {
            let reason = "scopes and claims need auth = \"jwt.NAME\" in each route that has them";
            absent(route.scopes.as_ref().filter(|it| !it.get_ref().is_empty()), reason)?;
            absent(route.claims.as_ref().filter(|it| !it.get_ref().is_empty()), reason)?;
        }
        let mut rules = Self::default();
        for written in route.scopes.iter().flat_map(Spanned::get_ref) {
            rules.scopes.push(read(written, |text| scope_name(text))?);
        }
        for (name, value) in route.claims.iter().flat_map(Spanned::get_ref) {
            read(value, |value| rules.add_claim(name, value, scope))?;
        }
        Ok(rules)
    }

    /// Adds the defaults that a route has not replaced by name. An empty list or table drops them.
    pub(super) fn inherit(&mut self, defaults: &RouteSyntax, scope: TemplateScope<'_>) -> Checked<()> {
        let mut defaults = defaults.clone();
        defaults.scopes.take_if(|_| self.scopes.is_empty());
        defaults.claims.take_if(|_| self.claims.is_empty());
        let Self { mut scopes, mut claims } = Self::read(&defaults, scope)?;
        scopes.retain(|it| !self.scopes.contains(it));
        claims.retain(|it| self.claims.iter().all(|own| own.name != it.name));
        self.scopes.append(&mut scopes);
        self.claims.append(&mut claims);
        Ok(())
    }

    /// Whether a variable comes from the token, or is compared with a claim.
    pub(crate) fn verifies(&self, variable: &Variable) -> bool {
        let mut values = self.claims.iter().flat_map(|it| &it.values);
        variable.is_of_token()
            || values.any(
                |(it, _)| matches!(it, ClaimValue::Text(text) if text.variables().any(|it| it == variable)),
            )
    }

    /// The error names the claim, but not the values that would pass.
    pub(crate) fn check(&self, claims: &Claims, variables: Variables<'_>) -> Result<(), ProxyError> {
        if let Some(scope) = self.scopes.iter().find(|scope| !claims.has_scope(scope)) {
            let message = format_args!("the token lacks the scope {scope}");
            return Err(ProxyError::new(StatusCode::FORBIDDEN, "insufficient_scope", message));
        }
        for ClaimRule { name, values } in &self.claims {
            let matches = |(value, _): &(ClaimValue, String)| match value {
                ClaimValue::Text(template) => {
                    // Servlet containers read the segment `a;b` as `a`.
                    let is_plain = |text: &str| !text.contains(';') || template.constant().is_some();
                    template.text(variables).is_ok_and(|it| is_plain(&it) && claims.has_text(name, &it))
                }
                ClaimValue::Constant(value) => claims.values(name).contains(value),
            };
            if !values.iter().any(matches) {
                let message = format_args!("the token's claim {name} does not allow this request");
                return Err(ProxyError::new(StatusCode::FORBIDDEN, "forbidden", message));
            }
        }
        Ok(())
    }

    /// One line for each rule.
    pub(crate) fn describe(&self) -> Vec<String> {
        let claim = |ClaimRule { name, values }: &ClaimRule| {
            let values: Vec<_> = values.iter().map(|(_, text)| text.as_str()).collect();
            format!("needs the claim {name} with {}", values.join(" or "))
        };
        self.scopes
            .iter()
            .map(|it| format!("needs the scope {it}"))
            .chain(self.claims.iter().map(claim))
            .collect()
    }

    /// TOML makes a table of a key with a dot.
    fn add_claim(&mut self, name: &str, written: &Value, scope: TemplateScope<'_>) -> Result<(), String> {
        let items = match written {
            Value::Table(table) if !table.is_empty() => {
                return table
                    .iter()
                    .try_for_each(|(key, it)| self.add_claim(&format!("{name}.{key}"), it, scope));
            }
            Value::Array(items) if !items.is_empty() => items,
            one => std::slice::from_ref(one),
        };
        let value = |item: &Value| match item {
            Value::String(text) => Ok((ClaimValue::Text(claim_template(text, scope)?), format!("{text:?}"))),
            Value::Integer(number) => Ok((ClaimValue::Constant((*number).into()), number.to_string())),
            Value::Boolean(value) => Ok((ClaimValue::Constant((*value).into()), value.to_string())),
            _ => Err(format!(
                "the claim {name} needs a text, a whole number, a boolean, or a list with some of them"
            )),
        };
        let values = items.iter().map(value).collect::<Result<_, _>>()?;
        self.claims.push(ClaimRule { name: name.to_owned(), values });
        Ok(())
    }
}

/// An instance may take `x_tenant` for `x-tenant`, or `t[]` for `t`, and so read another value than the one that was checked.
fn claim_template(text: &str, scope: TemplateScope<'_>) -> Result<Template, String> {
    let rule = "a claim cannot be compared with a header or the query: use a parameter of the path, or set the header from the claim";
    Some(Template::parse(text, scope)?).filter(|it| !it.uses_query_or_header()).ok_or_else(|| rule.to_owned())
}

fn scope_name(text: &str) -> Result<String, String> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'{') {
        return Err(format!("{text:?} is no scope: write each as one word, without variables"));
    }
    Ok(text.to_owned())
}
