//! The imports of an application: synod's prelude, [`App`], and the types of HTTP handlers.

pub use actix_web::web::{self, Data, Json, Path};
pub use serde_json::{self, json};
pub use synod::{self, prelude::*};

pub use crate::app::App;
pub use crate::http::{HttpError, HttpResult};
