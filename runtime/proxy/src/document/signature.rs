//! Describes what a target does for each method, and what it takes and gives by the schemas of its hosts.
//!
//! Requests, the check of the routes and OpenAPI all follow it. An error begins with the key at fault.

use hyper::Method;
use serde_json::{Map, Value};
use synod::internal::wire::{parameter, takes};

use crate::document::target::{Argument, EntityTarget, IndexTarget, MessageRule, RouteTarget};
use crate::document::template::Template;

/// The two tables of types in the schemas of a kind.
pub(crate) const REQUEST_TYPES: &str = "request_types";
pub(crate) const ANSWER_TYPES: &str = "answer_types";
/// Maximum number of alternatives of one value that are followed.
const ALTERNATIVES_MAX: usize = 1_000;
/// Maximum number of names that an error offers.
const CHOICES_MAX: usize = 12;

/// What a request does to an entity, or to one of its workflows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EntityAction<'a> {
    Ask,
    Start,
    ReadStatus,
    Cancel,
    Signal(&'a str),
}

/// A message as its route presents it.
pub(crate) struct CallSignature<'a> {
    /// As the hosts describe it.
    pub(crate) call: &'a Value,
    /// The schema of the fields that are left to the client.
    pub(crate) body: Value,
    /// The template of each argument, with the schema of its value.
    pub(crate) parameters: Vec<(&'a Template, Value)>,
}

impl RouteTarget {
    pub(crate) fn kind(&self) -> Option<&str> {
        let (Self::Entity(EntityTarget { kind, .. }) | Self::Index(IndexTarget { kind, .. })) = self else {
            return None;
        };
        Some(kind)
    }

    /// Whether the OpenAPI document describes it.
    pub(crate) const fn has_types(&self) -> bool {
        matches!(self, Self::Entity(_) | Self::Index(_) | Self::LiveReads)
    }

    /// The templates that choose which data a request reaches.
    pub(crate) fn keys(&self) -> Vec<&Template> {
        match self {
            Self::Entity(entity) => entity.workflow.iter().map(|it| &it.run).chain([&entity.id]).collect(),
            Self::Index(index) => index.within.iter().chain(&index.prefix).collect(),
            Self::File(file) => vec![&file.name],
            Self::Http(_)
            | Self::Actor(_)
            | Self::Answer(_)
            | Self::LiveReads
            | Self::SignIn
            | Self::OpenApi(_) => Vec::new(),
        }
    }

    /// The templates of its arguments.
    pub(crate) fn arguments(&self) -> impl Iterator<Item = &Template> {
        let arguments = if let Self::Entity(entity) = self {
            &entity.message.arguments[..]
        } else if let Self::Actor(actor) = self {
            &actor.message.arguments[..]
        } else if let Self::Index(IndexTarget { columns: Some(columns), .. }) = self {
            &columns.arguments[..]
        } else {
            &[]
        };
        arguments.iter().filter_map(|(_, it)| it.source().0)
    }
}

impl EntityTarget {
    pub(crate) fn action(&self, method: &Method) -> EntityAction<'_> {
        match &self.workflow {
            None => EntityAction::Ask,
            Some(_) if method.is_safe() => EntityAction::ReadStatus,
            Some(_) if method == Method::DELETE => EntityAction::Cancel,
            Some(_) => self.signal().map_or(EntityAction::Start, EntityAction::Signal),
        }
    }

    pub(crate) fn signal(&self) -> Option<&str> {
        self.workflow.as_ref()?.signal.as_deref()
    }

    pub(crate) fn signature<'a>(&'a self, kind: &'a Value) -> Result<CallSignature<'a>, String> {
        let (id, is_workflow) = (&self.message.id, self.workflow.is_some());
        let (key, other) = if is_workflow { ("workflow", "message") } else { ("message", "workflow") };
        let call = named(&kind["calls"], key, &self.kind, id)?;
        if call["is_workflow"] == !is_workflow {
            return Err(format!("to.{key}: {id} is a {other}: write {other} = {id:?}"));
        }
        // Only the running workflow knows the type of a signal.
        let request = if self.signal().is_some() { &Value::Null } else { &call["request"] };
        self.message.signature(call, request, &kind[REQUEST_TYPES])
    }
}

impl IndexTarget {
    /// The schema of its key.
    pub(crate) fn signature<'a>(&self, kind: &'a Value) -> Result<&'a Value, String> {
        let key = named(&kind["indexes"], "index", &self.kind, &self.name)?;
        let parts = key["prefixItems"].as_array().map_or(1, Vec::len);
        if self.prefix.len() > parts && key.as_object().is_some_and(|it| !it.is_empty()) {
            return Err(format!(
                "to.prefix: it is longer than the key of {}: shorten it to {parts}",
                self.name
            ));
        }
        Ok(key)
    }

    /// That of the message whose answers are its columns, if it has any.
    pub(crate) fn columns_signature<'a>(
        &'a self,
        kind: &'a Value,
    ) -> Result<Option<CallSignature<'a>>, String> {
        let Some(rule) = &self.columns else { return Ok(None) };
        let call = named(&kind["calls"], "columns", &self.kind, &rule.id)?;
        if call["is_workflow"] == true || call["may_write"] == true {
            return Err(format!("to.columns: {} may write: name a method that takes &Live<Self>", rule.id));
        }
        rule.signature(call, &call["request"], &kind[REQUEST_TYPES]).map(Some)
    }
}

