//! The services that `--split` starts, and that `--service NAME` runs in production.

use synod_app::Microservice;
use synod_app::prelude::*;
use synod_proxy::{Proxy, set_default_routes};

use crate::settings::{Settings, shards};
use crate::split::demo_provider;
use crate::{orders, payment, stock};

pub fn services() -> Vec<Microservice> {
    vec![
        Microservice::new(gateway()).nodes(1).listen_key("proxy.listen"),
        Microservice::new(orders(pool("orders")))
            .settings("app.provider = 'service:provider'\nregistry.tags = ['stable']"),
        Microservice::new(stock(pool("stock"))),
        Microservice::new(payment(pool("payment"))),
        Microservice::new(demo_provider::add(pool("provider"))).nodes(1),
    ]
}

/// It serves these routes until `synod proxy apply` stores others.
fn gateway() -> App {
    let routes = include_str!("../../routes.toml");
    App::new("gateway").feature::<Proxy>().on_start(async move |node| Ok(set_default_routes(&node, routes)?))
}

/// A service that registers itself under this name, and hosts its entities in shards of its own.
fn pool(name: &'static str) -> App {
    let app = App::new(name).version(env!("CARGO_PKG_VERSION")).settings::<Settings>();
    app.pool(name).shards(shards(6))
}
