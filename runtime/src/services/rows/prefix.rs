//! The prefix of a service's keys in the first map.

use synod_transport::PeerName;

use crate::services::error::ServiceError;
use crate::services::kv::{RESERVED_ROWS, ROW_KEYS};

/// The prefix of a service. A name has no slash, so no prefix contains another.
pub(crate) fn prefix_of(service: &str) -> Result<String, ServiceError> {
    if PeerName::new(service).is_none() {
        return Err(ServiceError::Name(service.to_owned()));
    }
    if RESERVED_ROWS.contains(&service) {
        return Err(ServiceError::Settings(format!(
            "synod keeps its own rows under {service:?}: choose another name"
        )));
    }
    Ok(format!("{ROW_KEYS}{service}/"))
}
