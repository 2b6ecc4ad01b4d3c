//! The imports of an application: synod's prelude, [`App`], and the types of HTTP handlers.

#[doc(no_inline)]
pub use actix_web::web::{self, Data, Json, Path};
#[doc(no_inline)]
pub use serde_json::{self, json};
#[doc(no_inline)]
pub use synod::{self, prelude::*};
#[doc(no_inline)]
pub use synod_discovery::config::LiveConfig;

pub use crate::app::App;
pub use crate::http::{HttpError, HttpResult};
