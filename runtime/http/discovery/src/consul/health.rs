//! The routes below `/v1/health`: instances with their checks, and checks by service or state.

use actix_web::HttpResponse;
use serde::Serialize;
use synod_http::{HttpError, HttpResult, RouteRequest};

use crate::consul::blocking::{self, indexed};
use crate::consul::json::{ConsulCheck, ConsulNode, ConsulService};
use crate::consul::parameters::Parameters;
use crate::consul::visibility::addressed;
use crate::registry::Health;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct HealthEntry<'a> {
    node: ConsulNode<'a>,
    service: ConsulService<'a>,
    checks: Vec<ConsulCheck<'a>>,
}

/// With `passing`, an instance with a warning is left out too, as in Consul.
pub(super) async fn service(request: RouteRequest) -> HttpResult<HttpResponse> {
    let parameters = Parameters::of(&request)?;
    let worst = if parameters.flag("passing")? == Some(true) { Health::Passing } else { Health::Critical };
    let list = blocking::service(&request, &parameters).await?;
    let instances = addressed(&list).filter(|it| it.health <= worst && parameters.matches_tags(it));
    let entries = instances.map(|instance| HealthEntry {
        node: ConsulNode::of(instance),
        service: ConsulService::of(instance),
        checks: [ConsulCheck::of_node(instance)].into_iter().chain(ConsulCheck::all_of(instance)).collect(),
    });
    Ok(indexed(list.index, entries.collect::<Vec<_>>()))
}

pub(super) async fn checks(request: RouteRequest) -> HttpResult<HttpResponse> {
    let list = blocking::service(&request, &Parameters::of(&request)?).await?;
    Ok(indexed(list.index, addressed(&list).flat_map(ConsulCheck::all_of).collect::<Vec<_>>()))
}

pub(super) async fn state(request: RouteRequest) -> HttpResult<HttpResponse> {
    let state = request.parameter("state")?;
    if !["any", "passing", "warning", "critical"].contains(&state.as_str()) {
        return Err(HttpError::bad_request("bad state: use any, passing, warning or critical"));
    }
    let (index, lists) = blocking::catalog(&request, &Parameters::of(&request)?).await?;
    let checks = lists.iter().flat_map(addressed).flat_map(ConsulCheck::all_of);
    Ok(indexed(index, checks.filter(|it| state == "any" || state == it.status.as_str()).collect::<Vec<_>>()))
}
