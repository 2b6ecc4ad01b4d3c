//! The choices that make the shop fast under load.

use synod_app::synod::node::{LinkThread, NodeBuilder};

/// Runs Raft on the thread of the links. That suits a program without slow state machines of its own.
pub fn threads(node: NodeBuilder) -> NodeBuilder {
    node.link_thread(LinkThread::WithProtocols)
}

/// Threads of a node free each other's memory, which is slow in glibc's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
