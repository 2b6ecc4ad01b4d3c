//! Tests of `synod-proxy` on whole nodes.

mod data_path;
mod json_features;
mod routes;
