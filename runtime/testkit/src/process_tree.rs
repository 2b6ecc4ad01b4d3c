//! Processes by their ids, such as the children of a child. Only Linux lists them, in `/proc`.

use std::fs;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use crate::TIMEOUT;

/// Sends a signal. Returns whether the process exists.
#[must_use]
pub fn signal(id: u32, signal: Signal) -> bool {
    kill_process(pid(id), signal).is_ok()
}

/// Whether a process has ended, even if its parent has not reaped it yet.
pub fn has_ended(id: u32) -> bool {
    stat_field(id, STATE).is_some_and(|state| state == "Z") || test_kill_process(pid(id)).is_err()
}

/// Kills a process and its descendants. A process group would not do: synod's commands give each node its own.
pub(crate) fn kill_tree(id: u32) {
    // A stopped process starts no further child, and reaps none, so the ids stay those of its children.
    if !signal(id, Signal::STOP) {
        return;
    }
    let (entries, parent) = (fs::read_dir("/proc").into_iter().flatten().flatten(), Some(id.to_string()));
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.filter(|other| stat_field(*other, PARENT) == parent).for_each(kill_tree);
    let (exists, start) = (signal(id, Signal::KILL), Instant::now());
    // Not `until`: a destructor calls this, and must not panic.
    while exists && stat_field(id, STATE).is_some_and(|it| it != "Z") && start.elapsed() < TIMEOUT {
        std::thread::sleep(Duration::from_millis(2));
    }
}

const STATE: usize = 0;
const PARENT: usize = 1;

/// A field of `/proc/ID/stat`, counted from the one after the name.
fn stat_field(id: u32, index: usize) -> Option<String> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(index).map(str::to_owned)
}

fn pid(id: u32) -> Pid {
    id.try_into().ok().and_then(Pid::from_raw).expect("the id of a process is positive")
}
