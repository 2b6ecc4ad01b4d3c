//! The OpenAPI document beside the JSON that really travels, and the errors that name a field.

mod document;
mod enums;
mod program;
