//! `synod snapshot`

use std::time::Duration;

use clap::Args;
use synod_http::internal::SnapshotTaken;
use ureq::http::Method;

use crate::client::{Answer, Connection, GroupOption, Path, Request, attempt};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};

/// How long a snapshot may take unless it is said.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How much later than it should a node's answer may come.
const GRACE: Duration = Duration::from_millis(300);

/// Writes a snapshot of the map on nodes now, which shortens their logs.
///
/// Each node in --addr writes one to its own disk, and deletes the log entries that it covers. To copy the data out of the
/// cluster, use `synod backup`.
#[derive(Args, Debug)]
pub(crate) struct SnapshotCommand {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    map: GroupOption,
}

impl SnapshotCommand {
    /// Does it.
    ///
    /// # Errors
    /// Names the first node that took none, and why; those after it were not asked.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let time_limit = self.connection.timeout.unwrap_or(TIMEOUT);
        let agent = self.connection.agent_with_timeout(time_limit + GRACE)?;
        let path = Path::new("/snapshot").with("timeout_ms", time_limit.as_millis());
        let request = Request::change(Method::PUT, path, Vec::new());
        for endpoint in &self.connection.of(&self.map).addr.0 {
            let refused = |reason: String| Failure::new(format!("{endpoint}: {reason}"));
            let answer = attempt(&agent, endpoint, &request, &[]).map_err(|none| refused(none.reason))?;
            let index = taken(&answer).map_err(refused)?;
            match form {
                Form::People => print(format!("{endpoint} has a snapshot up to index {index}\n"))?,
                Form::Programs => {
                    print_json(&serde_json::json!({ "address": endpoint.to_string(), "index": index }))?;
                }
            }
        }
        Ok(())
    }
}

fn taken(answer: &Answer) -> Result<u64, String> {
    if answer.status != 200 {
        return Err(answer.error());
    }
    let SnapshotTaken { index } = serde_json::from_slice(&answer.body).map_err(|error| error.to_string())?;
    Ok(index)
}
