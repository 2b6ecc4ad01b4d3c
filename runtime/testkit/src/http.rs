//! Blocking HTTP/1.0 calls, each on its own connection. `None` means that no server listens or answers.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use crate::TIMEOUT;

/// Returns the status and the body of the answer.
pub fn request(address: SocketAddr, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
    answer(send(address, method, path, body)?)
}

/// Returns the body of the answer to a `GET`, if its status is 200.
pub fn get(address: SocketAddr, path: &str) -> Option<String> {
    request(address, "GET", path, "").and_then(|(status, body)| (status == 200).then_some(body))
}

/// Sends a request, and does not wait for its [`answer`].
pub fn send(address: SocketAddr, method: &str, path: &str, body: &str) -> Option<TcpStream> {
    send_raw(address, &format!("{method} {path} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len()))
}

/// Connects and sends this text as it is.
pub fn send_raw(address: SocketAddr, text: &str) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    stream.write_all(text.as_bytes()).ok()?;
    Some(stream)
}

/// Reads until the server closes the connection. Returns the status and the body.
pub fn answer(mut stream: TcpStream) -> Option<(u16, String)> {
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    let (head, body) = text.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}
