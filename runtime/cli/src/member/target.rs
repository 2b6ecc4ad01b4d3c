//! Computes the target members of a group from its current ones and the requested change.

use std::collections::BTreeSet;

use synod_http::internal::{Members, Roster};

use crate::failure::Failure;

/// What a node that is added shall do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberRole {
    Voter,
    Witness,
    Learner,
}

/// Where the group is on its way to, or else who its members are: a change adds to one that is under way and does not undo it.
fn heading(members: Members) -> Roster {
    Roster { since: Some(members.index), ..members.goal.unwrap_or(members.members) }
}

/// The members with `name` among them, in the given part. A member may change from learner to voter and back.
pub(super) fn with(members: Members, name: &str, part: MemberRole) -> Roster {
    let mut roster = heading(members);
    take_out(&mut roster, name);
    let list = match part {
        MemberRole::Voter => &mut roster.voters,
        MemberRole::Witness => &mut roster.witnesses,
        MemberRole::Learner => &mut roster.learners,
    };
    list.push(name.to_owned());
    list.sort_unstable();
    roster
}

/// The members without `name`.
pub(super) fn without(members: Members, name: &str) -> Roster {
    let mut roster = heading(members);
    take_out(&mut roster, name);
    roster
}

/// The same members, with the disk of `name` given up for the one it has.
pub(super) fn replacing(members: Members, name: &str) -> Roster {
    Roster { replace: vec![name.to_owned()], ..heading(members) }
}

/// Checks that a node is a member, on its way in, or on its way out.
///
/// # Errors
/// It is none; the sentence names those that are.
pub(super) fn check_member(members: &Members, name: &str) -> Result<(), Failure> {
    let all = |roster: &Roster| [&roster.voters[..], &roster.witnesses[..], &roster.learners[..]].concat();
    let present = all(&members.members);
    let coming = members.goal.as_ref().map(all).unwrap_or_default();
    if present.iter().chain(&coming).chain(&members.leaving).any(|member| member == name) {
        return Ok(());
    }
    Err(Failure::new(format!("{name} is no member; the members are {}", present.join(", "))))
}

/// Checks that each member is named once. A list that has one twice most likely lacks another, which would lose its vote.
///
/// # Errors
/// The sentence names who is there twice.
pub(super) fn check_once<'a>(names: impl Iterator<Item = &'a String>) -> Result<(), Failure> {
    let mut seen = BTreeSet::new();
    for name in names {
        if !seen.insert(name) {
            return Err(Failure::new(format!("{name} is named twice, and nothing was changed")));
        }
    }
    Ok(())
}

fn take_out(roster: &mut Roster, name: &str) {
    for list in [&mut roster.voters, &mut roster.witnesses, &mut roster.learners] {
        list.retain(|member| member != name);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn roster(voters: &[&str], learners: &[&str]) -> Roster {
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        Roster { voters: names(voters), learners: names(learners), ..Roster::default() }
    }

    fn since(roster: Roster) -> Roster {
        Roster { since: Some(7), ..roster }
    }

    fn members(goal: Option<Roster>) -> Members {
        let (members, disks) = (roster(&["a", "b"], &["c"]), BTreeMap::new());
        Members { index: 7, members, leaving: Vec::new(), goal, disks, uncounted: Vec::new() }
    }

    #[test]
    fn who_is_added_stands_in_one_list_only() {
        assert_eq!(with(members(None), "c", MemberRole::Voter), since(roster(&["a", "b", "c"], &[])));
        assert_eq!(with(members(None), "a", MemberRole::Learner), since(roster(&["b"], &["a", "c"])));
    }

    #[test]
    fn who_comes_is_or_goes_is_a_member() {
        let goes = Members { leaving: vec!["d".to_owned()], ..members(Some(roster(&["a", "e"], &[]))) };
        for name in ["a", "c", "d", "e"] {
            assert_eq!(check_member(&goes, name), Ok(()), "{name}");
        }
        assert!(check_member(&goes, "z").unwrap_err().to_string().contains("z is no member"));
    }

    #[test]
    fn a_change_goes_on_from_the_one_under_way() {
        let under_way = || members(Some(roster(&["a", "c"], &[])));
        let added = with(under_way(), "d", MemberRole::Voter);
        assert_eq!(added, since(roster(&["a", "c", "d"], &[])), "c is still to vote");
        assert_eq!(without(under_way(), "a"), since(roster(&["c"], &[])));
        assert_eq!(without(under_way(), "b"), since(roster(&["a", "c"], &[])), "asked for again");
        let replaced = Roster { replace: vec!["c".to_owned()], ..since(roster(&["a", "c"], &[])) };
        assert_eq!(replacing(under_way(), "c"), replaced);
        assert_eq!(without(members(None), "b"), since(roster(&["a"], &["c"])));
    }
}
