//! The allocator of the shop. Threads of a node free each other's memory, which is slow in glibc's allocator.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
