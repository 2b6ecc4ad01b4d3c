//! Finds the mismatches of a route: with the program that its hosts describe, and with the other routes to the same data.

use hyper::Method;
use serde_json::Value;

use crate::auth::identity::Authentication;
use crate::document::error::{Checked, Mistake};
use crate::document::route::{ProxyRoute, WeightedTarget};
use crate::document::run_scope::RunScope;
use crate::document::separators::{SeparatedValue, SeparatorFilter};
use crate::document::signature::{CallSignature, EntityAction, REQUEST_TYPES, named};
use crate::document::target::{EntityTarget, IndexTarget, RouteTarget};
use crate::document::template::{Template, Variable, Variables};
use crate::message::error::ProxyError;

impl ProxyRoute {
    /// `schemas` are null if the hosts lack the target's kind, and a boolean if they cannot describe it.
    pub(crate) fn check_program(&self, to: &WeightedTarget, schemas: &Value) -> Checked<()> {
        let checked = if let Some(kind) = to.target.kind().filter(|_| schemas.is_null()) {
            Err(format!(
                "to.entity: no host offers the kind {kind}: correct the name, start its hosts, or give it the option gateway"
            ))
        } else if !schemas.is_object() {
            Ok(())
        } else if let RouteTarget::Entity(entity) = &to.target {
            self.check_entity(entity, schemas)
        } else if let RouteTarget::Index(index) = &to.target {
            self.check_index(index, schemas)
        } else if let RouteTarget::Actor(actor) = &to.target {
            named(&schemas["calls"], "message", &actor.name, &actor.message.id).and_then(|call| {
                self.check_reads(&actor.message.id, call, "&self")?;
                actor.message.signature(call, &call["request"], &schemas[REQUEST_TYPES]).map(drop)
            })
        } else {
            Ok(())
        };
        checked.map_err(|reason| self.mistake(to, &reason))
    }

    /// Refuses templates that give two users the same text.
    pub(super) fn check_users_differ(&self, to: &WeightedTarget, earlier: &[Self]) -> Checked<()> {
        if self
            .guarded_templates(&to.target)
            .iter()
            .any(|(it, _)| it.lacks_separator(&|it| self.access.verifies(it)))
        {
            let reason = "to: a value of the token touches another variable, so two users can get the same text: put a colon between them";
            return Err(self.mistake(to, reason));
        }
        let Some((kind, issuer)) = self.subjects(to) else { return Ok(()) };
        let mixes = |other: &&Self| {
            other.targets.iter().filter_map(|to| other.subjects(to)).any(|it| it.0 == kind && it.1 != issuer)
        };
        let Some(Self { name, .. }) = earlier.iter().find(mixes) else { return Ok(()) };
        let mend = "write {caller}, or {claim.sub} if both issuers have the same users";
        Err(self.mistake(
            to,
            &format!("to: {{client}} is also a user of another issuer in the route {name}: {mend}"),
        ))
    }

    /// Refuses a request that would get the same text as one of another user.
    pub(crate) fn check_separators(&self, variables: Variables<'_>) -> Result<(), ProxyError> {
        let mut templates = self.targets.iter().flat_map(|to| self.guarded_templates(&to.target));
        templates.try_for_each(|(it, filter)| {
            it.check_separators(filter, &|it| self.access.verifies(it), variables)
        })?;
        self.separated.iter().try_for_each(|it| it.check(variables))
    }

    /// With `{claim.org}:{id}` in one route, `{claim.org}:settings` in another one is no longer the tenant's alone.
    pub(super) fn share_separators(routes: &mut [Self]) {
        let mut all: Vec<(String, SeparatedValue)> = Vec::new();
        for entity in routes.iter().flat_map(Self::entities) {
            for pair in entity.id.separated_values().into_iter().map(|it| (entity.kind.clone(), it)) {
                if !all.contains(&pair) {
                    all.push(pair);
                }
            }
        }
        for route in routes {
            let used = all.iter().filter(|(kind, value)| {
                route
                    .entities()
                    .any(|it| it.kind == *kind && it.id.variables().any(|it| *it == value.variable))
            });
            route.separated = used.map(|(_, value)| value.clone()).collect();
        }
    }

    fn entities(&self) -> impl Iterator<Item = &EntityTarget> {
        self.targets
            .iter()
            .filter_map(|to| if let RouteTarget::Entity(it) = &to.target { Some(it) } else { None })
    }

