//! Raft's part of the language of scenarios: its commands, its settings and its words.
//!
//! The scripts are in `protocols/tests/scenarios/raft`; how they are written stands in `docs/internals/scenarios.md`.

mod dialect;
mod formatting;
mod node_summary;
mod settings;
mod view;
