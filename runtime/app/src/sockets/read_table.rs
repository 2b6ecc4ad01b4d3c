//! [`ReadTable`]: the open live reads of one socket, each with its task.
//!
//! Any thread may end a read while its task runs. So a task acts only under the table's lock, and no frame follows the end of its read.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::live::event_stream::READS_MAX;
use crate::live::read_failure::ReadFailure;
use crate::sockets::socket::Socket;

#[derive(Default)]
pub(super) struct ReadTable(Mutex<State>);

#[derive(Default)]
struct State {
    /// The name of each read's task, and a number that no other read of the socket has had.
    open: Vec<(String, u64)>,
    last_number: u64,
}

impl ReadTable {
    /// `None` once the socket has ended.
    pub(super) fn of(socket: &Socket) -> Option<Arc<Self>> {
        socket.kept("reads")
    }

    /// Replaces the read with this task, and gives `spawn` the number of the new one.
    pub(super) fn insert(&self, task: &str, spawn: impl FnOnce(u64)) -> Result<(), ReadFailure> {
        let mut state = self.0.lock();
        state.open.retain(|(other, _)| other != task);
        if state.open.len() >= READS_MAX {
            let error =
                format!("a socket has at most {READS_MAX} live reads and permissions: stop one first");
            return Err(ReadFailure { status: 400, cause: "bad_value", error: error.into() });
        }
        state.last_number += 1;
        let number = state.last_number;
        state.open.push((task.to_owned(), number));
        spawn(number);
        Ok(())
    }

    /// Ends the read with this task. Says whether there was one.
    pub(super) fn remove(&self, socket: &Socket, task: &str) -> bool {
        let mut state = self.0.lock();
        let before = state.open.len();
        state.open.retain(|(other, _)| other != task);
        socket.release(task);
        state.open.len() < before
    }

    /// Ends the read with this number, and not one that has replaced it.
    pub(super) fn finish(&self, socket: &Socket, number: u64) {
        let mut state = self.0.lock();
        if let Some(at) = state.open.iter().position(|(_, other)| *other == number) {
            socket.release(&state.open.swap_remove(at).0);
        }
    }

    pub(super) fn if_open(&self, number: u64, action: &dyn Fn()) {
        let state = self.0.lock();
        if state.open.iter().any(|(_, other)| *other == number) {
            action();
        }
    }
}
