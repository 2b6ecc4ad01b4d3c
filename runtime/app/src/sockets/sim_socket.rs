//! [`SimSocket`]: the client's end of a WebSocket to a simulated node. It exchanges real frames, which take no time to travel.

use std::fmt;
use std::future::poll_fn;

use actix_web::HttpResponse;
use actix_web::body::{BoxBody, MessageBody, to_bytes};
use actix_web::http::header::{CONNECTION, HeaderValue, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use actix_web::http::{Method, StatusCode};
use actix_web::web::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use synod_macros::boxed;
use tokio::sync::{mpsc, oneshot, watch};

use crate::sim_client::{AnswerReader, SimBody, SimClient};
use crate::sockets::close::{CloseCause, NORMAL};
use crate::sockets::codec::{FrameDecoder, FrameSender, Opcode, encode_masked};
use crate::sockets::queue::ABNORMAL;

const MASK: [u8; 4] = [0x37, 0xFA, 0x21, 0x3D];

/// A WebSocket of a [`SimClient`]. It answers pings and keeps all messages, as a browser does. Dropping it breaks the connection.
#[derive(Debug)]
pub struct SimSocket {
    upload: mpsc::UnboundedSender<Bytes>,
    texts: mpsc::UnboundedReceiver<Result<Vec<u8>, SimSocketEnd>>,
    is_stalled: watch::Sender<bool>,
    end: Option<SimSocketEnd>,
}

/// Why a [`SimSocket`] has ended, or was not opened.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SimSocketEnd {
    /// The close code, or the HTTP status of a refusal. It is 1006 if the connection broke, as when its node is killed.
    pub code: u16,
    /// The reason of the close frame, or the body of the refusal.
    pub reason: String,
}

/// The part of the client that reads the response, in the node's process.
struct FrameRelay {
    upload: mpsc::WeakUnboundedSender<Bytes>,
    texts: mpsc::UnboundedSender<Result<Vec<u8>, SimSocketEnd>>,
    is_stalled: watch::Receiver<bool>,
}

impl SimClient {
    /// Opens a WebSocket, with this client's headers. It needs the feature `ws`.
    ///
    /// # Errors
    /// The route has refused it, or the node was killed.
    ///
    /// # Panics
    /// If the path is not valid.
    #[boxed]
    pub async fn socket(&self, path: &str) -> Result<SimSocket, SimSocketEnd> {
        let (upload, mut uploaded) = mpsc::unbounded_channel::<Bytes>();
        let (text_sender, texts) = mpsc::unbounded_channel();
        let (is_stalled, stalls) = watch::channel(false);
        let (opened, opening) = oneshot::channel();
        let relay = FrameRelay { upload: upload.downgrade(), texts: text_sender, is_stalled: stalls };
        let body = SimBody::Open(stream::poll_fn(move |task| uploaded.poll_recv(task)).boxed());
        let read: AnswerReader = Box::new(move |answer| relay.run(answer, opened).boxed_local());
        let mut request = self.new_request(Method::GET, path, body, read);
        let handshake = [
            (CONNECTION, "upgrade"),
            (UPGRADE, "websocket"),
            (SEC_WEBSOCKET_VERSION, "13"),
            (SEC_WEBSOCKET_KEY, "dGhlIHNhbXBsZSBub25jZQ=="),
        ];
        for (name, value) in handshake {
            if !request.headers.contains_key(&name) {
                request.headers.insert(name, HeaderValue::from_static(value));
            }
        }
        self.submit(request).map_err(|_| SimSocketEnd::broken())?;
        opening.await.map_err(|_| SimSocketEnd::broken())??;
        Ok(SimSocket { upload, texts, is_stalled, end: None })
    }
}

impl SimSocket {
    /// Sends a value as JSON. A socket that has ended drops it.
    ///
    /// # Panics
    /// If it has no JSON form.
    pub fn send(&self, value: &(impl Serialize + ?Sized)) {
        let json = serde_json::to_vec(value).expect("the message has no JSON form");
        self.send_bytes(&encode_masked(Opcode::Text, &json, MASK));
    }

    /// Waits for the next message, without a deadline. It skips the `{}` that comes with each ping.
    ///
    /// # Errors
    /// The socket has ended, and all its messages were taken.
    ///
    /// # Panics
    /// If the message is no `T`.
    pub async fn receive<T: DeserializeOwned>(&mut self) -> Result<T, SimSocketEnd> {
        Ok(decoded(&self.next_text().await?))
    }

