//! Turns a request into a message, and an answer into a response. The gateway has neither type.

use bytes::{Bytes, BytesMut};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use serde_json::{Map, Number, Value, json};
use synod::error::Outcome;
use synod::internal::wire::json::untyped::json_of;
use synod::internal::wire::{json_integer, normalize_json, with_argument, with_literal_text};
use synod::wire::{Form, encode};

use crate::document::target::{Argument, MessageRule};
use crate::document::template::Variables;
use crate::message::body::Body;
use crate::message::error::ProxyError;

/// Maximum size of the JSON of a message.
const BODY_BYTES_MAX: usize = 1 << 20;

/// The body with the route's arguments. Those replace its fields, so that a client cannot choose one that comes from its token.
pub(super) async fn message(
    rule: &MessageRule,
    variables: Variables<'_>,
    mut body: Body,
) -> Result<Value, ProxyError> {
    let bytes = body.read_all(BODY_BYTES_MAX).await?;
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let written = if text.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(text) };
    let written = written.map_err(|error| bad_json(&format!("is no JSON in UTF-8: {error}")))?;
    let mut message =
        if rule.arguments.is_empty() { written } else { with_arguments(written, rule, variables)? };
    normalize_json(&mut message);
    Ok(message)
}

fn with_arguments(written: Value, rule: &MessageRule, variables: Variables<'_>) -> Result<Value, ProxyError> {
    let mut fields = match written {
        Value::Null => Map::new(),
        Value::Object(fields) => fields,
        _ => return Err(bad_json("has to be a JSON object")),
    };
    for (name, argument) in &rule.arguments {
        if argument.optional().is_some_and(|it| it.is_left_out(variables)) {
            fields.remove(name);
            continue;
        }
        fields.insert(name.clone(), value(name, argument, variables)?);
    }
    Ok(Value::Object(fields))
}

/// The text of an argument keeps its letters. A signal would otherwise take `0x61` for bytes, and so for the user `a`.
pub(super) fn encoded(value: &Value, rule: &MessageRule) -> Result<Bytes, ProxyError> {
    let mut out = BytesMut::new();
    encode(value, Form::Named, &mut out).map_err(|error| bad_json(&format!("is no message: {error}")))?;
    let mut message = out.freeze();
    for (name, argument) in &rule.arguments {
        if matches!(argument, Argument::Text(_))
            && value[name].as_str().is_some_and(|it| it.starts_with("0x"))
        {
            message = with_literal_text(&message, name);
        }
        message = with_argument(&message, name);
    }
    Ok(message)
}

/// An answer that is a `Result` gives its value, or its error with the route's status. The host puts an `Ok` around data that looks like one.
pub(super) fn answer(rule: &MessageRule, encoded: &[u8]) -> Result<Response<Body>, ProxyError> {
    let answer = json_of(encoded).map_err(|_| {
        let error = ProxyError::new(StatusCode::BAD_GATEWAY, "bad_response", "the answer has no JSON form");
        error.with_outcome(Outcome::Unknown)
    })?;
    let only = |key| answer.as_object().filter(|fields| fields.len() == 1)?.get(key);
    Ok(match (only("Ok"), only("Err")) {
        (_, Some(error)) => response(rule.error_status, &json!({ "error": error })),
        (value, None) => response(StatusCode::OK, value.unwrap_or(&answer)),
    })
}

pub(super) fn response(status: StatusCode, value: &Value) -> Response<Body> {
    let mut response =
        Response::new(Body::full(serde_json::to_vec(value).expect("a value of JSON has a text")));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn value(name: &str, argument: &Argument, variables: Variables<'_>) -> Result<Value, ProxyError> {
    let (value, expected) = match argument {
        Argument::Constant(value) => return Ok(value.clone()),
        Argument::Text(template) => return Ok(template.text(variables)?.into()),
        Argument::Integer(template) => {
            (json_integer(&template.text(variables)?).map(Value::Number), "a whole number")
        }
        Argument::Number(template) => {
            let text = template.text(variables)?;
            (
                json_integer(&text).or_else(|| Number::from_f64(text.parse().ok()?)).map(Value::Number),
                "a number",
            )
        }
        Argument::Boolean(template) => {
            (template.text(variables)?.parse().ok().map(Value::Bool), "true or false")
        }
    };
    value.ok_or_else(|| {
        ProxyError::bad_request("bad_value", format_args!("the argument {name} has to be {expected}"))
    })
}

fn bad_json(reason: &str) -> ProxyError {
    ProxyError::bad_request("bad_json", format_args!("the body {reason}"))
}
