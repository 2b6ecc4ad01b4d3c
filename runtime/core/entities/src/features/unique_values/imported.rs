//! Claims the declared values of an imported state, in one transaction with that state.

use synod_actors::actor::{ActorRef, ActorSystem};
use synod_actors::entity_name::{id_of, kind_of};

use crate::features::transactions::calls::Transaction;
use crate::features::transactions::error::TransactionError;
use crate::features::unique_values::claim::{claim_call, read_claim, read_declared, reference};
use crate::messages::import::{LineOutcome, PutLines};
use crate::messages::unique_values::ClaimAction;
use crate::model::typed::EntityKind;

synod_macros::interface!(ImportedOwnerApi = "synod.unique.imported" { PutLines });

impl EntityKind for ImportedOwnerApi {
    const KIND: &'static str = "synod.unique.imported";
    type Api = Self;
    type Ref = ActorRef<Self>;
}

pub(crate) const TAKEN: &str = "belongs to another entity";

/// The entity that has a value which an imported state needs.
pub(crate) struct ClaimHolder {
    /// The name of the unique value.
    pub(crate) name: String,
    /// The id in the value's claim. That entity may have given the value up, while its free is under way.
    pub(crate) id: Option<String>,
    /// The same with its kind, if its state has the value.
    pub(crate) owner: Option<String>,
}

/// `claims` are those of [`LineOutcome::Unclaimed`].
pub(crate) async fn find_holders(
    system: &ActorSystem,
    entity: &str,
    claims: &[(String, String)],
) -> Result<Vec<ClaimHolder>, TransactionError> {
    let (kind, mut holders) = (kind_of(entity), Vec::new());
    for (name, claim) in claims {
        let (id, mut owner) = (read_claim(system, name, claim).await?, None);
        if let Some(id) = &id
            && read_declared(system, name, kind, id).await?.0.as_ref() == Some(claim)
        {
            owner = Some(format!("{kind}/{id}"));
        }
        holders.push(ClaimHolder { name: name.clone(), id, owner });
    }
    Ok(holders)
}

/// `actions` has one for each claim. A missing one is a plain take.
pub(crate) async fn put_with_claims(
    system: &ActorSystem,
    entity: &str,
    put: PutLines,
    claims: &[(String, String)],
    actions: Vec<ClaimAction>,
) -> Result<Vec<LineOutcome>, TransactionError> {
    let (kind, id, mut calls) = (kind_of(entity), id_of(entity), Vec::new());
    let mut actions = actions.into_iter();
    for (name, claim) in claims {
        let replace = ClaimAction::Replace { kind: name.clone(), new: Some(claim.clone()) };
        calls.push(claim_call(None, name, claim, id, actions.next().unwrap_or(ClaimAction::Take)));
        calls.push(claim_call(None, kind, id, id, replace));
    }
    let put = reference::<ImportedOwnerApi>(Some(system), kind, id).invoke(put);
    let position = match Transaction::new((put, calls)).await {
        Err(error @ TransactionError::Refused(_)) => error.position().unwrap_or_default(),
        result => return Ok(result?.0),
    };
    let reason = match claims.get(position / 2).filter(|_| position % 2 == 1) {
        Some((name, _)) => format!("its unique value {name} {TAKEN}"),
        None => "it has changed meanwhile".to_owned(),
    };
    Ok(vec![LineOutcome::Refused(reason)])
}
