//! Sends an operation to nodes over HTTP, and interprets their answers.

use std::time::Duration;

use ureq::Agent;

use super::operation::{KeyOperation, Reply};
use super::workload::{ChaosWorkload, VersionedReply};
use crate::client::{Answer, Endpoint, NoAnswer, attempt, local_agent};

/// How long one node may take, and how much longer the client waits for its answer.
pub(super) const NODE: Duration = Duration::from_millis(800);
pub(super) const SLACK: Duration = Duration::from_millis(400);

/// One client's connections.
pub(super) struct ChaosClient<'a> {
    agent: Agent,
    workload: &'a dyn ChaosWorkload,
}

impl<'a> ChaosClient<'a> {
    /// A client without connections yet.
    pub(super) fn new(workload: &'a dyn ChaosWorkload) -> Self {
        Self { agent: local_agent(NODE + SLACK), workload }
    }

    /// Asks one node after the other, at most all of these, until one says what came of it. A write to the map has the same idempotency key at each.
    /// One to a register could take effect twice, so no other node is asked when its outcome is unknown.
    ///
    /// Gives also the version of the register.
    pub(super) fn ask(
        &self,
        nodes: &[Endpoint],
        key: &str,
        operation: KeyOperation,
        idempotency_key: &str,
    ) -> VersionedReply {
        let request = self.workload.request(key, operation, idempotency_key);
        let headers = [("Synod-Timeout-Ms", NODE.as_millis().to_string())];
        let mut doubt = None;
        let mut refusal = String::new();
        for node in nodes {
            let answer = attempt(&self.agent, node, &request, &headers);
            // Zero is the version of a register without a value.
            let version =
                answer.as_ref().ok().and_then(|answer| answer.version).filter(|&version| version > 0);
            let own = answer.as_ref().ok().and_then(|answer| self.workload.interpret(operation, answer));
            match own.unwrap_or_else(|| reply_of(operation, answer)) {
                // The refusal of a later attempt says nothing of an earlier one.
                Reply::Nothing(why) => refusal = why,
                Reply::Unknown(why) => {
                    doubt = Some(why);
                    if !request.is_repeatable {
                        break;
                    }
                }
                reply @ (Reply::Value(_) | Reply::Done | Reply::Swapped(_)) => return (reply, version),
            }
        }
        let reply = match doubt {
            // A read changes nothing, whatever became of it.
            Some(why) if operation == KeyOperation::Read => Reply::Nothing(why),
            Some(why) => Reply::Unknown(why),
            None => Reply::Nothing(refusal),
        };
        (reply, None)
    }
}

/// A value as the body of a request.
pub(crate) fn decimal(value: u64) -> Vec<u8> {
    value.to_string().into_bytes()
}

/// What one attempt means.
fn reply_of(operation: KeyOperation, answer: Result<Answer, NoAnswer>) -> Reply {
    let answer = match answer {
        Ok(answer) => answer,
        Err(NoAnswer { reason, sent: true }) => return Reply::Unknown(reason),
        Err(NoAnswer { reason, sent: false }) => return Reply::Nothing(reason),
    };
    match (operation, answer.status) {
        (KeyOperation::Read, 200) => match answer.text().parse() {
            Ok(value) => Reply::Value(Some(value)),
            // Nobody wrote that: let the judge find it.
            Err(_) => Reply::Value(Some(u64::MAX)),
        },
        // Other things that are not there are faults, which say what became of the request.
        (KeyOperation::Read | KeyOperation::Delete, 404) if !answer.not_executed() => Reply::Value(None),
        (KeyOperation::Write(_), 200 | 201) | (KeyOperation::Delete, 204) => Reply::Done,
        (KeyOperation::CompareAndSet(..), 200 | 201) => Reply::Swapped(true),
        (KeyOperation::CompareAndSet(..), 409 | 412) => Reply::Swapped(false),
        (_, status) if answer.not_executed() => Reply::Nothing(format!("{status} {}", answer.error())),
        (_, status) => Reply::Unknown(format!("{status} {}", answer.error())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, body: &str) -> Result<Answer, NoAnswer> {
        Ok(Answer { status, index: None, read_index: None, version: None, present: false, body: body.into() })
    }

    #[test]
    fn only_what_says_so_did_not_happen() {
        let write = KeyOperation::Write(1);
        let refused = r#"{"error":"busy","outcome":"not_executed"}"#;
        let unknown = r#"{"error":"late","outcome":"unknown"}"#;
        assert_eq!(reply_of(write, answer(503, refused)), Reply::Nothing("503 busy".into()));
        assert_eq!(reply_of(write, answer(503, unknown)), Reply::Unknown("503 late".into()));
        assert_eq!(reply_of(write, answer(502, "")), Reply::Unknown("502 ".into()));
        let lost = |sent| Err(NoAnswer { reason: "gone".into(), sent });
        assert_eq!(reply_of(write, lost(true)), Reply::Unknown("gone".into()));
        assert_eq!(reply_of(write, lost(false)), Reply::Nothing("gone".into()));
    }

    #[test]
    fn answers_are_told_as_they_are() {
        assert_eq!(reply_of(KeyOperation::Read, answer(200, "17")), Reply::Value(Some(17)));
        assert_eq!(reply_of(KeyOperation::Read, answer(404, "{}")), Reply::Value(None));
        assert_eq!(reply_of(KeyOperation::Write(1), answer(201, "")), Reply::Done);
        let swap = KeyOperation::CompareAndSet(None, 2);
        assert_eq!(reply_of(swap, answer(409, "3")), Reply::Swapped(false));
        assert_eq!(reply_of(swap, answer(412, "{}")), Reply::Swapped(false));
        assert_eq!(reply_of(swap, answer(200, "")), Reply::Swapped(true));
        assert_eq!(reply_of(KeyOperation::Delete, answer(204, "")), Reply::Done);
        assert_eq!(reply_of(KeyOperation::Delete, answer(404, "{}")), Reply::Value(None));
        let no_store = answer(404, r#"{"error":"no store","outcome":"not_executed"}"#);
        assert_eq!(reply_of(KeyOperation::Read, no_store), Reply::Nothing("404 no store".into()));
    }
}
