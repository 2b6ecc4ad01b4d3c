//! The call by which a member sends imported lines to their entities. It needs no types of the program.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_actors::actor::{ActorSystem, EntityTarget};
use synod_actors::boxed_join::join_all;
use synod_actors::entity_name::checked_name;
use synod_macros::boxed;
use synod_protocols::Outcome;
use synod_wire::Input;
use synod_wire::error::{AskError, Cause};
use tokio::sync::Semaphore;

use crate::features::transactions::error::TransactionError;
use crate::features::unique_values::imported::{ClaimHolder, TAKEN, find_holders, put_with_claims};
use crate::messages::import::{LineOutcome, PutLines};
use crate::messages::unique_values::ClaimAction;
use crate::operations::import::exchange::{BlockedState, can_move};
use crate::operations::import::line::entity_of_line;
use crate::routing::handle::Entities;

/// Maximum number of rows in one turn, and of the bytes of their lines.
const PAGE_MAX: (usize, usize) = (256, 256 << 10);
/// Maximum number of open transactions of one call.
const TRANSACTIONS_MAX: usize = 128;

/// What an import does with a state or row that exists with other contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ImportMode {
    /// It refuses the line.
    Keep,
    /// It replaces the contents.
    Overwrite,
}

/// The outcomes of some lines.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct ImportReport {
    /// How many have changed their entity.
    pub written: u64,
    /// How many it had already.
    pub unchanged: u64,
    /// The index of each other line, from 0, with the reason.
    pub refused: Vec<(usize, String)>,
}

impl ImportReport {
    /// Ends the reason of a state that was refused for a unique value. It may be stored if it is sent together with that value's owner.
    #[doc(hidden)]
    pub const TAKEN: &'static str = TAKEN;
}

/// One state, or rows of one entity that follow each other.
struct LinePage<'a> {
    entity: String,
    first: usize,
    lines: Vec<&'a str>,
    /// The bytes that further rows may have.
    room: usize,
}

/// One call of [`Entities::import_lines`].
struct ImportCall<'a> {
    system: &'a ActorSystem,
    mode: ImportMode,
    transactions: Semaphore,
    limit: Duration,
}

#[derive(Default)]
struct PageAnswer {
    outcomes: Vec<LineOutcome>,
    /// The unique values that the page's state claims. Empty unless the page was sent with claims.
    claims: Vec<(String, String)>,
    /// The entities that hold those values, if an overwrite was refused because they are taken.
    holders: Vec<ClaimHolder>,
}

/// The fields that route a line, if they are texts without escapes.
#[derive(Deserialize)]
struct LineHead<'a> {
    kind: &'a str,
    id: &'a str,
    collection: Option<&'a str>,
}

impl Entities {
    /// Imports lines into entities of any pool, all at the same time. One refused line does not stop the others.
    ///
    /// # Errors
    /// An entity did not answer within `limit`. Some lines may be written, and the call can be repeated.
    #[doc(hidden)]
    #[boxed]
    pub async fn import_lines(
        &self,
        lines: &str,
        mode: ImportMode,
        limit: Duration,
    ) -> Result<ImportReport, AskError> {
        let mut report = ImportReport::default();
        let pages = pages_of(lines, &mut report);
        let transactions = Semaphore::new(TRANSACTIONS_MAX);
        let call = ImportCall { system: self.system(), mode, transactions, limit };
        let mut sent = Vec::new();
        for page in &pages {
            sent.push(call.send(page));
        }
        let mut answers = join_all(sent).await;
        call.exchange(&pages, &mut answers).await;
        for (page, answer) in pages.iter().zip(answers) {
            let outcomes = match answer {
                Ok(answer) => answer.outcomes,
                Err(error) => vec![LineOutcome::Refused(lasting_reason(error)?); page.lines.len()],
            };
            for (at, outcome) in (page.first..).zip(outcomes) {
                match outcome {
                    LineOutcome::Written => report.written += 1,
                    LineOutcome::Unchanged => report.unchanged += 1,
                    LineOutcome::Refused(reason) => report.refused.push((at, reason)),
                    LineOutcome::Unclaimed(_) | LineOutcome::Compared(_) => {
                        return Err(AskError::unknown(Cause::Decode));
                    }
                }
            }
        }
        Ok(report)
    }
}