impl MessageRule {
    pub(crate) fn signature<'a>(
        &'a self,
        call: &'a Value,
        request: &Value,
        types: &Value,
    ) -> Result<CallSignature<'a>, String> {
        self.check_names(request)?;
        let (mut body, mut parameters) =
            (Value::from(request.as_object().cloned().unwrap_or_default()), Vec::new());
        for (written, argument) in &self.arguments {
            let (name, field) = parameter(request, written).unwrap_or((written, &Value::Null));
            let (template, given) = argument.source();
            if argument.optional().is_some() && elements(&request["required"]).iter().any(|it| it == name) {
                return Err(format!(
                    "to.arguments.{written}: {} needs it: remove the ?, or take an Option",
                    self.id
                ));
            }
            let schema = schema_for(given, field, types)
                .map_err(|reason| format!("to.arguments.{written}: {reason}"))?;
            parameters.extend(template.map(|it| (it, schema)));
            remove_field(&mut body, name);
        }
        Ok(CallSignature { call, body, parameters })
    }

    /// Whether a value of the token goes to a field that the schema does not name.
    pub(crate) fn has_unchecked_identity(&self, request: &Value) -> bool {
        self.arguments.iter().any(|(name, it)| {
            it.source().0.is_some_and(Template::uses_identity) && parameter(request, name).is_none()
        })
    }

    /// Whether a field goes to the host: it is a parameter, and no other name of an argument.
    pub(crate) fn passes(&self, request: &Value, name: &str) -> bool {
        let Some((own, _)) = parameter(request, name) else { return takes(request, name) };
        self.arguments.iter().all(|(it, _)| parameter(request, it).is_none_or(|it| it.0 != own))
            || self.arguments.iter().any(|(it, _)| it == name)
    }

    /// Refuses an argument that the host would ignore.
    pub(crate) fn check_names(&self, request: &Value) -> Result<(), String> {
        let Some((name, _)) = self.arguments.iter().find(|(name, _)| !takes(request, name)) else {
            return Ok(());
        };
        Err(format!(
            "to.arguments.{name}: {} has no such parameter: {}",
            self.id,
            choices(&request["properties"])
        ))
    }
}

impl Argument {
    /// Its template, if a request may leave it out.
    pub(crate) fn optional(&self) -> Option<&Template> {
        self.source().0.filter(|it| it.optional_parameter().is_some())
    }

    /// Its template, and the JSON type of its value.
    fn source(&self) -> (Option<&Template>, &'static str) {
        match self {
            Self::Constant(value) => (None, if value.is_boolean() { "boolean" } else { "number" }),
            Self::Text(template) => (Some(template), "string"),
            Self::Integer(template) => (Some(template), "integer"),
            Self::Number(template) => (Some(template), "number"),
            Self::Boolean(template) => (Some(template), "boolean"),
        }
    }
}

/// The forms that a value can have, through all nested options and enums.
pub(crate) fn alternatives<'a>(schema: &'a Value, types: &'a Value) -> Vec<&'a Value> {
    let (mut found, mut pending, mut count) = (Vec::new(), vec![schema], 0);
    while let Some(next) = pending.pop() {
        match resolved(next, types)["anyOf"].as_array().filter(|_| count < ALTERNATIVES_MAX) {
            Some(parts) => {
                count += parts.len();
                pending.extend(parts.iter().rev());
            }
            None => found.push(next),
        }
    }
    found
}

pub(crate) fn resolved<'a>(schema: &'a Value, types: &'a Value) -> &'a Value {
    schema["$ref"].as_str().map_or(schema, |key| &types[key])
}

pub(crate) fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The entry of a table that the target's `key` names.
pub(super) fn named<'a>(table: &'a Value, key: &str, owner: &str, name: &str) -> Result<&'a Value, String> {
    table.get(name).ok_or_else(|| format!("to.{key}: {owner} has no {key} {name}: {}", choices(table)))
}

fn choices(table: &Value) -> String {
    let names: Vec<_> = table.as_object().into_iter().flat_map(Map::keys).map(String::as_str).collect();
    match names.len() {
        0 => "remove it, or add it to the program".to_owned(),
        1..=CHOICES_MAX => format!("write {}", names.join(" or ")),
        _ => format!("write one such as {}", names[..CHOICES_MAX].join(" or ")),
    }
}

/// The form of a field that takes a value of the `given` type.
fn schema_for(given: &str, field: &Value, types: &Value) -> Result<Value, String> {
    let (mut wanted, is_number) = (None, |name| matches!(name, "integer" | "number"));
    let forms = alternatives(field, types);
    if let Some(exact) = forms.iter().find(|it| resolved(it, types)["type"] == given && it["const"].is_null())
    {
        return Ok((*exact).clone());
    }
    for form in forms.iter().map(|it| resolved(it, types)) {
        match form["type"].as_str().filter(|_| form["x-bytes"].is_null()) {
            Some(name) if name != given && !(is_number(name) && is_number(given)) => {
                wanted = wanted.or(Some(name))
            }
            Some(_) | None => return Ok(serde_json::json!({ "type": given })),
        }
    }
    let mend = match wanted {
        Some("string") => "write a text such as \"{NAME}\"".to_owned(),
        Some(name @ ("integer" | "number" | "boolean")) => format!("write \"{{NAME:{name}}}\""),
        Some(_) | None => "leave it to the body".to_owned(),
    };
    Err(format!("the parameter takes no {given}: {mend}"))
}

/// Also from the variants of a flattened enum.
fn remove_field(schema: &mut Value, name: &str) {
    for (keyword, part) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), part) {
            ("properties", Value::Object(fields)) => drop(fields.remove(name)),
            ("required", Value::Array(names)) => names.retain(|it| it != name),
            ("allOf" | "anyOf", Value::Array(parts)) => {
                parts.iter_mut().for_each(|it| remove_field(it, name))
            }
            _ => {}
        }
    }
}
