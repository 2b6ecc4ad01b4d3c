//! The routes below `/mesh`. Those of a sidecar need the token of exactly its service.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use actix_web::web::{Json, Query};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper::HeaderMap;
use rcgen::SubjectPublicKeyInfo;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod_discovery::config::ConfigCentre;
use synod_discovery::registry::{Check, Health, Instance, Registry, RegistryError, ServiceFollower};
use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};
use tokio::time::sleep;

use crate::document::mesh_names::{GATEWAY, MESH_TAG, check_caller_name, check_service_name};
use crate::mesh::issuer::MeshIssuer;
use crate::mesh::messages::{
    CALLS_MAX, CertificateRequest, IssuedCertificate, RuleExplanation, SidecarReport, SidecarView, VIEW_WAIT,
};
use crate::mesh::rules::{MeshCall, MeshRules, RULES_DOCUMENT, has_override};
use crate::mesh::traffic::{self, TrafficLog};
use crate::message::path::normalise_path;

/// An instance is critical after so long without a report. That leaves time to find another node.
const REPORT_TTL: Duration = Duration::from_secs(15);
const DEREGISTER_AFTER: Duration = Duration::from_secs(600);
/// Of one service, so that its token cannot fill the registry.
const INSTANCES_MAX: usize = 1_000;

#[derive(Deserialize)]
struct ViewQuery {
    /// Names of services, separated by commas.
    #[serde(default)]
    calls: String,
    after: Option<String>,
}

#[derive(Deserialize)]
struct ExplainQuery {
    from: String,
    to: String,
    method: String,
    path: String,
}

struct ReleasedRules {
    revision: u64,
    version: u64,
    rules: MeshRules,
}

pub(super) fn all() -> Vec<Route> {
    vec![
        Route::get("/mesh/explain", Right::read("config/synod-mesh"), explain),
        Route::get("/mesh/traffic", Right::client(), calls),
        Route::get("/mesh/services/{service}", Right::client(), view).long_poll(VIEW_WAIT),
        Route::post("/mesh/services/{service}/certificates", Right::client(), issue),
        Route::post("/mesh/services/{service}/reports", Right::client(), report),
    ]
}

async fn explain(request: RouteRequest) -> HttpResult<Json<RuleExplanation>> {
    let ExplainQuery { from, to, method, path } = query(&request)?;
    check_caller_name(&from).and(check_service_name(&to)).map_err(HttpError::bad_request)?;
    let method = method.parse().map_err(|_| HttpError::bad_request(format!("{method:?} is no method")))?;
    let (path, query) = path.split_once('?').unwrap_or((&path, ""));
    let (path, has_override) =
        (normalise_path(path).map_err(HttpError::bad_request)?, has_override(&HeaderMap::new(), query));
    let call = MeshCall { from: &from, to: &to, method: &method, path: &path, has_override };
    let ReleasedRules { version, rules, .. } = released(&request).await?;
    let mut explanation =
        RuleExplanation { version, path: path.to_string(), skipped: Vec::new(), rule: None };
    let has_token = callers(&request).is_none_or(|callers| callers.contains(&from));
    let token_check = if has_token { Ok(()) } else { Err("the caller has no token") };
    for rule in rules.0.into_iter().filter(|rule| rule.written.to == to) {
        let Err(reason) = rule.check(call).and(token_check) else {
            explanation.rule = Some(rule.written.name);
            break;
        };
        explanation.skipped.push((rule.written.name, reason.to_owned()));
    }
    Ok(Json(explanation))
}

async fn calls(request: RouteRequest) -> HttpResult<Json<Value>> {
    let mut calls = traffic::survey(request.node()).await?;
    calls.retain(|it| request.may_read(&format!("services/{}", it.to)));
    Ok(Json(json!({ "seconds": traffic::WINDOW.as_secs(), "calls": calls })))
}

async fn view(request: RouteRequest) -> HttpResult<HttpResponse> {
    let ((service, issuer), ViewQuery { calls, after }) = (own_service(&request)?, query(&request)?);
    let (registry, centre) = (request.service::<Registry>()?, request.service::<ConfigCentre>()?);
    let calls: Vec<_> = calls.split_terminator(',').collect();
    calls.iter().try_for_each(|it| check_service_name(it)).map_err(HttpError::bad_request)?;
    if calls.len() > CALLS_MAX {
        return Err(HttpError::bad_request(format!("a sidecar calls at most {CALLS_MAX} services")));
    }
    if !registry.is_synced() {
        return Err(RegistryError::NotSynced.into());
    }
    let read = async || -> HttpResult<_> {
        let ReleasedRules { revision, version, rules } = released(&request).await?;
        let callers = callers(&request).unwrap_or_default();
        let own_rules = rules.0.into_iter().map(|rule| rule.written).filter(|it| it.to == service);
        let view = SidecarView {
            digest: String::new(),
            roots: issuer.loaded.borrow().authority.roots.clone(),
            version,
            rules: own_rules.filter_map(|rule| rule.limited_to(&callers)).collect(),
            instances: calls.iter().map(|it| ((*it).to_owned(), sidecars(&registry, it))).collect(),
        };
        Ok((revision, Some(view.with_digest()).filter(|it| Some(&it.digest) != after.as_ref())))
    };
    let mut followers: Vec<_> = calls.iter().map(|it| registry.follow(it)).collect();
    let mut authorities = issuer.loaded.subscribe();
    let tokens_changed = request.tokens_changed();
    let (revision, mut changed) = read().await?;
    if changed.is_none() {
        let mut lists: FuturesUnordered<_> = followers.iter_mut().map(ServiceFollower::changed).collect();
        tokio::select! {
            biased;
            () = centre.passed(RULES_DOCUMENT, revision) => {}
            Some(_) = lists.next() => {}
            _ = authorities.changed() => {}
            () = tokens_changed => {}
            () = sleep(VIEW_WAIT) => return Ok(HttpResponse::NoContent().finish()),
        }
        changed = read().await?.1;
    }
    Ok(changed.map_or_else(|| HttpResponse::NoContent().finish(), |view| HttpResponse::Ok().json(view)))
}

