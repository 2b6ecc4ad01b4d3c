//! The table of the routes `/services…`, with their rights.

use synod_http::{Right, Route};

use crate::routes::{changes, reads};

/// The routes `/services…`. An `App` serves them by itself. Other programs start the registry, and pass them to `Gateway::start_with`.
#[must_use]
pub fn service_routes() -> Vec<Route> {
    let (read, write) = (Right::read("services/{service}"), Right::write("services/{service}"));
    vec![
        Route::get("/services", Right::client(), reads::list),
        Route::get("/services/{service}", read, reads::show).long_poll(reads::WAIT_MAX),
        Route::put("/services/{service}/{id}", write, changes::register),
        Route::delete("/services/{service}/{id}", write, changes::deregister),
        Route::put("/services/{service}/{id}/heartbeat", write, changes::heartbeat),
        Route::put("/services/{service}/{id}/maintenance", write, changes::begin_maintenance),
        Route::delete("/services/{service}/{id}/maintenance", write, changes::end_maintenance),
    ]
}
