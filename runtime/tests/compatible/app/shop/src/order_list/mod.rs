//! The list of each user's orders: a projection of the orders' events into the cluster's map or into PostgreSQL.

mod map;
mod postgres;
mod projection;
mod row;

pub use projection::{OrderList, list_orders};
