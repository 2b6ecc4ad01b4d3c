//! A client of one node over HTTP. Keys of the map and registers are written alike, and their entity tags are their versions.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::registers::load::{Client, VALUE};

/// One connection, made when it is needed.
pub(crate) struct HttpClient {
    address: SocketAddr,
    path: &'static str,
    stream: Option<BufReader<TcpStream>>,
}

/// What of an answer matters here.
#[derive(Debug, PartialEq)]
struct Answer {
    status: u16,
    version: Option<u64>,
    body: Vec<u8>,
}

impl HttpClient {
    /// A client that writes keys below a path, not connected yet.
    pub(crate) const fn new(address: SocketAddr, path: &'static str) -> Self {
        Self { address, path, stream: None }
    }

    async fn ask(&mut self, method: &str, key: &str, rest: &str, body: &[u8]) -> Result<Answer, String> {
        let head = format!(
            "{method} {}{key} HTTP/1.1\r\nhost: {}\r\ncontent-length: {}\r\n{rest}\r\n",
            self.path,
            self.address,
            body.len()
        );
        let request = [head.as_bytes(), body].concat();
        self.exchange(&request).await.map_err(|error| format!("{method} {key}: {error}"))
    }

    async fn exchange(&mut self, request: &[u8]) -> io::Result<Answer> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => {
                let stream = TcpStream::connect(self.address).await?;
                stream.set_nodelay(true)?;
                self.stream.insert(BufReader::new(stream))
            }
        };
        stream.write_all(request).await?;
        read(stream).await
    }
}

impl Client for HttpClient {
    async fn version(&mut self, key: &str) -> Result<u64, String> {
        match self.ask("GET", key, "", &[]).await? {
            Answer { status: 200, version: Some(version), .. } => Ok(version),
            answer => Err(refusal(&answer)),
        }
    }

    async fn write(&mut self, key: &str, expected: Option<u64>) -> Result<Option<u64>, String> {
        let condition = expected.map_or_else(String::new, |version| format!("if-match: \"{version}\"\r\n"));
        match self.ask("PUT", key, &condition, &VALUE).await? {
            Answer { status: 200 | 201, version: Some(version), .. } => Ok(Some(version)),
            Answer { status: 412, .. } => Ok(None),
            answer => Err(refusal(&answer)),
        }
    }
}

fn refusal(answer: &Answer) -> String {
    format!("a node answered with {}: {}", answer.status, String::from_utf8_lossy(&answer.body))
}

async fn read(stream: &mut (impl AsyncBufReadExt + Unpin)) -> io::Result<Answer> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let malformed = |line: &str| io::Error::new(io::ErrorKind::InvalidData, format!("not HTTP: {line:?}"));
    let status = line.split(' ').nth(1).and_then(|status| status.parse().ok());
    let status = status.ok_or_else(|| malformed(&line))?;
    let (mut length, mut version) = (0, None);
    loop {
        line.clear();
        stream.read_line(&mut line).await?;
        let Some((name, value)) = line.split_once(':') else { break };
        if name.eq_ignore_ascii_case("content-length") {
            length = value.trim().parse().map_err(|_| malformed(&line))?;
        } else if name.eq_ignore_ascii_case("etag") {
            version = value.trim().trim_matches('"').parse().ok();
        }
    }
    if line != "\r\n" {
        return Err(malformed(&line));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok(Answer { status, version, body })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_entity_tag_is_the_version() {
        let text = "HTTP/1.1 201 Created\r\nETag: \"7\"\r\nContent-Length: 3\r\n\r\nabcrest";
        let answer = read(&mut text.as_bytes()).await.unwrap();
        assert_eq!(answer, Answer { status: 201, version: Some(7), body: b"abc".into() });
        assert!(read(&mut "HTTP/1.1 200 OK\r\nETag: \"7\"\r\n".as_bytes()).await.is_err(), "cut off");
    }
}
