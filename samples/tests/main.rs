//! The integration tests of the samples, in one binary. A new file in this folder needs a line here.

mod manual;
mod register;
mod rolling;
mod samples;
#[allow(dead_code, unreachable_pub, reason = "it is a program of its own")]
#[path = "../template/src/main.rs"]
mod template;