    /// Takes the messages that have arrived, without waiting.
    pub fn received(&mut self) -> Vec<Value> {
        let mut messages = Vec::new();
        while let Ok(next) = self.texts.try_recv() {
            match next {
                Ok(text) => messages.push(decoded(&text)),
                Err(end) => self.end = Some(end),
            }
        }
        messages
    }

    /// Waits for the socket's end, without a deadline. It discards the messages before it.
    pub async fn closed(&mut self) -> SimSocketEnd {
        loop {
            if let Err(end) = self.next_text().await {
                return end;
            }
        }
    }

    /// Closes the socket with 1000, and waits for the node's close frame.
    pub async fn close(mut self) -> SimSocketEnd {
        self.send_bytes(&encode_masked(Opcode::Close, &NORMAL.to_be_bytes(), MASK));
        self.resume();
        self.closed().await
    }

    /// Stops reading from the connection, as a slow client does. It then answers no ping either.
    pub fn stall(&self) {
        self.is_stalled.send_replace(true);
    }

    /// Reads again after [`stall`](Self::stall).
    pub fn resume(&self) {
        self.is_stalled.send_replace(false);
    }

    /// Writes bytes to the connection as they are.
    #[doc(hidden)]
    pub fn send_bytes(&self, bytes: &[u8]) {
        let _ended = self.upload.send(Bytes::copy_from_slice(bytes));
    }

    async fn next_text(&mut self) -> Result<Vec<u8>, SimSocketEnd> {
        if let Some(end) = &self.end {
            return Err(end.clone());
        }
        let next = self.texts.recv().await.unwrap_or_else(|| Err(SimSocketEnd::broken()));
        self.end = next.as_ref().err().cloned();
        next
    }
}

impl SimSocketEnd {
    fn broken() -> Self {
        Self { code: ABNORMAL, reason: String::new() }
    }
}

impl fmt::Display for SimSocketEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the socket has ended with {}: {}", self.code, self.reason)
    }
}

impl std::error::Error for SimSocketEnd {}

impl FrameRelay {
    async fn run(mut self, answer: HttpResponse, opened: oneshot::Sender<Result<(), SimSocketEnd>>) {
        let status = answer.status();
        if status == StatusCode::SWITCHING_PROTOCOLS {
            let _gone = opened.send(Ok(()));
            let _ended = self.relay(answer.into_body()).await;
        } else {
            let body = to_bytes(answer.into_body()).await.unwrap_or_default();
            let reason = String::from_utf8_lossy(&body).into_owned();
            let _gone = opened.send(Err(SimSocketEnd { code: status.as_u16(), reason }));
        }
    }

    /// Ends with the body, or when the client is dropped.
    async fn relay(&mut self, mut body: BoxBody) -> Option<()> {
        let mut decoder = FrameDecoder::new(FrameSender::Server, usize::MAX);
        let mut follows_ping = false;
        loop {
            let mut chunk = self.next_chunk(&mut body).await?;
            while let Some(message) = decoder.decode(&mut chunk).expect("the node sends valid frames") {
                match message.opcode {
                    Opcode::Text if follows_ping => {}
                    Opcode::Text | Opcode::Binary => self.texts.send(Ok(message.payload)).ok()?,
                    Opcode::Ping => self.reply(Opcode::Pong, &message.payload),
                    Opcode::Pong => {}
                    Opcode::Close => {
                        self.reply(Opcode::Close, &message.payload);
                        let CloseCause { code, reason } = CloseCause::read(&message.payload);
                        self.texts.send(Err(SimSocketEnd { code, reason })).ok()?;
                    }
                }
                follows_ping = message.opcode == Opcode::Ping;
            }
        }
    }

    async fn next_chunk(&mut self, body: &mut BoxBody) -> Option<Bytes> {
        loop {
            let is_stalled = *self.is_stalled.borrow_and_update();
            tokio::select! {
                biased;
                changed = self.is_stalled.changed() => changed.ok()?,
                chunk = poll_fn(|task| body.as_pin_mut().poll_next(task)), if !is_stalled => return chunk?.ok(),
            }
        }
    }

    fn reply(&self, opcode: Opcode, payload: &[u8]) {
        if let Some(upload) = self.upload.upgrade() {
            let _ended = upload.send(encode_masked(opcode, payload, MASK).into());
        }
    }
}

fn decoded<T: DeserializeOwned>(text: &[u8]) -> T {
    let value = serde_json::from_slice(text);
    value.unwrap_or_else(|error| panic!("{error} in the message {}", String::from_utf8_lossy(text)))
}
