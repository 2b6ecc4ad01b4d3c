//! Child processes that end with their test, and whose output is shown only if it fails.

use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};

use crate::process_tree::{kill_tree, signal};
use crate::{Capture, Signal, until};

const ARGUMENTS_VARIABLE: &str = "TEST_CHILD_ARGUMENTS";
/// How many lines of each output a failed test shows.
const TAIL_LINES: usize = 40;

/// A running program. Dropping it kills the program and its descendants with signal 9.
pub struct Process {
    /// Its standard input. `None` closes it.
    pub stdin: Option<ChildStdin>,
    /// Its standard output.
    pub stdout: Capture,
    /// Its standard error.
    pub stderr: Capture,
    child: Child,
    command: String,
    /// Whether the test has taken the output, and reports it itself.
    is_finished: bool,
}

/// What a program left.
#[derive(Debug)]
pub struct Finished {
    /// How it ended.
    pub status: ExitStatus,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

/// Runs a command without input to its end.
#[track_caller]
pub fn run(command: &mut Command) -> Finished {
    let mut process = Process::spawn(command);
    process.stdin = None;
    process.finish()
}

/// The command that runs one `#[ignore]`d test of this binary, given by its full path. That test calls [`child_arguments`].
pub fn test_as_child(test: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test, "--ignored"]).env(ARGUMENTS_VARIABLE, arguments.join("\n"));
    command
}

/// The arguments of [`test_as_child`]. `None` if the test was started in another way, and has nothing to do.
pub fn child_arguments() -> Option<Vec<String>> {
    Some(std::env::var(ARGUMENTS_VARIABLE).ok()?.lines().map(str::to_owned).collect())
}

impl Process {
    /// Starts a command with pipes for its input and both outputs.
    pub fn spawn(command: &mut Command) -> Self {
        Self::spawn_with_stderr(command, Stdio::piped())
    }

    /// Starts a command whose standard error goes elsewhere.
    pub fn spawn_with_stderr(command: &mut Command, stderr: Stdio) -> Self {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr).spawn();
        let mut child = spawned.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
        let (stdout, stderr) = (Capture::start(child.stdout.take()), Capture::start(child.stderr.take()));
        let (stdin, command) = (child.stdin.take(), format!("{command:?}"));
        Self { stdin, stdout, stderr, child, command, is_finished: false }
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to this process only.
    #[track_caller]
    pub fn signal(&self, sent: Signal) {
        assert!(signal(self.id(), sent), "{} has ended", self.command);
    }

    /// How it ended, or `None` while it runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().unwrap()
    }

    /// Waits for its end. Its standard input stays open.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        until("the process ends", || self.status())
    }

    /// Closes its standard input, as `--exit-with-stdin` expects, and waits for its end.
    #[track_caller]
    pub fn stop(&mut self) -> ExitStatus {
        self.stdin = None;
        self.wait()
    }

    /// Waits for its end, and returns all its output.
    #[track_caller]
    pub fn finish(mut self) -> Finished {
        let finished =
            Finished { stdout: self.stdout.whole(), stderr: self.stderr.whole(), status: self.wait() };
        self.is_finished = true;
        finished
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            kill_tree(self.id());
        }
        let end = self.child.wait().map_or_else(|error| error.to_string(), |status| status.to_string());
        if !self.is_finished {
            // The test harness captures this. It shows it if the test fails, now or later.
            let (stdout, stderr) = (self.stdout.tail(TAIL_LINES), self.stderr.tail(TAIL_LINES));
            eprintln!("== {} ({end})\n{stdout}{stderr}", self.command);
        }
    }
}

impl Finished {
    /// Asserts that it succeeded, and returns its standard output.
    #[track_caller]
    pub fn success(self) -> String {
        assert!(self.status.success(), "{}\n{}{}", self.status, self.stdout, self.stderr);
        self.stdout
    }

    /// Whether it succeeded, and its standard output followed by its standard error.
    pub fn outcome(self) -> (bool, String) {
        (self.status.success(), self.stdout + &self.stderr)
    }
}