impl ImportCall<'_> {
    async fn send(&self, page: &LinePage<'_>) -> Result<PageAnswer, TransactionError> {
        let entity = EntityTarget::new(page.entity.as_str().into(), Some(self.system.core.clone()));
        let outcomes = entity.ask(self.message(page), self.limit).await?;
        let [LineOutcome::Unclaimed(claims)] = &outcomes[..] else {
            return Ok(PageAnswer { outcomes, ..PageAnswer::default() });
        };
        let actions = claim_actions(page.lines[0], claims);
        let mut answer = self.claim(page, claims.clone(), actions).await?;
        if self.mode == ImportMode::Overwrite && matches!(answer.outcomes[..], [LineOutcome::Refused(_)]) {
            let _permit = self.transactions.acquire().await;
            answer.holders = find_holders(self.system, &page.entity, &answer.claims).await?;
        }
        Ok(answer)
    }

    /// Sends the states again whose unique values only belong to entities that get other ones.
    async fn exchange(&self, pages: &[LinePage<'_>], answers: &mut [Result<PageAnswer, TransactionError>]) {
        let (mut blocked, mut refused) = (Vec::new(), Vec::new());
        for (at, answer) in answers.iter_mut().enumerate() {
            if let Ok(PageAnswer { claims, holders, .. }) = answer
                && !holders.is_empty()
            {
                blocked.push(BlockedState { entity: &pages[at].entity, holders: std::mem::take(holders) });
                refused.push((at, std::mem::take(claims)));
            }
        }
        let (moves, mut places, mut sent) = (can_move(&blocked), Vec::new(), Vec::new());
        for (((at, claims), state), _) in refused.into_iter().zip(blocked).zip(moves).filter(|it| it.1) {
            let take = |holder: ClaimHolder| holder.id.map_or(ClaimAction::Take, ClaimAction::TakeFrom);
            sent.push(self.claim(&pages[at], claims, state.holders.into_iter().map(take).collect()));
            places.push(at);
        }
        let again = join_all(sent).await;
        for (at, answer) in places.into_iter().zip(again) {
            answers[at] = answer;
        }
    }

    async fn claim(
        &self,
        page: &LinePage<'_>,
        claims: Vec<(String, String)>,
        actions: Vec<ClaimAction>,
    ) -> Result<PageAnswer, TransactionError> {
        let _permit = self.transactions.acquire().await;
        let put = PutLines { has_claims: true, ..self.message(page) };
        let outcomes = put_with_claims(self.system, &page.entity, put, &claims, actions).await?;
        Ok(PageAnswer { outcomes, claims, holders: Vec::new() })
    }

    fn message(&self, page: &LinePage<'_>) -> PutLines {
        let lines = page.lines.iter().map(|line| (*line).to_owned()).collect();
        PutLines { lines, overwrites: self.mode == ImportMode::Overwrite, has_claims: false, patch: None }
    }
}

/// A state shares the unique values that its line lists, and takes the others.
fn claim_actions(line: &str, claims: &[(String, String)]) -> Vec<ClaimAction> {
    let line = line.contains("\"shares\"").then(|| Input::parse(line).ok()).flatten();
    let shares = line.map(|it| it["shares"].to_value()).unwrap_or_default();
    let mut actions = Vec::new();
    for (name, _) in claims {
        let is_shared = shares.as_array().is_some_and(|names| names.iter().any(|it| it == name));
        actions.push(if is_shared { ClaimAction::Share } else { ClaimAction::Take });
    }
    actions
}

fn pages_of<'a>(lines: &'a str, report: &mut ImportReport) -> Vec<LinePage<'a>> {
    let mut pages = Vec::<LinePage<'a>>::new();
    for (at, text) in lines.lines().enumerate() {
        let head = match serde_json::from_str::<LineHead<'_>>(text) {
            Ok(head) => checked_name(head.kind, head.id).map(|entity| (entity, head.collection.is_some())),
            Err(_) => {
                Input::parse(text).and_then(|it| Ok((entity_of_line(&it)?, it.get("collection").is_some())))
            }
        };
        match (head, pages.last_mut()) {
            (Err(reason), _) => report.refused.push((at, reason)),
            (Ok((entity, true)), Some(page))
                if page.entity == entity
                    && page.first + page.lines.len() == at
                    && page.lines.len() < PAGE_MAX.0
                    && text.len() <= page.room =>
            {
                page.lines.push(text);
                page.room -= text.len();
            }
            (Ok((entity, is_row)), _) => {
                let room = if is_row { PAGE_MAX.1.saturating_sub(text.len()) } else { 0 };
                pages.push(LinePage { entity, first: at, lines: vec![text], room });
            }
        }
    }
    pages
}

/// An error if another attempt may succeed.
pub(super) fn lasting_reason(error: TransactionError) -> Result<String, AskError> {
    let (TransactionError::Failed { cause, .. } | TransactionError::Ask(AskError { cause, .. })) = error
    else {
        return Ok(error.to_string());
    };
    if cause.is_passing() || error.outcome() == Outcome::Unknown {
        Err(AskError::unknown(cause))
    } else if cause == Cause::Unsupported {
        Ok("the cluster has no such kind".to_owned())
    } else {
        Ok(format!("its turn fails ({cause}): the log of its host has the reason"))
    }
}
