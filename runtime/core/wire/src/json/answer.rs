//! Encodes the answer of a method for a route.

use bytes::Bytes;

use crate::encoding::codec::{Encodable, encode_named, is_variant};
use crate::fingerprint::json_type::JsonTypeFn;
use crate::fingerprint::schema::Wire;
use crate::form::JsonForm;
use crate::json_schema::builder::is_enum;

/// How the two variants of an encoded `Result` begin.
pub const OK: &[u8] = b"\x81\xa2Ok";
pub const ERR: &[u8] = b"\x81\xa3Err";

/// The type that a method returns.
#[derive(Clone, Copy)]
pub struct AnswerType {
    is_std_result: bool,
    pub json_type: JsonTypeFn,
}

pub type JsonAnswer = (AnswerType, JsonForm);

impl AnswerType {
    pub const fn of<T: Wire>() -> Self {
        Self { is_std_result: T::IS_STD_RESULT, json_type: T::wire_json_type }
    }

    /// Whether `Ok` and `Err` in its schema decide the status. Released routes also take them from an option, a newtype or another enum.
    pub fn is_result(self, form: JsonForm) -> bool {
        self.is_std_result || (form == JsonForm::Loose && is_enum((self.json_type)()))
    }
}

/// A gateway removes one `Ok` or `Err`. So data that only looks like a `Result` gets an `Ok` around it.
pub fn encode_answer(answer: &dyn Encodable, json: Option<JsonAnswer>) -> Option<Bytes> {
    let Some((of, form)) = json else { return encode_named(answer, None) };
    let encoded = encode_named(answer, Some(form))?;
    let is_result = || of.is_std_result || (form == JsonForm::Loose && is_variant(answer));
    let is_data = (encoded.starts_with(OK) || encoded.starts_with(ERR)) && !is_result();
    Some(if is_data { [OK, &encoded].concat().into() } else { encoded })
}
