//! One run of an active check: an HTTP request, a TCP connection, or a question to an actor.

use std::error::Error;
use std::future::{pending, poll_fn};
use std::pin::Pin;

use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST, USER_AGENT};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::registry::actor_check::{CheckHealth, HealthCheck};
use crate::registry::check::{Check, CheckKind, Health};
use crate::registry::list::RegisteredInstance;
use crate::registry::validation::{OUTPUT_BYTES, http_target, one_line};

/// Maximum size of a response's head, and of one read.
const BUFFER_BYTES: usize = 32 << 10;

type ProbeResult = Result<(Health, String), Box<dyn Error + Send + Sync>>;

/// Runs an active check within its timeout, and returns the health and the output.
pub(super) async fn run(instance: &RegisteredInstance, check: &Check) -> (Health, String) {
    let result = async {
        match &check.kind {
            CheckKind::Http(url) => http(url).await,
            CheckKind::Tcp(address) => tcp(address).await,
            CheckKind::Actor(name) => actor(instance, check, name).await,
            CheckKind::Ttl => unreachable!("a tracker runs only active checks"),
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
async fn http(url: &str) -> ProbeResult {
    let (address, uri) = http_target(url)?;
    let request = Request::get(uri.path_and_query().map_or_else(|| "/".to_owned(), ToString::to_string))
        .header(HOST, uri.authority().map_or("", |authority| authority.as_str()))
        .header(USER_AGENT, "synod-health-check")
        .header(CONNECTION, "close")
        .body(String::new())?;
    let stream = TokioIo::new(TcpStream::connect(address).await?);
    let (mut sender, connection) = http1::Builder::new().max_buf_size(BUFFER_BYTES).handshake(stream).await?;
    let exchange = async {
        let response = sender.send_request(request).await?;
        let status = response.status();
        if status.is_success() {
            return Ok((Health::Passing, format!("HTTP {status}")));
        }
        let health = if status == StatusCode::TOO_MANY_REQUESTS { Health::Warning } else { Health::Critical };
        Ok((health, format!("HTTP {status} {}", beginning(response.into_body()).await)))
    };
    // The exchange also learns of the connection's error.
    let connection = async {
        let _ended = connection.await;
        pending().await
    };
    tokio::select! {
        biased;
        result = exchange => result,
        never = connection => never,
    }
}

async fn beginning(mut body: Incoming) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < OUTPUT_BYTES
        && let Some(Ok(frame)) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
    {
        bytes.extend(frame.data_ref().into_iter().flatten().take(OUTPUT_BYTES));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Asks the instance's own actor, or the named one. That of a bound instance has to be on its member.
async fn actor(instance: &RegisteredInstance, check: &Check, name: &str) -> ProbeResult {
    let system = &instance.system;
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
