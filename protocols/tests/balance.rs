//! Tests the balancers in virtual time.

mod ejection;
mod hashing;
mod mixes;
mod strategies;
mod sweep;
mod traffic;
mod zones;
