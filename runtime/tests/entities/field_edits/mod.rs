//! Crosses each edit of a field with each place where a type is stored, through a deploy, a roll-back and a deploy.
//!
//! `records` has the versions of one struct, `program` stores one of them in one place, and `oracle` judges each pair of versions.

mod oracle;
mod program;
mod records;
