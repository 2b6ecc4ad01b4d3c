//! The tests that measure memory, in one binary whose allocator counts. A test measures inside `isolation::alone`.

mod call_costs;
mod ended_nodes;
mod flood;
mod fuzz;
mod idle_memory;
mod keyed_memory;
mod local_costs;
mod message_costs;
mod oversized_frame;
mod protocol_costs;
mod put_costs;

// What the tests share, also with the suites of the runtime, the protocols and the transport.
#[path = "../../services/counter.rs"]
mod counter;
#[path = "../../../../transport/tests/dialling.rs"]
mod dialling;
mod isolation;
#[path = "../../../../transport/tests/members.rs"]
mod members;
#[path = "../../../../protocols/tests/pumped_group.rs"]
mod pumped_group;
#[expect(dead_code, reason = "the transport's tests use the rest")]
#[path = "../../../../transport/tests/recorder.rs"]
mod recorder;
#[expect(dead_code, reason = "the transport's tests use the rest")]
#[path = "../../../../transport/tests/stranger.rs"]
mod stranger;
