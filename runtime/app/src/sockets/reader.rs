//! [`MessageReader`]: reads a client's messages from the request's body, at the allowed rate.

use std::cell::Cell;
use std::time::Duration;

use actix_web::dev::Payload;
use actix_web::web::Bytes;
use futures_util::StreamExt;
use tokio::time::{Instant, sleep, timeout};

use crate::sockets::close::{CloseCause, GOING_AWAY, TRY_AGAIN_LATER};
use crate::sockets::codec::{FrameDecoder, FrameSender, Opcode, WholeMessage};
use crate::sockets::config::SocketConfig;
use crate::sockets::queue::SendQueue;

/// A client may be so far ahead of its rate.
const BURST: Duration = Duration::from_secs(1);
/// How long a client may stay above its rate. Its backlog would otherwise grow, and keep its socket open long after it has left.
const THROTTLED_MAX: Duration = Duration::from_secs(10);
/// How long a client may take to answer the close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a client may take to read the frames before the close frame.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the input is discarded after a bad frame. Unread input would reset the connection before the client has read the cause.
const FAILURE_LINGER: Duration = Duration::from_millis(500);

/// The connection ends when it is dropped and the queue is empty. All its futures may be dropped halfway.
pub(crate) struct MessageReader {
    payload: Payload,
    chunk: Bytes,
    decoder: FrameDecoder,
    stage: InputStage,
    message_bytes_max: usize,
    message_interval: Duration,
    /// When the messages so far would have ended at the allowed rate.
    paid_until: Instant,
    /// When a message was last read without a pause.
    last_within_rate: Instant,
    queue: SendQueue,
}

/// Whether the client owes a sign of life. A client that is not being read owes none.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientSilence {
    /// Its last bytes are still being handled.
    None,
    /// The reader waits for bytes.
    Awaited,
    /// A ping has been sent during that wait.
    Pinged,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum InputStage {
    Open,
    /// The client has sent a close frame.
    Closed,
    /// The client has sent a bad frame.
    Failed,
    Disconnected,
}

impl MessageReader {
    pub(crate) fn new(payload: Payload, config: &SocketConfig, queue: SendQueue) -> Self {
        Self {
            payload,
            chunk: Bytes::new(),
            decoder: FrameDecoder::new(FrameSender::Client, config.message_bytes_max),
            stage: InputStage::Open,
            message_bytes_max: config.message_bytes_max,
            message_interval: config.message_interval,
            paid_until: Instant::now(),
            last_within_rate: Instant::now(),
            queue,
        }
    }

    /// Lets the first message have this size, if the configured one is smaller.
    pub(crate) fn allow_first_message(&mut self, bytes: usize) {
        self.decoder.message_bytes_max = self.message_bytes_max.max(bytes);
    }

    pub(crate) const fn stage(&self) -> InputStage {
        self.stage
    }

    /// The next message or control frame, or why the client's input has ended.
    pub(crate) async fn next(&mut self, silence: &Cell<ClientSilence>) -> Result<WholeMessage, CloseCause> {
        let pause = self.paid_until.saturating_duration_since(Instant::now()).saturating_sub(BURST);
        if !pause.is_zero() {
            if self.last_within_rate.elapsed() > THROTTLED_MAX {
                let rate = self.message_interval.as_secs_f64().recip();
                let reason = format!("the client sends more than {rate:.0} messages a second");
                return Err(CloseCause::new(TRY_AGAIN_LATER, &reason));
            }
            self.queue.statistics().throttled.inc();
            sleep(pause).await;
        }
        let message = self.read(silence).await?;
        if matches!(message.opcode, Opcode::Text | Opcode::Binary) {
            self.decoder.message_bytes_max = self.message_bytes_max;
        }
        let now = Instant::now();
        if pause.is_zero() || now > self.paid_until {
            self.last_within_rate = now;
        }
        self.paid_until = self.paid_until.max(now) + self.message_interval;
        Ok(message)
    }

    /// Ends the connection of a closed socket: at the client's close frame, or some time after the server's.
    pub(crate) async fn finish(mut self) {
        let (queue, silence) = (self.queue.clone(), Cell::new(ClientSilence::None));
        let linger = if self.stage == InputStage::Failed { FAILURE_LINGER } else { CLOSE_TIMEOUT };
        let skipped = async {
            while self.stage == InputStage::Open {
                let _discarded = self.read(&silence).await;
            }
            while self.stage == InputStage::Failed {
                self.fill().await;
            }
        };
        let timed_out = async {
            queue.flushed().await;
            sleep(linger).await;
        };
        let ended = async {
            tokio::select! {
                biased;
                () = timed_out => {}
                () = skipped => {}
            }
            // A client that has sent its close frame may still not read.
            queue.flushed().await;
        };
        if timeout(FLUSH_TIMEOUT, ended).await.is_err() {
            queue.disconnect();
        }
    }

    async fn read(&mut self, silence: &Cell<ClientSilence>) -> Result<WholeMessage, CloseCause> {
        while self.stage == InputStage::Open {
            match self.decoder.decode(&mut self.chunk) {
                Ok(Some(message)) if message.opcode == Opcode::Close => {
                    self.stage = InputStage::Closed;
                    return Ok(message);
                }
                Ok(Some(message)) => return Ok(message),
                Ok(None) => {}
                Err(cause) => {
                    self.stage = InputStage::Failed;
                    return Err(cause);
                }
            }
            if silence.get() == ClientSilence::None {
                silence.set(ClientSilence::Awaited);
            }
            self.fill().await;
            silence.set(ClientSilence::None);
        }
        Err(CloseCause::new(GOING_AWAY, "the connection has ended"))
    }

    async fn fill(&mut self) {
        if let Some(Ok(chunk)) = self.payload.next().await {
            self.chunk = chunk;
        } else {
            self.stage = InputStage::Disconnected;
            self.queue.disconnect();
        }
    }
}

impl Drop for MessageReader {
    fn drop(&mut self) {
        self.queue.finish();
    }
}
