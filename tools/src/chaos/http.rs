//! A question put to nodes over HTTP, and what their answers mean for the one who asked.

use std::time::Duration;

use ureq::Agent;

use super::question::{Question, Told};
use super::workload::{ChaosWorkload, Response};
use crate::client::{Answer, Endpoint, NoAnswer, attempt, local_agent};

/// How long one node may take, and how much longer the client waits for its answer.
const NODE: Duration = Duration::from_millis(800);
const SLACK: Duration = Duration::from_millis(400);

/// One client's connections.
pub(super) struct Speaker<'a> {
    agent: Agent,
    workload: &'a dyn ChaosWorkload,
}

impl<'a> Speaker<'a> {
    /// A client without connections yet.
    pub(super) fn new(workload: &'a dyn ChaosWorkload) -> Self {
        Self { agent: local_agent(NODE + SLACK), workload }
    }

    /// Asks one node after the other, at most all of these, until one says what came of it. A write to the map bears the same mark at each.
    /// One to a register could take effect twice, so no other node is asked when its outcome is unknown.
    ///
    /// Gives also the version of the register.
    pub(super) fn ask(&self, nodes: &[Endpoint], key: &str, question: Question, mark: &str) -> Response {
        let request = self.workload.request(key, question, mark);
        let headers = [("Synod-Timeout-Ms", NODE.as_millis().to_string())];
        let mut doubt = None;
        let mut refusal = String::new();
        for node in nodes {
            let answer = attempt(&self.agent, node, &request, &headers);
            // Zero is the version of a register without a value.
            let version =
                answer.as_ref().ok().and_then(|answer| answer.version).filter(|&version| version > 0);
            let own = answer.as_ref().ok().and_then(|answer| self.workload.interpret(question, answer));
            match own.unwrap_or_else(|| heard(question, answer)) {
                // The refusal of a later attempt says nothing of an earlier one.
                Told::Nothing(why) => refusal = why,
                Told::Unknown(why) => {
                    doubt = Some(why);
                    if !request.is_repeatable {
                        break;
                    }
                }
                told @ (Told::Value(_) | Told::Done | Told::Swapped(_)) => return (told, version),
            }
        }
        let told = match doubt {
            // A read changes nothing, whatever became of it.
            Some(why) if question == Question::Read => Told::Nothing(why),
            Some(why) => Told::Unknown(why),
            None => Told::Nothing(refusal),
        };
        (told, None)
    }
}

/// A value as the body of a request.
pub(crate) fn decimal(value: u64) -> Vec<u8> {
    value.to_string().into_bytes()
}

/// What one attempt means.
fn heard(question: Question, answer: Result<Answer, NoAnswer>) -> Told {
    let answer = match answer {
        Ok(answer) => answer,
        Err(NoAnswer { reason, sent: true }) => return Told::Unknown(reason),
        Err(NoAnswer { reason, sent: false }) => return Told::Nothing(reason),
    };
    match (question, answer.status) {
        (Question::Read, 200) => match answer.text().parse() {
            Ok(value) => Told::Value(Some(value)),
            // Nobody wrote that: let the judge find it.
            Err(_) => Told::Value(Some(u64::MAX)),
        },
        // Other things that are not there are faults, which say what became of the request.
        (Question::Read | Question::Delete, 404) if !answer.not_executed() => Told::Value(None),
        (Question::Write(_), 200 | 201) | (Question::Delete, 204) => Told::Done,
        (Question::CompareAndSet(..), 200 | 201) => Told::Swapped(true),
        (Question::CompareAndSet(..), 409 | 412) => Told::Swapped(false),
        (_, status) if answer.not_executed() => Told::Nothing(format!("{status} {}", answer.error())),
        (_, status) => Told::Unknown(format!("{status} {}", answer.error())),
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
        let write = Question::Write(1);
        let refused = r#"{"error":"busy","outcome":"not_executed"}"#;
        let unknown = r#"{"error":"late","outcome":"unknown"}"#;
        assert_eq!(heard(write, answer(503, refused)), Told::Nothing("503 busy".into()));
        assert_eq!(heard(write, answer(503, unknown)), Told::Unknown("503 late".into()));
        assert_eq!(heard(write, answer(502, "")), Told::Unknown("502 ".into()));
        let lost = |sent| Err(NoAnswer { reason: "gone".into(), sent });
        assert_eq!(heard(write, lost(true)), Told::Unknown("gone".into()));
        assert_eq!(heard(write, lost(false)), Told::Nothing("gone".into()));
    }

    #[test]
    fn answers_are_told_as_they_are() {
        assert_eq!(heard(Question::Read, answer(200, "17")), Told::Value(Some(17)));
        assert_eq!(heard(Question::Read, answer(404, "{}")), Told::Value(None));
        assert_eq!(heard(Question::Write(1), answer(201, "")), Told::Done);
        let swap = Question::CompareAndSet(None, 2);
        assert_eq!(heard(swap, answer(409, "3")), Told::Swapped(false));
        assert_eq!(heard(swap, answer(412, "{}")), Told::Swapped(false));
        assert_eq!(heard(swap, answer(200, "")), Told::Swapped(true));
        assert_eq!(heard(Question::Delete, answer(204, "")), Told::Done);
        assert_eq!(heard(Question::Delete, answer(404, "{}")), Told::Value(None));
        let no_store = answer(404, r#"{"error":"no store","outcome":"not_executed"}"#);
        assert_eq!(heard(Question::Read, no_store), Told::Nothing("404 no store".into()));
    }
}
