//! The routes below `/config`. The rights of a document are those of the key `config/NAME`.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::http::header::X_CONTENT_TYPE_OPTIONS;
use actix_web::web::{Json, Query};
use serde_json::{Value, json};
use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};
use tokio::time::timeout;

use crate::config::centre::ConfigCentre;
use crate::config::document::{Document, RESERVED_PREFIX};
use crate::config::error::{DocumentError, one_line};
use crate::config::rule::ReleaseRule;
use crate::config::state::DocumentState;
use crate::config::status::DocumentStatus;
use crate::config::writes::{WriteOptions, WriteReceipt};

/// Default and maximum time for which a watch waits.
const WAIT_MAX: Duration = Duration::from_secs(30);
const READ: Right = Right::read("config/{name}");
const WRITE: Right = Right::write("config/{name}");

/// The routes of the configuration centre, for `Gateway::start_with`. An `App` serves them by itself.
#[must_use]
pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/config", Right::client(), list),
        Route::get("/config/{name}", READ, get),
        Route::put("/config/{name}", WRITE, put),
        Route::delete("/config/{name}", WRITE, delete),
        Route::get("/config/{name}/history", READ, history),
        Route::get("/config/{name}/status", READ, status),
        Route::get("/config/{name}/watch", READ, watch).long_poll(WAIT_MAX),
        Route::post("/config/{name}/rollback", WRITE, rollback),
        Route::post("/config/{name}/widen", WRITE, widen),
        Route::post("/config/{name}/complete", WRITE, complete),
        Route::post("/config/{name}/abort", WRITE, abort),
    ]
}

async fn list(request: RouteRequest) -> HttpResult<Json<Value>> {
    ConfigQuery::of(&request, &[])?;
    let mut documents = Vec::new();
    for (name, state) in request.service::<ConfigCentre>()?.list().await? {
        if request.may_read(&format!("config/{name}")) {
            let released = state.released.as_ref().map(|version| &version.info);
            let (partial, rule) = state.partial.as_ref().map(|it| (&it.version.info, &it.rule)).unzip();
            documents.push(json!({ "name": name, "released": released, "partial": partial, "rule": rule }));
        }
    }
    Ok(Json(json!({ "documents": documents })))
}

async fn get(request: RouteRequest) -> HttpResult<HttpResponse> {
    let (centre, name, query) = read_request(&request, &["version"])?;
    let version = centre.version(&name, query.number("version")?).await?;
    Ok(HttpResponse::Ok()
        .content_type(format!("application/{}", version.document.format().as_str()))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .insert_header(("Synod-Version", version.info.number))
        .body(version.document.text().to_owned()))
}

async fn history(request: RouteRequest) -> HttpResult<Json<DocumentState>> {
    let (centre, name, _) = read_request(&request, &[])?;
    let state = centre.state(&name).await?;
    state.newest().ok_or_else(|| DocumentError::absent(&name))?;
    Ok(Json(state))
}

async fn status(request: RouteRequest) -> HttpResult<Json<DocumentStatus>> {
    let (centre, name, _) = read_request(&request, &[])?;
    Ok(Json(centre.status(&name).await?))
}

/// The answer is always a linearizable read, so a node that is cut off fails instead of reporting no change.
async fn watch(request: RouteRequest) -> HttpResult<HttpResponse> {
    let (centre, name, query) = read_request(&request, &["after", "wait_ms"])?;
    let after = query.number("after")?;
    let wait = query.number("wait_ms")?.map_or(WAIT_MAX, Duration::from_millis).min(WAIT_MAX);
    let mut state = centre.state(&name).await?;
    if Some(state.revision) == after {
        let _unchanged = timeout(wait, centre.passed(&name, state.revision)).await;
        state = centre.state(&name).await?;
    }
    let is_unchanged = Some(state.revision) == after;
    Ok(if is_unchanged { HttpResponse::NoContent().finish() } else { HttpResponse::Ok().json(state) })
}

async fn put(request: RouteRequest) -> HttpResult<Json<WriteReceipt>> {
    let (centre, name, query) = write_request(&request, &["format", "comment", "share", "zones", "nodes"])?;
    let format = query.0.get("format").map(|format| format.parse()).transpose()?;
    let document = Document::from_bytes(format, request.body())?;
    Ok(Json(centre.put(&name, document, query.options(&request)?).await?))
}

