//! Names the inputs that lie outside the checked ranges, for each output that depends on them.

use std::ops::RangeInclusive;

use super::constants::costs_of;
use super::inputs::{CapacityInputs, REPLICAS, SHARDS, WriteKind};

/// For writes a second, latency and nodes needed.
pub(super) fn unchecked_for_writes(inputs: &CapacityInputs) -> Vec<String> {
    let checked = &costs_of(inputs.workload).checked;
    let reasons = [
        (!inputs.one_machine).then(|| "separate machines (checked: --one-machine)".to_owned()),
        unchecked_nodes(inputs),
        outside("cores", inputs.cores, &checked.cores),
        outside("sync-ms", inputs.sync_ms, &checked.sync_ms),
        outside("rtt-ms", inputs.rtt_ms, &checked.rtt_ms),
        outside("clients", inputs.clients, &checked.clients),
        outside("value-bytes", inputs.value_bytes, &checked.value_bytes),
        (inputs.workload == WriteKind::Entities && inputs.count < SHARDS)
            .then(|| format!("--count {} (too few entities to use {SHARDS} shards)", inputs.count)),
    ];
    reasons.into_iter().flatten().collect()
}

pub(super) fn unchecked_for_memory(inputs: &CapacityInputs) -> Vec<String> {
    let checked = &costs_of(inputs.workload).checked;
    let state_bytes = inputs.state_bytes.filter(|_| inputs.workload == WriteKind::Entities);
    let reasons = [
        unchecked_nodes(inputs),
        outside("count", inputs.count, &checked.count),
        outside("stored-bytes", inputs.stored_bytes(), &checked.stored_bytes),
        state_bytes.map(|bytes| format!("--state-bytes {bytes} (not checked)")),
    ];
    reasons.into_iter().flatten().collect()
}

fn unchecked_nodes(inputs: &CapacityInputs) -> Option<String> {
    (inputs.nodes > REPLICAS).then(|| format!("--nodes {} (checked: {REPLICAS})", inputs.nodes))
}

fn outside(option: &str, value: f64, checked: &RangeInclusive<f64>) -> Option<String> {
    let (min, max) = (checked.start(), checked.end());
    (!checked.contains(&value)).then(|| format!("--{option} {value} (checked: {min} to {max})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_input_marks_only_the_outputs_that_depend_on_it() {
        for (option, writes, memory) in [
            ("--cores 64", 1, 0),
            ("--sync-ms 900", 1, 0),
            ("--rtt-ms 0.001", 1, 0),
            ("--clients 900000", 1, 0),
            ("--value-bytes 900000", 1, 1),
            ("--count 1", 1, 1),
            ("--count 900000", 0, 1),
            ("--stored-bytes 900000", 0, 1),
            ("--state-bytes 64", 0, 1),
        ] {
            let inputs = CapacityInputs::of(&format!("--workload entities --one-machine {option}"));
            let reasons = [unchecked_for_writes(&inputs), unchecked_for_memory(&inputs)];
            assert_eq!(reasons.each_ref().map(Vec::len), [writes, memory], "{reasons:?}");
            assert!(reasons.concat()[0].starts_with(option), "{reasons:?}");
        }
    }

    #[test]
    fn separate_machines_and_more_than_three_nodes_are_never_checked() {
        let inputs = CapacityInputs::of("--nodes 4");
        assert_eq!(
            unchecked_for_writes(&inputs),
            ["separate machines (checked: --one-machine)", "--nodes 4 (checked: 3)"]
        );
        assert_eq!(unchecked_for_memory(&inputs), ["--nodes 4 (checked: 3)"]);
    }
}
