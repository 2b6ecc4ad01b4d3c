//! Permits for calls to outside services: fair shares on one host, and limits for a whole cluster.
//!
//! A limit has one [`Gate`], and a [`PermitHolder`] on each node that calls. A holder reports how many permits it holds and wants for each key,
//! and the gate's answer has the grants. Reports carry totals and no releases, so a lost or repeated message leaks nothing.
//!
//! **Why a limit holds through a crash.** A holder begins a call only within [`GRANT_TIME`] of sending the report that got the grant.
//! The gate counts a silent holder's permits for that time and the longest call. A gate that follows a crashed one waits equally long.

mod fair_queue;
mod fair_shares;
mod gate;
mod holder;
mod messages;
#[cfg(test)]
mod tests;

pub use fair_shares::{FairShares, ShareTicket};
pub use gate::Gate;
pub use holder::{PermitHolder, PermitTicket};
pub use messages::{GRANT_TIME, Grants, KeyHash, LimitRules, Succession, UsageReport};
