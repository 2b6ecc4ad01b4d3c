//! The commands that `synod` and each program built on `App` share, such as `backup` and `restore`, and what all commands need: a client
//! of the HTTP API, output, tables, text files and exit codes.
//!
//! This crate never starts a node that serves. It is no API for programs, and changes in any release.
#![allow(missing_docs)]

pub mod backup;
pub mod client;
pub mod connection;
pub mod csv_row;
pub mod delimited;
pub mod duration;
pub mod exit;
pub mod failure;
pub mod migrate;
pub mod output;
pub mod processes;
pub mod recover;
pub mod restore;
pub mod s3;
pub mod signals;
pub mod stop_requests;
pub mod table;
pub mod text;
