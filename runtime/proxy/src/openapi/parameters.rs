//! The parameters of an operation: those of its path, and the others that its templates and conditions read.

use serde_json::{Value, json};

use crate::document::path_pattern::PathPart;
use crate::document::route::ProxyRoute;
use crate::document::template::{Template, Variable};

pub(super) struct ParameterList<'a> {
    /// As the document writes it.
    path: &'a str,
    pub(super) all: Vec<Value>,
}

impl<'a> ParameterList<'a> {
    pub(super) fn new(route: &ProxyRoute, path: &'a str) -> Self {
        let mut list = Self { path, all: Vec::new() };
        for name in path.split('/').filter_map(parameter_name) {
            list.require("path", name)["schema"]["minLength"] = 1.into();
        }
        for (name, value) in &route.matcher.headers {
            let parameter = list.require("header", name.as_str());
            if let Some(value) = value.as_ref().and_then(|it| it.to_str().ok()) {
                parameter["schema"]["const"] = value.into();
            }
        }
        if let Some(limit) = &route.rate_limit {
            list.add_template(&limit.by, &Value::Null);
        }
        list
    }

    /// Adds the variables that a client sets. One that is the whole template gets `schema`, unless that is null.
    pub(super) fn add_template(&mut self, template: &Template, schema: &Value) {
        for variable in template.variables() {
            let parameter = if let Variable::Path(PathPart::Segment(at) | PathPart::From(at)) = variable {
                self.require(
                    "path",
                    self.path.split('/').nth(at + 1).and_then(parameter_name).unwrap_or_default(),
                )
            } else if let Variable::Query(name) = variable {
                self.require("query", name)
            } else if let Variable::OptionalQuery(name) = variable {
                self.add(json!({ "name": name, "in": "query", "schema": { "type": "string" } }))
            } else if let Variable::Header(name) = variable {
                self.require("header", name.as_str())
            } else {
                continue;
            };
            if template.is_one_variable() && schema.is_object() {
                parameter["schema"] = schema.clone();
            }
        }
    }

    /// Keeps an earlier one of that name.
    pub(super) fn add(&mut self, parameter: Value) -> &mut Value {
        let is_same = |it: &Value| it["name"] == parameter["name"] && it["in"] == parameter["in"];
        let position = self.all.iter().position(is_same).unwrap_or(self.all.len());
        if position == self.all.len() {
            self.all.push(parameter);
        }
        &mut self.all[position]
    }

    fn require(&mut self, place: &str, name: &str) -> &mut Value {
        let parameter = self.add(json!({ "name": name, "in": place, "schema": { "type": "string" } }));
        parameter["required"] = true.into();
        parameter
    }
}

fn parameter_name(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}
