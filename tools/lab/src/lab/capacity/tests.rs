//! Compares the model with measurements that its constants were not fitted to.
//!
//! `constants.rs` describes how they were taken.

use super::extrapolation::{unchecked_for_memory, unchecked_for_writes};
use super::inputs::CapacityInputs;
use super::inputs::WriteKind::{self, Entities, Map};
use super::model::{estimate_writes, memory_mib};

const TOLERANCE: f64 = 0.3;

/// Cores, sync and round-trip time in milliseconds, clients, and bytes of a value. Then the measured writes a second.
const WRITES: &[(WriteKind, [f64; 5], f64)] = &[
    (Map, [2.0, 0.28, 0.029, 1.0, 128.0], 1050.0),
    (Map, [2.0, 0.28, 0.029, 32.0, 128.0], 18700.0),
    (Map, [2.0, 0.28, 0.029, 1024.0, 128.0], 34400.0),
    (Map, [1.0, 1.1, 1.1, 4.0, 1024.0], 954.0),
    (Map, [1.0, 1.1, 1.1, 128.0, 1024.0], 13000.0),
    (Map, [2.0, 8.1, 2.1, 2.0, 16.0], 151.0),
    (Map, [2.0, 8.1, 2.1, 256.0, 16.0], 14800.0),
    (Map, [2.0, 2.1, 16.0, 16.0, 512.0], 447.0),
    (Map, [2.0, 2.1, 16.0, 1024.0, 512.0], 22700.0),
    (Map, [2.0, 0.0048, 0.022, 4.0, 4096.0], 6240.0),
    (Map, [2.0, 0.0048, 0.022, 128.0, 4096.0], 15700.0),
    (Entities, [2.0, 0.26, 0.025, 1.0, 128.0], 766.0),
    (Entities, [2.0, 0.26, 0.025, 32.0, 128.0], 3890.0),
    (Entities, [2.0, 0.26, 0.025, 1024.0, 128.0], 29200.0),
    (Entities, [1.0, 1.1, 1.1, 4.0, 1024.0], 684.0),
    (Entities, [1.0, 1.1, 1.1, 128.0, 1024.0], 4610.0),
    (Entities, [2.0, 8.1, 2.1, 2.0, 16.0], 118.0),
    (Entities, [2.0, 8.1, 2.1, 256.0, 16.0], 9710.0),
    (Entities, [2.0, 2.1, 16.0, 16.0, 512.0], 369.0),
    (Entities, [2.0, 2.1, 16.0, 1024.0, 512.0], 14900.0),
    (Entities, [2.0, 0.0046, 0.024, 4.0, 4096.0], 2290.0),
    (Entities, [2.0, 0.0046, 0.024, 128.0, 4096.0], 7400.0),
];

/// Keys or entities, and the bytes of each. Then the measured MiB of a node.
const MEMORY: &[(WriteKind, [f64; 2], f64)] = &[
    (Map, [400000.0, 32.0], 132.0),
    (Map, [20000.0, 2048.0], 125.0),
    (Map, [150000.0, 256.0], 119.0),
    (Entities, [300000.0, 32.0], 165.0),
    (Entities, [150000.0, 32.0], 110.0),
    (Entities, [40000.0, 2048.0], 190.0),
    (Entities, [20000.0, 2048.0], 129.0),
];

#[test]
fn writes_a_second_are_within_the_tolerance_except_where_the_manual_says() {
    let (machine, mut misses) = (CapacityInputs::of("--one-machine"), Vec::new());
    for &(workload, [cores, sync_ms, rtt_ms, clients, value_bytes], measured) in WRITES {
        let inputs = CapacityInputs { workload, cores, sync_ms, rtt_ms, clients, value_bytes, ..machine };
        let error = estimate_writes(&inputs).writes_per_second / measured - 1.0;
        if error.abs() > TOLERANCE {
            misses.push(format!("{clients} clients, {value_bytes} bytes: {:+.0} %", 100.0 * error));
        }
        assert!(unchecked_for_writes(&inputs).is_empty(), "{inputs:?}");
    }
    let known = [
        "1024 clients, 128 bytes: +45 %",
        "32 clients, 128 bytes: +50 %",
        "4 clients, 4096 bytes: -32 %",
        "128 clients, 4096 bytes: -33 %",
    ];
    assert_eq!(misses, known);
}

#[test]
fn memory_is_within_the_tolerance() {
    let machine = CapacityInputs::of("--one-machine");
    for &(workload, [count, stored_bytes], measured) in MEMORY {
        let inputs = CapacityInputs { workload, count, stored_bytes: Some(stored_bytes), ..machine };
        let error = memory_mib(&inputs) / measured - 1.0;
        assert!(error.abs() <= TOLERANCE, "{error:+.2} for {inputs:?}");
        assert!(unchecked_for_memory(&inputs).is_empty(), "{inputs:?}");
    }
}
