//! Self-repair: its decisions, and simulated clusters that lose hosts and get no help.

mod decisions;
mod scenarios;
mod site;
