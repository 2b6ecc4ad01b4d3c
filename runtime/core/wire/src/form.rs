//! The two forms of a struct in MessagePack. Which one a peer reads best is told by manifests. And the two forms of JSON.

use serde::{Deserialize, Serialize};

/// How structs are written. Both forms are read by the same [`crate::encoding::codec::decode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// As arrays: small, and only for a reader with the same schema.
    Compact,
    /// As maps by field name: readers with another schema skip what they do not know and default what is missing.
    Named,
}

/// The JSON that a route has for a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum JsonForm {
    /// Serde's binary form, with bytes as hexadecimal text.
    Loose,
    /// Serde's readable form.
    Strict,
}
