//! Asks `/readyz` of a node of the development cluster, and reads why it is not ready.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// A node that catches up answers after about a second.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const ANSWER_BYTES_MAX: u64 = 64 << 10;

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
    let answer = ask(address).unwrap_or_default();
    let Some((head, body)) = answer.split_once("\r\n\r\n") else { return Readiness::Silent };
    if head.split(' ').nth(1) == Some("200") {
        return Readiness::Ready;
    }
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    match body["error"].as_str() {
        Some(reason) if body["program_refused"] == true => Readiness::Refused(reason.to_owned()),
        Some(reason) => Readiness::Waiting(reason.to_owned()),
        None => Readiness::Silent,
    }
}

fn ask(address: SocketAddr) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
    stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer)?;
    Ok(answer)
}