async fn rollback(request: RouteRequest) -> HttpResult<Json<WriteReceipt>> {
    let (centre, name, query) = write_request(&request, &["to", "comment", "share", "zones", "nodes"])?;
    Ok(Json(centre.rollback(&name, query.number("to")?, query.options(&request)?).await?))
}

async fn widen(request: RouteRequest) -> HttpResult<Json<WriteReceipt>> {
    let (centre, name, query) = write_request(&request, &["share", "zones", "nodes"])?;
    Ok(Json(centre.widen(&name, query.rule()?.unwrap_or_default(), query.number("if_version")?).await?))
}

async fn complete(request: RouteRequest) -> HttpResult<Json<WriteReceipt>> {
    let (centre, name, query) = write_request(&request, &[])?;
    Ok(Json(centre.complete(&name, query.number("if_version")?).await?))
}

async fn abort(request: RouteRequest) -> HttpResult<Json<WriteReceipt>> {
    let (centre, name, query) = write_request(&request, &[])?;
    Ok(Json(centre.abort(&name, query.number("if_version")?).await?))
}

async fn delete(request: RouteRequest) -> HttpResult<Json<WriteReceipt>> {
    let (centre, name, query) = write_request(&request, &[])?;
    Ok(Json(centre.delete(&name, query.number("if_version")?).await?))
}

/// The service, the document's name, and the query.
type RequestParts = (Arc<ConfigCentre>, String, ConfigQuery);

fn read_request(request: &RouteRequest, known: &[&str]) -> HttpResult<RequestParts> {
    Ok((request.service()?, request.parameter("name")?, ConfigQuery::of(request, known)?))
}

/// Documents of features may make nodes call addresses, so they also need `administer`.
fn write_request(request: &RouteRequest, known: &[&str]) -> HttpResult<RequestParts> {
    let parts = read_request(request, &[known, &["if_version"]].concat())?;
    if parts.1.starts_with(RESERVED_PREFIX) {
        request.check_administer()?;
    }
    Ok(parts)
}

struct ConfigQuery(BTreeMap<String, String>);

impl ConfigQuery {
    /// Refuses unknown parameters: a misspelt `share` must not release a version to all nodes.
    fn of(request: &RouteRequest, known: &[&str]) -> HttpResult<Self> {
        let pairs = Query::<Vec<(String, String)>>::from_query(request.http().query_string());
        let mut parameters = BTreeMap::new();
        for (name, value) in pairs.map_err(HttpError::bad_request)?.into_inner() {
            let known = [known, &["timeout_ms"]].concat();
            if !known.contains(&name.as_str()) {
                let (name, known) = (one_line(&name), known.join(", "));
                return Err(HttpError::bad_request(format!(
                    "the parameter {name:?} does not apply here, known are: {known}"
                )));
            }
            if parameters.insert(name.clone(), value).is_some() {
                return Err(HttpError::bad_request(format!("the parameter {name:?} stands twice")));
            }
        }
        Ok(Self(parameters))
    }

    fn number<N: FromStr>(&self, name: &str) -> HttpResult<Option<N>> {
        let wrong =
            |_| HttpError::bad_request(format!("the parameter {name:?} is no whole number in its range"));
        self.0.get(name).map(|value| value.parse().map_err(wrong)).transpose()
    }

    /// `None` only if none of its parameters is given. An empty one is refused later.
    fn rule(&self) -> HttpResult<Option<ReleaseRule>> {
        let names = |parameter| self.0.get(parameter).into_iter().flat_map(|list: &String| list.split(','));
        let rule = self.number("share")?.into_iter().fold(ReleaseRule::new(), ReleaseRule::share);
        let rule = names("nodes").fold(names("zones").fold(rule, ReleaseRule::zone), ReleaseRule::node);
        Ok(Some(rule).filter(|rule| *rule != ReleaseRule::new()))
    }

    fn options(&self, request: &RouteRequest) -> HttpResult<WriteOptions> {
        let comment = self.0.get("comment").cloned().unwrap_or_default();
        let options = WriteOptions::new().author(request.client_name().unwrap_or_default()).comment(comment);
        let options = self.number("if_version")?.into_iter().fold(options, WriteOptions::if_version);
        Ok(self.rule()?.into_iter().fold(options, WriteOptions::only))
    }
}
