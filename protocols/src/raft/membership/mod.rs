//! Configurations, and changes of members by joint consensus.

pub(crate) mod changes;
pub(crate) mod configuration;
pub(crate) mod encoding;
pub(crate) mod excluded_voters;
pub(crate) mod history;
pub(crate) mod next_step;
pub(crate) mod removal_backoff;
pub(crate) mod removal_notice;
