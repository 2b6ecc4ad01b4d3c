//! Serves the document: fetches the schemas, chooses the operations, and keeps the text for a moment.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, Response, StatusCode};
use serde_json::{Map, Value, json};
use synod::internal::wire::JsonForm;
use synod::internal::wire::address::stable_hash;
use synod::services::entities::NodeEntities;
use tokio::time::Instant;

use crate::auth::node_login::NodeLogin;
use crate::document::route::ProxyRoute;
use crate::document::target::RouteTarget;
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::openapi::components::ComponentSchemas;
use crate::openapi::operation::OperationWriter;
use crate::openapi::shapes::simplify;
use crate::targets::clients::RouteCall;

/// The parts that the gateway itself adds to requests and answers.
const ENVELOPES: &str = include_str!("envelopes.json");
const MAX_AGE: Duration = Duration::from_secs(2);
/// Those for which OpenAPI has a place. `GET` implies `HEAD`.
const METHODS: [Method; 5] = [Method::GET, Method::PUT, Method::POST, Method::DELETE, Method::PATCH];

pub(crate) async fn serve(
    call: RouteCall<'_>,
    title: &str,
    routes: &[ProxyRoute],
) -> Result<Response<Body>, ProxyError> {
    let mut kept = call.clients[call.position].openapi.lock().await;
    let text = match &*kept {
        Some((at, text)) if at.elapsed() < MAX_AGE => text.clone(),
        _ => {
            let own = &call.route.matcher.hosts;
            let shares_host = |hosts: &[String]| hosts.is_empty() || hosts.iter().any(|it| own.contains(it));
            let routes: Vec<_> = routes.iter().filter(|route| shares_host(&route.matcher.hosts)).collect();
            let kinds = join_all(routes.iter().map(|route| schemas_of(call, route))).await;
            let kinds = kinds.into_iter().collect::<Result<Vec<_>, _>>()?;
            let text = Bytes::from(
                document(title, &routes, &kinds, NodeLogin::cookie_name(call.node).as_deref()).to_string(),
            );
            kept.insert((Instant::now(), text)).1.clone()
        }
    };
    let mut response = Response::new(Body::full(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

/// A document without the routes of a kind that is down would look complete, so there is none then.
async fn schemas_of(call: RouteCall<'_>, route: &ProxyRoute) -> Result<Arc<Value>, ProxyError> {
    let Some(kind) = main_target(route).kind() else { return Ok(Arc::default()) };
    call.node.reach_pools().json_schemas(kind, JsonForm::Strict).await.ok_or_else(|| {
        let message = format_args!(
            "no host has described the kind {kind}: they are down, or of version 0.2.0 or earlier"
        );
        ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_schema", message)
    })
}

/// `kinds` has the schemas for each route.
fn document(title: &str, routes: &[&ProxyRoute], kinds: &[Arc<Value>], login_cookie: Option<&str>) -> Value {
    let envelopes: &Value = &serde_json::from_str(ENVELOPES).expect("the file is JSON");
    let (mut components, mut schemes) = (ComponentSchemas::new(&envelopes["schemas"]), Map::new());
    let (mut document, mut left_out) = (Value::Null, Vec::new());
    document["paths"] = Map::new().into();
    for (position, (route, kind)) in routes.iter().zip(kinds).enumerate() {
        let (mut methods, own) = (methods_of(route), &route.matcher.path);
        methods.retain(|method| !routes[..position].iter().any(|earlier| takes_all(earlier, route, method)));
        // OpenAPI takes paths that differ only in the names of parameters for the same.
        let mut paths = routes.iter().map(|it| &it.matcher.path);
        let path = &paths.find(|it| it.covers(own) && own.covers(it)).unwrap_or(own).text.replace("{*", "{");
        for method in &methods {
            let verb = method.as_str().to_ascii_lowercase();
            if !document["paths"][path][&verb].is_null() {
                left_out.push(route.name.as_str());
                continue;
            }
            let mut writer = OperationWriter::new(route, path, kind, envelopes, &mut components);
            writer.security(login_cookie, &mut schemes);
            let Some(mut operation) = writer.write(main_target(route), method) else {
                left_out.push(route.name.as_str());
                break;
            };
            operation["operationId"] = match format!("{}_{verb}", route.name) {
                _ if methods.len() == 1 => route.name.as_str().into(),
                id if routes.iter().any(|it| it.name == id) => format!("{}.{verb}", route.name).into(),
                id => id.into(),
            };
            document["paths"][path][verb] = operation;
        }
    }
    left_out.dedup();
    if !left_out.is_empty() {
        let reason = "These routes are left out, because they do not fit the program, or an earlier route has their path and method";
        document["info"]["description"] = format!("{reason}: {}.", left_out.join(", ")).into();
    }
    document["components"]["schemas"] = components.into_shaped().into();
    simplify(&mut document);
    document["servers"] = json!([{ "url": "/" }]);
    document["components"]["securitySchemes"] = schemes.into();
    document.sort_all_objects();
    document["info"]["version"] = format!("{:016x}", stable_hash(document.to_string().as_bytes())).into();
    document["info"]["title"] = title.into();
    document["openapi"] = "3.1.0".into();
    document
}

/// The first of those with the highest weight.
fn main_target(route: &ProxyRoute) -> &RouteTarget {
    &route.targets.iter().rev().max_by_key(|it| it.weight).expect("a route has a target").target
}

/// None for a target without types.
fn methods_of(route: &ProxyRoute) -> Vec<Method> {
    let has_types = main_target(route).has_types();
    METHODS.into_iter().filter(|it| has_types && route.matcher.methods.contains(it)).collect()
}

/// Whether no request with this method gets past an earlier route.
fn takes_all(earlier: &ProxyRoute, route: &ProxyRoute, method: &Method) -> bool {
    let first = &earlier.matcher;
    let has_method = first.methods.contains(method);
    let hosts = &route.matcher.hosts;
    let has_hosts =
        first.hosts.is_empty() || (!hosts.is_empty() && hosts.iter().all(|it| first.hosts.contains(it)));
    has_method
        && has_hosts
        && first.headers.is_empty()
        && first.scheme.is_none()
        && first.path.covers(&route.matcher.path)
}