    /// The keys of a target, and the other texts of which a client chooses a part.
    ///
    /// A text with spaces is no key, and a rewritten path escapes the reserved characters of its values.
    fn guarded_templates<'a>(&'a self, target: &'a RouteTarget) -> Vec<(&'a Template, SeparatorFilter)> {
        let [of_key, of_text, of_path]: [SeparatorFilter; 3] = [
            |_| true,
            |it| !it.contains(' '),
            |it| it.chars().all(|it| it.is_ascii_alphanumeric() || "-._~".contains(it)),
        ];
        let headers = self.request_headers.templates().filter(|_| matches!(target, RouteTarget::Http(_)));
        let texts = target.arguments().chain(headers).map(|it| (it, of_text));
        let mut all: Vec<_> = texts.chain(self.rewrite.iter().map(|it| (it, of_path))).collect();
        all.retain(|(it, _)| it.variables().any(|it| *it != Variable::Address && !self.access.verifies(it)));
        all.extend(target.keys().into_iter().map(|it| (it, of_key)));
        all
    }

    fn check_entity(&self, target: &EntityTarget, kind: &Value) -> Result<(), String> {
        let (CallSignature { call, body, .. }, id) = (target.signature(kind)?, &target.message.id);
        let (methods, scope) = (&self.matcher.methods, target.workflow.as_ref().map(|it| it.scope));
        let sends =
            methods.iter().any(|it| matches!(target.action(it), EntityAction::Ask | EntityAction::Start));
        let lacks_body = sends && methods.iter().all(|it| matches!(*it, Method::GET | Method::HEAD));
        self.check_reads(id, call, "&Live<Self>")?;
        Err(match (scope, body["required"][0].as_str()) {
            _ if sends && call["takes_caller"] == true && matches!(self.authentication, Authentication::None) => {
                format!("auth: {id} takes its caller: set another auth than \"none\"")
            }
            (Some(RunScope::Unstated), _) if kind["is_for_gateway"] == true => {
                "to.run: the route does not say whose runs it reaches: set per_caller, or exact_run to keep existing ids".to_owned()
            }
            (Some(RunScope::Caller), _) if kind["is_for_gateway"] == false => {
                format!("to.per_caller: clients reach all runs of {}: give the kind the option gateway", target.kind)
            }
            (_, Some(name)) if lacks_body || target.live.is_some() => {
                format!("to.arguments: {id} needs {name}, and GET has no body: add {name} = \"{{query.{name}}}\"")
            }
            _ => return Ok(()),
        })
    }

    fn check_index(&self, target: &IndexTarget, kind: &Value) -> Result<(), String> {
        target.signature(kind)?;
        let Some(CallSignature { call, body, .. }) = target.columns_signature(kind)? else { return Ok(()) };
        if call["takes_caller"] == true && matches!(self.authentication, Authentication::None) {
            return Err(
                "auth: the method of the columns takes its caller: set another auth than \"none\"".to_owned()
            );
        }
        let Some(name) = body["required"][0].as_str() else { return Ok(()) };
        Err(format!(
            "to.arguments: the method of the columns needs {name}: add {name} = \"{{query.{name}}}\""
        ))
    }

    fn check_reads(&self, id: &str, call: &Value, receiver: &str) -> Result<(), String> {
        if call["may_write"] == true && self.matcher.methods.iter().any(Method::is_safe) {
            let mend = format!("write [\"POST\"], or let the method take {receiver}");
            return Err(format!("methods: {id} may write, and GET only reads: {mend}"));
        }
        Ok(())
    }

    /// The kind to which a target passes `{client}`, and the issuer of those names.
    fn subjects<'a>(&'a self, to: &'a WeightedTarget) -> Option<(&'a str, &'a str)> {
        let issuer = match &self.authentication {
            Authentication::None | Authentication::Login => return None,
            Authentication::Token => "",
            Authentication::Jwt(verifier) => &verifier.issuer,
        };
        let mut variables =
            to.target.keys().into_iter().chain(to.target.arguments()).flat_map(Template::variables);
        variables.any(|it| matches!(it, Variable::Client)).then_some((to.target.kind()?, issuer))
    }

    pub(crate) fn mistake(&self, to: &WeightedTarget, reason: &str) -> Mistake {
        Mistake { offset: to.offset, reason: format!("the route {}, at {reason}", self.name) }
    }
}
