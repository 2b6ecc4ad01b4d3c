//! The JSON of the dashboard, on simulated clusters and over HTTP.

mod health;
mod http;
mod traffic;
mod world;
