//! The prefix of a service's keys in the first map.

use synod_transport::PeerName;

use crate::services::error::ServiceError;

/// Clients cannot write below it, and lists of the map leave it out.
const ROOT: &str = "synod/names/";
/// The names below [`ROOT`] that hold synod's own rows, in formats of their own.
const RESERVED: [&str; 9] =
    ["actors", "cluster", "expiry", "founded", "founders", "groups", "leases", "map", "schedules"];

/// The prefix of a service. A name has no slash, so no prefix contains another.
pub(crate) fn prefix_of(service: &str) -> Result<String, ServiceError> {
    if PeerName::new(service).is_none() {
        return Err(ServiceError::Name(service.to_owned()));
    }
    if RESERVED.contains(&service) {
        return Err(ServiceError::Settings(format!(
            "synod keeps its own rows under {service:?}: choose another name"
        )));
    }
    Ok(format!("{ROOT}{service}/"))
}
