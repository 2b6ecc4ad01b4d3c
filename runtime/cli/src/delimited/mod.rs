//! Tables in text files, as spreadsheets and databases save them. Every command that reads one reads it here.

mod column;
mod delimiter;
mod fields;

pub(crate) use column::keys;
pub(crate) use delimiter::{Delimited, parse_delimiter};
pub(crate) use fields::Record;
