//! One HTTP request to one node, and what came of it. Nothing is tried twice here.

use std::io;

use ureq::Agent;
use ureq::http::{self, Method};

use super::path::Path;
use crate::connection::{Endpoint, is_for_another_node};

const ANSWER_LIMIT: u64 = 64 << 20;

/// What is asked of a node.
#[derive(Clone, Debug)]
pub struct Request {
    /// The verb.
    pub method: Method,
    /// Where.
    pub path: Path,
    /// What makes a retry take effect once; on writes.
    pub idempotency_key: Option<String>,
    /// A header with what has to be the case.
    pub condition: Option<(&'static str, String)>,
    /// Whether it may be sent again although it may have had its effect.
    pub is_repeatable: bool,
    /// The value on a put, or what else the request brings.
    pub body: Vec<u8>,
}

/// A node's answer, whatever its status.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The log index the answer speaks of.
    pub index: Option<u64>,
    /// The last log index whose effect the answer contains, where it says so.
    pub read_index: Option<u64>,
    /// The version of the register that the answer speaks of.
    pub version: Option<u64>,
    /// Whether the body of a conflict is a present value.
    pub present: bool,
    /// The body.
    pub body: Vec<u8>,
}

/// Why there was no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoAnswer {
    /// What went wrong.
    pub reason: String,
    /// Whether the node may have got the request.
    pub sent: bool,
}

impl Request {
    /// A request that changes nothing.
    pub fn read(path: Path) -> Self {
        Self::change(Method::GET, path, Vec::new())
    }

    /// A request to write a value.
    pub fn put(path: Path, idempotency_key: String, body: Vec<u8>) -> Self {
        Self { idempotency_key: Some(idempotency_key), ..Self::change(Method::PUT, path, body) }
    }

    /// A request to make something that the node names.
    pub fn post(path: Path, idempotency_key: String) -> Self {
        Self { idempotency_key: Some(idempotency_key), ..Self::change(Method::POST, path, Vec::new()) }
    }

    /// A request to set a register. Sent again only while it had no effect.
    pub fn write(path: Path, body: Vec<u8>) -> Self {
        Self { is_repeatable: false, ..Self::change(Method::PUT, path, body) }
    }

    /// A request to delete a register's value. Sent again only while it had no effect.
    pub fn erase(path: Path) -> Self {
        Self { is_repeatable: false, ..Self::change(Method::DELETE, path, Vec::new()) }
    }

    /// A request that has the same effect once and several times.
    pub fn change(method: Method, path: Path, body: Vec<u8>) -> Self {
        Self { method, path, idempotency_key: None, condition: None, is_repeatable: true, body }
    }

    /// A request to remove a value.
    pub fn delete(path: Path, idempotency_key: String) -> Self {
        Self { idempotency_key: Some(idempotency_key), ..Self::change(Method::DELETE, path, Vec::new()) }
    }
}

impl Answer {
    /// The body as text, for messages.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).trim().to_owned()
    }

    /// The `error` of a JSON body, or the body.
    pub fn error(&self) -> String {
        let json = serde_json::from_slice::<serde_json::Value>(&self.body).ok();
        let error = json.as_ref().and_then(|json| json.get("error")).and_then(|error| error.as_str());
        error.map_or_else(|| self.text(), str::to_owned)
    }

    /// Whether a JSON body says that nothing was executed.
    pub fn not_executed(&self) -> bool {
        self.outcome().is_some_and(|outcome| outcome == "not_executed")
    }

    /// Whether it is no decision of the cluster, so that another node, or a later moment, may bring one. What stands between this client and a
    /// node says of itself that something went wrong, not what became of the request.
    pub fn is_passing(&self) -> bool {
        matches!(self.status, 429 | 503 | 504) || (self.status >= 500 && self.outcome().is_none())
    }

    /// Whether the node lacks what the request needs, so that only another one can serve it.
    pub fn is_for_another_node(&self) -> bool {
        is_for_another_node(&self.body)
    }

    fn outcome(&self) -> Option<serde_json::Value> {
        serde_json::from_slice::<serde_json::Value>(&self.body).ok()?.get("outcome").cloned()
    }
}

