//! Lets an [`AskError`] travel in messages and answers, as the texts of its cause and outcome.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::{AskError, Cause, Outcome, outcome_text};
use crate::fingerprint::json_type::JsonType;
use crate::fingerprint::schema::{Schema, Wire};

/// A message that was not delivered or not answered.
#[derive(Serialize, Deserialize, synod_macros::Wire)]
struct FailedAsk {
    cause: String,
    /// `not_executed` or `unknown`.
    outcome: String,
}

impl Serialize for AskError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (cause, outcome) = (self.cause.as_str().to_owned(), outcome_text(self.outcome).to_owned());
        FailedAsk { cause, outcome }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for AskError {
    /// Reads the texts of a later version as `Other` and `Unknown`.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let FailedAsk { cause, outcome } = FailedAsk::deserialize(deserializer)?;
        let cause = Cause::ALL.iter().find(|(.., text)| *text == cause).map_or(Cause::Other, |it| it.0);
        let had_no_effect = outcome == outcome_text(Outcome::NotExecuted);
        Ok(if had_no_effect { Self::not_executed(cause) } else { Self::unknown(cause) })
    }
}

impl Wire for AskError {
    const MARK_UNKNOWN: Option<fn(&mut Self)> = Some(|error| error.outcome = Outcome::Unknown);

    fn describe(schema: &mut Schema) {
        FailedAsk::describe(schema);
    }

    fn wire_json_type() -> JsonType {
        FailedAsk::wire_json_type()
    }
}
