//! Lets the error of a transaction reach a program's `impl From<ItsError> for HttpError`.
//!
//! Generic code cannot ask for that impl. `#[entity]` can, because an inherent constant that applies hides that of a trait.

use std::any::Any;
use std::marker::PhantomData;

use serde::de::{DeserializeOwned, IgnoredAny};
use synod_wire::decode;

/// Converts the encoded `Err` of one method.
pub type RefusalConversion = fn(&[u8]) -> Option<Box<dyn Any>>;

/// Has the conversion from the error of the answer `R` to `T`, if there is one.
pub struct RefusalProbe<R, T>(PhantomData<fn(R) -> T>);

/// For all other answers.
pub trait NoRefusalConversion {
    /// Always `None`.
    const CONVERSION: Option<RefusalConversion> = None;
}

impl<R, T> NoRefusalConversion for RefusalProbe<R, T> {}

impl<V, E: DeserializeOwned + Into<T>, T: Any> RefusalProbe<Result<V, E>, T> {
    /// Always `Some`.
    pub const CONVERSION: Option<RefusalConversion> = Some(convert::<E, T>);
}

fn convert<E: DeserializeOwned + Into<T>, T: Any>(answer: &[u8]) -> Option<Box<dyn Any>> {
    let converted: T = error_in::<E>(answer)?.into();
    Some(Box::new(converted))
}

/// The error in an encoded `Result`.
pub(crate) fn error_in<E: DeserializeOwned>(answer: &[u8]) -> Option<E> {
    decode::<Result<IgnoredAny, E>>(answer, usize::MAX).ok()?.err()
}
