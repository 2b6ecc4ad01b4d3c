//! The public modules of `synod`: their pages, and the lists of their names. The code is in the crates of `runtime/core`.

pub mod actor;
pub mod cache;
pub mod driver;
pub mod env;
pub mod error;
pub mod node;
pub mod services;
pub mod storage;
pub mod telemetry;
pub mod wire;
