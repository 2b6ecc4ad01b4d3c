//! One operation: the body, answers and security of a route for one method. It follows the target's signature.

use hyper::Method;
use serde_json::{Map, Value, json};
use synod::internal::entities::Aggregate;

use crate::auth::identity::Authentication;
use crate::document::live_keys::LiveMode;
use crate::document::route::ProxyRoute;
use crate::document::signature::{
    ANSWER_TYPES, CallSignature, EntityAction, REQUEST_TYPES, alternatives, resolved,
};
use crate::document::target::{EntityTarget, IndexTarget, MessageRule, RouteTarget, WorkflowRule};
use crate::openapi::components::ComponentSchemas;
use crate::openapi::parameters::ParameterList;

const JSON: &str = "application/json";

pub(super) struct OperationWriter<'a> {
    route: &'a ProxyRoute,
    /// The schemas of the target's kind.
    kind: &'a Value,
    envelopes: &'a Value,
    components: &'a mut ComponentSchemas,
    parameters: ParameterList<'a>,
    operation: Value,
}

impl<'a> OperationWriter<'a> {
    pub(super) fn new(
        route: &'a ProxyRoute,
        path: &'a str,
        kind: &'a Value,
        envelopes: &'a Value,
        components: &'a mut ComponentSchemas,
    ) -> Self {
        Self {
            route,
            kind,
            envelopes,
            components,
            parameters: ParameterList::new(route, path),
            operation: Value::Null,
        }
    }

    /// `None` if the target does not fit its kind.
    pub(super) fn write(mut self, target: &RouteTarget, method: &Method) -> Option<Value> {
        self.error("400", "The request is malformed, and had no effect.");
        self.error("default", "The request failed. Its outcome says whether it may have had an effect.");
        if self.route.is_limited() {
            self.error("429", "The client has reached its rate limit. Retry-After says how long to wait.");
        }
        if let RouteTarget::Entity(entity) = target {
            self.entity(entity, method)?;
        } else if let RouteTarget::Index(index) = target {
            self.index(index, method)?;
        } else if let RouteTarget::LiveReads = target {
            self.operation["summary"] = "Carries many live reads on one connection.".into();
            self.parameters.add(self.envelopes["live_reads"].clone());
            self.events(LiveMode::Follow { tail: None });
        }
        self.operation["parameters"] = self.parameters.all.into();
        Some(self.operation)
    }

    fn entity(&mut self, target: &EntityTarget, method: &Method) -> Option<()> {
        let CallSignature { call, mut body, parameters } = target.signature(self.kind).ok()?;
        if let Some(Value::String(doc)) = body.as_object_mut()?.remove("description") {
            self.operation["summary"] =
                doc.split("\n\n").next().unwrap_or_default().replace('\n', " ").into();
            self.operation["description"] = doc.into();
        }
        self.operation["tags"] = json!([target.kind]);
        self.parameters.add_template(&target.id, &Value::Null);
        for (template, schema) in parameters {
            self.parameters
                .add_template(template, &self.components.import(&schema, self.kind, REQUEST_TYPES));
        }
        let action = target.action(method);
        match &target.workflow {
            Some(rule) => self.workflow(rule, &call["answer"], action),
            None => self.message(&target.message, &call["answer"], method),
        }
        if let Some(mode) = target.live.filter(|_| method == Method::GET) {
            self.events(mode);
        }
        if !matches!(action, EntityAction::ReadStatus | EntityAction::Cancel) {
            self.body(&body, method);
        }
        Some(())
    }

    fn body(&mut self, request: &Value, method: &Method) {
        let is_plain = request["allOf"].is_null() && request["additionalProperties"] != true;
        let fields = request["properties"].as_object().filter(|_| is_plain);
        // A missing body is an empty object.
        let is_optional = fields.is_some() && request["required"][0].is_null();
        if request["type"] == "null" || fields.is_some_and(Map::is_empty) || (is_optional && method.is_safe())
        {
            return;
        }
        let body = &mut self.operation["requestBody"];
        body["required"] = (!is_optional).into();
        body["content"][JSON]["schema"] = self.components.import(request, self.kind, REQUEST_TYPES);
    }

