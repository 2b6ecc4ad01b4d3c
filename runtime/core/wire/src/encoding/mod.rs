//! Encodes and decodes values as MessagePack, within limits.

pub(crate) mod codec;
pub(crate) mod codec_error;
pub(crate) mod declaration;
pub(crate) mod decoder;
pub(crate) mod deserializer;
pub(crate) mod exact;
pub(crate) mod gather;
pub(crate) mod hollow;
pub(crate) mod json_features;
pub(crate) mod json_reading;
pub(crate) mod kept_fields;
pub(crate) mod map_order;
pub(crate) mod parameters;
pub(crate) mod probe;
pub(crate) mod renamed_fields;
pub(crate) mod scan;
pub(crate) mod tokens;
pub(crate) mod unknown_fields;
pub(crate) mod upgrade;
pub(crate) mod value_error;
pub(crate) mod value_reader;
pub(crate) mod wide_header;
