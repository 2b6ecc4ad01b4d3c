//! The call by which a member sends a patch to its entity. It needs no types of the program.

use std::time::Duration;

use serde_json::{Value, json};
use synod_actors::actor::EntityTarget;
use synod_macros::boxed;
use synod_wire::Input;
use synod_wire::error::{AskError, Cause};
use tokio::time::Instant;

use crate::features::history::calls::RebuildMode;
use crate::features::transactions::error::TransactionError;
use crate::features::unique_values::imported::put_with_claims;
use crate::messages::import::{LineOutcome, PatchMode, PutLines};
use crate::operations::import::calls::lasting_reason;
use crate::operations::import::line::entity_of_line;
use crate::routing::handle::Entities;

impl Entities {
    /// Patches an entity with lines of an export, and gives a report or the reason for a refusal. Without a version, it is a dry run.
    ///
    /// # Errors
    /// The entity did not answer within `limit`. The call can be repeated.
    #[doc(hidden)]
    #[boxed]
    pub async fn patch(
        &self,
        name: &str,
        lines: &str,
        mode: PatchMode,
        version: Option<String>,
        limit: Duration,
    ) -> Result<Result<Value, String>, AskError> {
        let check = |text: &str| -> Result<String, String> {
            let is_own = entity_of_line(&Input::parse(text)?)? == name;
            if is_own { Ok(text.to_owned()) } else { Err("a line has another entity".to_owned()) }
        };
        let lines: Vec<String> = match lines.trim().split('\n').map(check).collect() {
            Ok(lines) => lines,
            Err(reason) => return Ok(Err(reason)),
        };
        let message = |has_claims| PutLines {
            lines: lines.clone(),
            overwrites: false,
            has_claims,
            patch: Some((mode, version.clone())),
        };
        let entity = EntityTarget::new(name.into(), Some(self.system().core.clone()));
        let began = Instant::now();
        let mut answer = entity.ask(message(false), limit).await.map_err(TransactionError::from);
        if let Ok([LineOutcome::Unclaimed(claims)]) = answer.as_deref() {
            let claims = claims.clone();
            answer = put_with_claims(self.system(), name, message(true), &claims, Vec::new()).await;
        }
        let mut result = match answer.map(|mut outcomes| outcomes.pop()) {
            Ok(Some(LineOutcome::Compared(report))) => {
                serde_json::from_str::<Value>(&report).map_err(|it| it.to_string())
            }
            Ok(Some(LineOutcome::Written)) => Ok(json!({ "differs": true })),
            Ok(Some(LineOutcome::Unchanged)) => Ok(json!({ "differs": false })),
            Ok(Some(LineOutcome::Refused(reason))) => Err(reason),
            Ok(Some(LineOutcome::Unclaimed(_)) | None) => return Err(AskError::unknown(Cause::Decode)),
            Err(TransactionError::Failed { cause, .. }) if cause.is_passing() => {
                return Err(AskError::not_executed(cause));
            }
            Err(error) => Err(lasting_reason(error)?),
        };
        // The warning stays unless a replay shows in time that the state is right.
        if let Ok(Value::Object(report)) = &mut result
            && report.contains_key("warning")
        {
            let (kind, id) = name.split_once('/').unwrap_or_default();
            let left = limit.saturating_sub(began.elapsed());
            if self.rebuild(kind, id, RebuildMode::DryRun, left / 2).await.is_ok_and(|it| !it.differs) {
                report.remove("warning");
            }
        }
        Ok(result)
    }
}