    fn message(&mut self, rule: &MessageRule, answer: &Value, method: &Method) {
        if !method.is_safe() {
            self.parameters.add(self.envelopes["idempotency_key"].clone());
            self.error("422", "The idempotency key belongs to another message.");
        }
        let (value, error) = self.value_and_error(rule, answer);
        if let Some(value) = value {
            let schema = self.answer_schema(&value);
            self.response("200", "The answer.", schema);
        }
        if let Some(error) = error {
            let mut refusal = self.envelopes["refusal"].clone();
            refusal["properties"]["error"] = self.answer_schema(&error);
            let either = any_of(vec![refusal, self.envelopes["error"].clone()]).unwrap_or_default();
            self.response(
                rule.error_status.as_str(),
                "The method's error, or with a cause the gateway's.",
                either,
            );
        }
    }

    fn events(&mut self, mode: LiveMode) {
        if matches!(mode, LiveMode::Follow { .. }) {
            self.parameters.add(self.envelopes["last_event_id"].clone());
        }
        let response = &mut self.operation["responses"]["200"];
        response["description"] =
            "The answer. With Accept: text/event-stream, it and each later one are the data of an event."
                .into();
        let of_value = response["content"].get(JSON).cloned();
        response["content"]["text/event-stream"] = of_value.unwrap_or_else(|| json!({ "schema": {} }));
    }

    fn workflow(&mut self, rule: &WorkflowRule, result: &Value, action: EntityAction<'_>) {
        self.parameters.add_template(&rule.run, &Value::Null);
        if action == EntityAction::ReadStatus || (action == EntityAction::Start && !rule.wait.is_zero()) {
            let mut status = self.envelopes["status"].clone();
            status["anyOf"][0]["properties"]["result"] = self.answer_schema(result);
            self.response("200", "The status of the workflow.", status);
        }
        if action != EntityAction::ReadStatus {
            self.response("202", "The request is stored.", self.envelopes["accepted"].clone());
        }
        self.operation["summary"] = match action {
            EntityAction::Ask | EntityAction::Start => {
                return self.error("422", "This run has other arguments.");
            }
            EntityAction::ReadStatus => "Reads the status of the workflow.".into(),
            EntityAction::Cancel => {
                self.error("409", "The workflow has ended.");
                "Cancels the workflow.".into()
            }
            EntityAction::Signal(signal) => {
                self.error("409", "The workflow has ended, or no longer waits for the signal.");
                self.error("422", "This run has another value for the signal.");
                format!("Sends the signal {signal}.").into()
            }
        };
        self.error("404", "The workflow never started, or its result has expired.");
    }

    /// The schemas of a method's value, and of its error if it returns a `Result`.
    fn value_and_error(&self, rule: &MessageRule, answer: &Value) -> (Option<Value>, Option<Value>) {
        let (types, mut values, mut errors) = (&self.kind[ANSWER_TYPES], Vec::new(), Vec::new());
        let mut is_result = false;
        let is_data = self.kind["calls"][&rule.id]["is_result"] == false;
        for alternative in alternatives(answer, types).into_iter().filter(|_| !is_data) {
            let fields = resolved(alternative, types)["properties"].as_object().filter(|it| it.len() == 1);
            let (value, error) = (fields.and_then(|it| it.get("Ok")), fields.and_then(|it| it.get("Err")));
            is_result |= value.or(error).is_some();
            match error {
                Some(error) => errors.push(error.clone()),
                None => values.push(value.unwrap_or(alternative).clone()),
            }
        }
        (if is_result { any_of(values) } else { Some(answer.clone()) }, any_of(errors))
    }

