//! The prefix of a service's keys in the first map.

use synod_transport::PeerName;

use crate::kv::{RESERVED_ROWS, ROW_KEYS};
use crate::service_error::ServiceError;

/// The prefix of a service. A name has no slash, so no prefix contains another.
pub fn prefix_of(service: &str) -> Result<String, ServiceError> {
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
