//! The handlers of `/kv`: put, get, delete and range. What they ask of the map, and how its answers look in HTTP.

use actix_web::http::header::{ACCEPT_RANGES, CONTENT_TYPE, ETAG};
use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder};
use synod::protocols::LogIndex;
use synod::services::kv::{DeleteOutcome, Put, PutOutcome, Read, Versioned};

use crate::auth::authenticator;
use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::precondition::{Plan, Preconditions, Verdict, entity_tag};
use crate::request::query::Query;
use crate::request::{body, key};
use crate::routes::map::conditional_writes::{Calls, Written};
use crate::routes::map::json::Item;
use crate::routes::map::lease_owners::LeaseOwners;
use crate::routes::map::{conditional_writes, watch};
use crate::state::gateway_state::GatewayState;

const WRITE: &[&str] = &["expect", "expect_absent", "expect_index", "timeout_ms"];
const PUT: &[&str] = &["expect", "expect_absent", "expect_index", "ttl", "lease", "timeout_ms"];
const READ: &[&str] = &["consistency", "timeout_ms"];
const RANGE: &[&str] = &["prefix", "limit", "after", "consistency", "timeout_ms"];
const OCTETS: (actix_web::http::header::HeaderName, &str) = (CONTENT_TYPE, "application/octet-stream");

/// `PUT /kv/{key}`
pub(crate) async fn put(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let key = key::to_write(&request)?;
    let query = Query::of(&request, PUT)?;
    let deadline = query.deadline(&request, &state.config)?;
    let retried = authenticator::key_of_client(&request)?;
    let (expect, ttl, lease) = (query.expect()?, query.ttl()?, query.lease()?);
    let plan = plan(&request, &query)?;
    check_write(&request, &query, plan.as_ref(), &key)?;
    let service = state.service(&request, deadline).await?;
    let value = body::read(&request, payload, state.config.body_limit, deadline).await?;
    LeaseOwners::new(&request, service.map(), deadline).check_use(lease.as_slice()).await?;
    let put = Put { key, value, expect, lease };
    if let Some(plan) = plan {
        let calls = Calls::new(deadline, retried);
        return Ok(written(conditional_writes::put(service.map(), put, ttl, plan, calls).await?));
    }
    Ok(match service.map().put(put, ttl, deadline.call(retried)).await? {
        PutOutcome::Created { index } => written(Written::Created(index)),
        PutOutcome::Replaced { index } => written(Written::Replaced(index)),
        PutOutcome::Conflict { present, index } => conflict(present, index),
    })
}

/// `DELETE /kv/{key}`
pub(crate) async fn delete(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let key = key::to_write(&request)?;
    let query = Query::of(&request, WRITE)?;
    let deadline = query.deadline(&request, &state.config)?;
    let retried = authenticator::key_of_client(&request)?;
    let (expect, plan) = (query.expect()?, plan(&request, &query)?);
    check_write(&request, &query, plan.as_ref(), &key)?;
    let service = state.service(&request, deadline).await?;
    if let Some(plan) = plan {
        let calls = Calls::new(deadline, retried);
        return Ok(written(conditional_writes::delete(service.map(), key, plan, calls).await?));
    }
    Ok(match service.map().delete(key, expect, deadline.call(retried)).await? {
        DeleteOutcome::Deleted { index } => written(Written::Deleted(index)),
        DeleteOutcome::Absent { index } => written(Written::Absent(index)),
        DeleteOutcome::Conflict { present, index } => conflict(present, index),
    })
}

/// `GET /kv/{key}`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let key = key::of(&request)?;
    let query = Query::of(&request, READ)?;
    let deadline = query.deadline(&request, &state.config)?;
    let preconditions = Preconditions::of(&request)?;
    authenticator::check(&request, [Need::Read(&key)])?;
    let service = state.service(&request, deadline).await?;
    let read = service.map().get(key, query.consistency()?, deadline.left());
    let Read { value, index } = deadline.wait(read).await??;
    // Without a value there is nothing to judge: the answer is no success anyway (RFC 9110 §13.2.1).
    let Some(Versioned { value, index: written }) = value else { return Ok(absent(index)) };
    let head = |mut response: HttpResponseBuilder| {
        tagged(&mut response, written).insert_header(("Synod-Read-Index", index.0.to_string()));
        response
    };
    Ok(match preconditions.judge(written) {
        // `Range` and `If-Range` are ignored, as a server may: the answer is always the whole value.
        Verdict::Whole => {
            head(HttpResponse::Ok()).insert_header((ACCEPT_RANGES, "none")).insert_header(OCTETS).body(value)
        }
        Verdict::NotModified => head(HttpResponse::NotModified()).finish(),
        Verdict::Failed => failed(Some(written)),
    })
}

