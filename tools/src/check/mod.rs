//! `synod check`: whether a recorded history is linearizable.

mod command;
mod drawing;
mod findings;
mod report;

mod event;
mod history;
mod models;
mod placeholders;
#[cfg(test)]
mod tests;

pub(crate) use command::{CheckCommand, judge};
pub(crate) use findings::{Findings, Limits};
