//! Clients that try to take a whole budget.

use super::program::Visitor;

/// Each hog asks for more than its budget has.
const REQUESTS: u32 = 160;

#[derive(Clone, Copy, Debug)]
pub(super) enum Hog {
    KeptAnswers,
    RunningWorkflows,
}

impl Hog {
    pub(super) const ALL: [Self; 2] = [Self::KeptAnswers, Self::RunningWorkflows];

    /// What it has taken stays taken afterwards.
    pub(super) async fn run(self, visitor: Visitor<'_>) {
        let mut refused = 0;
        for number in 0..REQUESTS {
            let answer = match self {
                Self::KeptAnswers => visitor.send("POST", "print", &number.to_string(), "{}").await,
                Self::RunningWorkflows => visitor.send("PUT", "stall", &number.to_string(), "{}").await,
            };
            if !matches!(answer.status, 200 | 202) {
                assert_eq!(answer.error(), "429 over_share not_executed", "{self:?}");
                assert!(answer.header("retry-after").is_some());
                refused += 1;
            }
        }
        assert!((REQUESTS / 2..REQUESTS * 3 / 4).contains(&refused), "{self:?} was refused {refused} times");
    }
}
