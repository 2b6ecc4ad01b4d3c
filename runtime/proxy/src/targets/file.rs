//! Answers with one of the program's static files.

use std::sync::Arc;

use bytes::Bytes;
use hyper::{Method, Response, StatusCode};
use percent_encoding::percent_decode_str;
use synod::Node;
use synod_app::StaticFiles;

use crate::document::file_target::FileTarget;
use crate::document::matcher::Candidate;
use crate::document::table::RouteTable;
use crate::document::template::Variables;
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::message::path::normalise_path;

pub(crate) fn serve(
    node: &Node,
    table: &RouteTable,
    target: &FileTarget,
    variables: Variables<'_>,
) -> Result<Response<Body>, ProxyError> {
    let head = variables.head;
    check_spelling(table, Candidate::of(head))?;
    let header = |name: &str| head.headers.get_all(name).iter().filter_map(|it| it.to_str().ok()).collect();
    let (name, uri) = (target.name.text(variables)?, (head.uri.path(), head.uri.query()));
    let found = files_of(node).answer(&name, target.fallback.as_deref(), uri, &header);
    let found = found.ok_or_else(|| missing_file(node))?;
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return Ok(ProxyError::wrong_method("GET, HEAD"));
    }
    let response =
        found.headers.into_iter().fold(Response::builder(), |it, (name, value)| it.header(name, value));
    let response = response.status(found.status).body(Body::full(Bytes::from_static(found.body)));
    response.map_err(|error| ProxyError::bad_request("bad_path", error))
}

/// The files that routes can serve. A program without `App::files` has only `synod.js`.
pub(crate) fn files_of(node: &Node) -> Arc<StaticFiles> {
    node.service().unwrap_or_else(|| Arc::new(StaticFiles::new(&[])))
}

fn missing_file(node: &Node) -> ProxyError {
    if node.service::<StaticFiles>().is_some() {
        return ProxyError::new(StatusCode::NOT_FOUND, "no_file", "there is no such file");
    }
    ProxyError::new(StatusCode::BAD_GATEWAY, "no_files", "this program has no files: call App::files")
}

/// A file is found by its decoded name. With `allow_encoded_slashes`, `a%2Fb` must not pass the route of `a/b`.
fn check_spelling(table: &RouteTable, request: Candidate<'_>) -> Result<(), ProxyError> {
    if request.path.contains('%') {
        let decoded = percent_decode_str(request.path).decode_utf8_lossy().replace('%', "%25");
        let plain = table.find(&Candidate { path: &normalise_path(&decoded)?, ..request }).ok();
        if plain.is_some() && plain < table.find(&request).ok() {
            return Err(ProxyError::bad_request(
                "bad_path",
                "without its escapes, the path has another route",
            ));
        }
    }
    Ok(())
}
