//! Single HTTP requests to a node. Retries belong to the command `synod`.

mod attempt;
mod path;

pub use crate::connection::{Endpoint, Refusals, is_for_another_node, local_agent};
pub use attempt::{Answer, NoAnswer, Request, attempt};
pub use path::Path;
