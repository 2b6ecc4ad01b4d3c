//! Recognises the answers that undo their turns.

use synod_wire::json::answer::ERR;

/// Whether an encoded `Result` is an `Err`.
pub(crate) fn is_error(result: &[u8]) -> bool {
    result.starts_with(ERR)
}

/// Whether a type is a `Result`. The result of a step needs no `Wire`, so only its name says that.
pub(crate) fn is_result(type_name: &str) -> bool {
    type_name.split('<').next() == std::any::type_name::<Result<(), ()>>().split('<').next()
}
