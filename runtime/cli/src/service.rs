//! `synod service`: registers instances of services, and shows their health.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod_app::discovery::internal::{InstanceReport, ServiceCatalog, ServiceReport};

use crate::client::{Answer, Client, Connection, Path, Request, TimeLimit};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::shards::columns;
use crate::table::printable;
use crate::text;

/// Registers instances of services, and shows their health.
///
/// Works with any member of the cluster that serves HTTP. A token needs `read` or `write` for the key services/SERVICE.
///
/// Without a subcommand, it lists the services.
#[derive(Args, Debug)]
pub(crate) struct ServiceCommand {
    #[command(subcommand)]
    action: Option<ServiceAction>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum ServiceAction {
    /// Lists the services, and counts their instances by health.
    List,
    /// Shows the instances of a service, and why each unhealthy one is so. Exits with 1 if there is none.
    Show {
        /// Name of the service.
        #[arg(value_parser = word)]
        service: String,
        /// Only instances with this tag. You can repeat this option.
        #[arg(long)]
        tag: Vec<String>,
        /// Only instances that get calls: those that are passing, or have a warning.
        #[arg(long)]
        available: bool,
    },
    Register(Box<InstanceOptions>),
    /// Removes an instance. Exits with 1 if there is none.
    Deregister(InstanceName),
    /// Reports the health of an instance that was registered with --ttl, and starts that time again.
    Heartbeat {
        #[command(flatten)]
        instance: InstanceName,
        /// The instance's health. With `warning` it still gets calls.
        #[arg(long, default_value = "passing", value_parser = ["passing", "warning", "critical"])]
        health: String,
        /// Text that `show` prints while the instance is not passing.
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        output: String,
        /// Id of the check, if the instance has several with a time to live.
        #[arg(long, value_name = "ID")]
        check: Option<String>,
    },
    /// Takes an instance out of service, or puts it back. It stays registered, and its checks go on.
    Maintenance {
        #[command(flatten)]
        instance: InstanceName,
        /// Text that `show` prints.
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        reason: String,
        /// Put the instance back into service.
        #[arg(long, conflicts_with = "reason")]
        end: bool,
    },
}

#[derive(Args, Debug)]
struct InstanceName {
    /// Name of the service.
    #[arg(value_parser = word)]
    service: String,
    /// Id of the instance, unique in the cluster.
    #[arg(value_parser = word)]
    id: String,
}

/// Adds an instance, or replaces the one with this id.
///
/// An instance without a check is always passing. One with checks is critical until all of them pass.
#[derive(Args, Debug)]
#[command(
    group(ArgGroup::new("active").multiple(true).args(["http", "grpc", "tcp"])),
    group(ArgGroup::new("with_tls").multiple(true).args(["http", "grpc"])),
    group(ArgGroup::new("checks").multiple(true).args(["ttl", "http", "grpc", "tcp"])),
    after_help = "Example:\n  synod service register stock stock-1 10.0.0.7:8000 --http http://10.0.0.7:8000/health"
)]
struct InstanceOptions {
    #[command(flatten)]
    instance: InstanceName,
    /// Where callers reach the instance.
    #[arg(value_name = "HOST:PORT", value_parser = host_and_port)]
    address: (String, u16),
    /// A word by which callers select instances. You can repeat this option.
    #[arg(long)]
    tag: Vec<String>,
    /// The instance's share of the calls, 1 to 65535.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    weight: u16,
    /// Where the instance is. Callers prefer their own zone.
    #[arg(long, default_value = "", hide_default_value = true)]
    zone: String,
    /// An entry of metadata. You can repeat this option.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    meta: Vec<(String, String)>,
    /// Check: the instance is critical after this many seconds without `synod service heartbeat`.
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    ttl: Option<Duration>,
    /// Check: a node sends GET to this HTTP or HTTPS URL, and expects 2xx. Needs the right to administer.
    #[arg(long, value_name = "URL")]
    http: Option<String>,
    /// Check: a node asks gRPC's health service at this address, which may end with /SERVICE. Needs the right to administer.
    #[arg(long, value_name = "HOST:PORT")]
    grpc: Option<String>,
    /// Check with TLS, and expect a certificate for this name. Default: the check's host.
    #[arg(long, value_name = "NAME", requires = "with_tls")]
    check_tls_name: Option<String>,
    /// Check with TLS, and trust the certificates of this PEM file. Default: the public authorities.
    #[arg(long, value_name = "FILE", requires = "with_tls")]
    check_tls_authority: Option<PathBuf>,
    /// Check with TLS, and accept any certificate.
    #[arg(long, requires = "with_tls", conflicts_with = "check_tls_authority")]
    check_tls_skip_verify: bool,
    /// Check: a node connects to this address. Needs the right to administer.
    #[arg(long, value_name = "HOST:PORT")]
    tcp: Option<String>,
    /// Seconds between two runs of --http, --grpc and --tcp. Default 10.
    #[arg(long, value_name = "SECONDS", value_parser = seconds, requires = "active")]
    interval: Option<Duration>,
    /// Remove the instance after a check was critical for this many seconds. Default: never.
    #[arg(long, value_name = "SECONDS", value_parser = seconds, requires = "checks")]
    deregister_after: Option<Duration>,
}

