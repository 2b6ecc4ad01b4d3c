//! Tables in text files, as spreadsheets and databases save them. Every command that reads one reads it here.

mod column;
mod delimiter;
mod fields;

pub use crate::csv_row::Field;
pub use column::keys;
pub use delimiter::{Delimited, parse_delimiter};
pub use fields::Record;
