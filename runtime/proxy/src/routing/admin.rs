//! The operator's routes below `/proxy`. They read the routes in force, and send no request to any target.

use std::net::Ipv4Addr;

use actix_web::web::{Json, Query};
use hyper::Request;
use hyper::header::{HOST, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use synod_discovery::calls::{CallOptions, ServiceClient};
use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};

use crate::auth::identity::Authentication;
use crate::document::matcher::{Candidate, Mismatch};
use crate::document::route::{ProxyRoute, TokenEnd, WeightedTarget};
use crate::document::target::RouteTarget;
use crate::document::template::{Template, Variables};
use crate::message::path::normalise_path;
use crate::message::scheme::{Scheme, X_FORWARDED_PROTO};
use crate::routing::client_limits;
use crate::routing::reports::{RouteExplanation, RouteList, RouteSummary, TargetSummary, WithRules};
use crate::routing::service::in_force;
use crate::targets::actor::registered_actors;
use crate::targets::clients::TargetClients;

const READ: Right = Right::read("config/synod-proxy");

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::get("/proxy/routes", READ, list), Route::get("/proxy/explain", READ, explain)]
}

async fn list(request: RouteRequest) -> HttpResult<Json<WithRules<RouteList>>> {
    let (version, table) = in_force(request.node()).await?;
    let report = RouteList { version, routes: table.routes.iter().map(summary).collect() };
    Ok(Json(WithRules { report, rules: table.routes.iter().flat_map(rules).collect() }))
}

async fn explain(request: RouteRequest) -> HttpResult<Json<WithRules<RouteExplanation>>> {
    let mut head = described_request(request.http().query_string())?;
    let (version, table) = in_force(request.node()).await?;
    table.identity_headers.remove_from(&mut head.headers);
    let (node, path) = (request.node().name().to_string(), head.uri.path().to_owned());
    let mut explanation = RouteExplanation { node, version, path, skipped: Vec::new(), route: None };
    for route in &table.routes {
        let matcher = &route.matcher;
        let reason = match matcher.check(&Candidate::of(&head)) {
            Ok(()) => {
                explanation.route = Some(explained(&request, route, &head));
                return Ok(Json(WithRules { report: explanation, rules: rules(route) }));
            }
            Err(Mismatch::Path) => format!("the path is not {}", matcher.path.text),
            Err(Mismatch::Scheme) => format!("it does not serve {}", Scheme::of(&head.headers).as_str()),
            Err(Mismatch::Host) => format!("the host is not {}", matcher.hosts.join(" or ")),
            Err(Mismatch::Header(name)) => format!("the header {name} is missing, or has another value"),
            Err(Mismatch::Method) => format!("the method is not {}", methods(route).join(" or ")),
        };
        explanation.skipped.push((route.name.clone(), reason));
    }
    Ok(Json(WithRules { report: explanation, rules: Vec::new() }))
}

/// The request that the parameters `url`, `method` and `header` describe.
fn described_request(query: &str) -> HttpResult<Parts> {
    let (mut head, ()) = Request::new(()).into_parts();
    let pairs =
        Query::<Vec<(String, String)>>::from_query(query).map_err(HttpError::bad_request)?.into_inner();
    let (_, url) = pairs
        .iter()
        .find(|(name, _)| name == "url")
        .ok_or(HttpError::bad_request("give the parameter url"))?;
    set_url(&mut head, url)?;
    for (name, value) in &pairs {
        let wrong = |what| HttpError::bad_request(format!("{value:?} is no {what}"));
        match name.as_str() {
            "url" | "timeout_ms" => {}
            "method" => head.method = value.parse().map_err(|_| wrong("method"))?,
            "header" => {
                let (name, value) = header(value).ok_or_else(|| wrong("header: write `Name: value`"))?;
                if name == HOST || name == X_FORWARDED_PROTO {
                    head.headers.remove(&name);
                }
                head.headers.append(name, value);
            }
            _ => {
                return Err(HttpError::bad_request(format!("{name:?} is not one of url, method and header")));
            }
        }
    }
    Ok(head)
}

/// Takes a whole URL, one without its scheme, or a path. The default scheme is https.
fn set_url(head: &mut Parts, url: &str) -> HttpResult<()> {
    let wrong = || HttpError::bad_request(format!("{url:?} is no URL: write http://HOST/PATH, or /PATH"));
    let (scheme, rest) =
        url.split_once("://").filter(|(scheme, _)| !scheme.contains('/')).unwrap_or(("https", url));
    head.headers.insert(X_FORWARDED_PROTO, scheme.parse().map_err(|_| wrong())?);
    let rest = rest.split('#').next().unwrap_or_default();
    let (rest, query) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
    let (host, path) = rest.find('/').map_or((rest, "/"), |slash| rest.split_at(slash));
    if !host.is_empty() {
        let host: Authority = host.parse().map_err(|_| wrong())?;
        head.headers.insert(HOST, host.host().parse().map_err(|_| wrong())?);
    }
    let path = normalise_path(path).map_err(HttpError::bad_request)?;
    head.uri = format!("{path}{query}").parse().map_err(|_| wrong())?;
    Ok(())
}

fn header(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_once(':')?;
    name.parse().ok().zip(value.trim().parse().ok())
}

fn methods(route: &ProxyRoute) -> Vec<String> {
    route.matcher.methods.iter().map(ToString::to_string).collect()
}