/// The nodes that the options name, and the form of the output.
struct RegistryClient {
    client: Client,
    time_limit: TimeLimit,
    form: Form,
}

impl ServiceCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, or that no node answered in time.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let time_limit = TimeLimit::of(&self.connection);
        let registry = RegistryClient { client: Client::new(&self.connection)?, time_limit, form };
        let put = |path, body: Value| Request::write(path, body.to_string().into_bytes());
        match self.action.unwrap_or(ServiceAction::List) {
            ServiceAction::List => registry.read(Path::new("/services"), catalog_text).map(drop),
            ServiceAction::Show { service, tag, available } => {
                let path = tag.iter().fold(Path::of_service(&service), |path, tag| path.with("tag", tag));
                let path = if available { path.with("available", true) } else { path };
                let such = if available || !tag.is_empty() { "such " } else { "" };
                let none = || Failure::new(format!("the service {service:?} has no {such}instance"));
                registry.read(path, service_text)?.instances.first().map(drop).ok_or_else(none)
            }
            ServiceAction::Register(options) => registry.change(
                &options.instance,
                &put(options.instance.path(), options.body()?),
                "registered",
            ),
            ServiceAction::Deregister(instance) => {
                registry.change(&instance, &Request::erase(instance.path()), "deregistered")
            }
            ServiceAction::Heartbeat { instance, health, output, check } => {
                let body = json!({ "health": health, "output": output, "check": check });
                let request = put(instance.path().below("heartbeat"), body);
                registry.change(&instance, &Request { is_repeatable: true, ..request }, &health)
            }
            ServiceAction::Maintenance { instance, end: true, .. } => {
                let request = Request::erase(instance.path().below("maintenance"));
                registry.change(&instance, &request, "out of maintenance")
            }
            ServiceAction::Maintenance { instance, reason, end: false } => {
                let request = put(instance.path().below("maintenance"), json!({ "reason": reason }));
                registry.change(&instance, &request, "in maintenance")
            }
        }
    }
}

impl InstanceName {
    fn path(&self) -> Path {
        Path::of_instance(&self.service, &self.id)
    }
}

impl InstanceOptions {
    fn body(&self) -> Result<Value, Failure> {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let (interval_ms, after_ms) = (self.interval.map(ms), self.deregister_after.map(ms));
        let active = |kind: &str, target: &String| json!({ kind: target, "interval_ms": interval_ms, "deregister_after_ms": after_ms });
        let tls = self.tls()?;
        // Nodes of earlier versions refuse the field, also with null.
        let with_tls = |mut check: Value| {
            if let Some(tls) = &tls {
                check["tls"] = tls.clone();
            }
            check
        };
        let checks = [
            self.ttl.map(|ttl| json!({ "ttl_ms": ms(ttl), "deregister_after_ms": after_ms })),
            self.http.as_ref().map(|url| with_tls(active("http", url))),
            self.grpc.as_ref().map(|target| with_tls(active("grpc", target))),
            self.tcp.as_ref().map(|address| active("tcp", address)),
        ];
        Ok(json!({
            "address": self.address.0, "port": self.address.1, "tags": self.tag, "weight": self.weight, "zone": self.zone,
            "metadata": self.meta.iter().cloned().collect::<BTreeMap<_, _>>(),
            "checks": checks.into_iter().flatten().collect::<Vec<_>>(),
        }))
    }

