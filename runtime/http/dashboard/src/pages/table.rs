//! The table of the pages below `/ui/api/`, and the check of their parameters.

use std::cell::RefCell;
use std::collections::BTreeMap;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use actix_web::http::header::X_CONTENT_TYPE_OPTIONS;
use actix_web::web::Query;
use futures_util::future::LocalBoxFuture;
use serde_json::Value;
use synod::Node;
use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};

use super::request::PageRequest;
use super::{charts, consensus, entities, overview, services, shards, timeline, top};
use crate::reports::survey::RecentSurveys;

type PageFunction = for<'a> fn(&'a PageRequest<'a>) -> LocalBoxFuture<'a, HttpResult<Value>>;

/// The name of each page, its parameters, and the function that fills it.
const PAGES: &[(&str, &[&str], PageFunction)] = &[
    ("overview", &[], |request| Box::pin(overview::page(request))),
    ("samples", &["seconds", "node"], |request| Box::pin(charts::page(request))),
    ("top", &[], |request| Box::pin(top::page(request))),
    ("consensus", &[], |request| Box::pin(consensus::page(request))),
    ("entities", &[], |request| Box::pin(entities::page(request))),
    ("shards", &["pool"], |request| Box::pin(shards::page(request))),
    ("traffic", &[], |request| Box::pin(services::traffic(request))),
    ("stores", &[], |request| Box::pin(services::stores(request))),
    ("statuses", &["node"], |request| Box::pin(services::statuses(request))),
    ("events", &["kind"], |request| Box::pin(timeline::page(request))),
];

pub(crate) fn routes() -> [Route; 2] {
    // `synod top` also has to work where a program uses `/ui` itself.
    [Route::get("/ui/api/{page}", Right::client(), serve), Route::get("/top", Right::client(), serve_top)]
}

/// The answer of `GET /ui/api/{name}?{query}` for a client that may read these keys. Simulated nodes have no HTTP.
///
/// # Errors
/// Status 404 for an unknown page, node or pool, 400 for a wrong parameter, and 503 if the dashboard has not started.
#[doc(hidden)]
pub async fn page(
    node: &Node,
    name: &str,
    query: &str,
    may_read: &dyn Fn(&str) -> bool,
) -> HttpResult<Value> {
    let Some((_, known, fill)) = PAGES.iter().find(|(own, ..)| *own == name) else {
        let names: Vec<&str> = PAGES.iter().map(|(name, ..)| *name).collect();
        let text = format!("there is no page {name:?}: name one of {}", names.join(", "));
        return Err(HttpError::new(StatusCode::NOT_FOUND, text));
    };
    let parameters = parameters(query, known)?;
    if let Some(wanted) = parameters.get("node").filter(|wanted| !node.member_names().contains(*wanted)) {
        return Err(HttpError::new(StatusCode::NOT_FOUND, format!("the cluster has no node {wanted:?}")));
    }
    let missing = || HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "this node does not run the dashboard");
    let (surveys, cluster) = (node.service::<RecentSurveys>().ok_or_else(missing)?, node.cluster()?);
    let request = PageRequest { node, cluster, surveys, parameters, may_read, silent: RefCell::default() };
    let page = fill(&request).await?;
    Ok(request.complete(page))
}

async fn serve(request: RouteRequest) -> HttpResult<HttpResponse> {
    respond(&request, &request.parameter("page")?).await
}

async fn serve_top(request: RouteRequest) -> HttpResult<HttpResponse> {
    respond(&request, "top").await
}

async fn respond(request: &RouteRequest, name: &str) -> HttpResult<HttpResponse> {
    let query = request.http().query_string();
    // The empty key stands for the names in problems and statuses.
    let may_read = |key: &str| request.may_read(key) || key.is_empty() && request.check_administer().is_ok();
    let page = page(request.node(), name, query, &may_read).await?;
    Ok(HttpResponse::Ok().insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff")).json(page))
}

fn parameters(query: &str, known: &[&str]) -> HttpResult<BTreeMap<String, String>> {
    let pairs = Query::<Vec<(String, String)>>::from_query(query).map_err(HttpError::bad_request)?;
    let mut parameters = BTreeMap::new();
    for (name, value) in pairs.into_inner() {
        if name != "timeout_ms" && !known.contains(&name.as_str()) {
            let known = [known, &["timeout_ms"]].concat().join(", ");
            return Err(HttpError::bad_request(format!("the parameter {name:?} is not one of {known}")));
        }
        if parameters.insert(name.clone(), value).is_some() {
            return Err(HttpError::bad_request(format!("the parameter {name} appears twice")));
        }
    }
    Ok(parameters)
}
