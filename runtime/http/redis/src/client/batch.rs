//! Decides which commands of a pipeline run together. Runs none.
//!
//! Most commands that are neighbours become one step: their reads are one read, their writes one commit. Writes with a time to live are quicker alone, so
//! each of them is a step of its own. Steps without a key in common run at the same time.

use std::collections::HashMap;

use bytes::Bytes;

use crate::commands::command::{Invocation, Keys};

/// So many commands are one step at most.
const STEP_COMMANDS: usize = 256;
/// So many bytes of arguments are one step at most.
const STEP_BYTES: usize = 256 << 10;

/// Splits commands into rounds, one after the other, of steps that run at the same time. A step is the positions of its commands. Commands on the
/// same key stay in order.
pub(crate) fn rounds(work: &[Invocation]) -> Vec<Vec<Vec<usize>>> {
    // A single step has its commands in order anyway.
    let is_mixed = work.iter().any(is_alone);
    let mut rounds = Vec::new();
    let mut round = Round::default();
    for (position, invocation) in work.iter().enumerate() {
        if !round.has_room(invocation) {
            rounds.push(std::mem::take(&mut round).steps);
        }
        let step = round.add(position, invocation);
        if is_mixed {
            round.places.extend(invocation.keys().map(|key| (key, step)));
        }
        round.has_script |= invocation.command.keys == Keys::Counted;
    }
    rounds.push(round.steps);
    rounds
}

#[derive(Default)]
struct Round<'a> {
    steps: Vec<Vec<usize>>,
    /// Which step has the commands that are carried out together.
    joint: Option<usize>,
    joint_bytes: usize,
    /// A script may use keys that it does not name.
    has_script: bool,
    /// In which step each key is.
    places: HashMap<&'a Bytes, usize>,
}

impl Round<'_> {
    fn has_room(&self, invocation: &Invocation) -> bool {
        let own = self.joint.filter(|_| !is_alone(invocation));
        let is_elsewhere = |key| self.places.get(key).is_some_and(|place| Some(*place) != own);
        let is_small = own.is_none_or(|own| {
            self.steps[own].len() < STEP_COMMANDS && self.joint_bytes + bytes(invocation) <= STEP_BYTES
        });
        let meets_script = match invocation.command.keys {
            Keys::Counted => self.steps.len() > usize::from(self.joint.is_some()),
            _ => self.has_script && is_alone(invocation),
        };
        is_small && !meets_script && !invocation.keys().any(is_elsewhere)
    }

    /// Says in which step the command is.
    fn add(&mut self, position: usize, invocation: &Invocation) -> usize {
        let joint = self.joint.filter(|_| !is_alone(invocation));
        let step = joint.unwrap_or(self.steps.len());
        if joint.is_none() {
            self.steps.push(Vec::new());
        }
        if !is_alone(invocation) {
            self.joint = Some(step);
            self.joint_bytes += bytes(invocation);
        }
        self.steps[step].push(position);
        step
    }
}

/// Whether a command may write a key with a time to live.
fn is_alone(invocation: &Invocation) -> bool {
    match invocation.command.name {
        "setex" | "psetex" | "expire" | "pexpire" | "expireat" | "pexpireat" => true,
        "set" => invocation.arguments.len() > 3,
        "getex" => invocation.arguments.len() > 2,
        _ => false,
    }
}

fn bytes(invocation: &Invocation) -> usize {
    invocation.arguments.iter().map(Bytes::len).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_table;

    fn planned(text: &str) -> String {
        let invocation = |line: &str| {
            let mut words = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes()));
            let command = command_table::find(&words.next().unwrap()).unwrap();
            Invocation { command, arguments: words.collect() }
        };
        let work: Vec<_> = text.split(", ").map(invocation).collect();
        let step = |step: &Vec<usize>| {
            let names = step.iter().map(|at| &work[*at]);
            let names = names.map(|one| format!("{} {}", one.command.name, one.arguments[0].escape_ascii()));
            names.collect::<Vec<_>>().join(" + ")
        };
        let round = |steps: &Vec<Vec<usize>>| steps.iter().map(step).collect::<Vec<_>>().join(" | ");
        rounds(&work).iter().map(round).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn neighbours_are_one_step_and_keys_keep_their_order() {
        for (work, plan) in [
            ("get a, set b 1, incr a", "get a + set b + incr a"),
            ("setex a 1 x, setex b 1 x, get c", "setex a | setex b | get c"),
            ("get a, setex b 1 x, get c, get b", "get a + get c | setex b; get b"),
            ("get a, setex a 1 x, get a", "get a; setex a; get a"),
            ("set a 1 EX 5, set b 1 NX, mget a b", "set a | set b; mget a"),
            ("setex a 1 x, eval s 0, get b, setex c 1 x", "setex a; eval s + get b; setex c"),
        ] {
            assert_eq!(planned(work), plan, "{work}");
        }
        let many = vec!["get a"; STEP_COMMANDS + 1].join(", ");
        assert_eq!(planned(&many).matches(';').count(), 1);
    }
}