    fn tls(&self) -> Result<Option<Value>, Failure> {
        let authority = match &self.check_tls_authority {
            Some(file) => {
                Some(text::decode(&text::read(file)?).map_err(|error| error.in_file(file))?.into_owned())
            }
            None => None,
        };
        let (name, skip_verify) = (&self.check_tls_name, self.check_tls_skip_verify);
        let has_tls = name.is_some() || authority.is_some() || skip_verify;
        Ok(has_tls.then(|| json!({ "name": name, "authority": authority, "skip_verify": skip_verify })))
    }
}

impl RegistryClient {
    /// Prints the node's JSON, or the text that `for_people` makes of it.
    fn read<T: DeserializeOwned>(&self, path: Path, for_people: fn(&T) -> String) -> Result<T, Failure> {
        let answer = self.call(&Request::read(path))?;
        let read = serde_json::from_slice(&answer.body)
            .map_err(|error| Failure::new(format!("the node's answer is not understood: {error}")))?;
        match self.form {
            Form::People => print(for_people(&read))?,
            Form::Programs => print(answer.text() + "\n")?,
        }
        Ok(read)
    }

    fn change(&self, instance: &InstanceName, request: &Request, outcome: &str) -> Result<(), Failure> {
        self.call(request)?;
        let InstanceName { service, id } = instance;
        match self.form {
            Form::People => print(printable(&format!("{id} of {service} is {outcome}")) + "\n"),
            Form::Programs => print_json(&json!({ "service": service, "id": id, "outcome": outcome })),
        }
    }

    fn call(&self, request: &Request) -> Result<Answer, Failure> {
        let answer = self.client.call(request, self.time_limit)?;
        if matches!(answer.status, 200 | 204) {
            Ok(answer)
        } else {
            Err(Failure::new(printable(&answer.error())))
        }
    }
}

fn catalog_text(catalog: &ServiceCatalog) -> String {
    let mut table = columns(&["service"], &["passing", "warning", "critical"]);
    for it in &catalog.services {
        let counts = [it.passing, it.warning, it.critical].map(|count| count.to_string());
        table.row([it.service.clone()].into_iter().chain(counts).collect());
    }
    if catalog.services.is_empty() { "No service is registered.\n".to_owned() } else { table.render() }
}

fn service_text(report: &ServiceReport) -> String {
    let mut table = columns(&["id", "address", "health", "weight", "zone", "tags", "metadata"], &[]);
    let mut reasons = String::new();
    for it in &report.instances {
        let metadata: Vec<String> = it.metadata.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let (health, weight) = (it.health.to_string(), it.weight.to_string());
        let cells = [
            it.id.clone(),
            location(it),
            health,
            weight,
            it.zone.clone(),
            it.tags.join(","),
            metadata.join(","),
        ];
        table.row(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).into());
        reasons.extend(it.reasons.iter().map(|reason| printable(&format!("{}: {reason}", it.id)) + "\n"));
    }
    match (report.instances.is_empty(), reasons.is_empty()) {
        (true, _) => String::new(),
        (false, true) => table.render(),
        (false, false) => format!("{}\n{reasons}", table.render()),
    }
}

fn location(instance: &InstanceReport) -> String {
    match (instance.address.as_str(), instance.port, &instance.interface, &instance.member) {
        ("", _, Some(_), Some(node)) => format!("actor on {node}"),
        (host, 0, ..) => host.to_owned(),
        (host, port, ..) if host.contains(':') => format!("[{host}]:{port}"),
        (host, port, ..) => format!("{host}:{port}"),
    }
}

/// An empty segment would make the path that of another route.
fn word(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("it is empty") } else { Ok(text.to_owned()) }
}

fn host_and_port(text: &str) -> Result<(String, u16), &'static str> {
    const RULE: &str =
        "write HOST:PORT, such as 10.0.0.7:8000 or [fd00::7]:8000, with a port from 1 to 65535";
    let (host, port) = text.rsplit_once(':').ok_or(RULE)?;
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host = bracketed.or(Some(host).filter(|host| !host.contains(':'))).filter(|host| !host.is_empty());
    let port = port.parse().ok().filter(|port| *port > 0);
    host.map(str::to_owned).zip(port).ok_or(RULE)
}

fn key_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("write KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
