//! Fuzz tests of the readers of frames, messages, logs, snapshots, Redis requests and node files.
//!
//! Each target says what has to hold for any bytes at all: no panic, memory within a bound that the input's length gives, a typed refusal or
//! a value that is written back as it was read. `docs/internals/testing.md` says how to run them for long and what to do with a find.

mod configuration;
mod corpus;
mod driver;
mod envelope;
mod frame;
mod hello;
mod log;
mod memory_store;
mod message;
mod mutation;
mod redis;
mod snapshot;
mod target;

use crate::fuzz::driver::{Effort, fuzz};
use crate::fuzz::target::Target;
use crate::isolation::alone;

const TARGETS: [Target; 8] = [
    frame::TARGET,
    hello::TARGET,
    envelope::TARGET,
    message::TARGET,
    log::TARGET,
    snapshot::TARGET,
    configuration::TARGET,
    redis::TARGET,
];

#[test]
#[ignore = "slow"]
fn no_bytes_break_a_reader_or_take_more_memory_than_they_are_worth() {
    alone(|| {
        let effort = Effort::asked_for();
        println!("SYNOD_FUZZ_SEED={}", effort.seed);
        for target in TARGETS.iter().filter(|target| effort.wants(target.name)) {
            println!("{}", fuzz(target, &effort));
        }
    });
}
