//! The code and the reason of a close frame (RFC 6455, sections 5.5.1 and 7.4).

pub(crate) const NORMAL: u16 = 1000;
pub(crate) const GOING_AWAY: u16 = 1001;
pub(crate) const PROTOCOL_ERROR: u16 = 1002;
pub(crate) const UNSUPPORTED_DATA: u16 = 1003;
pub(crate) const INVALID_DATA: u16 = 1007;
pub(crate) const TOO_LARGE: u16 = 1009;
pub(crate) const INTERNAL_ERROR: u16 = 1011;
pub(crate) const SERVICE_RESTART: u16 = 1012;
pub(crate) const TRY_AGAIN_LATER: u16 = 1013;
pub(crate) const UNAUTHORIZED: u16 = 4401;

/// A control frame has 125 bytes, and the code takes two.
const REASON_BYTES_MAX: usize = 123;

/// Why a socket ends. It always fits into a valid frame.
#[derive(Debug)]
pub(crate) struct CloseCause {
    pub(crate) code: u16,
    pub(crate) reason: String,
}

impl CloseCause {
    /// Cuts a long reason. A code that no frame may carry becomes 1011.
    pub(crate) fn new(code: u16, reason: &str) -> Self {
        let code = if is_valid(code) { code } else { INTERNAL_ERROR };
        Self { code, reason: reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned() }
    }

    /// What the payload of a close frame says, or what is wrong with it.
    pub(crate) fn read(payload: &[u8]) -> Self {
        if payload.is_empty() {
            return Self::new(NORMAL, "");
        }
        let parts = payload.split_first_chunk::<2>().map(|(code, rest)| (u16::from_be_bytes(*code), rest));
        let Some((code, reason)) = parts.filter(|(code, _)| is_valid(*code)) else {
            return Self::new(PROTOCOL_ERROR, "the close frame has no valid code");
        };
        match str::from_utf8(reason) {
            Ok(reason) => Self::new(code, reason),
            Err(_) => Self::new(INVALID_DATA, "the reason of the close frame is not UTF-8"),
        }
    }

    pub(crate) fn payload(&self) -> Vec<u8> {
        [&self.code.to_be_bytes()[..], self.reason.as_bytes()].concat()
    }
}

const fn is_valid(code: u16) -> bool {
    matches!(code, 1000..=1003 | 1007..=1014 | 3000..=4999)
}
