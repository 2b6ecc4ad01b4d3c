//! The tools for writing and testing an application: attributes, test kit, simulated cluster, tasks and schedules.

mod actors;
mod entities;
mod faults;
mod kit;
mod shop;
mod singletons;
mod versions;
mod workflows;
