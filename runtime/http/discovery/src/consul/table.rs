//! The table of Consul's routes.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};

use crate::consul::blocking::WAIT_MAX;
use crate::consul::{agent, catalog, cluster, health, http_sd};
use crate::registry::Health;

/// Matches what no earlier line does.
const OTHER: &str = "/v1/{rest:.*}";

/// Consul's routes below `/v1`, and `/http_sd`. They need a started [`Registry`](crate::registry::Registry).
#[must_use]
pub fn routes() -> Vec<Route> {
    // The handlers check the right where the body or a row names the service, and filter lists.
    let (client, read) = (Right::client(), Right::read("services/{service}"));
    vec![
        Route::put("/v1/agent/service/register", client, agent::register),
        Route::put("/v1/agent/service/deregister/{id:.*}", client, agent::deregister),
        Route::put("/v1/agent/service/maintenance/{id:.*}", client, agent::maintenance),
        Route::get("/v1/agent/service/{id}", client, agent::service),
        Route::get("/v1/agent/services", client, agent::services),
        Route::get("/v1/agent/checks", client, agent::checks),
        Route::put("/v1/agent/check/pass/{id:.*}", client, |it| agent::mark(it, Health::Passing)),
        Route::put("/v1/agent/check/warn/{id:.*}", client, |it| agent::mark(it, Health::Warning)),
        Route::put("/v1/agent/check/fail/{id:.*}", client, |it| agent::mark(it, Health::Critical)),
        Route::put("/v1/agent/check/update/{id:.*}", client, agent::update),
        Route::get("/v1/agent/self", client, cluster::agent),
        Route::get("/v1/catalog/services", client, catalog::services).long_poll(WAIT_MAX),
        Route::get("/v1/catalog/service/{service}", read, catalog::service).long_poll(WAIT_MAX),
        Route::get("/v1/catalog/nodes", client, cluster::nodes).long_poll(WAIT_MAX),
        Route::get("/v1/catalog/datacenters", client, cluster::datacenters),
        Route::get("/v1/health/service/{service}", read, health::service).long_poll(WAIT_MAX),
        Route::get("/v1/health/checks/{service}", read, health::checks).long_poll(WAIT_MAX),
        Route::get("/v1/health/state/{state}", client, health::state).long_poll(WAIT_MAX),
        Route::get("/v1/status/leader", client, cluster::leader),
        Route::get("/v1/status/peers", client, cluster::peers),
        Route::get(OTHER, client, unsupported),
        Route::put(OTHER, client, unsupported),
        Route::post(OTHER, client, unsupported),
        Route::delete(OTHER, client, unsupported),
        Route::get("/http_sd", client, http_sd::targets),
    ]
}

/// Not 404, which clients take for a missing key or session.
async fn unsupported(request: RouteRequest) -> HttpResult<HttpResponse> {
    let path = request.http().path();
    let text = format!(
        "{path} is not supported: of Consul's API, synod has the registration, catalog and health of services"
    );
    Err(HttpError::new(StatusCode::NOT_IMPLEMENTED, text))
}
