//! `synod check`: whether a recorded history is linearizable, or has a weaker guarantee.

mod command;
mod consistency;
mod drawing;
mod findings;
mod report;

mod event;
mod history;
mod models;
mod placeholders;
mod store_history;
#[cfg(test)]
mod tests;
mod verdict;

pub(crate) use command::{CheckCommand, judge};
pub(crate) use consistency::{Consistency, is_linearizable, judge_store};
pub(crate) use findings::Limits;
pub(crate) use verdict::HistoryVerdict;