    fn index(&mut self, target: &IndexTarget, method: &Method) -> Option<()> {
        let key = self.answer_schema(target.signature(self.kind).ok()?);
        let parts = key["prefixItems"].as_array().map_or(std::slice::from_ref(&key), Vec::as_slice);
        for (position, template) in target.prefix.iter().enumerate() {
            let part = parts.get(position).filter(|it| it.get("type").or(it.get("$ref")).is_some());
            self.parameters.add_template(template, part.unwrap_or(&Value::Null));
        }
        for parameter in self.envelopes["index_parameters"].as_array()? {
            self.parameters.add(parameter.clone());
        }
        target.within.iter().for_each(|it| self.parameters.add_template(it, &Value::Null));
        let (envelope, what, description) = match target.aggregate {
            None => ("page", "Reads a page", "Entries, sorted by key and then by id."),
            Some(Aggregate::Count | Aggregate::Sum) => {
                ("total", "Adds up entries", "The total of all pages.")
            }
            Some(Aggregate::Counts | Aggregate::Sums) => {
                ("groups", "Adds up groups of entries", "Groups, sorted by key.")
            }
        };
        let mut schema = self.envelopes[envelope].clone();
        let item = match target.aggregate {
            None => &mut schema["properties"]["entries"]["items"],
            Some(Aggregate::Count | Aggregate::Sum) => &mut schema,
            Some(Aggregate::Counts | Aggregate::Sums) => &mut schema["properties"]["groups"]["items"],
        };
        match target.aggregate {
            None => item["properties"]["key"] = key.clone(),
            // The request may lengthen the prefix, so a group can be any part.
            Some(Aggregate::Counts | Aggregate::Sums) => {
                item["properties"]["key"] = any_of(parts.to_vec()).unwrap_or_default()
            }
            Some(Aggregate::Count | Aggregate::Sum) => {}
        }
        if matches!(target.aggregate, Some(Aggregate::Sum | Aggregate::Sums)) {
            item["properties"]["sum"] = self.envelopes["sum"].clone();
            item["required"].as_array_mut()?.push("sum".into());
        }
        self.columns(target, item)?;
        self.operation["tags"] = json!([target.kind]);
        self.operation["summary"] = format!("{what} of the index {}.", target.name).into();
        self.response("200", description, schema);
        if target.is_live && method == Method::GET {
            self.events(LiveMode::Latest);
        }
        Some(())
    }

    /// Adds the answer of the columns to the schema of an entry, and their arguments to the parameters.
    fn columns(&mut self, target: &IndexTarget, entry: &mut Value) -> Option<()> {
        let Some((rule, signature)) = target.columns.as_ref().zip(target.columns_signature(self.kind).ok()?)
        else {
            return Some(());
        };
        for (template, schema) in signature.parameters {
            self.parameters
                .add_template(template, &self.components.import(&schema, self.kind, REQUEST_TYPES));
        }
        let (value, error) = self.value_and_error(rule, &signature.call["answer"]);
        entry["required"].as_array_mut()?.extend(error.is_none().then(|| "answer".into()));
        for (field, schema) in [("answer", value), ("error", error)] {
            schema.into_iter().for_each(|it| entry["properties"][field] = self.answer_schema(&it));
        }
        Some(())
    }

    /// Adds the schemes that the operation names. `login_cookie` is that of the node's section `[login]`.
    pub(super) fn security(&mut self, login_cookie: Option<&str>, schemes: &mut Map<String, Value>) {
        let authentication = &self.route.authentication;
        if matches!(authentication, Authentication::None) {
            self.operation["security"] = json!([]);
            return;
        }
        let name =
            authentication.label().replace(|it: char| !it.is_ascii_alphanumeric() && !"-.".contains(it), "_");
        let mut ways = Vec::new();
        let mut add = |name: String, scheme| {
            ways.push(json!({ &name: self.route.access.scopes }));
            schemes.insert(name, scheme);
        };
        add(name.clone(), json!({ "type": "http", "scheme": "bearer" }));
        let of_login = login_cookie.filter(|_| matches!(authentication, Authentication::Login));
        if let Some(cookie) = authentication.cookie().map(|it| it.name.as_str()).or(of_login) {
            add(format!("cookie.{name}"), json!({ "type": "apiKey", "in": "cookie", "name": cookie }));
        }
        self.operation["security"] = ways.into();
        self.error("401", "The token is missing or not valid.");
        self.error("403", "The token does not allow this request.");
    }

    fn answer_schema(&mut self, schema: &Value) -> Value {
        self.components.import(schema, self.kind, ANSWER_TYPES)
    }

    fn error(&mut self, status: &str, description: &str) {
        self.response(status, description, self.envelopes["error"].clone());
    }

    fn response(&mut self, status: &str, description: &str, schema: Value) {
        let response = &mut self.operation["responses"][status];
        response["description"] = description.into();
        response["content"][JSON]["schema"] = schema;
    }
}

fn any_of(mut schemas: Vec<Value>) -> Option<Value> {
    if schemas.len() > 1 { Some(json!({ "anyOf": schemas })) } else { schemas.pop() }
}
