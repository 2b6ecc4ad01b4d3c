//! The versions that answers tell of registers: each change of a key gives it a greater one, and a version has one value. What values are
//! read when is judged by the checker.

use std::collections::BTreeMap;

use crate::chaos::{KeyOperation, Reply};

/// What was told so far.
#[derive(Default)]
pub(super) struct Versions {
    keys: BTreeMap<String, Key>,
}

#[derive(Default)]
struct Key {
    greatest: u64,
    /// The value that the key had with each version.
    values: BTreeMap<u64, Option<u64>>,
    /// The first broken rule.
    fault: Option<String>,
}

impl Versions {
    /// The greatest version of a key that a client was told.
    pub(super) fn greatest(&self, key: &str) -> u64 {
        self.keys.get(key).map_or(0, |key| key.greatest)
    }

    /// Notes the version in an answer to an operation that was asked when `before` was the greatest one.
    pub(super) fn note(
        &mut self,
        key: &str,
        before: u64,
        operation: KeyOperation,
        reply: &Reply,
        version: u64,
    ) {
        let state = self.keys.entry(key.to_owned()).or_default();
        let changed = matches!(reply, Reply::Done | Reply::Swapped(true));
        let fault = if changed && version <= before {
            Some(format!("a change gave {key} version {version} after version {before} had been told"))
        } else if version < before {
            Some(format!("{key} had version {version} after version {before} had been told"))
        } else {
            operation.holds(reply).and_then(|value| {
                let earlier = *state.values.entry(version).or_insert(value);
                (earlier != value).then(|| format!("{key} had two values with version {version}"))
            })
        };
        state.greatest = state.greatest.max(version);
        state.fault = state.fault.take().or(fault);
    }

    /// The first broken rule of each key.
    pub(super) fn faults(&self) -> Vec<String> {
        self.keys.values().filter_map(|key| key.fault.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_that_does_not_grow_or_has_two_values_is_a_fault() {
        let (write, swap) = (KeyOperation::Write(1), KeyOperation::CompareAndSet(None, 2));
        let cases: [(u64, KeyOperation, Reply, u64, &str); 8] = [
            (4, KeyOperation::Read, Reply::Value(Some(9)), 4, ""),
            (4, write, Reply::Done, 5, ""),
            (4, swap, Reply::Swapped(false), 4, ""),
            (
                4,
                KeyOperation::Read,
                Reply::Value(Some(8)),
                3,
                "x had version 3 after version 4 had been told",
            ),
            (4, write, Reply::Done, 4, "a change gave x version 4 after version 4 had been told"),
            (4, swap, Reply::Swapped(true), 2, "a change gave x version 2 after version 4 had been told"),
            (4, KeyOperation::Read, Reply::Value(Some(8)), 7, "x had two values with version 7"),
            (4, KeyOperation::Delete, Reply::Done, 7, "x had two values with version 7"),
        ];
        for (before, operation, reply, version, fault) in cases {
            let mut versions = Versions::default();
            versions.note("x", 0, KeyOperation::Read, &Reply::Value(Some(9)), 7);
            versions.note("x", before, operation, &reply, version);
            assert_eq!(versions.faults().concat(), fault);
            assert_eq!(versions.greatest("x"), 7);
        }
    }
}
