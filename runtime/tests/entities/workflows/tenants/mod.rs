//! The outside calls of many tenants: fair shares on a host, and limits for the whole cluster.

mod fair_shares;
mod limits;
mod provider;
mod sweep;
