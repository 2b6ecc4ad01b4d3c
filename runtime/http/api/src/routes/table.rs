//! The table of the gateway's own routes: method, path, right and handler.

use actix_web::http::Method;

use crate::auth::clients::Need;
use crate::request::key::KEYS;
use crate::routes::map::{kv, leases, txn};
use crate::routes::{
    actors, backup, cluster_backup, entities, entity_admin, entity_history, entity_import, entity_repair,
    feeds, groups, health, indexes, kind_names, leader, machine_schemas, machines, members, nodes, pools,
    recovery, registers, sends, set_aside, shards, snapshot, transactions, unique_values, verdict,
    workflow_admin, workflows,
};
use crate::routing::{Right, Route};

const GET: Method = Method::GET;
const POST: Method = Method::POST;
const PUT: Method = Method::PUT;
const DELETE: Method = Method::DELETE;

/// All routes, in the order in which paths are compared. The lines of one path have to be neighbours.
pub(crate) fn built_in() -> Vec<Route> {
    // First, as a fixed beginning costs less to compare than the patterns of the others.
    let mut routes = Vec::from(of_registers().map(|route| route.below("/registers")));
    routes.extend(of_a_map());
    routes.push(Route::new(GET, "/backup/all", Right::BACKUP, cluster_backup::get));
    routes.extend(of_groups());
    routes.extend(of_a_map().map(|route| route.below("/groups/{group}")));
    routes.extend(of_the_cluster());
    routes.push(Route::new(GET, "/status/verdict", Right::client(), verdict::get));
    routes.push(Route::new(GET, "/status/may-stop", Right::client(), verdict::may_stop));
    routes.push(Route::new(GET, "/admin/actors", Right::admin("lets its actors be listed"), actors::list));
    routes.extend(of_entity_admin());
    let forget = Right::admin("lets schemas be forgotten");
    routes.push(Route::new(GET, "/admin/machines/schemas", Right::INSPECT, machine_schemas::get));
    routes.push(Route::new(DELETE, "/admin/machines/schemas", forget, machine_schemas::forget));
    routes.push(Route::new(GET, "/feeds/{kind}/{shard}", Right::read_of(kind_names::right_key), feeds::get));
    routes.push(
        Route::new(GET, "/indexes/{kind}/{index}", Right::read_of(kind_names::right_key), indexes::get)
            .optional(),
    );
    routes.push(Route::new(GET, "/admin/entities/index", Right::INSPECT, indexes::inspect));
    let claim = Right::admin("lets unique values be claimed or freed");
    routes.push(Route::new(POST, "/admin/entities/claims", claim, unique_values::claim));
    routes.push(Route::new(DELETE, "/admin/entities/claims", claim, unique_values::free));
    let import = Right::admin("lets entities be imported");
    routes.push(Route::new(POST, "/admin/entities/import", import, entity_import::post));
    let repair = Right::admin("lets entities be repaired");
    routes.push(Route::new(POST, "/admin/entities/call", repair, entity_repair::call));
    routes.push(Route::new(POST, "/admin/entities/patch", repair, entity_repair::patch));
    routes.push(Route::new(GET, "/admin/machines/state", Right::INSPECT, machines::show));
    let adopt = Right::admin("lets the state of a state machine be replaced");
    routes.push(Route::new(POST, "/admin/machines/adopt", adopt, machines::adopt));
    routes.extend(of_workflows());
    routes
}

fn of_registers() -> [Route; 4] {
    const REGISTER: &str = "/{store}/{key:.*}";
    let (read, write) = (Right::read_of(registers::right_key), Right::write_of(registers::right_key));
    [
        Route::new(GET, "/{store}", Right::read_of(registers::right_prefix), registers::status),
        Route::new(GET, REGISTER, read, registers::get),
        Route::new(PUT, REGISTER, write, registers::put).conditional(),
        Route::new(DELETE, REGISTER, write, registers::delete).conditional(),
    ]
}

