//! Raft's part of the language of scenarios: its commands, its settings and its words.
//!
//! The language of the scripts is described in the manual's page "Scenario scripts".

mod dialect;
mod formatting;
mod node_summary;
mod settings;
mod view;
