//! The routes below `/stores`. The rights of a key are those of `stores/STORE/KEY` in the first map.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use actix_web::http::header::{ContentType, X_CONTENT_TYPE_OPTIONS};
use actix_web::web::{Json, Query};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use synod::internal::wire::address::stable_hash;
use synod::services::Outcome;
use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};

use crate::context::{StoreContext, Versioned};
use crate::definition::{Conflicts, Level, StoreDefinition};
use crate::hosting::KeyRequest;
use crate::report::StoreReport;
use crate::service::Stores;

const CONTEXT: &str = "Synod-Context";
const AFTER: &str = "Synod-After";
const STORE: &str = "/stores/{store}";
const KEY: &str = "/stores/{store}/{key:.*}";

/// The routes of the stores, for `Gateway::start_with`. The feature serves them by itself.
#[must_use]
pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/stores", Right::client(), list),
        Route::get(STORE, Right::read("stores/{store}/"), report),
        Route::put(STORE, Right::administer(), create),
        Route::delete(STORE, Right::administer(), drop_store),
        Route::post(STORE, Right::client(), act),
        Route::get(KEY, Right::read("stores/{store}/{key}"), get),
        Route::put(KEY, Right::write("stores/{store}/{key}"), put),
        Route::delete(KEY, Right::write("stores/{store}/{key}"), delete),
    ]
}

/// A [`StoreDefinition`] in which a misspelt field is an error.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DefinitionBody {
    level: Level,
    n: Option<u8>,
    w: Option<u8>,
    r: Option<u8>,
    #[serde(default)]
    conflicts: Conflicts,
}

struct StoreQuery(BTreeMap<String, String>);

async fn list(request: RouteRequest) -> HttpResult<Json<Value>> {
    StoreQuery::of(&request, &[])?;
    let mut stores = request.service::<Stores>()?.list();
    stores.retain(|name, _| request.may_read(&format!("stores/{name}/")));
    Ok(Json(json!({ "stores": stores })))
}

async fn report(request: RouteRequest) -> HttpResult<Json<StoreReport>> {
    StoreQuery::of(&request, &[])?;
    Ok(Json(request.service::<Stores>()?.report(&request.parameter("store")?).await?))
}

async fn create(request: RouteRequest) -> HttpResult<HttpResponse> {
    StoreQuery::of(&request, &[])?;
    let (stores, name) = (request.service::<Stores>()?, request.parameter("store")?);
    let DefinitionBody { level, n, w, r, conflicts } = request.json()?;
    let definition = StoreDefinition { level, n, w, r, conflicts }.completed()?;
    let key = request.http().headers().get("Synod-Request").map(|key| stable_hash(key.as_bytes()));
    let status =
        if stores.record(&name, definition, key).await? { StatusCode::CREATED } else { StatusCode::OK };
    let _still_starting = stores.open(&name, &mut time_left(&request)).await;
    Ok(HttpResponse::build(status).json(definition))
}

async fn drop_store(request: RouteRequest) -> HttpResult<Json<Value>> {
    StoreQuery::of(&request, &[])?;
    let name = request.parameter("store")?;
    request.service::<Stores>()?.drop_store(&name).await?;
    Ok(Json(json!({ "dropped": name })))
}

async fn act(request: RouteRequest) -> HttpResult<Json<Value>> {
    let (stores, name) = (request.service::<Stores>()?, request.parameter("store")?);
    match StoreQuery::of(&request, &["action"])?.0.get("action").map(String::as_str) {
        Some("sync") => {
            request.check_write(&format!("stores/{name}/"))?;
            Ok(Json(json!(stores.bytes(&name)?.sync_within(time_left(&request)).await?)))
        }
        Some("accept-loss") => {
            request.check_administer()?;
            stores.accept_loss(&name).await?;
            Ok(Json(json!({ "accepts_loss": true })))
        }
        Some(_) | None => {
            Err(HttpError::bad_request("the parameter \"action\" has to be sync or accept-loss"))
        }
    }
}