/// The routes of every map: the first one, and that of each group below its path.
fn of_a_map() -> [Route; 14] {
    let write_some = Right::fixed(Need::WriteSome);
    [
        Route::new(GET, "/kv", Right::EACH_KEY, kv::range_or_watch),
        Route::new(GET, KEYS, Right::EACH_KEY, kv::get),
        Route::new(PUT, KEYS, Right::EACH_KEY, kv::put).conditional(),
        Route::new(DELETE, KEYS, Right::EACH_KEY, kv::delete).conditional(),
        Route::new(POST, "/txn", Right::EACH_KEY, txn::post),
        Route::new(POST, "/leases", write_some, leases::grant),
        Route::new(PUT, "/leases/{lease}", write_some, leases::keep_alive),
        Route::new(DELETE, "/leases/{lease}", write_some, leases::revoke),
        Route::new(GET, "/backup", Right::BACKUP, backup::backup),
        Route::new(GET, "/members", Right::client(), members::get),
        Route::new(PUT, "/members", Right::admin("lets its members be changed"), members::put),
        Route::new(PUT, "/leader", Right::admin("lets its leader be chosen"), leader::put),
        Route::new(PUT, "/snapshot", Right::admin("takes snapshots"), snapshot::put),
        Route::new(GET, "/status", Right::client(), health::status),
    ]
}

fn of_entity_admin() -> [Route; 19] {
    let forget = Right::admin("lets schemas be forgotten");
    let erase = Right::admin("lets entities be erased");
    let (inspect, change) = (Right::INSPECT, Right::admin("lets sends be retried or dropped"));
    let rebuild = Right::admin("lets entities be rebuilt");
    let resolve = Right::admin("lets transactions be resolved");
    let decide = Right::admin("lets work be quarantined, released or skipped");
    [
        Route::new(GET, "/admin/entities", inspect, entity_admin::kinds),
        Route::new(GET, "/admin/entities/schemas", inspect, entity_admin::schemas),
        Route::new(DELETE, "/admin/entities/schemas", forget, entity_admin::forget_schemas),
        Route::new(GET, "/admin/entities/ids", inspect, entity_admin::ids),
        Route::new(GET, "/admin/entities/entity", inspect, entity_admin::entity),
        Route::new(DELETE, "/admin/entities/entity", erase, entity_admin::erase),
        Route::new(GET, "/admin/entities/rows", inspect, entity_admin::rows),
        Route::new(GET, "/admin/entities/erasures", inspect, entity_admin::erasures),
        Route::new(POST, "/admin/entities/purge", erase, entity_admin::purge),
        Route::new(GET, "/admin/entities/history", inspect, entity_history::read),
        Route::new(GET, "/admin/entities/rebuild", inspect, entity_history::rebuild),
        Route::new(POST, "/admin/entities/rebuild", rebuild, entity_history::rebuild),
        Route::new(GET, "/admin/entities/sends", inspect, sends::list),
        Route::new(DELETE, "/admin/entities/sends/{shard}/{number}", change, sends::delete),
        Route::new(POST, "/admin/entities/sends/{shard}/{number}/retry", change, entity_admin::retry),
        Route::new(GET, "/admin/entities/set-aside", inspect, set_aside::list),
        Route::new(POST, "/admin/entities/set-aside/{change}", decide, set_aside::change),
        Route::new(GET, "/admin/entities/transactions", inspect, transactions::list),
        Route::new(POST, "/admin/entities/transactions/{decision}", resolve, transactions::resolve),
    ]
}

