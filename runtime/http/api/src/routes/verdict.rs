//! `/status/verdict` and `/status/may-stop`: the problems of the whole cluster, and whether nodes may stop.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde_json::json;
use synod::internal::verdict_within;
use synod::services::members::DepartureError;
use synod::services::verdict::{Absence, Finding, Verdict};

use crate::auth::authenticator::Caller;
use crate::fault::Fault;
use crate::request::query::{Query, malformed};
use crate::state::gateway_state::GatewayState;

/// `GET /status/verdict`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let mut verdict = judge(&request, &Query::of(&request, &["timeout_ms"])?, &state).await?;
    if !Caller::of(&request)?.may_see_all_names() {
        verdict.findings.iter_mut().for_each(Finding::redact);
    }
    Ok(HttpResponse::Ok().json(verdict))
}

/// `GET /status/may-stop`. A no has status 409, so that `curl --fail` is a safe check.
pub(crate) async fn may_stop(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["nodes", "for_good", "allow_differing", "timeout_ms"])?;
    let absence = if is_set(&query, "for_good")? { Absence::Permanent } else { Absence::Temporary };
    let allows_differing = is_set(&query, "allow_differing")?;
    let nodes = query.text("nodes")?.unwrap_or_default();
    let mut nodes: Vec<&str> = nodes.split(',').collect();
    nodes.sort_unstable();
    nodes.dedup();
    if nodes.contains(&"") {
        return Err(malformed("nodes", "give the names of members, with commas between them"));
    }
    let mut verdict = judge(&request, &query, &state).await?;
    if allows_differing {
        verdict.allow_differing();
    }
    if let Some(unknown) = nodes.iter().find(|node| !verdict.has_node(node)) {
        return Err(DepartureError::Unknown((*unknown).to_owned()).into());
    }
    let Err(mut reasons) = verdict.may_stop(&nodes, absence) else {
        let mut answer = json!({ "may_stop": true, "reasons": [] });
        let warnings = verdict.stop_warnings(&nodes);
        if !warnings.is_empty() {
            let may_see = Caller::of(&request)?.may_see_all_names();
            answer["warnings"] =
                if may_see { json!(warnings) } else { json!(["a quorum needs a slow disk"]) };
        }
        return Ok(HttpResponse::Ok().json(answer));
    };
    if !Caller::of(&request)?.may_see_all_names() {
        reasons = vec!["a token with `--administer` or `--read ''` shows the reasons".to_owned()];
    }
    Ok(HttpResponse::Conflict().json(json!({ "may_stop": false, "reasons": reasons })))
}

fn is_set(query: &Query<'_>, name: &str) -> Result<bool, Fault> {
    let text = query.text(name)?;
    text.map_or(Ok(false), |text| {
        text.parse::<bool>().map_err(|_other| malformed(name, "give true or false"))
    })
}

async fn judge(request: &HttpRequest, query: &Query<'_>, state: &GatewayState) -> Result<Verdict, Fault> {
    let deadline = query.deadline(request, &state.config)?;
    let node = state.first.node().filter(|node| node.cluster().is_ok());
    let node = node.ok_or_else(|| Fault::NoRoute(request.path().to_owned()))?;
    Ok(verdict_within(&node, deadline.left().mul_f32(0.9)).await)
}
