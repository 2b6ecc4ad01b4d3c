//! The text of a deployed node's `node.toml`.

use std::path::Path;

use synod::node::NodeConfig;
use synod_commands::failure::Failure;
use toml::Table;

use super::inventory::{DeployedMachine, Inventory};
use crate::microservice::{APP_LISTEN_KEY, GATEWAY_LISTEN_KEY, Microservice, list, merge};
use crate::server::Server;

pub(super) const PROBE_PATH: &str = "/servingz";
/// nginx reads for a slow client in rare bursts, and itself cuts a client that has stopped reading. So the node waits longer.
const WRITE_TIMEOUT_MS: u32 = 600_000;
const ORIGIN: &str = "--settings";

/// The operator's settings replace generated ones. The node's own keys are checked, but not those of the program and its
/// features: these may need the machine's files and variables.
pub(super) fn text(
    inventory: &Inventory,
    machine: &DeployedMachine,
    service: &Microservice,
) -> Result<String, Failure> {
    let settings = parse(&machine.settings, ORIGIN)?;
    if let Some(key) = ["cluster", "node"].into_iter().find(|key| settings.contains_key(*key)) {
        return Err(Failure::new(format!(
            "{ORIGIN}: remove the key {key}, because the certificates have that name"
        )));
    }
    let mut file = parse(&generated(inventory, machine, service), "Microservice::listen_key")?;
    merge(&mut file, settings);
    let text = file.to_string();
    for section in service.app.sections() {
        file.remove(section);
    }
    NodeConfig::parse(&file.to_string(), &format!("node.toml with {ORIGIN}"), Path::new("."), &[])
        .map_err(Failure::of)?;
    Ok(text)
}

/// Whether the operator's settings give this machine a place for backups.
pub(super) fn has_backups(machine: &DeployedMachine) -> bool {
    let settings = parse(&machine.settings, ORIGIN).unwrap_or_default();
    settings.get("backup").is_some_and(|section| section.get("directory").is_some())
}

/// Whether the port for clients can answer a probe. A server of the program's own cannot.
pub(super) fn has_probe(service: &Microservice) -> bool {
    let has_routes = matches!(service.app.server, Some(Server::Routes(_)));
    has_gateway(service) || (has_routes && service.listen_key == Some(APP_LISTEN_KEY))
}

pub(super) fn has_gateway(service: &Microservice) -> bool {
    service.app.has_gateway || service.listen_key == Some(GATEWAY_LISTEN_KEY)
}

fn generated(inventory: &Inventory, machine: &DeployedMachine, service: &Microservice) -> String {
    let DeployedMachine { name, host, ports, .. } = machine;
    let program = &inventory.program;
    let directory = if host.is_loopback() { "data".to_owned() } else { format!("/var/lib/{program}/{name}") };
    // "anybody" still needs a token that may administer.
    let mut text = format!(
        r#"
        cluster = "{program}"
        node = "{name}"
        directory = "{directory}"
        join = {join}
        members.voters = {voters}
        listen.quic = "{quic}"
        listen.advertise = "{advertise}"
        listen.http = "{http}"
        tls.authority = "ca.pem"
        tls.certificate = "{name}.pem"
        tls.key = "{name}-key.pem"
        http.certificate = "{name}.pem"
        http.key = "{name}-key.pem"
        http.tokens = "tokens.toml"
        http.members = "anybody"
        http.backup = "anybody"
        "#,
        join = list(inventory.machines.iter().map(|it| it.host.with_port(it.ports.quic))),
        voters = list(inventory.founders.iter().cloned()),
        quic = host.listener(ports.quic),
        advertise = host.with_port(ports.quic),
        http = host.listener(ports.http),
    );
    if let Some(key) = service.listen_key {
        text += &format!("{key} = \"{}\"\n", host.listener(ports.app));
    }
    if let Some(port) = ports.gateway {
        text += &format!("{GATEWAY_LISTEN_KEY} = \"{}\"\n", host.listener(port));
    }
    if service.listen_key == Some(APP_LISTEN_KEY) {
        text += &format!("listen.app_write_timeout_ms = {WRITE_TIMEOUT_MS}\n");
    }
    if has_gateway(service) {
        text += &format!("proxy.body_timeout_ms = {WRITE_TIMEOUT_MS}\n");
    }
    let proxies = inventory.proxy_addresses();
    if !proxies.is_empty() {
        text += &format!("listen.trusted_proxies = {}\n", list(proxies.into_iter()));
    }
    if has_probe(service) {
        text += &format!("listen.probe = \"{PROBE_PATH}\"\n");
    }
    if service.app.program.pool.is_some() {
        text += &format!("pool.founders = {}\n", list(machine.pool_founders.iter().cloned()));
    }
    text
}

fn parse(text: &str, origin: &str) -> Result<Table, Failure> {
    text.parse::<Table>().map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = 1 + before.matches('\n').count();
        Failure::new(format!("{origin}: line {line}: {}", error.message().replace('\n', " ")))
    })
}
