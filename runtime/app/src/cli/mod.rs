//! The parts that an application's command line shares with the command `synod`. Not a supported API: any release may change it.

pub mod backup;
pub mod connection;
pub mod csv_row;
pub mod duration;
pub mod ends;
pub mod exit;
pub mod failure;
pub mod migrate;
pub mod output;
pub mod processes;
pub mod recover;
pub mod restore;
pub(crate) mod s3;
pub(crate) mod signals;
pub mod table;
