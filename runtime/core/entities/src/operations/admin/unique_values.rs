//! Lets an operator claim the values of stored entities, and free a claim that has outlived its owner.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_macros::boxed;
use synod_wire::error::Cause;

use crate::features::transactions::calls::Transaction;
use crate::features::transactions::error::TransactionError;
use crate::features::unique_values::claim::{PAGE_MAX, claim_all, claim_call, read_claim};
use crate::messages::unique_values::{ClaimAction, claim_of_owner, claim_of_value};
use crate::operations::admin::reports::InspectError;
use crate::routing::handle::Entities;

/// What [`Entities::claim_values`] has found in some entities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClaimPage {
    /// How many own their value.
    pub claimed: u64,
    /// The id of each entity whose value belongs to another, and the id of that one.
    pub duplicates: Vec<(String, String)>,
    /// The id of each entity that may still lack its claim, and why.
    pub failed: Vec<(String, String)>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<String>,
}

impl Entities {
    /// Claims the declared value `name` for a page of a kind's stored entities. You can repeat it.
    ///
    /// Call it on the [pool of the kind](Entities::pool_of). `after` is the [`ClaimPage::next`] of the page before.
    ///
    /// # Errors
    /// [`InspectError`] if the ids are not listed within `limit`, or a host lacks the declaration.
    #[boxed]
    pub async fn claim_values(
        &self,
        kind: &str,
        name: &str,
        after: Option<&str>,
        limit: Duration,
    ) -> Result<ClaimPage, InspectError> {
        let listed = self.ids(kind, after, PAGE_MAX, limit).await?;
        let owners = claim_all(self.system(), kind, name, &listed.ids).await;
        let mut page = ClaimPage { next: listed.next, ..ClaimPage::default() };
        for (id, owner) in listed.ids.into_iter().zip(owners) {
            match owner {
                Ok(None) => {}
                Ok(Some(owner)) if owner == id => page.claimed += 1,
                Ok(Some(owner)) => page.duplicates.push((id, owner)),
                Err(TransactionError::Failed { cause: Cause::Unsupported, .. }) => {
                    let cure = "check the name, or finish the rollout";
                    return Err(InspectError::Invalid(format!(
                        "a host of {kind:?} declares no unique value {name:?}: {cure}"
                    )));
                }
                Err(error) => page.failed.push((id, error.to_string())),
            }
        }
        Ok(page)
    }

    /// Frees a value that was claimed through `Unique::new(name)`, and gives the id of its owner. `None` if it has no such claim.
    ///
    /// # Errors
    /// [`TransactionError`].
    #[boxed]
    pub async fn free_value(&self, name: &str, value: &str) -> Result<Option<String>, TransactionError> {
        let claim = claim_of_value(value);
        let Some(owner) = read_claim(self.system(), name, &claim).await? else { return Ok(None) };
        self.free_claim(name, owner, claim).await
    }

    /// The same for the value of the entity with this id.
    ///
    /// # Errors
    /// [`TransactionError`].
    #[boxed]
    pub async fn free_value_of(&self, name: &str, owner: &str) -> Result<Option<String>, TransactionError> {
        let Some(claim) = read_claim(self.system(), name, &claim_of_owner(owner)).await? else {
            return Ok(None);
        };
        self.free_claim(name, owner.to_owned(), claim).await
    }

    async fn free_claim(
        &self,
        name: &str,
        owner: String,
        claim: String,
    ) -> Result<Option<String>, TransactionError> {
        let (id, mut calls) = (claim_of_owner(&owner), Vec::new());
        for action in [ClaimAction::Expect(claim), ClaimAction::Replace { kind: name.to_owned(), new: None }]
        {
            calls.push(claim_call(Some(self.system()), name, &id, &owner, action));
        }
        match Transaction::new(calls).await {
            Ok(_) => Ok(Some(owner)),
            Err(TransactionError::Refused(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
