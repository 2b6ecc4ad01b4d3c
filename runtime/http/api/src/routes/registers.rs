//! The handlers of `/registers/{store}/{key}`. The entity tag of a register is its version.

use actix_web::http::header::{CONTENT_TYPE, ETAG};
use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder};
use serde::{Deserialize, Serialize};
use synod::protocols::{LogIndex, Outcome};
use synod::services::kv::Expect;
use synod::services::registers::{
    Condition, Register, RegisterCause, RegisterError, Registers, Standing, StoreStatus, Written,
};

use crate::auth::authenticator;
use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::precondition::{Plan, Preconditions, Verdict, entity_tag};
use crate::request::query::{Query, refuse_idempotency_key};
use crate::request::{body, key};
use crate::state::gateway_state::GatewayState;

/// A store of registers as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterStore {
    /// The nodes that keep the registers, or will once they have all of them.
    pub members: Vec<String>,
    /// Whether members change: the earlier ones still decide with them.
    pub changing: bool,
    /// Whether the node that was asked votes.
    pub votes: bool,
    /// Marks of deleted keys on the disk of that node, when they were last counted.
    pub marks: usize,
}

/// `GET /registers/{store}`: who keeps the registers.
pub(crate) async fn status(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let store = store(&request, &state)?;
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let StoreStatus { members, is_changing: changing, standing, marks } =
        deadline.wait(store.status()).await??;
    let votes = standing == Some(Standing::Voter);
    Ok(HttpResponse::Ok().json(RegisterStore { members, changing, votes, marks }))
}

/// `GET /registers/{store}/{key}`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let key = key::of_register(&request)?;
    let store = store(&request, &state)?;
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let preconditions = Preconditions::of(&request)?;
    let Register { version, value } = deadline.wait(store.get(&key)).await??;
    let Some(value) = value else { return Ok(absent(version)) };
    Ok(match preconditions.judge(LogIndex(version)) {
        Verdict::Whole => tagged(&mut HttpResponse::Ok(), version)
            .insert_header((CONTENT_TYPE, "application/octet-stream"))
            .body(value),
        Verdict::NotModified => tagged(&mut HttpResponse::NotModified(), version).finish(),
        Verdict::Failed => failed(version),
    })
}

/// `PUT /registers/{store}/{key}`
pub(crate) async fn put(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let key = key::of_register(&request)?;
    let store = store(&request, &state)?;
    refuse_idempotency_key(&request)?;
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let conditions = conditions(&request)?;
    let value = body::read(&request, payload, state.config.body_limit, deadline).await?;
    let mut last = Register::default();
    for condition in conditions {
        match in_time(deadline, store.compare_and_set(&key, condition, value.clone())).await? {
            Written::Changed { version, had_value: true } => {
                return Ok(tagged(&mut HttpResponse::Ok(), version).finish());
            }
            Written::Changed { version, had_value: false } => {
                return Ok(tagged(&mut HttpResponse::Created(), version).finish());
            }
            Written::Unchanged(register) => last = register,
        }
    }
    Ok(failed(last.version))
}

/// `DELETE /registers/{store}/{key}`
pub(crate) async fn delete(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let key = key::of_register(&request)?;
    let store = store(&request, &state)?;
    refuse_idempotency_key(&request)?;
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let mut last = Register::default();
    for condition in conditions(&request)? {
        match in_time(deadline, store.delete(&key, condition)).await? {
            Written::Changed { version, .. } => {
                return Ok(tagged(&mut HttpResponse::NoContent(), version).finish());
            }
            Written::Unchanged(register) => last = register,
        }
    }
    Ok(if last.value.is_none() { absent(last.version) } else { failed(last.version) })
}

/// A write, if the store decides it before the request's deadline.
async fn in_time(
    deadline: Deadline,
    write: impl Future<Output = Result<Written, RegisterError>>,
) -> Result<Written, RegisterError> {
    let late = RegisterError { cause: RegisterCause::NoMajority, outcome: Outcome::Unknown };
    deadline.finish(write).await.unwrap_or(Err(late))
}

/// The store that the path names.
fn store(request: &HttpRequest, state: &GatewayState) -> Result<Registers, Fault> {
    let name = request.match_info().query("store");
    state.first.registers(name).ok_or_else(|| Fault::NoStore(name.to_owned()))
}

/// The key of the first map whose rights cover a register.
pub(crate) fn right_key(request: &HttpRequest) -> Result<String, Fault> {
    Ok(["registers/", request.match_info().query("store"), "/", &key::of_register(request)?].concat())
}

/// The prefix of the first map whose rights cover a whole store.
pub(crate) fn right_prefix(request: &HttpRequest) -> Result<String, Fault> {
    Ok(format!("registers/{}/", request.match_info().query("store")))
}

/// The conditions of which one has to hold. A version never comes back, so they may be tried one after another.
fn conditions(request: &HttpRequest) -> Result<Vec<Condition>, Fault> {
    let Some(plan) = Preconditions::of(request)?.plan() else { return Ok(vec![Condition::Always]) };
    // The answer to a condition shows the version.
    authenticator::check(request, [Need::Read(&right_key(request)?)])?;
    let expected = match plan {
        Plan::OneOf(expected) => expected,
        Plan::NoneOf(excluded) => match excluded[..] {
            [] => return Ok(vec![Condition::Always]),
            [Expect::Absent] => return Ok(vec![Condition::Present]),
            _ => {
                let words = "of a register, If-None-Match with entity tags is for reads: use If-Match";
                return Err(Fault::Malformed(words.to_owned()));
            }
        },
    };
    let condition = |expect| match expect {
        Expect::Any => Condition::Always,
        Expect::Absent => Condition::Absent,
        Expect::Index(LogIndex(version)) => Condition::Version(version),
        Expect::Value(value) => Condition::Value(value),
    };
    Ok(expected.into_iter().map(condition).collect())
}

fn tagged(response: &mut HttpResponseBuilder, version: u64) -> &mut HttpResponseBuilder {
    response
        .insert_header(("Synod-Version", version.to_string()))
        .insert_header((ETAG, entity_tag(LogIndex(version))))
}

fn absent(version: u64) -> HttpResponse {
    let mut response = HttpResponse::NotFound();
    response.insert_header(("Synod-Version", version.to_string()));
    response.json(serde_json::json!({ "error": "the register has no value" }))
}

fn failed(version: u64) -> HttpResponse {
    let error = "the condition of If-Match or If-None-Match does not hold";
    tagged(&mut HttpResponse::PreconditionFailed(), version)
        .json(serde_json::json!({ "error": error, "outcome": "not_executed" }))
}
