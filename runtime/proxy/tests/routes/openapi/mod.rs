//! The OpenAPI document beside the JSON that really travels, and the errors that name a field.

pub(super) mod document;
mod enums;
mod program;
