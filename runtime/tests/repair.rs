//! Self-repair: its decisions, and simulated clusters that lose hosts or links and get no help.

mod broken_links;
mod decisions;
mod fences;
mod replacements;
mod scenarios;
mod site;
mod slow_marks;
mod slow_nodes;
mod traffic;
