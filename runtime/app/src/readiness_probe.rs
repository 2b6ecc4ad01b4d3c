//! Asks a node of the development cluster over HTTP whether it is ready, and with which changes it has started.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use synod_commands::connection::local_agent;
use ureq::http::StatusCode;

/// A node that catches up answers after about a second.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) enum Readiness {
    Ready,
    /// Its program does not fit the stored data, so waiting does not help. With the reason.
    Refused(String),
    /// With the reason.
    Waiting(String),
    /// It does not answer yet.
    Silent,
}

pub(crate) fn probe_readiness(address: SocketAddr) -> Readiness {
    let Some((status, body)) = get(address, "readyz") else { return Readiness::Silent };
    if status == StatusCode::OK {
        return Readiness::Ready;
    }
    match body["error"].as_str() {
        Some(reason) if body["program_refused"] == true => Readiness::Refused(reason.to_owned()),
        Some(reason) => Readiness::Waiting(reason.to_owned()),
        None => Readiness::Silent,
    }
}

/// The changes with which only a node for development starts. It has logged them too, so a node that does not answer has none.
pub(crate) fn waived_changes(address: SocketAddr) -> Vec<String> {
    let read = || {
        let (_, mut status) = get(address, "status")?;
        serde_json::from_value(status.pointer_mut("/services/waived_changes")?.take()).ok()
    };
    read().unwrap_or_default()
}

/// A body that is not JSON gives null.
fn get(address: SocketAddr, path: &str) -> Option<(StatusCode, Value)> {
    let mut answer = local_agent(ANSWER_TIMEOUT).get(format!("http://{address}/{path}")).call().ok()?;
    let body = serde_json::from_reader(answer.body_mut().as_reader()).unwrap_or_default();
    Some((answer.status(), body))
}
