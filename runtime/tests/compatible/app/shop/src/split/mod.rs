//! The shop as microservices behind an API gateway. `MICROSERVICES.md` walks through it.

mod demo_provider;
mod services;

pub use services::services;
