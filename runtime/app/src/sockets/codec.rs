//! Encodes and decodes WebSocket frames, without extensions and without I/O (RFC 6455, section 5).
//!
//! The decoder refuses a message as soon as a head or a byte shows the fault, so it holds no more than one message of the allowed size.
//!
//! It is not tungstenite, whose read buffer never shrinks: in version 0.30, an idle socket keeps 66 kB after one message of 64 KiB, and here under 200 bytes.
//! tungstenite also accepts empty fragments without end, and refuses a fragment that exceeds the message's limit only after its payload.

use actix_web::web::Bytes;

use crate::sockets::close::{CloseCause, INVALID_DATA, PROTOCOL_ERROR, TOO_LARGE};

/// The bits of a frame's first byte.
const FINAL: u8 = 0x80;
const RESERVED: u8 = 0x70;
const CONTROL: u8 = 0x08;
const OPCODE: u8 = 0x0F;
const CONTINUATION: u8 = 0;

/// The bits of its second byte.
const MASKED: u8 = 0x80;
const LENGTH: u8 = 0x7F;
const LENGTH_IN_2_BYTES: u8 = 126;
const LENGTH_IN_8_BYTES: u8 = 127;

const CONTROL_BYTES_MAX: u64 = 125;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Opcode {
    Text = 1,
    Binary = 2,
    Close = 8,
    Ping = 9,
    Pong = 10,
}

/// The end of a connection that writes a frame. Only a client masks its frames.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameSender {
    Client,
    #[cfg_attr(not(feature = "sim"), allow(dead_code, reason = "only the simulated client reads a server"))]
    Server,
}

/// A control frame, or all fragments of a message. The payload of a text is UTF-8.
pub(crate) struct WholeMessage {
    pub(crate) opcode: Opcode,
    pub(crate) payload: Vec<u8>,
}

/// Decodes one direction of a connection.
pub(crate) struct FrameDecoder {
    sender: FrameSender,
    pub(crate) message_bytes_max: usize,
    /// The bytes of the next head that have arrived.
    head: Vec<u8>,
    frame: Option<OpenFrame>,
    /// A message that waits for its next fragment.
    fragmented: Option<PartialMessage>,
}

/// A frame whose payload is arriving.
struct OpenFrame {
    message: PartialMessage,
    is_final: bool,
    /// It begins with the mask of the next byte.
    mask: [u8; 4],
    bytes_left: usize,
}

struct PartialMessage {
    opcode: Opcode,
    payload: Vec<u8>,
    /// The length of the payload's beginning that is valid. The rest is an incomplete character.
    valid_bytes: usize,
    fragments: usize,
}

/// One unmasked frame, whose payload is the parts in a row.
pub(crate) fn encode(opcode: Opcode, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut frame = Vec::with_capacity(length + 10);
    frame.push(FINAL | opcode as u8);
    if length < usize::from(LENGTH_IN_2_BYTES) {
        frame.push(length as u8);
    } else if let Ok(length) = u16::try_from(length) {
        frame.push(LENGTH_IN_2_BYTES);
        frame.extend_from_slice(&length.to_be_bytes());
    } else {
        frame.push(LENGTH_IN_8_BYTES);
        frame.extend_from_slice(&(length as u64).to_be_bytes());
    }
    parts.iter().for_each(|part| frame.extend_from_slice(part));
    frame
}

/// One frame of a client.
#[cfg(feature = "sim")]
pub(crate) fn encode_masked(opcode: Opcode, payload: &[u8], mask: [u8; 4]) -> Vec<u8> {
    let mut frame = encode(opcode, &[payload]);
    frame.truncate(frame.len() - payload.len());
    frame[1] |= MASKED;
    frame.extend_from_slice(&mask);
    extend_masked(&mut frame, payload, mask);
    frame
}

impl FrameDecoder {
    pub(crate) const fn new(sender: FrameSender, message_bytes_max: usize) -> Self {
        Self { sender, message_bytes_max, head: Vec::new(), frame: None, fragmented: None }
    }

    /// Takes bytes from `input` up to the end of the next message. `None` if it has taken all, and needs more.
    ///
    /// After an error, the rest of the connection cannot be decoded.
    pub(crate) fn decode(&mut self, input: &mut Bytes) -> Result<Option<WholeMessage>, CloseCause> {
        loop {
            if self.frame.is_none() && self.fill_head(input) {
                self.frame = Some(self.open_frame()?);
                self.head.clear();
            }
            if let Some(frame) = &mut self.frame {
                frame.fill(input)?;
            }
            let Some(frame) = self.frame.take_if(|frame| frame.bytes_left == 0) else { return Ok(None) };
            if frame.is_final {
                return frame.message.complete().map(Some);
            }
            self.fragmented = Some(frame.message);
        }
    }

