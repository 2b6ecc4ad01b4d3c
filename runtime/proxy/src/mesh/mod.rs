//! The service mesh at a node: its authority, its rules, and the routes that sidecars use. The sidecar itself is in `sidecar`.

pub(crate) mod authority;
pub(crate) mod certificate;
pub(crate) mod feature;
pub(crate) mod identity;
pub(crate) mod issuer;
pub(crate) mod messages;
mod routes;
pub(crate) mod rules;
mod traffic;
