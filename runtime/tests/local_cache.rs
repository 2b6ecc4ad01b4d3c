//! The local cache in front of a slow store, in virtual time: refreshes, stale values, the three ways to write, and hit ratios.

mod cycles;
mod database;
mod hits;
mod refresh;
mod writes;
