//! The routes below `/v1/agent` that register instances and report their health. Every member acts as the agent of all instances.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use synod::protocols::small_code::CollectMap;
use synod_http::{HttpError, HttpResult, RouteRequest};

use crate::consul::cluster::host;
use crate::consul::fields::Fields;
use crate::consul::json::{ConsulCheck, ConsulService};
use crate::consul::parameters::{Parameters, bad_parameter};
use crate::consul::registration;
use crate::consul::visibility::{addressed, key_of, readable, synced_registry};
use crate::registry::{Health, Registry, RegistryError};

pub(super) async fn register(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    let (instance, id) = registration::instance(request.body(), default_address(&request))?;
    let registry = writable(&request, &instance.service)?;
    if instance.has_active_checks() {
        request.check_administer()?;
    }
    registry.register_with(instance, id).await?;
    Ok(HttpResponse::Ok().finish())
}

/// An unknown id is no error, so that a client can repeat the request.
pub(super) async fn deregister(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    let id = request.parameter("id")?;
    if let Some(service) = synced_registry(&request).await?.service_of(&id).await? {
        writable(&request, &service)?.deregister(&id).await?;
    }
    Ok(HttpResponse::Ok().finish())
}

pub(super) async fn maintenance(request: RouteRequest) -> HttpResult<HttpResponse> {
    let (parameters, id) = (Parameters::of(&request)?, request.parameter("id")?);
    let is_enabled = parameters.flag("enable")?.ok_or_else(|| bad_parameter("enable", "it is missing"))?;
    let reason = is_enabled.then(|| parameters.first("reason").unwrap_or("no reason was given"));
    let instance = synced_registry(&request).await?.find(&id).await;
    let instance = instance.ok_or_else(|| RegistryError::NoInstance(id.clone()))?;
    writable(&request, &instance.service)?.set_maintenance(&id, reason).await?;
    Ok(HttpResponse::Ok().finish())
}

/// `pass`, `warn` and `fail`.
pub(super) async fn mark(request: RouteRequest, health: Health) -> HttpResult<HttpResponse> {
    let parameters = Parameters::of(&request)?;
    heartbeat(&request, health, parameters.first("note").unwrap_or_default()).await
}

pub(super) async fn update(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    let mut fields = Fields::of_body(request.body())?;
    let health = fields.take("Status")?.ok_or_else(|| fields.refusal("Status", "it is missing"))?;
    let output: String = fields.take("Output")?.unwrap_or_default();
    fields.finish(&[])?;
    heartbeat(&request, health, &output).await
}

pub(super) async fn service(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    let id = request.parameter("id")?;
    let instance = synced_registry(&request).await?.find(&id).await.ok_or(RegistryError::NoInstance(id))?;
    request.check_read(&key_of(&instance.service)).map_err(|_| forbidden("read"))?;
    Ok(HttpResponse::Ok().json(ConsulService::of(&instance)))
}

pub(super) async fn services(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    let lists = readable(&request, &*synced_registry(&request).await?);
    let services = lists.iter().flat_map(addressed).map(|it| (&it.id, ConsulService::of(it)));
    Ok(HttpResponse::Ok().json(services.collect_map()))
}

pub(super) async fn checks(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    let lists = readable(&request, &*synced_registry(&request).await?);
    let checks = lists.iter().flat_map(addressed).flat_map(ConsulCheck::all_of);
    Ok(HttpResponse::Ok().json(checks.map(|it| (it.id.clone(), it)).collect_map()))
}

async fn heartbeat(request: &RouteRequest, health: Health, output: &str) -> HttpResult<HttpResponse> {
    let id = request.parameter("id")?;
    let instance = synced_registry(request).await?.find_by_check(&id).await;
    let instance = instance.ok_or_else(|| RegistryError::NoCheck(id.clone()))?;
    writable(request, &instance.service)?.heartbeat(&id, health, output).await?;
    Ok(HttpResponse::Ok().finish())
}

/// In Consul it is that of the agent on the client's machine. For a client on this node's machine, other machines need this node's address.
fn default_address(request: &RouteRequest) -> Option<String> {
    let client = request.http().peer_addr()?.ip().to_canonical();
    let view = request.node().cluster().ok()?.view();
    let own = view.members.get(request.node().name()).map(host);
    let own = own.filter(|host| client.is_loopback() && !["", "0.0.0.0", "::"].contains(host));
    Some(own.map_or_else(|| client.to_string(), str::to_owned))
}

/// A handle that changes only this service, if the client may.
fn writable(request: &RouteRequest, service: &str) -> HttpResult<Registry> {
    request.check_write(&key_of(service)).map_err(|_| forbidden("write"))?;
    Ok(request.service::<Registry>()?.restricted_to(service))
}

/// It does not name the service, which a client that sent only an id may not know.
fn forbidden(right: &str) -> HttpError {
    let text =
        format!("the client lacks the right: {right} \"services/NAME\" for the service of this instance");
    HttpError::new(StatusCode::FORBIDDEN, text)
}
