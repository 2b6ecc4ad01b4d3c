//! Child processes that reach only loopback, and end with this process, also when it is killed.

use std::env::{args_os, current_exe, var_os};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::{Signal, geteuid, set_parent_process_death_signal};

use crate::Failure;

/// The first argument of this program when it only starts another one.
const CHILD: &str = "--exec-as-child";
/// Set once this program has its own network.
const ISOLATED: &str = "VERSUS_RESTATE_ISOLATED";

/// Starts this program again in a network namespace that has only loopback, unless it is there already.
///
/// Restate asks GitHub for its latest release at each start, and has no setting against that.
pub(crate) fn isolate_network() -> Result<(), Failure> {
    if var_os(ISOLATED).is_some() {
        let status = Command::new("ip").args(["link", "set", "lo", "up"]).status();
        let status = status.map_err(|error| format!("cannot start ip, of the package iproute2: {error}"))?;
        return if status.success() { Ok(()) } else { Err("cannot enable loopback".into()) };
    }
    let mut command = Command::new("unshare");
    command.args((!geteuid().is_root()).then_some("--map-root-user")).arg("--net");
    let error = command.arg(current_exe()?).args(args_os().skip(1)).env(ISOLATED, "1").exec();
    Err(format!("cannot start unshare, of the package util-linux: {error}").into())
}

/// A command that runs `program`. Spawn it from the main thread, because the child ends with the thread that spawned it.
pub(crate) fn child_command(program: &Path) -> Result<Command, Failure> {
    let mut command = Command::new(current_exe()?);
    command.arg(CHILD).arg(program);
    Ok(command)
}

/// In a process of [`child_command`], replaces this program with the named one. Elsewhere it does nothing.
pub(crate) fn exec_if_child() -> Result<(), Failure> {
    let mut arguments = args_os().skip(1);
    let (Some(first), Some(program)) = (arguments.next(), arguments.next()) else { return Ok(()) };
    if first != CHILD {
        return Ok(());
    }
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let error = Command::new(&program).args(arguments).exec();
    Err(format!("cannot start {}: {error}", program.display()).into())
}
