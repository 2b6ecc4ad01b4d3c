//! Options that hold nothing, such as `Some(None)` and `Some(())`, which plain MessagePack writes as it writes `None`.
//!
//! They are written as an extension that holds how many `Some` stand around nothing. Versions that do not know it refuse the value.

use rmp_serde::MSGPACK_EXT_STRUCT_NAME;
use serde::ser::{Error as _, Serialize, SerializeTuple, Serializer};

use super::scan::{DEPTH_LIMIT, HOLLOW};

/// Nothing with so many `Some` directly around it, on its way out.
pub(crate) struct Hollow(pub(crate) usize);

impl Hollow {
    pub(crate) fn write<S: Serializer>(self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0 > DEPTH_LIMIT {
            return Err(S::Error::custom(format!("more than {DEPTH_LIMIT} options hold only each other")));
        }
        serializer.serialize_newtype_struct(MSGPACK_EXT_STRUCT_NAME, &self)
    }
}

/// As `rmp_serde` wants an extension: its type, and its bytes.
impl Serialize for Hollow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        struct Levels(u8);
        impl Serialize for Levels {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_bytes(&[self.0])
            }
        }
        let mut extension = serializer.serialize_tuple(2)?;
        extension.serialize_element(&(HOLLOW[1] as i8))?;
        extension.serialize_element(&Levels(self.0 as u8))?;
        extension.end()
    }
}
