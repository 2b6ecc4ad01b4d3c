//! The status with which a route answers an error of the registry.

use actix_web::http::StatusCode;
use synod_http::HttpError;

use crate::registry::RegistryError;

/// Status 400 for a broken rule, 404 for an unknown id, 409 for an id that is taken or a full registry, and otherwise that of `/kv`.
impl From<RegistryError> for HttpError {
    fn from(error: RegistryError) -> Self {
        let status = match error {
            RegistryError::Rows(error) => return error.into(),
            RegistryError::Invalid(_) => StatusCode::BAD_REQUEST,
            RegistryError::NoInstance(_) | RegistryError::NoCheck(_) => StatusCode::NOT_FOUND,
            RegistryError::Conflict(_) | RegistryError::Full(_) => StatusCode::CONFLICT,
            RegistryError::NotSynced => StatusCode::SERVICE_UNAVAILABLE,
            RegistryError::ReadOnly => StatusCode::FORBIDDEN,
        };
        Self::new(status, error)
    }
}