fn summary(route: &ProxyRoute) -> RouteSummary {
    let condition = |(name, value): &(HeaderName, Option<HeaderValue>)| {
        format!("{name}: {}", value.as_ref().map_or("*".into(), |it| String::from_utf8_lossy(it.as_bytes())))
    };
    let target = |it: &WeightedTarget| TargetSummary {
        target: match &it.target {
            RouteTarget::Http(http) if http.tls.is_some() => format!("{} with TLS", it.target),
            RouteTarget::Http(http) if http.is_mesh => format!("{} in the mesh", it.target),
            target => target.to_string(),
        },
        percent: (it.weight as f64 * 10_000.0 / route.total_weight as f64).round() / 100.0,
        details: Vec::new(),
        instance: None,
    };
    RouteSummary {
        name: route.name.clone(),
        hosts: route.matcher.hosts.clone(),
        methods: methods(route),
        path: route.matcher.path.text.clone(),
        headers: route.matcher.headers.iter().map(condition).collect(),
        auth: route.authentication.label().to_owned(),
        rate_limit: client_limits::describe(route),
        timeout_ms: route.timeout.as_millis() as u64,
        targets: route.targets.iter().map(target).collect(),
    }
}

fn rules(route: &ProxyRoute) -> Vec<(String, String)> {
    let token_end = match route.token_end {
        TokenEnd::Streams => None,
        TokenEnd::AllRequests => Some("ends each open request with its token"),
        TokenEnd::NoRequest => Some("lets a stream outlive its token"),
    };
    let others = [
        route.matcher.scheme.map(|scheme| format!("serves only {}", scheme.as_str())),
        route.authentication.cookie().map(|it| format!("takes the token also from the cookie {}", it.name)),
        token_end.filter(|_| !matches!(route.authentication, Authentication::None)).map(str::to_owned),
        route.body_bytes_max.map(|bytes| format!("takes a body of at most {bytes} bytes")),
        route.sticky.as_ref().map(|it| format!("keeps a client on its instance by the cookie {}", it.name)),
    ];
    let all = route.access.describe().into_iter().chain(others.into_iter().flatten());
    all.map(|rule| (route.name.clone(), rule)).collect()
}

fn explained(request: &RouteRequest, route: &ProxyRoute, head: &Parts) -> RouteSummary {
    let variables = Variables { head, identity: None, address: Ipv4Addr::LOCALHOST.into() };
    let key = route.key.as_ref().filter(|key| !key.uses_address()).and_then(|key| key.text(variables).ok());
    let session = route.sticky.as_ref().and_then(|cookie| cookie.session(&head.headers));
    let (chosen, options) = match (session, key) {
        (Some(session), _) => (Some(route.target_at(session.draw)), session.options()),
        (None, Some(key)) => (Some(route.target_of_key(&key)), CallOptions::new().key(&*key)),
        (None, None) => (None, CallOptions::new()),
    };
    let mut summary = summary(route);
    for (position, (shown, weighted)) in summary.targets.iter_mut().zip(&route.targets).enumerate() {
        if let Some(chosen) = chosen {
            shown.percent = if chosen == position { 100.0 } else { 0.0 };
        }
        shown.details.extend(received(route, &weighted.target, variables));
        let clients = TargetClients::default();
        let has_instances = match &weighted.target {
            RouteTarget::Http(_) => true,
            RouteTarget::Actor(actor) => registered_actors(request.node(), &actor.name),
            RouteTarget::Entity(_)
            | RouteTarget::Index(_)
            | RouteTarget::Answer(_)
            | RouteTarget::File(_)
            | RouteTarget::SignIn
            | RouteTarget::OpenApi(_)
            | RouteTarget::LiveReads => false,
        };
        let is_fixed = matches!(&weighted.target, RouteTarget::Http(http) if http.service.is_none());
        let right = format!("services/{}", weighted.callee);
        if has_instances && !is_fixed && !request.may_read(&right) {
            shown.details.push(format!("its instances need the right to read {right:?}"));
        } else if has_instances {
            match clients.balanced(request.node(), weighted) {
                Ok(client) => describe_instances(client, options, shown),
                Err(error) => shown.details.push(error.message),
            }
        }
    }
    summary
}

/// What the target would get.
fn received(route: &ProxyRoute, target: &RouteTarget, variables: Variables<'_>) -> Option<String> {
    let varies = |template: &Template| template.uses_identity() || template.uses_address();
    let (verb, what, depends_on_client, text) = match target {
        RouteTarget::Http(_) => {
            let rewrite = route.rewrite.as_ref()?;
            ("gets", "path", varies(rewrite), rewrite.path(variables))
        }
        RouteTarget::Entity(entity) => {
            ("gets", "id", varies(&entity.id), entity.id.text(variables).map(String::from))
        }
        RouteTarget::Answer(answer) => {
            let redirect = answer.redirect.as_ref()?;
            ("gives", "location", redirect.depends_on_client(), redirect.location(variables))
        }
        RouteTarget::Actor(_)
        | RouteTarget::Index(_)
        | RouteTarget::File(_)
        | RouteTarget::SignIn
        | RouteTarget::OpenApi(_)
        | RouteTarget::LiveReads => {
            return None;
        }
    };
    Some(match text {
        _ if depends_on_client => format!("its {what} depends on the client"),
        Ok(text) => format!("it {verb} the {what} {text:?}"),
        Err(error) => format!("the request gets {}: {error}", error.status.as_u16()),
    })
}

fn describe_instances(client: &ServiceClient, options: CallOptions, shown: &mut TargetSummary) {
    shown.details.push(match client.preview(options) {
        Ok((instance, reason)) => {
            shown.instance = Some(instance.id.clone());
            format!("next instance: {} ({reason})", instance.id)
        }
        Err(cause) => format!("no instance would get it: {cause}"),
    });
    shown.details.extend(client.explain().to_string().lines().map(str::to_owned));
}
