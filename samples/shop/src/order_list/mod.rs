//! The list of each user's orders: from an index, or from a projection of the orders' events into PostgreSQL.

mod postgres;
mod projection;
mod route;
mod row;
mod upgrade;

pub use route::add;
