//! Encodes and decodes the reason for a connection's end as the code and text of CONNECTION_CLOSE (RFC 9000 §19.19).

use quinn::{ConnectionError, TransportErrorCode, VarInt};

use crate::contract::{CloseReason, TransportError};

/// Why one end closes a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// An open link ends.
    Link(CloseReason),
    /// There is a link between these two already: no fault of anybody.
    Duplicate,
    /// The peer is refused before a link is open.
    Refused(String),
}

/// With a text, always: quinn closes with this number and none when a connection is dropped, which is no goodbye.
const SHUTDOWN: u32 = 0;
const REPLACED: u32 = 1;
const RESTARTED: u32 = 2;
const FORGOTTEN: u32 = 3;
const IDLE: u32 = 4;
const LOST: u32 = 5;
const VIOLATION: u32 = 6;
const DUPLICATE: u32 = 16;
const REFUSED: u32 = 17;

/// The longest text that is sent or kept, in bytes.
const TEXT_MAX: usize = 256;

/// The most bytes that a goodbye takes on its stream.
pub(crate) const GOODBYE_BYTES_MAX: usize = 4 + TEXT_MAX;

/// The text of a reason, fit to be sent.
fn fit(text: &str) -> &[u8] {
    &text.as_bytes()[..text.len().min(TEXT_MAX)]
}

impl Close {
    /// Closes the connection with this reason.
    pub(crate) fn apply(&self, connection: &quinn::Connection) {
        let (code, text) = self.parts();
        connection.close(VarInt::from_u32(code), fit(text));
    }

    /// Closes whatever connections an endpoint still has with this reason, and lets it take no others.
    pub(crate) fn apply_to_all(&self, endpoint: &quinn::Endpoint) {
        let (code, text) = self.parts();
        endpoint.close(VarInt::from_u32(code), fit(text));
    }

    /// The reason as the goodbye on a stream.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let (code, text) = self.parts();
        [&code.to_le_bytes(), fit(text)].concat()
    }

    /// The peer's goodbye on a stream.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (code, text) = bytes.split_first_chunk()?;
        Some(Self::from_parts(u64::from(u32::from_le_bytes(*code)), text))
    }

    fn parts(&self) -> (u32, &str) {
        match self {
            Self::Link(CloseReason::Shutdown) => (SHUTDOWN, "shut down"),
            Self::Link(CloseReason::Replaced) => (REPLACED, ""),
            Self::Link(CloseReason::Restarted) => (RESTARTED, ""),
            Self::Link(CloseReason::Forgotten) => (FORGOTTEN, ""),
            Self::Link(CloseReason::Idle) => (IDLE, ""),
            Self::Link(CloseReason::Lost(text)) => (LOST, text),
            // Whoever gave it up knows, and hears of the connection alone.
            Self::Link(CloseReason::GivenUp) => (LOST, "the session was given up"),
            Self::Link(CloseReason::Violation(text)) => (VIOLATION, text),
            Self::Duplicate => (DUPLICATE, ""),
            Self::Refused(text) => (REFUSED, text),
        }
    }

    fn from_parts(code: u64, said: &[u8]) -> Self {
        let text = text(said);
        match u32::try_from(code) {
            Ok(SHUTDOWN) => Self::Link(CloseReason::Shutdown),
            Ok(REPLACED) => Self::Link(CloseReason::Replaced),
            Ok(RESTARTED) => Self::Link(CloseReason::Restarted),
            Ok(FORGOTTEN) => Self::Link(CloseReason::Forgotten),
            Ok(IDLE) => Self::Link(CloseReason::Idle),
            Ok(VIOLATION) => Self::Link(CloseReason::Violation(text)),
            Ok(DUPLICATE) => Self::Duplicate,
            Ok(REFUSED) => Self::Refused(text),
            Ok(LOST) | Ok(_) | Err(_) => Self::Link(CloseReason::Lost(text)),
        }
    }

    /// Why an open link ended, in the peer's words.
    pub(crate) fn into_link_reason(self) -> CloseReason {
        match self {
            Self::Link(reason) => reason,
            Self::Duplicate => CloseReason::Replaced,
            Self::Refused(text) => CloseReason::Lost(text),
        }
    }

    /// What the peer's close says.
    fn read(close: &quinn::ApplicationClose) -> Self {
        if close.error_code == VarInt::from_u32(SHUTDOWN) && close.reason.is_empty() {
            return Self::Link(CloseReason::Lost(
                "the peer dropped the connection without a word".to_owned(),
            ));
        }
        Self::from_parts(close.error_code.into_inner(), &close.reason)
    }
}

