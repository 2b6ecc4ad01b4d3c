//! The command line of a sidecar, and its checks.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};
use synod_commands::connection::Connection;
use synod_commands::duration::seconds;
use synod_discovery::registry::Check;

use crate::document::mesh_names::check_service_name;
use crate::mesh::messages::{CALLS_MAX, InstancePlace};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const EXAMPLE: &str = "\
Example:
  synod sidecar --service web --dir web.mesh --token-file web.token \\
      --listen 10.0.0.7:7000 --app 8000 --call stock=9001";

/// Runs beside a program in any language, and makes it a service of the mesh.
///
/// The program listens and calls only on loopback. Name nodes that have `mesh.key` in --addr.
///
/// SIGTERM or Ctrl-C deregisters the instance, and waits up to 10 seconds for open requests.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLE)]
pub struct SidecarOptions {
    /// Name of the program's service. The token has to be for this service.
    #[arg(long, value_name = "NAME", value_parser = service)]
    pub(super) service: String,
    /// Directory for this sidecar's key, certificate and last rules.
    #[arg(long, value_name = "DIRECTORY")]
    pub(super) dir: PathBuf,
    /// IP address and port for other sidecars. Leave it out for a program that only calls.
    #[arg(long, value_name = "ADDRESS", requires = "app")]
    pub(super) listen: Option<SocketAddr>,
    /// Port or loopback address at which the program listens.
    #[arg(long, value_name = "PORT", requires = "listen", value_parser = loopback)]
    pub(super) app: Option<SocketAddr>,
    /// Host at which other sidecars reach this one. Default: that of --listen.
    #[arg(long, value_name = "HOST", requires = "listen")]
    advertise: Option<String>,
    /// Check of the program: a path for HTTP, `grpc` or `tcp`.
    #[arg(long, value_name = "CHECK", requires = "app", default_value = "tcp")]
    health: String,
    /// Tag of the instance. You can repeat this option.
    #[arg(long, value_name = "TAG", requires = "listen")]
    tag: Vec<String>,
    /// Zone of the instance. Its calls prefer that zone.
    #[arg(long, value_name = "NAME")]
    pub(super) zone: Option<String>,
    /// Send requests to this port or loopback address on to a service. You can repeat this option.
    #[arg(long, value_name = "SERVICE=PORT", required_unless_present = "listen", value_parser = call)]
    pub(super) call: Vec<(String, SocketAddr)>,
    /// Send all calls of this service to one instance, as socket.io's polling needs. You can repeat this option.
    #[arg(long, value_name = "SERVICE")]
    pub(super) sticky: Vec<String>,
    /// Accept calls with any Host and Origin, as a program that passes on browsers' requests needs. Any page in a browser on
    /// this machine can then call as this service.
    #[arg(long)]
    pub(super) allow_web_pages: bool,
    /// Maximum time until the answer to a call begins, except for gRPC.
    #[arg(long, value_name = "SECONDS", default_value = "30", value_parser = seconds)]
    pub(super) call_timeout: Duration,
    /// IP address and port for /metrics and /readyz, which need no token.
    #[arg(long, value_name = "ADDRESS")]
    pub(super) metrics: Option<SocketAddr>,
    /// Threads for each port.
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = value_parser!(u64).range(1..=64))]
    pub(super) workers: u64,
    #[command(flatten)]
    pub(super) connection: Connection,
}

impl SidecarOptions {
    pub(super) fn check(&self) -> Result<(), String> {
        if self.call.len() > CALLS_MAX {
            return Err(format!("--call: a sidecar calls at most {CALLS_MAX} services"));
        }
        if let Some(name) =
            self.sticky.iter().find(|name| self.call.iter().all(|(called, _)| called != *name))
        {
            return Err(format!("--sticky: no --call names the service {name:?}"));
        }
        let Some((listen, app)) = self.listen.zip(self.app) else { return Ok(()) };
        let mut own = self.call.iter().map(|(_, address)| *address).chain([listen]).chain(self.metrics);
        if own.any(|it| it == app || (it.ip().is_unspecified() && it.port() == app.port())) {
            return Err(format!("--app: the sidecar itself listens on {app}: give the program another port"));
        }
        if listen.port() == 0 {
            return Err("--listen: choose a fixed port, so that callers find it after a restart".to_owned());
        }
        if self.advertise.as_ref().map_or(listen.ip().is_unspecified(), String::is_empty) {
            return Err(format!(
                "--listen: other sidecars cannot reach {listen}: name this host with --advertise"
            ));
        }
        let wrong =
            || format!("--health: {:?} is no check: write a path such as /health, grpc or tcp", self.health);
        let instance =
            self.place(listen).instance(&self.service).check(self.health_check().ok_or_else(wrong)?);
        instance.validate().map_err(|error| format!("cannot register the program: {error}"))
    }

    pub(super) fn place(&self, listen: SocketAddr) -> InstancePlace {
        InstancePlace {
            address: self.advertise.clone().unwrap_or_else(|| listen.ip().to_string()),
            port: listen.port(),
            tags: self.tag.clone(),
            zone: self.zone.clone().unwrap_or_default(),
        }
    }

    /// `None` for a program that only calls.
    pub(super) fn health_check(&self) -> Option<Check> {
        let app = self.app?.to_string();
        match self.health.as_str() {
            "tcp" => Some(Check::tcp(app, CHECK_INTERVAL)),
            "grpc" => Some(Check::grpc(app, CHECK_INTERVAL)),
            path => path.starts_with('/').then(|| Check::http(format!("http://{app}{path}"), CHECK_INTERVAL)),
        }
    }
}

fn service(name: &str) -> Result<String, String> {
    check_service_name(name).map(|()| name.to_owned())
}

fn call(text: &str) -> Result<(String, SocketAddr), String> {
    let (name, address) = text.split_once('=').ok_or("write SERVICE=PORT, such as stock=9001")?;
    Ok((service(name)?, loopback(address)?))
}

/// These connections have no TLS, and each client of a calling port acts as the service.
fn loopback(text: &str) -> Result<SocketAddr, String> {
    let address =
        text.parse().map(|port| SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port)).or_else(|_| text.parse());
    let address = address.ok().filter(|it| it.ip().is_loopback() && it.port() != 0);
    address.ok_or_else(|| "write a port, or a loopback address such as 127.0.0.1:8000".to_owned())
}
