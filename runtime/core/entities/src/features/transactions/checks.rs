//! The checks of a shard before it runs a link. A transaction that passes cannot get stuck at a kind that no pool has.

use synod_actors::entity_name::{ID_BYTES_MAX, is_kind, kind_of};
use synod_wire::decode;
use synod_wire::error::Cause;

use crate::features::transactions::link_turn::LinkTurn;
use crate::messages::transactions::{MESSAGES_MAX, TransactionRequest};
use crate::model::transaction_call::TransactionCall;
use crate::model::turn_failure::Unhandled;
use crate::routing::pools::Pools;

/// Fails unless the calls have the positions from 0 on. A higher one would count as included, and have the rights of a handler.
pub(super) fn read_request(encoded: &[u8]) -> Result<TransactionRequest, Cause> {
    let request: TransactionRequest = decode(encoded, usize::MAX).map_err(|_| Cause::Decode)?;
    let has = |position| request.calls.iter().any(|call| usize::from(call.position) == position);
    let is_sound = request.calls.len() <= MESSAGES_MAX && (0..request.calls.len()).all(has);
    if is_sound { Ok(request) } else { Err(Cause::Decode) }
}

/// Whether calls from a peer can be a chain that begins at `entity`. One that returned to an entity would wait for its own lock.
pub(super) fn is_chain(calls: &[TransactionCall], entity: &str) -> bool {
    let is_sound = |(at, call): (usize, &TransactionCall)| {
        let before = calls[..at].iter().rposition(|it| it.entity == call.entity);
        call.entity.split_once('/').is_some_and(|(kind, id)| is_kind(kind) && id.len() <= ID_BYTES_MAX)
            && calls[..at].iter().all(|it| it.position != call.position)
            && before.is_none_or(|before| before + 1 == at && calls[before].rank() == call.rank())
    };
    calls.len() <= MESSAGES_MAX
        && calls.first().is_some_and(|first| first.entity == entity)
        && calls.iter().enumerate().all(is_sound)
}

/// Fails unless the entity belongs to this pool. An outbox sends to its own pool until it knows the right one, which may have the message already.
pub(super) fn check_pool(turn: &dyn LinkTurn, entity: &str) -> Result<(), Cause> {
    let (shard, kind) = (turn.shard(), kind_of(entity));
    let is_listed =
        || Pools::of(shard.system).is_some_and(|pools| pools.kinds(turn.pool()).iter().any(|it| it == kind));
    if shard.kinds.find(kind).is_some() || is_listed() { Ok(()) } else { Err(Cause::Unsupported) }
}

/// Fails unless some pool has the entity's kind. `Paged` while this node has not read the list of kinds.
pub(super) fn check_known(turn: &dyn LinkTurn, entity: &str) -> Result<(), Unhandled> {
    let (shard, kind) = (turn.shard(), kind_of(entity));
    if shard.kinds.find(kind).is_some() {
        return Ok(());
    }
    match Pools::of(shard.system).and_then(|pools| pools.is_listed(kind)) {
        Some(true) => Ok(()),
        Some(false) => Err(Cause::Unsupported.into()),
        None => Err(Unhandled::Paged),
    }
}

#[cfg(test)]
mod tests {
    use synod_wire::encode_body;

    use super::*;

    #[test]
    fn a_request_cannot_choose_its_positions() {
        let call = |position: &u8| TransactionCall { position: *position, ..TransactionCall::default() };
        for (positions, is_read) in
            [(&[2, 0, 1][..], true), (&[1], false), (&[0, 200], false), (&[0, 0], false)]
        {
            let calls = positions.iter().map(call).collect();
            let request = encode_body(&TransactionRequest { calls, key: None, limit_ms: 1, share: None });
            assert_eq!(read_request(&request).is_ok(), is_read, "{positions:?}");
        }
    }
}
