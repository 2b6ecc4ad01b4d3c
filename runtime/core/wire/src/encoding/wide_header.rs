//! Marks a map or an array by a header that is two bytes longer than needed. Every reader of MessagePack gets the same value from it.

use bytes::BytesMut;

/// Does nothing to other values, or from 65,536 entries on. An empty array stays too: readers take only its short form for a unit struct.
pub fn widen_header(value: &mut BytesMut) {
    let start = match value.first() {
        Some(short @ 0x80..=0x8F) => [0xDE, 0, short & 0x0F],
        Some(short @ 0x91..=0x9F) => [0xDC, 0, short & 0x0F],
        Some(medium @ (0xDC | 0xDE)) => [medium + 1, 0, 0],
        _ => return,
    };
    let length = value.len();
    value.extend_from_slice(&[0; 2]);
    value.copy_within(1..length, 3);
    value[..3].copy_from_slice(&start);
}

pub const fn has_wide_header(value: &[u8]) -> bool {
    matches!(value, [0xDC | 0xDE, 0, 0..=0x0F, ..] | [0xDD | 0xDF, 0, 0, ..])
}
