//! Answers with one of the program's static files.

use bytes::Bytes;
use hyper::header::IF_NONE_MATCH;
use hyper::{Method, Response, StatusCode};
use synod::Node;
use synod_app::StaticFiles;

use crate::document::template::{Template, Variables};
use crate::message::body::Body;
use crate::message::error::ProxyError;

pub(crate) fn serve(
    node: &Node,
    name: &Template,
    variables: Variables<'_>,
) -> Result<Response<Body>, ProxyError> {
    let only_client =
        || variables.head.uri.path().ends_with("/synod.js").then(|| StaticFiles::new(&[]).into());
    let files = node.service::<StaticFiles>().or_else(only_client).ok_or_else(|| {
        ProxyError::new(StatusCode::BAD_GATEWAY, "no_files", "this program has no files: call App::files")
    })?;
    let head = variables.head;
    let known = head.headers.get(IF_NONE_MATCH).and_then(|it| it.to_str().ok());
    let found = files.response(&name.text(variables)?, (head.uri.path(), head.uri.query()), known);
    let found =
        found.ok_or_else(|| ProxyError::new(StatusCode::NOT_FOUND, "no_file", "there is no such file"))?;
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return Ok(ProxyError::wrong_method("GET, HEAD"));
    }
    let response =
        found.headers.into_iter().fold(Response::builder(), |it, (name, value)| it.header(name, value));
    let response = response.status(found.status).body(Body::full(Bytes::from_static(found.body)));
    response.map_err(|error| ProxyError::bad_request("bad_path", error))
}
