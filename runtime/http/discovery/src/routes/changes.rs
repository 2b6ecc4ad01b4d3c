//! The routes that change an instance. The right to a service never reaches an id of another service.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use synod_http::{HttpError, HttpResult, RouteRequest};

use crate::registry::{Health, RegisteredInstance, Registry, RegistryError};
use crate::routes::bodies::{self, HeartbeatBody, InstanceBody, MaintenanceBody};
use crate::routes::reads::synced;

/// The instance that a path names.
struct InstancePath {
    service: String,
    id: String,
    /// It changes only instances of `service`, for which the gateway has checked the right.
    registry: Registry,
}

pub(super) async fn register(request: RouteRequest) -> HttpResult<HttpResponse> {
    let path = InstancePath::of(&request)?;
    let instance = bodies::required::<InstanceBody>(&request)?.into_instance(&path.service, &path.id)?;
    if instance.has_active_checks() {
        request.check_administer()?;
    }
    path.answer(path.registry.register(instance).await)
}

pub(super) async fn deregister(request: RouteRequest) -> HttpResult<HttpResponse> {
    let path = InstancePath::of(&request)?;
    if path.registry.deregister(&path.id).await? { path.answer(Ok(())) } else { Err(path.not_found()) }
}

pub(super) async fn heartbeat(request: RouteRequest) -> HttpResult<HttpResponse> {
    let path = InstancePath::of(&request)?;
    let HeartbeatBody { check, health, output } = bodies::optional(&request)?;
    let instance = synced(&request).await?.find(&path.id).await.filter(|it| it.service == path.service);
    let instance = instance.ok_or_else(|| path.not_found())?;
    let check = check_with_ttl(&instance, check.as_deref())?;
    path.answer(path.registry.heartbeat(check, health.unwrap_or(Health::Passing), &output).await)
}

pub(super) async fn begin_maintenance(request: RouteRequest) -> HttpResult<HttpResponse> {
    let path = InstancePath::of(&request)?;
    let MaintenanceBody { reason } = bodies::optional(&request)?;
    path.answer(path.registry.set_maintenance(&path.id, Some(&reason)).await)
}

pub(super) async fn end_maintenance(request: RouteRequest) -> HttpResult<HttpResponse> {
    let path = InstancePath::of(&request)?;
    path.answer(path.registry.set_maintenance(&path.id, None).await)
}

impl InstancePath {
    fn of(request: &RouteRequest) -> HttpResult<Self> {
        bodies::query(request, &[])?;
        let (service, id) = (request.parameter("service")?, request.parameter("id")?);
        Ok(Self { registry: request.service::<Registry>()?.restricted_to(&service), service, id })
    }

    fn answer(&self, result: Result<(), RegistryError>) -> HttpResult<HttpResponse> {
        match result {
            Ok(()) => Ok(HttpResponse::NoContent().finish()),
            Err(RegistryError::NoInstance(_)) => Err(self.not_found()),
            Err(error) => Err(error.into()),
        }
    }

    fn not_found(&self) -> HttpError {
        let Self { service, id, .. } = self;
        HttpError::new(StatusCode::NOT_FOUND, format!("the service {service:?} has no instance {id:?}"))
    }
}

/// The id of the check that a heartbeat is for: the named one, or the only one.
fn check_with_ttl<'a>(instance: &'a RegisteredInstance, named: Option<&str>) -> HttpResult<&'a str> {
    let ids: Vec<&str> = instance.checks.iter().filter(|it| !it.is_active()).map(|it| &*it.id).collect();
    let found = match (named, &ids[..]) {
        (Some(named), ids) => ids.iter().find(|id| **id == named),
        (None, [only]) => Some(only),
        (None, _) => None,
    };
    found.copied().ok_or_else(|| {
        HttpError::bad_request(match ids[..] {
            [] => format!("the instance {:?} has no check with a time to live", instance.id),
            _ => format!("name one of the instance's checks with a time to live: {}", ids.join(", ")),
        })
    })
}
