//! Compares `docs/reference` with the code. `SYNOD_UPDATE=1` rewrites the generated pages.

mod commands;
mod metrics;
mod repository;
mod routes;
mod settings;
