//! A service that a program can run in place of itself, and its share of the cluster that `--split` starts.

use std::net::SocketAddr;

use synod_commands::failure::Failure;
use synod_commands::processes::Place;
use toml::{Table, Value};

use crate::app::App;

pub(crate) const APP_LISTEN_KEY: &str = "listen.app";
pub(crate) const GATEWAY_LISTEN_KEY: &str = "proxy.listen";

/// An [`App`] that [`App::run_with_services`] adds to a program. `--config FILE --service NAME` runs one node of it.
///
/// The methods describe only what `--split` starts for development. In production, each node's file says that.
/// The command `deploy` uses only [`listen_key`](Microservice::listen_key).
///
/// ```
/// use synod_app::{App, Microservice};
///
/// fn run(whole_shop: App, orders: App, mail: App) -> std::process::ExitCode {
///     whole_shop.run_with_services(vec![Microservice::new(orders), Microservice::new(mail).nodes(1)])
/// }
/// ```
#[must_use = "pass it to App::run_with_services"]
pub struct Microservice {
    pub(crate) app: App,
    pub(crate) nodes: u16,
    pub(crate) listen_key: Option<&'static str>,
    settings: &'static str,
}

impl Microservice {
    /// A service with the name of `app`, and three nodes.
    pub fn new(app: App) -> Self {
        let listen_key = app.server.as_ref().map(|_| APP_LISTEN_KEY);
        let listen_key = listen_key.or(app.has_gateway.then_some(GATEWAY_LISTEN_KEY));
        Self { app, nodes: 3, listen_key, settings: "" }
    }

    /// Sets the number of its nodes, 1 to 9.
    pub fn nodes(mut self, nodes: u16) -> Self {
        if !(1..=9).contains(&nodes) {
            self.app.mistake = Some("Microservice::nodes: a service has 1 to 9 nodes");
        }
        Self { nodes, ..self }
    }

    /// Gives each node's port to this key instead of `listen.app`, for a feature that has its own listener.
    pub fn listen_key(self, key: &'static str) -> Self {
        Self { listen_key: Some(key), ..self }
    }

    /// Adds TOML to the file of each node, such as `registry.tags = ["stable"]`.
    pub fn settings(self, settings: &'static str) -> Self {
        Self { settings, ..self }
    }

    pub(crate) fn node_names(&self) -> impl Iterator<Item = String> {
        (1..=self.nodes).map(|number| format!("{}-{number}", self.app.name))
    }

    pub(crate) fn has_port(&self) -> bool {
        self.listen_key.is_some()
    }

    /// Rewrites the prepared file of one of its nodes. As in production, the node joins by the addresses of the voters.
    pub(crate) fn configure(&self, place: &Place, port: SocketAddr, voters: &[Place]) -> Result<(), Failure> {
        let mut added = format!(
            "join = {}\nmembers.voters = {}\n",
            list(voters.iter().map(|voter| voter.quic.to_string())),
            list(voters.iter().map(|voter| voter.name.clone())),
        );
        if self.app.program.pool.is_some() {
            added += &format!("pool.founders = {}\n", list(self.node_names()));
        }
        if let Some(key) = self.listen_key {
            added += &format!("{key} = \"{port}\"\n");
        }
        let mut file = Table::new();
        for text in [&*place.text(&[], |peer| peer.quic), &*added, self.settings] {
            let table = text.parse::<Table>().map_err(|error| {
                Failure::new(format!("the settings of the service {}: {}", self.app.name, error.message()))
            })?;
            merge(&mut file, table);
        }
        file.remove("peers");
        std::fs::write(place.config(), format!("# Written at each start.\n{file}"))
            .map_err(|error| Failure::at(&place.config(), "write it", error))
    }
}

pub(crate) fn list(items: impl Iterator<Item = String>) -> Value {
    Value::Array(items.map(Value::String).collect())
}

pub(crate) fn merge(into: &mut Table, from: Table) {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(Value::Table(section)), Value::Table(keys)) => merge(section, keys),
            (_, value) => {
                into.insert(key, value);
            }
        }
    }
}
