//! The strict kinds of a host, and the answers that undo their turns.

use crate::services::entities::name::kind_of;
use crate::services::entities::settings::EntitySettings;
use crate::wire::json::answer::ERR;

/// Among the settings of a pool.
#[derive(Clone, Default)]
pub(crate) struct StrictKinds(pub(crate) Vec<String>);

pub(crate) fn is_strict(settings: &EntitySettings, entity: &str) -> bool {
    settings.peek::<StrictKinds>().is_some_and(|kinds| kinds.0.iter().any(|kind| kind == kind_of(entity)))
}

/// Whether an encoded `Result` is an `Err`.
pub(crate) fn is_error(result: &[u8]) -> bool {
    result.starts_with(ERR)
}

/// Whether a type is a `Result`. The result of a step needs no `Wire`, so only its name says that.
pub(crate) fn is_result(type_name: &str) -> bool {
    type_name.split('<').next() == std::any::type_name::<Result<(), ()>>().split('<').next()
}
