//! Streams between actors: a [`Streaming`] is a reference to an actor that owns a source, from which its reader pulls numbered batches.
//!
//! Nothing is stored, and a stream does not resume. The wire's flag `stream` is not used.

mod batch;
mod error;
mod handle;
mod reader;
mod source;

pub use error::StreamError;
pub use handle::Streaming;
