//! Claims the declared values of an imported state, in one transaction with that state.

use crate::actor::{ActorRef, ActorSystem};
use crate::services::entities::messages::import::{LineOutcome, PutLines};
use crate::services::entities::messages::unique_values::ClaimAction;
use crate::services::entities::name::{id_of, kind_of};
use crate::services::entities::transactions::calls::Transaction;
use crate::services::entities::transactions::error::TransactionError;
use crate::services::entities::typed::EntityKind;
use crate::services::entities::unique_values::claim::{claim_call, reference};

crate::interface!(ImportedOwnerApi = "synod.unique.imported" { PutLines });

impl EntityKind for ImportedOwnerApi {
    const KIND: &'static str = "synod.unique.imported";
    type Api = Self;
    type Ref = ActorRef<Self>;
}

/// `claims` are those of [`LineOutcome::Unclaimed`].
pub(crate) async fn put_with_claims(
    system: &ActorSystem,
    entity: &str,
    put: PutLines,
    claims: &[(String, String)],
) -> Result<Vec<LineOutcome>, TransactionError> {
    let (kind, id, mut calls) = (kind_of(entity), id_of(entity), Vec::new());
    for (name, claim) in claims {
        let replace = ClaimAction::Replace { kind: name.clone(), new: Some(claim.clone()) };
        calls.push(claim_call(None, name, claim, id, ClaimAction::Take));
        calls.push(claim_call(None, kind, id, id, replace));
    }
    let put = reference::<ImportedOwnerApi>(Some(system), kind, id).invoke(put);
    let position = match Transaction::new((put, calls)).await {
        Err(error @ TransactionError::Refused(_)) => error.position().unwrap_or_default(),
        result => return Ok(result?.0),
    };
    let reason = match claims.get(position / 2).filter(|_| position % 2 == 1) {
        Some((name, _)) => format!("its unique value {name} belongs to another entity"),
        None => "it has changed meanwhile".to_owned(),
    };
    Ok(vec![LineOutcome::Refused(reason)])
}
