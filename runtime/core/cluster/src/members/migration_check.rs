//! Refuses to start on a directory that needs `migrate`.

use synod_actors::actor::ActorSystem;
use synod_actors::links::MIGRATION_ADVICE;

use crate::service_error::ServiceError;

/// Refuses to start a cluster or entities on a directory that needs `migrate`.
///
/// Only a directory without a cluster's identity gets this far, because the start of the node refuses the others.
pub fn check_migrated(system: &ActorSystem) -> Result<(), ServiceError> {
    if system.core.greetings.with(|admission| admission.origin().needs_migration) {
        return Err(ServiceError::Settings(MIGRATION_ADVICE.to_owned()));
    }
    Ok(())
}