    /// Returns whether the head is complete.
    fn fill_head(&mut self, input: &mut Bytes) -> bool {
        loop {
            let length = self.head.get(1).map_or(2, |second| 2 + length_bytes(*second) + mask_bytes(*second));
            let missing = length - self.head.len();
            if missing == 0 || input.is_empty() {
                return missing == 0;
            }
            self.head.extend_from_slice(&input.split_to(missing.min(input.len())));
        }
    }

    fn open_frame(&mut self) -> Result<OpenFrame, CloseCause> {
        let (first, second) = (self.head[0], self.head[1]);
        let (long_length, mask) = self.head[2..].split_at(length_bytes(second));
        let mask: Option<[u8; 4]> = mask.try_into().ok();
        let length = payload_length(second, long_length)?;
        let is_final = first & FINAL != 0;
        let is_control = first & CONTROL != 0;
        if first & RESERVED != 0 {
            return Err(violation("a frame has a reserved bit, and no extension was agreed"));
        }
        if mask.is_some() != (self.sender == FrameSender::Client) {
            return Err(violation("a client has to mask its frames"));
        }
        if is_control && (!is_final || length > CONTROL_BYTES_MAX) {
            return Err(violation("a control frame is fragmented, or has more than 125 bytes"));
        }
        let mut message = self.message_of(first & OPCODE)?;
        message.fragments += 1;
        // Empty fragments would otherwise never end.
        let size = length.saturating_add(message.payload.len() as u64).max(message.fragments as u64);
        if !is_control && size > self.message_bytes_max as u64 {
            let unit = if message.fragments > self.message_bytes_max { "fragments" } else { "bytes" };
            let reason = format!("a message has more than {} {unit}", self.message_bytes_max);
            return Err(CloseCause::new(TOO_LARGE, &reason));
        }
        Ok(OpenFrame { message, is_final, mask: mask.unwrap_or_default(), bytes_left: length as usize })
    }

    /// The message that a frame with this opcode begins or continues.
    fn message_of(&mut self, number: u8) -> Result<PartialMessage, CloseCause> {
        if number == CONTINUATION {
            return self.fragmented.take().ok_or_else(|| violation("a fragment continues no message"));
        }
        let known = [Opcode::Text, Opcode::Binary, Opcode::Close, Opcode::Ping, Opcode::Pong];
        let opcode = known.into_iter().find(|it| *it as u8 == number);
        let opcode = opcode.ok_or_else(|| violation("a frame has a reserved opcode"))?;
        if number & CONTROL == 0 && self.fragmented.is_some() {
            return Err(violation("a message begins before the previous one has ended"));
        }
        Ok(PartialMessage { opcode, payload: Vec::new(), valid_bytes: 0, fragments: 0 })
    }
}

impl OpenFrame {
    fn fill(&mut self, input: &mut Bytes) -> Result<(), CloseCause> {
        let part = input.split_to(self.bytes_left.min(input.len()));
        extend_masked(&mut self.message.payload, &part, self.mask);
        self.mask.rotate_left(part.len() % 4);
        self.bytes_left -= part.len();
        self.message.validate()
    }
}

impl PartialMessage {
    fn validate(&mut self) -> Result<(), CloseCause> {
        let rest = &self.payload[self.valid_bytes..];
        let fault = if self.opcode == Opcode::Text { str::from_utf8(rest).err() } else { None };
        self.valid_bytes += match fault {
            None => rest.len(),
            Some(fault) if fault.error_len().is_none() => fault.valid_up_to(),
            Some(_) => return Err(bad_text()),
        };
        Ok(())
    }

    fn complete(self) -> Result<WholeMessage, CloseCause> {
        if self.valid_bytes < self.payload.len() {
            return Err(bad_text());
        }
        Ok(WholeMessage { opcode: self.opcode, payload: self.payload })
    }
}

const fn length_bytes(second: u8) -> usize {
    match second & LENGTH {
        LENGTH_IN_2_BYTES => 2,
        LENGTH_IN_8_BYTES => 8,
        _ => 0,
    }
}

const fn mask_bytes(second: u8) -> usize {
    if second & MASKED == 0 { 0 } else { 4 }
}

fn payload_length(second: u8, long_length: &[u8]) -> Result<u64, CloseCause> {
    let allowed = match second & LENGTH {
        LENGTH_IN_2_BYTES => 126_u64..1 << 16,
        LENGTH_IN_8_BYTES => 1 << 16..1 << 63,
        short => return Ok(short.into()),
    };
    let length = long_length.iter().fold(0_u64, |length, byte| (length << 8) | u64::from(*byte));
    if allowed.contains(&length) { Ok(length) } else { Err(violation("a frame has a malformed length")) }
}

fn extend_masked(target: &mut Vec<u8>, bytes: &[u8], mask: [u8; 4]) {
    target.extend(bytes.iter().enumerate().map(|(index, byte)| byte ^ mask[index % 4]));
}

fn violation(reason: &str) -> CloseCause {
    CloseCause::new(PROTOCOL_ERROR, reason)
}

fn bad_text() -> CloseCause {
    CloseCause::new(INVALID_DATA, "a text is not UTF-8")
}
