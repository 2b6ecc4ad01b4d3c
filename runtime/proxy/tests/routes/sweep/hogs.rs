//! Clients that try to take a whole budget.

use serde_json::json;

use super::program::Visitor;
use crate::routes::live::Source;

/// Each hog asks for more than its budget has.
const REQUESTS: u32 = 160;

#[derive(Clone, Copy, Debug)]
pub(super) enum Hog {
    KeptAnswers,
    RunningWorkflows,
    LiveReads,
}

impl Hog {
    pub(super) const ALL: [Self; 3] = [Self::KeptAnswers, Self::RunningWorkflows, Self::LiveReads];

    /// What it has taken stays taken afterwards. Gives its open reads.
    pub(super) async fn run(self, visitor: Visitor<'_>) -> Vec<Source> {
        let (mut refused, mut open) = (0, Vec::new());
        for number in 0..REQUESTS {
            let answer = match self {
                Self::KeptAnswers => visitor.send("POST", "print", &number.to_string(), "{}").await,
                Self::RunningWorkflows => visitor.send("PUT", "stall", &number.to_string(), "{}").await,
                Self::LiveReads => {
                    let mut source = visitor.watch("statement", &number.to_string()).await;
                    let event = source.take(1).await;
                    if event["message"].is_string() {
                        open.push(source);
                    } else {
                        assert_eq!(event, json!({ "end": [429, "overloaded"] }));
                        refused += 1;
                    }
                    continue;
                }
            };
            if !matches!(answer.status, 200 | 202) {
                assert_eq!(answer.error(), "429 over_share not_executed", "{self:?}");
                assert!(answer.header("retry-after").is_some());
                refused += 1;
            }
        }
        assert!((REQUESTS / 2..REQUESTS * 3 / 4).contains(&refused), "{self:?} was refused {refused} times");
        open
    }
}
