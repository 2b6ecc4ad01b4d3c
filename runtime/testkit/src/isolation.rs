//! Runs a test in a process of its own, to count its allocations or to capture what it writes past the harness.

use std::process::Command;
use std::{env, thread};

const CHILD_VARIABLE: &str = "TEST_RUNS_ALONE";

/// Starts this binary again with only the calling test, and calls `test` there. There is no time limit: fuzzing may take hours.
pub fn alone(test: fn()) {
    if env::var_os(CHILD_VARIABLE).is_some() {
        return test();
    }
    let thread = thread::current();
    let name = thread.name().expect("the harness names a thread after its test");
    let mut command = Command::new(env::current_exe().expect("this binary has a path"));
    command.args(["--exact", name, "--include-ignored", "--nocapture", "--test-threads=1"]);
    let output = command.env(CHILD_VARIABLE, "1").output().expect("this binary starts");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    // Indented, so that a script finds only the summary of the parent.
    text.lines().for_each(|line| println!("    {line}"));
    assert!(output.status.success(), "{name} ended with {}", output.status);
    assert!(text.contains(" 1 passed"), "the child did not run {name}");
}