async fn get(request: RouteRequest) -> HttpResult<HttpResponse> {
    let (query, key, context) = (
        StoreQuery::of(&request, &["r", "format"])?,
        request.parameter("key")?,
        context_of(&request, CONTEXT)?,
    );
    let is_json = match query.0.get("format").map(String::as_str) {
        Some("json") => true,
        Some(_) => return Err(HttpError::bad_request("the parameter \"format\" has to be json")),
        None => false,
    };
    let mut read = query.request(&request, &key, context.as_ref())?;
    let store = request.service::<Stores>()?.open(&request.parameter("store")?, &mut read.timeout).await?;
    let Versioned { values, context } = store.read(read).await?;
    let mut response = HttpResponse::Ok();
    response.insert_header((CONTEXT, context.to_string()));
    Ok(match &values[..] {
        [] if !is_json => {
            let outcome = synod::error::outcome_text(Outcome::NotExecuted);
            response
                .status(StatusCode::NOT_FOUND)
                .json(json!({ "error": "the key has no value", "outcome": outcome }))
        }
        [value] if !is_json => {
            response.insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"));
            response.insert_header(ContentType::octet_stream()).body(value.clone())
        }
        values => {
            let values: Vec<String> = values.iter().map(|value| STANDARD.encode(value)).collect();
            response.status(if is_json { StatusCode::OK } else { StatusCode::MULTIPLE_CHOICES });
            response.json(json!({ "values": values, "context": context }))
        }
    })
}

async fn put(request: RouteRequest) -> HttpResult<HttpResponse> {
    write(&request, Some(request.body().clone())).await
}

async fn delete(request: RouteRequest) -> HttpResult<HttpResponse> {
    write(&request, None).await
}

async fn write(request: &RouteRequest, value: Option<Bytes>) -> HttpResult<HttpResponse> {
    let (query, key, context) =
        (StoreQuery::of(request, &["w", "r"])?, request.parameter("key")?, context_of(request, CONTEXT)?);
    let after = context_of(request, AFTER)?;
    let mut write = KeyRequest { after: after.as_ref(), ..query.request(request, &key, context.as_ref())? };
    let store = request.service::<Stores>()?.open(&request.parameter("store")?, &mut write.timeout).await?;
    let context = store.write(write, value).await?;
    Ok(HttpResponse::Ok().insert_header((CONTEXT, context.to_string())).json(json!({ "context": context })))
}

fn context_of(request: &RouteRequest, header: &str) -> HttpResult<Option<StoreContext>> {
    let mut values = request.http().headers().get_all(header);
    match (values.next(), values.next()) {
        (None, _) => Ok(None),
        (Some(value), None) => Ok(Some(value.to_str().unwrap_or_default().parse()?)),
        (Some(_), Some(_)) => Err(HttpError::bad_request(format!("the header {header} stands twice"))),
    }
}

/// Less than the gateway's deadline, so that the answer says how many replicas were reached.
fn time_left(request: &RouteRequest) -> Duration {
    request.time_left() / 10 * 9
}

impl StoreQuery {
    /// Refuses unknown parameters: a misspelt `w` must not weaken a write.
    fn of(request: &RouteRequest, known: &[&str]) -> HttpResult<Self> {
        let pairs = Query::<Vec<(String, String)>>::from_query(request.http().query_string());
        let mut parameters = BTreeMap::new();
        for (name, value) in pairs.map_err(HttpError::bad_request)?.into_inner() {
            if name != "timeout_ms" && !known.contains(&name.as_str()) {
                let known = [known, &["timeout_ms"]].concat().join(", ");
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

    fn request<'a>(
        &self,
        request: &RouteRequest,
        key: &'a str,
        context: Option<&'a StoreContext>,
    ) -> HttpResult<KeyRequest<'a>> {
        Ok(KeyRequest {
            context,
            w: self.number("w")?,
            r: self.number("r")?,
            ..KeyRequest::new(key, time_left(request))
        })
    }

    fn number(&self, name: &str) -> HttpResult<Option<u8>> {
        let wrong = |_| HttpError::bad_request(format!("the parameter {name:?} is no number of replicas"));
        self.0.get(name).map(|value| value.parse().map_err(wrong)).transpose()
    }
}