fn of_workflows() -> [Route; 9] {
    const WORKFLOW: &str = "/workflows/{workflow:.*}";
    let (of_entity, change) =
        (Right::write_of(workflows::right_key), Right::admin("lets workflows be changed"));
    [
        Route::new(PUT, WORKFLOW, of_entity, workflows::start),
        Route::new(GET, WORKFLOW, of_entity, workflows::status),
        Route::new(POST, WORKFLOW, of_entity, workflows::signal),
        Route::new(DELETE, WORKFLOW, of_entity, workflows::cancel),
        Route::new(GET, "/admin/workflows", Right::INSPECT, workflow_admin::list),
        Route::new(GET, "/admin/workflows/workflow", Right::INSPECT, workflow_admin::show),
        Route::new(GET, "/admin/workflows/history", Right::INSPECT, workflow_admin::export),
        Route::new(POST, "/admin/workflows/resume-all", change, workflow_admin::resume_all),
        Route::new(POST, "/admin/workflows/{change}", change, workflow_admin::change),
    ]
}

fn of_groups() -> [Route; 4] {
    [
        Route::new(GET, "/groups", Right::client(), groups::list),
        Route::new(GET, "/groups/{group}", Right::client(), groups::get),
        Route::new(PUT, "/groups/{group}", Right::admin("lets groups be made"), groups::put),
        Route::new(DELETE, "/groups/{group}", Right::admin("lets groups be removed"), groups::delete),
    ]
}

fn of_the_cluster() -> [Route; 28] {
    let (drain, remove) = (Right::admin("lets nodes be drained"), Right::admin("lets nodes be removed"));
    let drop_send = Right::admin("lets sends be dropped");
    [
        Route::new(POST, "/entities/{entity:.*}", Right::write_of(entities::right_key), entities::post),
        Route::new(GET, "/nodes", Right::client(), nodes::list),
        Route::new(GET, "/shards", Right::client(), shards::list),
        Route::new(GET, "/shards/plan", Right::client(), shards::plan),
        Route::new(GET, "/shards/pools", Right::client(), pools::list),
        // The list has the ids of entities.
        Route::new(GET, "/shards/sends", Right::INSPECT, sends::list),
        Route::new(DELETE, "/shards/sends/{shard}/{number}", drop_send, sends::delete),
        Route::new(PUT, "/shards/drained/{node}", drain, shards::drained),
        Route::new(DELETE, "/shards/drained/{node}", drain, shards::drained),
        Route::new(GET, "/shards/drained/{node}/leaders", Right::client(), shards::drained_leaders),
        Route::new(PUT, "/shards/drained/{node}/leaders", drain, shards::drained_leaders),
        Route::new(DELETE, "/shards/drained/{node}/leaders", drain, shards::drained_leaders),
        Route::new(GET, "/shards/lost", Right::client(), recovery::lost),
        Route::new(POST, "/shards/lost", Right::admin("lets shards be recovered"), recovery::lost),
        Route::new(DELETE, "/nodes/{node}", remove, nodes::remove),
        Route::new(PUT, "/nodes/{node}/drain", remove, nodes::drain),
        Route::new(DELETE, "/nodes/{node}/drain", remove, nodes::cancel_drain),
        Route::new(PUT, "/nodes/{node}/successor", remove, nodes::replace),
        Route::new(DELETE, "/admin/repair/vacancies", Right::admin("accepts fewer voters"), nodes::shrink),
        Route::new(PUT, "/admin/repair/suspension", Right::admin("suspends repair"), nodes::suspend_repair),
        Route::new(DELETE, "/admin/repair/suspension", Right::admin("resumes repair"), nodes::suspend_repair),
        Route::new(POST, "/admin/upgrade/finish", Right::admin("finishes upgrades"), nodes::finish_upgrade),
        Route::new(PUT, "/admin/writes/closure", Right::admin("closes the cluster"), nodes::close_writes),
        Route::new(DELETE, "/admin/writes/closure", Right::admin("opens the cluster"), nodes::close_writes),
        Route::new(GET, "/healthz", Right::OPEN, health::healthz),
        Route::new(GET, "/readyz", Right::OPEN, health::readyz),
        Route::new(GET, "/servingz", Right::OPEN, health::servingz),
        Route::new(GET, "/metrics", Right::client(), health::metrics),
    ]
}
