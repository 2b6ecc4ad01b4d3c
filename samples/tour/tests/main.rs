//! The integration tests of the samples, in one binary. A new file in this folder needs a line here.

mod manual;
mod register;
mod rolling;
mod samples;
#[allow(dead_code, unreachable_pub, reason = "it is a program of its own")]
#[path = "../../template/src/main.rs"]
mod template;
mod traced_fields;
// The auction's `lot.rs` imports it from the root.
#[allow(dead_code, unreachable_pub, reason = "it belongs to a program of its own")]
#[path = "../../auction/src/user.rs"]
mod user;
