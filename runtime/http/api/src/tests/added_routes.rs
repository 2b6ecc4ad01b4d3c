//! The rules for the routes of features. The integration tests serve such routes.

use crate::routes::table::built_in;
use crate::routing::{HttpResult, Right, Route, RouteRequest, Router};

async fn empty(_: RouteRequest) -> HttpResult<&'static str> {
    Ok("")
}

#[test]
fn a_route_that_is_hidden_or_has_an_unclear_right_is_refused() {
    for (path, right, rule) in [
        ("/kv/tickets", Right::client(), "a literal segment"),
        ("/healthz", Right::client(), "a literal segment"),
        ("/{any}", Right::client(), "a literal segment"),
        ("my/tickets", Right::client(), "a literal segment"),
        ("/tickets/{group}", Right::administer(), "selects a map"),
        ("/tickets/{group:.*}", Right::administer(), "selects a map"),
        ("/tickets/{queue}", Right::write("tickets/{name}"), "its path lacks"),
        ("/tickets/{queue}", Right::read("tickets/{queue"), "its path lacks"),
        ("/tickets", Right::client(), "added twice"),
    ] {
        let added = vec![Route::post("/tickets", Right::client(), empty), Route::post(path, right, empty)];
        let error = Router::new(built_in(), added).err().expect(path);
        assert!(error.contains(&format!("POST {path}: ")) && error.contains(rule), "{error}");
    }
}

#[test]
fn a_program_keeps_its_own_routes_below_indexes() {
    assert!(Router::new(built_in(), vec![Route::post("/indexes/{name}", Right::client(), empty)]).is_ok());
}
