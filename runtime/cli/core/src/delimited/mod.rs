//! Tables in text files, as spreadsheets and databases save them. Every command that reads one reads it here.

mod column;
mod delimiter;
mod fields;

pub use column::keys;
pub use delimiter::{Delimited, parse_delimiter};
pub use fields::Record;
pub use synod_app::cli::csv_row::Field;
