//! [`Live::include`]: a handler adds calls to its own transaction. This is the handler's side, and the limits of such calls.

use synod_wire::error::Cause;

use crate::features::transactions::error::TransactionError;
use crate::features::transactions::typed::{Transactable, TransactionCalls};
use crate::messages::included_calls::IncludedCalls;
use crate::messages::transactions::{MESSAGES_MAX, REQUEST_BYTES_MAX};
use crate::model::entity::{Entity, Live};
use crate::model::transaction_call::TransactionCall;

/// Why a message fails whose handler includes calls, and that is no part of a transaction.
pub(crate) const OUTSIDE_TRANSACTION: &str = "its method calls `include`, which needs a transaction: pass the message to `node.transact` or `flow.transact`";
const TOO_MANY: &str = "with the messages that it includes, its transaction has more than 64";
const CLAIM: &str = "it includes the claim of a unique value: let the caller pass that to `node.transact`";

impl<E: Entity> Live<'_, E> {
    /// Adds messages to the transaction that runs this method. They run after it, and if one of them fails or refuses, nothing takes effect.
    ///
    /// The method never sees their answers. Outside a transaction, its own message fails with `Denied`.
    ///
    /// If the entities are in several shards, the method runs again, and has to include the same messages for the same state.
    /// So put no [`Live::now`] and no random number into them. [`Live::new_unique_id`] gives the same ids in each run.
    ///
    /// ```
    /// use synod::prelude::*;
    ///
    /// #[entity("account")]
    /// trait Account {
    ///     fn withdraw(account: &mut Live<Self>, cents: u64) -> Result<(), String>;
    /// }
    ///
    /// #[derive(Default, Serialize, Deserialize)]
    /// struct Bill {
    ///     payer: String,
    ///     open_cents: u64,
    /// }
    ///
    /// #[entity("bill")]
    /// impl Bill {
    ///     fn apply(&mut self, paid: u64) {
    ///         self.open_cents -= paid;
    ///     }
    ///
    ///     pub fn settle(bill: &mut Live<Self>) {
    ///         bill.include(AccountApi::at(&bill.payer).withdraw(bill.open_cents));
    ///         bill.persist(bill.open_cents);
    ///     }
    /// }
    /// ```
    pub fn include(&mut self, messages: impl Transactable) {
        let (cause, reason) = match TransactionCalls::of(&messages) {
            Ok(list) if !list.claims.is_empty() => (Cause::Denied, CLAIM),
            Ok(list) if self.turn.included.len() + list.calls.len() < MESSAGES_MAX => {
                return self.turn.included.extend(list.calls);
            }
            Err(TransactionError::Failed { cause, .. }) => (
                cause,
                "it includes a message that cannot be encoded, or that is not for an entity with a valid id",
            ),
            Ok(_) | Err(_) => (Cause::TooLarge, TOO_MANY),
        };
        self.turn.rows.fail((cause.into(), Some(reason.to_owned())));
    }
}

/// Maximum size of the calls of a transaction, if a round of its shard holds `round_bytes_max`.
pub(super) fn request_bytes_max(round_bytes_max: usize) -> usize {
    REQUEST_BYTES_MAX.min(round_bytes_max / 8)
}

/// Fails with the reason if the caller's calls and the included ones are too many or too large together.
pub(crate) fn check_limits(
    given: &[TransactionCall],
    included: &IncludedCalls,
    round_bytes_max: usize,
) -> Result<(), String> {
    if given.len() + included.calls().count() > MESSAGES_MAX {
        return Err(TOO_MANY.to_owned());
    }
    check_bytes(given.iter().map(TransactionCall::size).sum::<usize>() + included.size(), round_bytes_max)
}

/// Fails with the reason if calls of this size do not fit into a transaction.
pub(super) fn check_bytes(bytes: usize, round_bytes_max: usize) -> Result<(), String> {
    let most = request_bytes_max(round_bytes_max);
    if bytes <= most {
        return Ok(());
    }
    Err(format!("its messages take {bytes} bytes if included ones count twice, and the maximum is {most}"))
}
