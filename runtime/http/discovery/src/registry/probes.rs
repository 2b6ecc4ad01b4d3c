//! One run of an active check: an HTTP request, a call of gRPC, a TCP connection, or a question to an actor.

use hyper::StatusCode;
use synod_macros::boxed;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::outbound::http::{OutboundError, TlsChoice, fetch};
use crate::registry::actor_check::{CheckHealth, HealthCheck};
use crate::registry::check::{Check, CheckKind, Health};
use crate::registry::grpc_probe;
use crate::registry::list::RegisteredInstance;
use crate::registry::validation::{OUTPUT_BYTES, one_line, tls_of};

type ProbeResult = Result<(Health, String), OutboundError>;

impl Check {
    /// Runs a check by HTTP, gRPC or TCP once, without a node.
    #[doc(hidden)]
    #[boxed]
    pub async fn probe(&self) -> (Health, String) {
        run(None, self).await
    }
}

/// Runs an active check within its timeout, and returns the health and the output.
pub(super) async fn run(instance: Option<&RegisteredInstance>, check: &Check) -> (Health, String) {
    let result = async {
        match &check.kind {
            CheckKind::Http(url) => http(url, tls_of(check)?).await,
            CheckKind::Grpc(target) => grpc(target, tls_of(check)?).await,
            CheckKind::Tcp(address) => tcp(address).await,
            CheckKind::Actor(name) => {
                actor(instance.ok_or("only a node can ask an actor")?, check, name).await
            }
            CheckKind::Ttl => Err("a check with a time to live is not run".into()),
        }
    };
    let (health, output) = match timeout(check.timeout, result).await {
        Ok(Ok(result)) => result,
        Ok(Err(error)) => (Health::Critical, error.to_string()),
        Err(_late) => (Health::Critical, format!("no answer within {:?}", check.timeout)),
    };
    (health, one_line(&output))
}

async fn tcp(address: &str) -> ProbeResult {
    TcpStream::connect(address).await?;
    Ok((Health::Passing, "connected".to_owned()))
}

/// Follows no redirect, and reads the beginning of the body only after a status that does not pass.
async fn http(url: &str, tls: TlsChoice) -> ProbeResult {
    let bytes_max = |status: StatusCode| if status.is_success() { 0 } else { OUTPUT_BYTES };
    let (status, body) = fetch(url, tls, "synod-health-check", bytes_max).await?;
    let health = match status {
        _ if status.is_success() => Health::Passing,
        StatusCode::TOO_MANY_REQUESTS => Health::Warning,
        _ => Health::Critical,
    };
    Ok((health, format!("HTTP {status} {}", String::from_utf8_lossy(&body))))
}

async fn grpc(target: &str, tls: TlsChoice) -> ProbeResult {
    Box::pin(grpc_probe::check(target, tls)).await?;
    Ok((Health::Passing, "gRPC SERVING".to_owned()))
}

/// Asks the instance's own actor, or the named one. That of a bound instance has to be on its member.
async fn actor(instance: &RegisteredInstance, check: &Check, name: &str) -> ProbeResult {
    let system = instance.system.as_ref().ok_or("only a node can ask an actor")?;
    let actor = match (&instance.process, &instance.actor) {
        (Some(process), Some(own)) if name.is_empty() => process.actor::<HealthCheck>(system, own.number),
        (Some(process), _) => system.lookup_on(&process.node, name).await,
        (None, _) => Some(system.lookup(name).await?),
    };
    let actor = actor
        .ok_or_else(|| format!("its member does not answer, or has no actor {name:?} with health checks"))?;
    // Longer than the check's timeout, so that the output is always the same.
    Ok(actor.ask(CheckHealth).deadline(check.timeout * 2).await?)
}
