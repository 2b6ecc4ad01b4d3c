//! The OpenAPI 3.1 document of the routes to entities, workflows and indexes. The hosts supply the schemas.

mod components;
pub(crate) mod document;
mod operation;
mod parameters;
mod shapes;
