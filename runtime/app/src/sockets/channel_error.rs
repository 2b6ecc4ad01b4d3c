//! [`ChannelError`], and what routes and actors make of it.

use std::fmt;

use actix_web::http::StatusCode;
use synod::error::{AskError, Cause};
use synod::services::topics::TopicError;

use crate::http::HttpError;

/// Maximum length of a channel's name.
pub(crate) const NAME_BYTES_MAX: usize = 200;
/// Maximum size of a publication as JSON.
pub(crate) const PUBLICATION_BYTES_MAX: usize = 256 << 10;
/// Maximum number of channels that one socket has joined or appears in.
pub(crate) const SOCKET_CHANNELS_MAX: usize = 100;
/// The same for all sockets of a node. Peers remember 65,536 of its topics, which leaves some for the program.
pub(crate) const NODE_CHANNELS_MAX: usize = 50_000;
/// Maximum size of one user with its value, as JSON.
pub(crate) const ENTRY_BYTES_MAX: usize = 1 << 10;
/// Maximum size of a channel's presence, on all nodes together.
pub(crate) const PRESENCE_BYTES_MAX: usize = 512 << 10;

/// Why an operation on a channel failed. It has had no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChannelError {
    /// The name is empty, or has more than 200 bytes.
    Name,
    /// The program has opened the channel's topic with another type.
    Topic(TopicError),
    /// The value has no JSON form.
    Json(String),
    /// The publication has this many bytes of JSON, which is more than 256 KiB.
    PublicationTooLarge(usize),
    /// The user and the value have this many bytes of JSON, which is more than 1 KiB.
    EntryTooLarge(usize),
    /// The channel's presence has its 512 KiB.
    PresenceFull,
    /// The socket has its 100 channels.
    SocketFull,
    /// The node has its 50,000 channels.
    NodeFull,
    /// Half of the channel's presence or of the node's channels is in use, and the socket's client has its share of the rest.
    OverShare,
    /// The request may only read.
    ReadOnly,
}

impl ChannelError {
    fn status_and_cause(&self) -> (StatusCode, Cause) {
        match self {
            Self::Name => (StatusCode::BAD_REQUEST, Cause::Encode),
            Self::Topic(_) | Self::Json(_) => (StatusCode::INTERNAL_SERVER_ERROR, Cause::Encode),
            Self::PublicationTooLarge(_) | Self::EntryTooLarge(_) => {
                (StatusCode::PAYLOAD_TOO_LARGE, Cause::TooLarge)
            }
            Self::SocketFull => (StatusCode::BAD_REQUEST, Cause::TooLarge),
            Self::PresenceFull | Self::NodeFull => (StatusCode::SERVICE_UNAVAILABLE, Cause::MailboxFull),
            Self::OverShare => (StatusCode::TOO_MANY_REQUESTS, Cause::MailboxFull),
            Self::ReadOnly => (StatusCode::FORBIDDEN, Cause::Denied),
        }
    }
}

impl fmt::Display for ChannelError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name => write!(f, "the name of a channel has 1 to {NAME_BYTES_MAX} bytes"),
            Self::Topic(error) => write!(f, "{error}: leave the names below `synod/` to channels"),
            Self::Json(error) => write!(f, "a value for a channel has no JSON form: {error}"),
            Self::PublicationTooLarge(bytes) => {
                write!(
                    f,
                    "a publication has {bytes} bytes of JSON, and may have {PUBLICATION_BYTES_MAX}: publish a link"
                )
            }
            Self::EntryTooLarge(bytes) => {
                write!(
                    f,
                    "a user and its value have {bytes} bytes of JSON, and may have {ENTRY_BYTES_MAX}: show less"
                )
            }
            Self::PresenceFull => {
                write!(
                    f,
                    "the channel's presence has its {PRESENCE_BYTES_MAX} bytes: use smaller values or more channels"
                )
            }
            Self::SocketFull => {
                write!(f, "the socket has its {SOCKET_CHANNELS_MAX} channels: leave one first")
            }
            Self::NodeFull => {
                write!(f, "the node has its {NODE_CHANNELS_MAX} channels: connect to another node")
            }
            Self::OverShare => {
                f.write_str("this client has its share of the presence or of the node's channels: close some sockets first")
            }
            Self::ReadOnly => {
                f.write_str("this request may only read, so it cannot publish or appear in a channel")
            }
        }
    }
}

impl std::error::Error for ChannelError {}

impl From<serde_json::Error> for ChannelError {
    fn from(error: serde_json::Error) -> Self {
        Self::Json(error.to_string())
    }
}

impl From<ChannelError> for HttpError {
    fn from(error: ChannelError) -> Self {
        Self::new(error.status_and_cause().0, error)
    }
}

/// For an actor's method that also calls entities. Only the kind of the error is kept.
impl From<ChannelError> for AskError {
    fn from(error: ChannelError) -> Self {
        Self::not_executed(error.status_and_cause().1)
    }
}
