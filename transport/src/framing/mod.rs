//! Encodes and decodes the length-prefixed frames of a lane.

pub(crate) mod decoder;
pub(crate) mod length;
pub(crate) mod writer;
