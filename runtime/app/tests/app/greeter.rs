//! A feature for the tests, with a setting and a route.

use std::error::Error;
use std::sync::Arc;

use synod::node::Service;
use synod_app::Feature;
use synod_app::http::{Right, Route, RouteRequest};
use synod_app::prelude::*;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Greeter {
    pub(crate) word: String,
    name: String,
    mark: String,
}

impl Service for Greeter {}

impl Feature for Greeter {
    const NAME: &'static str = "greeter";
    type Settings = Self;

    async fn start(node: Node, settings: Self) -> Result<(), Box<dyn Error>> {
        node.add_service(Arc::new(settings));
        Ok(())
    }

    fn routes() -> Vec<Route> {
        vec![Route::get("/greeter", Right::client(), async |request| greet(&request))]
    }
}

fn greet(request: &RouteRequest) -> HttpResult<String> {
    let Greeter { word, name, mark } = &*request.service()?;
    Ok(format!("{word} {name}{mark}"))
}
