//! A chat. A room is an entity that keeps the posts, and each open page has a visitor: an actor with a WebSocket.

mod app;
mod assistant;
mod room;
mod visitor;

pub use app::app;
