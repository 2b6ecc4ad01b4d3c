//! Everything outsiders speak to: the HTTP gateway of a synod node.
//!
//! The gateway's own handlers read a request, call the node's [`Service`], and write the answer. A feature adds [`Route`]s, whose
//! handlers get the node. `runtime/docs/http.md` lists routes, status codes and headers.

mod access;
mod answer;
mod backup;
mod body;
mod conditional;
mod config;
mod connections;
mod count;
mod encoding;
mod entities;
mod fault;
mod gate;
mod group;
mod guard;
mod health;
mod json;
mod key;
mod kv;
mod leader;
mod lease;
mod measures;
mod member;
mod members;
mod nodes;
mod owner;
mod page;
mod patience;
mod precondition;
mod query;
mod readiness;
mod redis;
mod registers;
mod rights;
mod roster;
mod routes;
mod routing;
mod sends;
mod server;
mod service;
mod shards;
mod snapshot;
mod status;
mod stopping;
mod tls;
mod txn;
mod watch;
mod whose;

#[cfg(test)]
mod tests;

pub use config::{Config, ConfigError};
pub use group::{Founding, Group};
pub use guard::TokensError;
pub use json::{Item, WatchEnd, WatchEvent};
pub use lease::Granted;
pub use member::Member;
pub use nodes::{MemberNode, Nodes};
pub use redis::{RedisError, RedisListener, RedisOptions};
pub use registers::RegisterStore;
pub use rights::{Client, Clients, Rights, TOKEN_PREFIX, token_hash};
pub use roster::{Leads, Members, MembersChanged, Roster, SnapshotTaken};
pub use routing::{HttpError, HttpResult, Right, Route, RouteRequest};
pub use server::{Gateway, GatewayError};
pub use service::{Answer, Backup, Map, Service, Unchanged};
pub use shards::{Shard, Shards};
pub use status::{Link, Role, Status, StatusReport, Uncounted};
pub use tls::TlsError;
pub use txn::{Condition, Found, Step, StepResult, Transacted, Transaction};
