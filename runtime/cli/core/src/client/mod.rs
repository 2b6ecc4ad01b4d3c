//! Single HTTP requests to a node. Retries, tokens and TLS options belong to the command `synod`.

mod attempt;
mod endpoint;
mod path;

pub use attempt::{Answer, NoAnswer, Refusals, Request, attempt, is_for_another_node};
pub use endpoint::{Endpoint, local_agent};
pub use path::Path;