/// It needs no majority.
async fn issue(request: RouteRequest) -> HttpResult<Json<IssuedCertificate>> {
    let ((service, issuer), CertificateRequest { public_key }) = (own_service(&request)?, request.json()?);
    let key = SubjectPublicKeyInfo::from_pem(&public_key)
        .map_err(|_| HttpError::bad_request("the body: public_key is no PEM text of a public key"))?;
    let issued = issuer.loaded.borrow().authority.issue(&service, &key, issuer.files.lifetime);
    let certificate = issued.map_err(|error| HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, error))?;
    tracing::info!(service, client = request.client_name(), "issued a certificate of the mesh");
    Ok(Json(IssuedCertificate { certificate }))
}

async fn report(request: RouteRequest) -> HttpResult<HttpResponse> {
    let ((service, _), SidecarReport { place, health, calls }) = (own_service(&request)?, request.json()?);
    let registry = request.service::<Registry>()?.restricted_to(&service);
    match (place.map(|it| it.instance(&service)), health) {
        (Some(instance), Some((health, output))) => {
            let check = format!("sidecar:{}", instance.id);
            let instance =
                instance.check(Check::ttl(REPORT_TTL).id(&check).deregister_after(DEREGISTER_AFTER));
            let known = registry.instance(&instance.id);
            if known.is_none() && registry.instances(&service).instances.len() >= INSTANCES_MAX {
                let text =
                    format!("{service} has {INSTANCES_MAX} instances, which is the maximum in the mesh");
                return Err(HttpError::new(StatusCode::CONFLICT, text));
            }
            if known.is_none_or(|known| known.instance != instance) {
                registry.register(instance).await?;
            }
            registry.heartbeat(&check, health, &output).await?;
        }
        (Some(instance), None) => drop(registry.deregister(&instance.id).await?),
        (None, _) => {}
    }
    // Last, because the sidecar repeats a failed report at another node.
    request.service::<TrafficLog>()?.record(&service, calls);
    Ok(HttpResponse::NoContent().finish())
}

/// The service in the path, if the client has its token.
fn own_service(request: &RouteRequest) -> HttpResult<(String, Arc<MeshIssuer>)> {
    let service = request.parameter("service")?;
    check_service_name(&service).map_err(HttpError::bad_request)?;
    if request.client_service() != Some(&service) {
        let fault = request.client_name().map_or_else(
            || "the mesh needs tokens, and this node has no http.tokens".to_owned(),
            |client| format!("the client {client:?} is not the service {service}"),
        );
        let text = format!("{fault}: see `synod token create --service {service}`");
        return Err(HttpError::new(StatusCode::FORBIDDEN, text));
    }
    let absent = "this node does not serve sidecars: it needs mesh.authority and mesh.key";
    let issuer = request.service().map_err(|_| HttpError::new(StatusCode::SERVICE_UNAVAILABLE, absent))?;
    Ok((service, issuer))
}

/// The callers to which rules apply. A certificate outlasts its token, so a service without a token is not among them.
fn callers(request: &RouteRequest) -> Option<BTreeSet<String>> {
    let mut callers = request.services_with_tokens()?;
    // A sidecar would refuse all rules for one such name.
    callers.retain(|service| check_service_name(service).is_ok());
    callers.insert(GATEWAY.to_owned());
    Some(callers)
}

fn query<T: DeserializeOwned>(request: &RouteRequest) -> HttpResult<T> {
    Query::from_query(request.http().query_string()).map(Query::into_inner).map_err(HttpError::bad_request)
}

/// A linearizable read, so a node that is cut off cannot bring a removed rule back.
async fn released(request: &RouteRequest) -> HttpResult<ReleasedRules> {
    let state = request.service::<ConfigCentre>()?.state(RULES_DOCUMENT).await?;
    let rules =
        state.released.as_ref().map(|it| MeshRules::parse(&it.document)).transpose().map_err(|error| {
            HttpError::new(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("this node cannot read line {} of the rules", error.line),
            )
        })?;
    let version = state.released.map_or(0, |it| it.info.number);
    Ok(ReleasedRules { revision: state.revision, version, rules: rules.unwrap_or_default() })
}

/// Only the fields that a balancer needs, because every service may ask.
fn sidecars(registry: &Registry, service: &str) -> Vec<(Instance, Health)> {
    let list = registry.instances(service);
    let all = list
        .instances
        .iter()
        .filter(|it| it.maintenance.is_none() && it.tags.iter().any(|tag| tag == MESH_TAG));
    all.map(|it| (Instance::new(service, &it.id).at(&it.address, it.port).zone(&it.zone), it.health))
        .collect()
}
