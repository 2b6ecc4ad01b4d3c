//! Single HTTP requests to a node. Retries belong to the command `synod`.

mod attempt;
mod path;

pub use attempt::{Answer, NoAnswer, Request, attempt};
pub use path::Path;
pub use synod_app::cli::connection::{Endpoint, Refusals, is_for_another_node, local_agent};