/// `GET /kv`: a watch when the query says so, otherwise a range.
pub(crate) async fn range_or_watch(
    request: HttpRequest,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    if Query::only(&request, "watch").has("watch") {
        return watch::watch(&request, &state).await;
    }
    let query = Query::of(&request, RANGE)?;
    let deadline = query.deadline(&request, &state.config)?;
    let preconditions = Preconditions::of(&request)?;
    let range = query.range()?;
    authenticator::check(&request, [Need::Read(&range.prefix)])?;
    let service = state.service(&request, deadline).await?;
    let range = service.map().range(range, query.consistency()?, deadline.left());
    let Read { value, index } = deadline.wait(range).await??;
    // A page is the same as long as nothing changes anywhere in the map.
    Ok(match preconditions.judge(index) {
        Verdict::Whole => {
            let items: Vec<Item> = value.into_iter().map(Item::from).collect();
            tagged(&mut HttpResponse::Ok(), index).json(items)
        }
        Verdict::NotModified => tagged(&mut HttpResponse::NotModified(), index).finish(),
        Verdict::Failed => failed(Some(index)),
    })
}

/// The condition of a write's headers, if there is one. Those of the query are answered otherwise, so only one kind may stand.
fn plan(request: &HttpRequest, query: &Query<'_>) -> Result<Option<Plan>, Fault> {
    let plan = Preconditions::of(request)?.plan();
    if plan.is_some() && query.has_expectation() {
        let words = "a condition stands in the query or in If-Match and If-None-Match, not in both";
        return Err(Fault::Malformed(words.to_owned()));
    }
    Ok(plan)
}

/// The answer to a condition tells the value or the index of the key, hence needs the right to read it.
fn check_write(
    request: &HttpRequest,
    query: &Query<'_>,
    plan: Option<&Plan>,
    key: &str,
) -> Result<(), Fault> {
    let reads = (query.has_expectation() || plan.is_some()).then_some(Need::Read(key));
    authenticator::check(request, reads.into_iter().chain([Need::Write(key)]))
}

fn written(written: Written) -> HttpResponse {
    match written {
        Written::Created(index) => tagged(&mut HttpResponse::Created(), index).finish(),
        Written::Replaced(index) => tagged(&mut HttpResponse::Ok(), index).finish(),
        Written::Deleted(index) => indexed(HttpResponse::NoContent(), index).finish(),
        Written::Absent(index) => absent(index),
        Written::Failed(present) => failed(present),
    }
}

/// 412, with the present entity tag where it is known.
fn failed(present: Option<LogIndex>) -> HttpResponse {
    let mut response = HttpResponse::PreconditionFailed();
    if let Some(index) = present {
        tagged(&mut response, index);
    }
    let error = "the condition of If-Match or If-None-Match does not hold";
    response.json(serde_json::json!({ "error": error, "outcome": "not_executed" }))
}

/// Names the index of a key's last write, as a number and as an entity tag.
fn tagged(response: &mut HttpResponseBuilder, index: LogIndex) -> &mut HttpResponseBuilder {
    response.insert_header(("Synod-Index", index.0.to_string())).insert_header((ETAG, entity_tag(index)))
}

fn indexed(mut response: HttpResponseBuilder, index: LogIndex) -> HttpResponseBuilder {
    response.insert_header(("Synod-Index", index.0.to_string()));
    response
}

fn absent(index: LogIndex) -> HttpResponse {
    indexed(HttpResponse::NotFound(), index).json(serde_json::json!({ "error": "the key is absent" }))
}

fn conflict(present: Option<Versioned>, index: LogIndex) -> HttpResponse {
    let Some(Versioned { value, index: written }) = present else {
        return indexed(HttpResponse::Conflict(), index).insert_header(("Synod-Present", "false")).finish();
    };
    indexed(HttpResponse::Conflict(), written)
        .insert_header(("Synod-Present", "true"))
        .insert_header(OCTETS)
        .body(value)
}
