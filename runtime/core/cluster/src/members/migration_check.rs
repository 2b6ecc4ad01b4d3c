//! Refuses to start on a directory that needs `migrate`.

use synod_actors::actor::ActorSystem;
use synod_actors::links::MIGRATION_ADVICE;

use crate::service_error::ServiceError;

/// Refuses a cluster or entities on a directory that is too old. The start has refused it already if it has a cluster's identity.
pub fn check_migrated(system: &ActorSystem) -> Result<(), ServiceError> {
    if system.core.greetings.with(|admission| admission.origin().needs_migration) {
        return Err(ServiceError::Settings(MIGRATION_ADVICE.to_owned()));
    }
    Ok(())
}
