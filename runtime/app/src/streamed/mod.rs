//! Answers a request to the program's port with an actor's stream.

mod download;
mod events;

pub use download::StreamDownload;
pub use events::StreamEvents;
