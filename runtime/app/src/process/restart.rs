//! Replaces the process by a new one of the same program. Nothing else frees a thread that is stuck.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use synod::node::Node;
use synod_commands::failure::Failure;

use crate::process::logging::Log;

/// How long the node may take to hand its shards over. Whatever needs the stuck thread never ends.
const GRACE: Duration = Duration::from_secs(1);

/// Keeps the process id and the arguments, so it needs no supervisor. Returns only if it fails.
pub(super) async fn restart(node: &Node, reason: &str, log: &Log) -> Failure {
    tracing::error!(node = %node.name(), "restarting, because {reason}");
    let _late = tokio::time::timeout(GRACE, node.shutdown_with(GRACE / 20, GRACE)).await;
    log.flush();
    // A deploy may have replaced the file.
    let program = env::current_exe().ok().filter(|path| path.exists());
    let (mut command, mut arguments) =
        (Command::new(program.unwrap_or_else(|| "/proc/self/exe".into())), env::args_os());
    let error = command.arg0(arguments.next().unwrap_or_default()).args(arguments).exec();
    Failure::new(format!("cannot restart after a hang: {error}"))
}
