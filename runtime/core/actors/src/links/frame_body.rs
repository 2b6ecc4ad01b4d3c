//! Writes the body of a frame, and rejects one that is too large.

use bytes::Bytes;
use synod_transport::FrameWriter;
use synod_wire::{Encodable, FIELD_BYTES_MIN, Form, Gathered, Unwritten, encode_framed};

/// What takes more bytes than this is sent as a large message, whatever the transport would take as a frame; writing it stops here.
const BODY_MAX: usize = 1 << 20;

/// Appends a value to a frame, in which stands without a copy what `find` finds, if it is not too large for one.
pub(crate) fn put_value(
    value: &dyn Encodable,
    form: Form,
    out: &mut FrameWriter,
    find: fn(&[u8]) -> Option<Bytes>,
) -> Result<(), Unwritten> {
    encode_framed(value, form, out, BODY_MAX, find)
}

/// Appends what was encoded before to a frame, if it is not too large for one.
pub(crate) fn put(body: &[u8], out: &mut FrameWriter) -> Result<(), Unwritten> {
    if body.len() > BODY_MAX {
        return Err(Unwritten::TooLarge);
    }
    out.extend_from_slice(body);
    Ok(())
}

/// The same for what was encoded in pieces.
pub(crate) fn put_gathered(body: &Gathered, out: &mut FrameWriter) -> Result<(), Unwritten> {
    if body.len() > BODY_MAX {
        return Err(Unwritten::TooLarge);
    }
    for piece in body.pieces() {
        if piece.len() < FIELD_BYTES_MIN {
            out.extend_from_slice(piece);
        } else {
            out.append(piece.clone());
        }
    }
    Ok(())
}
