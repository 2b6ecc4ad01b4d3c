//! Finds the imported states that may take unique values from each other, as two users do who swap their addresses.

use synod_protocols::small_code::CollectMap;

use crate::services::entities::unique_values::imported::ClaimHolder;

/// A state that was refused, because other entities had its unique values.
pub(super) struct BlockedState<'a> {
    pub(super) entity: &'a str,
    /// For each of its new values.
    pub(super) holders: Vec<ClaimHolder>,
}

/// For each state, whether all owners of its values get other ones if these states are stored.
pub(super) fn can_move(states: &[BlockedState<'_>]) -> Vec<bool> {
    let places = states.iter().enumerate().map(|(at, state)| (state.entity, at)).collect_map();
    let (mut stuck, mut waiting) = (Vec::<usize>::new(), vec![Vec::<usize>::new(); states.len()]);
    for (at, state) in states.iter().enumerate() {
        for holder in &state.holders {
            let Some(owner) = &holder.owner else { continue };
            let gives_up = |giver: &&usize| states[**giver].holders.iter().any(|it| it.name == holder.name);
            match places.get(owner.as_str()).filter(gives_up) {
                Some(&giver) => waiting[giver].push(at),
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
