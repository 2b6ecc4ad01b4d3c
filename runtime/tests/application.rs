//! What an application is written and tested with: the attributes, the test kit, the simulated cluster, tasks and schedules.

mod actors;
mod entities;
mod faults;
mod kit;
mod manual;
mod shop;
mod singletons;
mod versions;
