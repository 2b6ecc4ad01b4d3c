//! The names that the other crates of synod and their tests need beyond the API. They change in any release.

pub use crate::calls::detached::{DetachedCalls, DetachedClient};
pub use crate::outbound::{http, tls};
pub use crate::routes::reports::{InstanceReport, ServiceCatalog, ServiceReport, ServiceSummary};
