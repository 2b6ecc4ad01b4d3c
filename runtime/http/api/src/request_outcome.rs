//! Gives a failed request its true outcome. An error describes one call, and an earlier call may have had an effect.

use actix_web::body::BoxBody;
use actix_web::dev::ServiceResponse;
use actix_web::error::InternalError;
use actix_web::http::StatusCode;
use actix_web::http::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER};
use actix_web::{Error, HttpResponse, HttpResponseBuilder};
use serde_json::Value;
use synod::Node;
use synod::error::{Outcome, outcome_text};
use synod::internal::actors::overload::RequestMark;

/// The body of an error. It stays with the response, also if a middleware compresses the body.
struct ErrorBody(Value);

/// Completes the answer to a request whose calls `calls` has counted. It only invites a retry that is safe.
///
/// # Errors
/// The error of a middleware.
pub fn with_true_outcome(
    answer: Result<ServiceResponse, Error>,
    calls: &RequestMark,
    node: Option<&Node>,
) -> Result<ServiceResponse, Error> {
    if calls.may_have_had_effect() {
        return answer.map(unknown_answer).map_err(unknown_error);
    }
    let mut answer = answer?;
    let is_closed = || node.is_some_and(|node| node.system().is_closed_for_writes());
    let status = answer.status();
    if (status.is_server_error() && calls.is_refused())
        || (status == StatusCode::SERVICE_UNAVAILABLE && is_closed())
    {
        add_retry_after(answer.headers_mut());
    }
    Ok(answer)
}

/// The response for an error whose `body` has the field `outcome`.
pub(crate) fn error_response(response: &mut HttpResponseBuilder, body: Value) -> HttpResponse {
    let mut response = response.json(&body);
    response.extensions_mut().insert(ErrorBody(body));
    response
}

pub(crate) fn add_retry_after(headers: &mut HeaderMap) {
    if !headers.contains_key(RETRY_AFTER) {
        headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
}

fn unknown_answer(answer: ServiceResponse) -> ServiceResponse {
    let (request, response) = answer.into_parts();
    ServiceResponse::new(request, unknown_response(response))
}

fn unknown_error(error: Error) -> Error {
    let response = unknown_response(error.error_response());
    InternalError::from_response(error, response).into()
}

fn unknown_response(mut response: HttpResponse) -> HttpResponse {
    let body = response.extensions_mut().remove::<ErrorBody>();
    // A middleware may have put a page in the place of the error.
    let is_json =
        response.headers().get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"application/json"));
    let Some(ErrorBody(mut body)) = body.filter(|_| is_json) else { return response };
    body["outcome"] = outcome_text(Outcome::Unknown).into();
    response.headers_mut().remove(CONTENT_ENCODING);
    response.set_body(BoxBody::new(body.to_string()))
}
