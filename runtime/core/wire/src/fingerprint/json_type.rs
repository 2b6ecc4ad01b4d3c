//! [`JsonType`]: the constant data from which a JSON schema is made. It is no part of a fingerprint.

/// A function, so that a type can contain itself.
pub type JsonTypeFn = fn() -> JsonType;

/// What serde writes and reads for a type.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum JsonType {
    /// Nothing is known.
    Any,
    /// The text of its schema.
    Scalar(&'static str),
    /// With its minimum and maximum.
    Integer(i64, u64),
    /// An integer of 128 bits, with the minimum that a request can hold.
    Wide(i64),
    /// A byte field.
    Bytes,
    /// An option.
    Option(JsonTypeFn),
    /// With its length, if that is fixed.
    List(JsonTypeFn, Option<usize>),
    /// A tuple.
    Tuple(&'static [JsonTypeFn]),
    /// Keys and values.
    Map(JsonTypeFn, JsonTypeFn),
    /// A struct or enum: its path, its declaration as the derive writes it, and the types that this names by position.
    ///
    /// Without a path, its schema stands in each place where it is used.
    Declared(&'static str, &'static str, &'static [JsonTypeFn]),
    /// A type with two forms: the texts of the schemas of its readable and its binary one.
    Readable(&'static str, &'static str),
}
