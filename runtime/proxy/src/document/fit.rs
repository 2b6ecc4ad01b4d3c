//! Finds the mismatches of a route: with the program that its hosts describe, and with the other routes to the same data.

use hyper::Method;
use serde_json::Value;

use crate::auth::identity::Authentication;
use crate::document::error::{Checked, Mistake};
use crate::document::route::{ProxyRoute, WeightedTarget};
use crate::document::run_scope::RunScope;
use crate::document::signature::{CallSignature, EntityAction, REQUEST_TYPES, named};
use crate::document::target::{EntityTarget, RouteTarget};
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
            index.signature(schemas).map(drop)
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
        if self.guarded_templates(&to.target).any(|it| it.lacks_separator(&|it| self.access.verifies(it))) {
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
        templates.try_for_each(|it| it.check_separators(&|it| self.access.verifies(it), variables))
    }

    /// The keys of a target, and the arguments of which a client chooses a part.
    fn guarded_templates<'a>(&'a self, target: &'a RouteTarget) -> impl Iterator<Item = &'a Template> {
        let is_chosen = |it: &&Template| it.variables().any(|it| !self.access.verifies(it));
        target.keys().into_iter().chain(target.arguments().filter(is_chosen))
    }

    fn check_entity(&self, target: &EntityTarget, kind: &Value) -> Result<(), String> {
        let (CallSignature { call, body, .. }, id) = (target.signature(kind)?, &target.message.id);
        let (listed, scope) = (&self.matcher.methods, target.workflow.as_ref().map(|it| it.scope));
        let methods = if listed.is_empty() { &[Method::POST][..] } else { listed };
        let sends =
            methods.iter().any(|it| matches!(target.action(it), EntityAction::Ask | EntityAction::Start));
        let lacks_body =
            self.is_strict && sends && methods.iter().all(|it| matches!(*it, Method::GET | Method::HEAD));
        self.check_reads(id, call, "&Live<Self>")?;
        Err(match (scope, body["required"][0].as_str()) {
            _ if sends && call["takes_caller"] == true && matches!(self.authentication, Authentication::None) => {
                format!("auth: {id} takes its caller: set another auth than \"none\"")
            }
            (Some(RunScope::Unstated), _) if kind["is_for_gateway"] == true => {
                "to.run: it is open whose runs the route reaches: set per_caller, or exact_run to keep existing ids".to_owned()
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

    fn check_reads(&self, id: &str, call: &Value, receiver: &str) -> Result<(), String> {
        if self.is_strict && call["may_write"] == true && self.matcher.methods.iter().any(Method::is_safe) {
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

    fn mistake(&self, to: &WeightedTarget, reason: &str) -> Mistake {
        Mistake { offset: to.offset, reason: format!("the route {}, at {reason}", self.name) }
    }
}