/// Why an open link ended that this end did not close.
pub(crate) fn link_reason(error: &ConnectionError) -> CloseReason {
    match error {
        ConnectionError::TimedOut => CloseReason::Idle,
        ConnectionError::ApplicationClosed(close) => Close::read(close).into_link_reason(),
        ConnectionError::VersionMismatch
        | ConnectionError::TransportError(_)
        | ConnectionError::ConnectionClosed(_)
        | ConnectionError::Reset
        | ConnectionError::LocallyClosed
        | ConnectionError::CidsExhausted => CloseReason::Lost(error.to_string()),
    }
}

/// Why a connection did not become a link; `None` when there is one already.
pub(crate) fn handshake_error(error: &ConnectionError) -> Option<TransportError> {
    /// `certificate_required` (RFC 8446 §6.2), as QUIC carries alerts (RFC 9001 §4.8).
    const CERTIFICATE_REQUIRED: u64 = 0x100 + 116;
    let error = match error {
        ConnectionError::ApplicationClosed(close) => match Close::read(close) {
            Close::Duplicate => return None,
            Close::Refused(text) => TransportError::RefusedByPeer(text),
            Close::Link(reason) => TransportError::RefusedByPeer(format!("{reason:?}")),
        },
        ConnectionError::ConnectionClosed(close) => {
            let reason = text(&close.reason);
            let said = if reason.is_empty() { close.error_code.to_string() } else { reason };
            TransportError::RefusedByPeer(said)
        }
        ConnectionError::TransportError(own) if u64::from(own.code) == CERTIFICATE_REQUIRED => {
            TransportError::NoCertificate
        }
        ConnectionError::TransportError(own) => TransportError::Handshake(own.to_string()),
        ConnectionError::TimedOut | ConnectionError::Reset => TransportError::Unreachable(error.to_string()),
        ConnectionError::VersionMismatch
        | ConnectionError::LocallyClosed
        | ConnectionError::CidsExhausted => TransportError::Handshake(error.to_string()),
    };
    Some(error)
}

/// Whether the peer ended a handshake that had no fault, as one that waits no longer does. Its reasons are not told before the end of the
/// handshake (RFC 9000 §10.2.3).
pub(crate) fn is_given_up(error: &ConnectionError) -> bool {
    matches!(error, ConnectionError::ConnectionClosed(close) if close.error_code == TransportErrorCode::APPLICATION_ERROR)
}

/// What a peer wrote, made fit to be logged.
fn text(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(TEXT_MAX)]);
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use quinn::ApplicationClose;

    use super::*;

    fn heard(code: u32, reason: &str) -> CloseReason {
        let close = ApplicationClose { error_code: VarInt::from_u32(code), reason: reason.to_owned().into() };
        link_reason(&ConnectionError::ApplicationClosed(close))
    }

    #[test]
    fn a_goodbye_is_what_was_said_and_not_what_quinn_says_of_a_dropped_connection() {
        let goodbye = Close::Link(CloseReason::Shutdown);
        let (code, text) = goodbye.parts();
        assert_eq!(heard(code, text), CloseReason::Shutdown);
        assert!(matches!(heard(0, ""), CloseReason::Lost(_)));
        assert_eq!(Close::decode(&goodbye.encode()), Some(goodbye));
        // As a goodbye on its stream it needs no text: nobody writes that by dropping something.
        assert_eq!(Close::decode(&[0; 4]), Some(Close::Link(CloseReason::Shutdown)));
    }
}
