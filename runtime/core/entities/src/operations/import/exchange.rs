//! Finds the imported states that may take unique values from each other, as two users do who swap their addresses.

use crate::features::unique_values::imported::ClaimHolder;

/// A state that was refused, because other entities had its unique values.
pub(super) struct BlockedState<'a> {
    pub(super) entity: &'a str,
    /// For each of its new values.
    pub(super) holders: Vec<ClaimHolder>,
}

/// For each state, whether all owners of its values get other ones if these states are stored. A request has at most 4,096.
pub(super) fn can_move(states: &[BlockedState<'_>]) -> Vec<bool> {
    let (mut stuck, mut waiting) = (Vec::<usize>::new(), vec![Vec::<usize>::new(); states.len()]);
    for (at, state) in states.iter().enumerate() {
        for holder in &state.holders {
            let Some(owner) = &holder.owner else { continue };
            let giver = states.iter().position(|it| it.entity == owner);
            match giver.filter(|giver| states[*giver].holders.iter().any(|it| it.name == holder.name)) {
                Some(giver) => waiting[giver].push(at),
                None => stuck.push(at),
            }
        }
    }
    let mut moves = vec![true; states.len()];
    while let Some(at) = stuck.pop() {
        moves[at] = false;
        stuck.append(&mut waiting[at]);
    }
    moves
}
