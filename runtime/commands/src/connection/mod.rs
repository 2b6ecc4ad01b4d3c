//! The addresses, certificates and token by which a command reaches running nodes.

mod endpoint;
mod member_connector;
mod options;
mod refusals;
mod token;

pub(crate) use endpoint::RESERVED;
pub use endpoint::{Endpoint, local_agent};
pub use options::{Connection, Endpoints, GroupOption};
pub(crate) use options::{trusting, trusting_roots};
pub use refusals::{Refusals, is_for_another_node};
pub use token::new_token;
