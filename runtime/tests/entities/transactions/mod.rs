//! Transactions between entities, as scenarios.

mod accounts;
mod costs;
mod failures;
mod inclusion;
mod isolation;
mod retries;
mod steps;
mod streams;
