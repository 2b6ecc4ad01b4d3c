//! Answers the requests that no route of the program takes: `HEAD` as `GET`, a wrong method with 405, and the rest with 404.
//!
//! actix-web does not list the routes that `App::routes` adds. But it notes each method that differs from the request's, and a resource
//! without routes names those in `Allow`. So a refused request is routed once more, to such a resource.

use std::collections::BTreeSet;

use actix_web::body::BoxBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{ALLOW, CONTENT_ENCODING, HeaderValue};
use actix_web::http::{Method, StatusCode};
use actix_web::middleware::Next;
use actix_web::web::{self, ServiceConfig};
use actix_web::{HttpMessage, HttpRequest, HttpResponse, ResponseError, Result};

use crate::http::HttpError;

/// Marks a request that no route has taken.
struct Unrouted;

/// Marks a `HEAD` that a route for `GET` takes.
pub(crate) struct HeadAsGet;

/// Whether the client gets no body.
pub(crate) fn is_head(request: &HttpRequest) -> bool {
    request.method() == Method::HEAD || request.extensions().contains::<HeadAsGet>()
}

/// Call it before the program adds its routes.
pub(crate) fn configure(app: &mut ServiceConfig) {
    app.service(web::resource("")).default_service(web::to(no_route));
}

/// The middleware around all routes.
pub(crate) async fn dispatch(request: ServiceRequest, next: Next<BoxBody>) -> Result<ServiceResponse> {
    let response = next.call(request).await?;
    if !matches!(response.status(), StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED) {
        return Ok(response);
    }
    let is_unrouted = response.request().extensions().contains::<Unrouted>();
    let is_head = response.request().method() == Method::HEAD;
    // A route has taken all of the path, unlike a default service of the program.
    let is_own_answer = response.status() == StatusCode::NOT_FOUND
        && response.request().match_info().unprocessed().is_empty();
    if !is_unrouted && (!is_head || is_own_answer) {
        return Ok(response);
    }
    let (request, refusal) = response.into_parts();
    let (request, allowed) = compared_methods(request, &next).await?;
    if is_head && allowed.contains("GET") {
        // The connection still knows the method, and leaves the body out.
        let mut request = ServiceRequest::from_request(request);
        request.match_info_mut().reset();
        request.head_mut().method = Method::GET;
        request.extensions_mut().insert(HeadAsGet);
        return next.call(request).await;
    }
    let is_wrong = is_unrouted && !allowed.is_empty();
    let refusal = if is_wrong { wrong_method(request.method(), allowed, &refusal) } else { refusal };
    Ok(ServiceResponse::new(request, refusal))
}

async fn no_route(request: HttpRequest) -> Result<&'static str, HttpError> {
    request.extensions_mut().insert(Unrouted);
    let message = format!("there is no route {} {}", request.method(), request.path());
    Err(HttpError::new(StatusCode::NOT_FOUND, message))
}

/// The methods of the routes whose path has matched the request, and whose method has not.
async fn compared_methods(
    request: HttpRequest,
    next: &Next<BoxBody>,
) -> Result<(HttpRequest, BTreeSet<String>)> {
    let mut request = ServiceRequest::from_request(request);
    // With all of its path skipped, the request matches the empty pattern.
    request.match_info_mut().reset();
    let length = request.match_info().as_str().len();
    request.match_info_mut().skip_bytes(length);
    let (request, response) = next.call(request).await?.into_parts();
    let list = response.headers().get(ALLOW).and_then(|it| it.to_str().ok());
    let methods = list.into_iter().flat_map(|list| list.split(", ")).map(str::to_owned).collect();
    Ok((request, methods))
}

/// Keeps the headers that the program's middleware has added to `refusal`.
fn wrong_method(method: &Method, mut allowed: BTreeSet<String>, refusal: &HttpResponse) -> HttpResponse {
    if allowed.contains("GET") {
        allowed.insert("HEAD".to_owned());
    }
    let allowed = Vec::from_iter(allowed).join(", ");
    let message = format!("the method {method} does not apply here, use {allowed}");
    let mut response = HttpError::new(StatusCode::METHOD_NOT_ALLOWED, message).error_response();
    let headers = response.headers_mut();
    headers.clone_from(refusal.headers());
    headers.remove(CONTENT_ENCODING);
    headers.insert(ALLOW, HeaderValue::from_str(&allowed).expect("the methods are from a header"));
    response
}
