//! One HTTP/2 connection to a node of Restate, which carries many requests at once.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Failure;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(crate) struct Connection {
    address: SocketAddr,
    sender: SendRequest<Full<Bytes>>,
}

impl Connection {
    pub(crate) async fn open(address: SocketAddr) -> Result<Self, Failure> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Self { address, sender })
    }

    /// Posts JSON, and gives the body of a successful answer.
    pub(crate) async fn post(&mut self, path: &str, json: String) -> Result<Bytes, Failure> {
        successful(path, self.send(Method::POST, path, json).await?)
    }

    /// Starts the workflow with this id, and gives its result.
    pub(crate) async fn run_workflow(&mut self, id: &str, steps: u32) -> Result<Bytes, Failure> {
        let path = format!("/Errand/{id}/run");
        let mut answer = self.send(Method::POST, &path, steps.to_string()).await?;
        // A new id can get this answer while Restate's leaders move. The workflow has then started.
        if answer.0 == StatusCode::CONFLICT {
            eprintln!("Restate had started workflow {id} already: attaching to it");
            answer = self
                .send(Method::GET, &format!("/restate/workflow/Errand/{id}/attach"), String::new())
                .await?;
        }
        successful(&path, answer)
    }

    async fn send(
        &mut self,
        method: Method,
        path: &str,
        json: String,
    ) -> Result<(StatusCode, Bytes), Failure> {
        let request = Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", self.address))
            .header("content-type", "application/json")
            .header("accept", "application/json")
            .body(Full::from(json))?;
        let answer = timeout(TIMEOUT, self.sender.send_request(request)).await;
        let (head, body) = answer.map_err(|_| format!("Restate does not answer {path}"))??.into_parts();
        Ok((head.status, body.collect().await?.to_bytes()))
    }
}

fn successful(path: &str, (status, body): (StatusCode, Bytes)) -> Result<Bytes, Failure> {
    if status.is_success() {
        return Ok(body);
    }
    Err(format!("Restate answers {path} with {status}: {}", String::from_utf8_lossy(&body)).into())
}
