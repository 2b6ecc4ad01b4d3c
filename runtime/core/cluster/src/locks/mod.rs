//! Exclusive ownership in the cluster: locks, and the rows that singletons and names claim.

mod claim;
mod error;
mod lease;
mod leaseholder;
mod lock;
mod ownership;
mod releases;

pub(crate) use claim::{Claim, Vacancy};
pub use error::LockError;
pub use leaseholder::Leaseholder;
pub use lock::Lock;
pub use ownership::Ownership;
