//! The features that every [`App`](crate::App) has: one file for each, and one line in the table.

mod built_in_feature;
mod config;
mod consul;
mod dashboard;
mod dns;
pub(crate) mod entities;
mod registry;
mod table;
pub(crate) mod traces;

pub(crate) use built_in_feature::BuiltInFeature;
pub(crate) use table::BUILT_IN;
