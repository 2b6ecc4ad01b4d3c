//! The table of routes. Whatever stands in none of its lines is answered in JSON like everything else.

use actix_web::guard::{Any, Get, Head};
use actix_web::http::Method;
use actix_web::http::header::ALLOW;
use actix_web::web::{self, Data, ServiceConfig};
use actix_web::{FromRequest, Handler, HttpRequest, HttpResponse, Resource, Responder, Route};

use crate::entities::ENTITIES;
use crate::fault::Fault;
use crate::gate::Gate;
use crate::key::KEYS;
use crate::registers::{REGISTER, REGISTERS, STORE};
use crate::{
    backup, entities, group, health, kv, leader, lease, members, nodes, registers, sends, shards, snapshot,
    txn,
};

/// The methods of RFC 9110 and RFC 5789, which every server knows, whether it has a use for them or not.
const KNOWN: [Method; 9] = [
    Method::GET,
    Method::HEAD,
    Method::POST,
    Method::PUT,
    Method::DELETE,
    Method::CONNECT,
    Method::OPTIONS,
    Method::TRACE,
    Method::PATCH,
];

/// Registers every route.
pub(crate) fn configure(app: &mut ServiceConfig, gate: Data<Gate>) {
    let group =
        web::resource("/groups/{group}").route(read(group::get)).put(group::put).delete(group::delete);
    let register =
        web::resource(REGISTER).route(read(registers::get)).put(registers::put).delete(registers::delete);
    let store = web::resource(STORE).route(read(registers::status));
    let drained = web::resource("/shards/drained/{node}").put(shards::drained).delete(shards::drained);
    let leaving = web::resource("/nodes/{node}/drain").put(nodes::drain).delete(nodes::cancel_drain);
    // First, as a fixed beginning costs less to compare than the patterns of the others.
    let registers = web::scope(REGISTERS)
        .service(others(store, "GET, HEAD, OPTIONS"))
        .service(others(register, "GET, HEAD, PUT, DELETE, OPTIONS"));
    app.app_data(gate)
        .service(registers)
        .configure(of_a_map)
        .service(others(web::resource("/groups").route(read(group::list)), "GET, HEAD, OPTIONS"))
        .service(others(group, "GET, HEAD, PUT, DELETE, OPTIONS"))
        .service(web::scope("/groups/{group}").configure(of_a_map))
        .service(others(web::resource(ENTITIES).post(entities::post), "POST, OPTIONS"))
        .service(others(web::resource("/nodes").route(read(nodes::list)), "GET, HEAD, OPTIONS"))
        .service(others(web::resource("/shards").route(read(shards::list)), "GET, HEAD, OPTIONS"))
        .service(others(web::resource("/shards/plan").route(read(shards::plan)), "GET, HEAD, OPTIONS"))
        .service(others(web::resource("/shards/sends").route(read(sends::list)), "GET, HEAD, OPTIONS"))
        .service(others(web::resource(sends::SEND).delete(sends::delete), "DELETE, OPTIONS"))
        .service(others(drained, "PUT, DELETE, OPTIONS"))
        .service(others(web::resource("/nodes/{node}").delete(nodes::remove), "DELETE, OPTIONS"))
        .service(others(leaving, "PUT, DELETE, OPTIONS"))
        .service(others(web::resource("/healthz").route(read(health::healthz)), "GET, HEAD, OPTIONS"))
        .service(others(web::resource("/readyz").route(read(health::readyz)), "GET, HEAD, OPTIONS"))
        .service(others(web::resource("/metrics").route(read(health::metrics)), "GET, HEAD, OPTIONS"))
        .default_service(web::to(no_route));
}

/// What there is for every map: the first one, and that of each group below its path.
fn of_a_map(map: &mut ServiceConfig) {
    let key = web::resource(KEYS).route(read(kv::get)).put(kv::put).delete(kv::delete);
    let lease = web::resource("/leases/{lease}").put(lease::keep_alive).delete(lease::revoke);
    let members = web::resource("/members").route(read(members::get)).put(members::put);
    map.service(others(web::resource("/kv").route(read(kv::range_or_watch)), "GET, HEAD, OPTIONS"))
        .service(others(key, "GET, HEAD, PUT, DELETE, OPTIONS"))
        .service(others(web::resource("/txn").post(txn::post), "POST, OPTIONS"))
        .service(others(web::resource("/leases").post(lease::grant), "POST, OPTIONS"))
        .service(others(lease, "PUT, DELETE, OPTIONS"))
        .service(others(web::resource("/backup").route(read(backup::backup)), "GET, HEAD, OPTIONS"))
        .service(others(members, "GET, HEAD, PUT, OPTIONS"))
        .service(others(web::resource("/leader").put(leader::put), "PUT, OPTIONS"))
        .service(others(web::resource("/snapshot").put(snapshot::put), "PUT, OPTIONS"))
        .service(others(web::resource("/status").route(read(health::status)), "GET, HEAD, OPTIONS"));
}

/// GET, and HEAD as the same without a body, which `answer` leaves out.
fn read<F, Args>(handler: F) -> Route
where
    F: Handler<Args>,
    Args: FromRequest + 'static,
    F::Output: Responder + 'static,
{
    web::route().guard(Any(Get()).or(Head())).to(handler)
}

/// Answers every other method of a resource.
fn others(resource: Resource, allowed: &'static str) -> Resource {
    resource.default_service(web::to(move |request: HttpRequest| async move {
        if request.method() == Method::OPTIONS {
            return Ok(HttpResponse::NoContent().insert_header((ALLOW, allowed)).finish());
        }
        check_known(request.method())?;
        Err(Fault::Method { method: request.method().to_string(), allowed })
    }))
}

async fn no_route(request: HttpRequest) -> Result<HttpResponse, Fault> {
    // `OPTIONS *` asks about the server, not about a resource.
    if request.method() == Method::OPTIONS && request.path() == "*" {
        return Ok(HttpResponse::NoContent()
            .insert_header((ALLOW, "GET, HEAD, POST, PUT, DELETE, OPTIONS"))
            .finish());
    }
    check_known(request.method())?;
    Err(Fault::NoRoute(request.path().to_owned()))
}

fn check_known(method: &Method) -> Result<(), Fault> {
    if KNOWN.contains(method) { Ok(()) } else { Err(Fault::UnknownMethod(method.to_string())) }
}