/// Makes the request of one node; `headers` go with it.
///
/// # Errors
/// When no whole answer came.
pub fn attempt(
    agent: &Agent,
    endpoint: &Endpoint,
    request: &Request,
    headers: &[(&str, String)],
) -> Result<Answer, NoAnswer> {
    let mut builder =
        http::Request::builder().method(&request.method).uri(endpoint.url(request.path.as_str()));
    for (name, value) in headers {
        builder = builder.header(*name, value.as_bytes());
    }
    if let Some((name, value)) = &request.condition {
        builder = builder.header(*name, value.as_bytes());
    }
    if let Some(key) = &request.idempotency_key {
        builder = builder.header("Idempotency-Key", key.as_bytes());
    }
    let malformed = |error: http::Error| NoAnswer { reason: error.to_string(), sent: false };
    let answer = if request.method == Method::PUT || !request.body.is_empty() {
        agent.run(builder.body(request.body.as_slice()).map_err(malformed)?)
    } else {
        agent.run(builder.body(()).map_err(malformed)?)
    };
    let mut answer = answer.map_err(no_answer)?;
    let header = |name: &str| answer.headers().get(name).and_then(|value| value.to_str().ok());
    let index = header("Synod-Index").and_then(|index| index.parse().ok());
    let read_index = header("Synod-Read-Index").and_then(|index| index.parse().ok());
    let version = header("Synod-Version").and_then(|version| version.parse().ok());
    let present = header("Synod-Present") == Some("true");
    let status = answer.status().as_u16();
    let body = answer.body_mut().with_config().limit(ANSWER_LIMIT).read_to_vec().map_err(no_answer)?;
    Ok(Answer { status, index, read_index, version, present, body })
}

fn no_answer(error: ureq::Error) -> NoAnswer {
    let sent = match &error {
        ureq::Error::ConnectionFailed | ureq::Error::HostNotFound | ureq::Error::BadUri(_) => false,
        ureq::Error::Tls(_) | ureq::Error::Rustls(_) => false,
        ureq::Error::Timeout(stage) => !matches!(stage, ureq::Timeout::Resolve | ureq::Timeout::Connect),
        ureq::Error::Io(error) => error.kind() != io::ErrorKind::ConnectionRefused && !is_distrust(error),
        _ => true,
    };
    NoAnswer { reason: error.to_string(), sent }
}

/// Whether this end did not accept the node's certificate, hence sent it no request.
fn is_distrust(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
}

#[cfg(test)]
mod tests {
    use rustls::{AlertDescription, CertificateError};

    use super::*;

    #[test]
    fn what_a_proxy_says_is_no_decision() {
        let answer = |status, body: &str| {
            let body = body.as_bytes().to_vec();
            Answer { status, index: None, read_index: None, version: None, present: false, body }
        };
        let refused = r#"{"error":"not known here","outcome":"not_executed"}"#;
        assert!(!answer(501, refused).is_passing() && answer(503, refused).is_passing());
        let gone = answer(502, "<html>Bad Gateway</html>");
        assert!(gone.is_passing() && !gone.not_executed());
        assert!(!answer(404, "").is_passing() && !answer(204, "").is_passing());
    }

    #[test]
    fn a_node_whose_certificate_is_refused_got_no_request() {
        let sent = |cause: rustls::Error| {
            no_answer(ureq::Error::Io(io::Error::new(io::ErrorKind::InvalidData, cause))).sent
        };
        assert!(!sent(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)));
        // The node may say so after it has read the request.
        assert!(sent(rustls::Error::AlertReceived(AlertDescription::InternalError)));
    }
}
