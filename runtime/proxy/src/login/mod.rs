//! JSON Web Tokens: their keys, their claims, and when a cookie may carry one.
//!
//! It uses no other module of this crate, and no request type of a server.

pub(crate) mod claims;
pub(crate) mod cookie;
pub(crate) mod fetched_keys;
pub(crate) mod jwt;
pub(crate) mod jwt_keys;
pub(crate) mod key_sets;
mod ring_provider;
pub(crate) mod trial;
