//! Runs in which chosen messages never arrive: replicas that are down, and two reads beside an unfinished write.

use synod::protocols::store::invariants::{StoreAccess, StoreHistory};
use synod::protocols::store::quorum::QuorumLevel;
use synod::protocols::{ClientId, Timestamp};

use super::replicas::{LabReplicas, N};

/// The probability that a read succeeds, and that a write does, if each replica is up with the probability `up`.
pub(super) fn availability(w: u8, r: u8, up: f64) -> [f64; 2] {
    let mut chances = [0.0; 2];
    for running in 0..1_u32 << N {
        let mut replicas = LabReplicas::new(QuorumLevel::Eventual, w, r);
        let requests = [replicas.read(0.0), replicas.write(1)];
        replicas.run(None, &mut |_, replica| (running >> replica & 1 == 1).then_some(1.0));
        let count = running.count_ones().cast_signed();
        for (chance, request) in chances.iter_mut().zip(requests) {
            if replicas.take_answer(request).is_some() {
                *chance += up.powi(count) * (1.0 - up).powi(i32::from(N) - count);
            }
        }
    }
    chances
}

/// At the level `quorum` with (3, 2, 2): write 1 completes, write 2 reaches replica 0 only, and two reads follow each other.
///
/// Returns the history, and each step in words.
pub(super) fn new_then_old() -> (StoreHistory, Vec<String>) {
    let mut replicas = LabReplicas::new(QuorumLevel::Quorum, 2, 2);
    let (mut history, mut steps) = (StoreHistory::default(), Vec::new());
    let script = [(Some(1), "ABC"), (Some(2), "A"), (None, "AB"), (None, "BC")];
    for (client, (value, reached)) in (0..).zip(script) {
        let access = value.map_or(StoreAccess::Read { key: 0 }, |value| StoreAccess::Write {
            key: 0,
            value,
            replaces: Vec::new(),
        });
        let operation = history.invoke(Timestamp(2 * client), ClientId(client), access);
        let request = match value {
            Some(value) => replicas.write(value),
            None => replicas.read(0.0),
        };
        let is_reached = |replica: u64| reached.contains(char::from(b'A' + replica as u8));
        replicas.run(None, &mut |kind, replica| match (value, kind) {
            (Some(_), "put") | (None, "get") => is_reached(replica).then_some(1.0),
            // The repair after the read is late.
            (None, "put") => None,
            _ => Some(1.0),
        });
        let answer = replicas.take_answer(request);
        if let Some((_, read)) = answer {
            history.succeed(Timestamp(2 * client + 1), operation, Vec::from_iter(read));
        }
        steps.push(match (value, answer) {
            (Some(value), Some(_)) => format!("write {value} reaches {reached} and returns"),
            (Some(value), None) => format!("write {value} reaches {reached} and still waits"),
            (None, Some((_, Some(read)))) => format!("a read asks {reached} and returns {read}"),
            (None, _) => format!("a read asks {reached} and returns nothing"),
        });
    }
    (history, steps)
}
