//! The pages whose Rust blocks are doc tests. They are here because a published crate cannot include files from outside its folder.

#[doc = include_str!("../../README.md")]
mod readme {}

#[doc = include_str!("../../docs/guide/cache.md")]
mod cache {}

#[doc = include_str!("../../docs/guide/cluster-cache.md")]
mod cluster_cache {}

#[doc = include_str!("../../docs/guide/registers.md")]
mod registers {}

#[doc = include_str!("../../docs/operations/cluster.md")]
mod cluster {}
