//! The eviction policies on recorded traces, beside published hit ratios and second implementations, and what all of them promise.

mod naive;

use std::collections::BTreeMap;
use std::io::Read;

use flate2::read::GzDecoder;
use naive::Naive;
use synod_protocols::cache::{EntryId, Eviction};
use synod_protocols::prng::Prng;

const GLI: &[u8] = include_bytes!("cache/gli.trace.gz");
const LOOP: &[u8] = include_bytes!("cache/loop.trace.gz");
const MULTI1: &[u8] = include_bytes!("cache/multi1.trace.gz");
const SPRITE: &[u8] = include_bytes!("cache/sprite.trace.gz");

fn trace(packed: &[u8]) -> Vec<u64> {
    let mut text = String::new();
    GzDecoder::new(packed).read_to_string(&mut text).unwrap();
    text.lines().filter(|line| !["*", ""].contains(line)).map(|line| line.trim().parse().unwrap()).collect()
}

/// The only randomness: a mixed number is the hash of a key.
fn hash(key: u64) -> u64 {
    Prng::new(key).next_u64()
}

/// Hits of a trace in a cache with a capacity, where each key has a weight.
fn replay(eviction: Eviction, trace: &[u64], capacity: u64, weight: fn(u64) -> u32) -> usize {
    let mut policy = eviction.policy(capacity);
    let mut entries: BTreeMap<u64, EntryId> = BTreeMap::new();
    let (mut evicted, mut hits) = (Vec::new(), 0);
    for &key in trace {
        let hash = hash(key);
        if let Some(&id) = entries.get(&hash) {
            policy.hit(id);
            hits += 1;
            continue;
        }
        let id = policy.insert(hash, weight(key), &mut evicted);
        for victim in evicted.drain(..) {
            assert_eq!(entries.remove(&victim.hash), Some(victim.id), "{eviction} evicts what is there");
        }
        entries.extend(id.map(|id| (hash, id)));
    }
    hits
}

fn ratio(eviction: Eviction, trace: &[u64], size: u64) -> f64 {
    replay(eviction, trace, size, |_| 1) as f64 / trace.len() as f64 * 100.0
}

/// Hit ratios in percent from an independent simulator.
#[test]
#[ignore = "slow"]
fn published_hit_ratios_are_reproduced() {
    for (packed, size, lru, fifo, sieve) in [
        (LOOP, 512, 0.00, 0.00, 0.00),
        (MULTI1, 1000, 48.23, 44.79, 49.74),
        (SPRITE, 500, 78.30, 73.61, 72.59),
    ] {
        let trace = trace(packed);
        for (eviction, published) in [(Eviction::Lru, lru), (Eviction::Fifo, fifo), (Eviction::Sieve, sieve)]
        {
            let found = ratio(eviction, &trace, size);
            assert!((found - published).abs() < 0.01, "{eviction}, {size}: {found}, published {published}");
        }
    }
}

/// Hits, which change only with a policy.
#[test]
#[ignore = "slow"]
fn hits_on_recorded_traces_stay_as_they_are() {
    let mut found = String::new();
    for (name, packed, sizes) in
        [("loop", LOOP, [256, 512]), ("multi1", MULTI1, [200, 1000]), ("sprite", SPRITE, [500, 2000])]
    {
        let trace = trace(packed);
        for size in sizes {
            let hits = Eviction::ALL.map(|eviction| replay(eviction, &trace, size, |_| 1).to_string());
            found += &format!("{name} {size}: {}\n", hits.join(" "));
        }
    }
    let order = Eviction::ALL.map(Eviction::name).join(" ");
    assert_eq!(order, "adaptive tiny-lfu s3-fifo sieve lru fifo");
    assert_eq!(found, GOLDEN);
}

const GOLDEN: &str = "\
loop 256: 114358 114424 0 0 0 0
loop 512: 249735 249735 0 0 0 0
multi1 200: 7523 7523 7536 6562 6458 4783
multi1 1000: 10890 10890 9187 7888 7648 7103
sprite 500: 105250 99362 105671 97273 104922 98632
sprite 2000: 124542 118191 124454 123168 125255 123217
";

/// Simple policies agree to the hit, S3-FIFO but for full buckets of ghosts, W-TinyLFU but for the errors of its sketch.
#[test]
#[ignore = "slow"]
fn second_implementations_agree() {
    let traces = [trace(MULTI1), trace(SPRITE)[..40_000].to_vec()];
    for (eviction, naive, tolerance) in [
        (Eviction::Lru, naive::lru as Naive, 0.0),
        (Eviction::Fifo, naive::fifo, 0.0),
        (Eviction::Sieve, naive::sieve, 0.0),
        (Eviction::S3Fifo, naive::s3_fifo, 0.2),
        (Eviction::TinyLfu, naive::tiny_lfu, 1.5),
    ] {
        for (trace, size) in traces.iter().flat_map(|trace| [1, 7, 100, 400].map(|size| (trace, size))) {
            let expected = naive(trace, size) as f64 / trace.len() as f64 * 100.0;
            let found = ratio(eviction, trace, size as u64);
            assert!((found - expected).abs() <= tolerance, "{eviction}, {size}: {found}, not {expected}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_default_is_within_a_point_of_the_best() {
    for (packed, sizes) in [(LOOP, [256, 512, 1000]), (MULTI1, [200, 500, 1000]), (SPRITE, [250, 500, 2000])]
    {
        let trace = trace(packed);
        for size in sizes {
            let ratios = Eviction::ALL.map(|eviction| ratio(eviction, &trace, size));
            let best = ratios.into_iter().fold(0.0, f64::max);
            assert!(ratios[0] >= best - 1.0, "{size}: {ratios:?}");
        }
    }
}

/// 6,015 accesses in a few loops. Which keys the default samples must not matter.
#[test]
#[ignore = "slow"]
fn the_default_is_within_a_point_of_the_best_on_a_short_trace() {
    for (size, shift) in
        [500, 750, 1000, 1500].into_iter().flat_map(|size| (0..4).map(move |at| (size, at << 32)))
    {
        let trace: Vec<u64> = trace(GLI).into_iter().map(|key| key + shift).collect();
        let ratios = Eviction::ALL.map(|eviction| ratio(eviction, &trace, size));
        assert!(ratios.iter().all(|other| ratios[0] >= other - 1.0), "{size}, {shift}: {ratios:?}");
    }
}

/// Phases that each suit another policy: what returns soon, a loop longer than the cache, steady popularity.
#[test]
#[ignore = "slow"]
fn the_default_follows_traffic_that_changes() {
    let mut rng = Prng::new(1);
    let mut recent = |from: u64| -> Vec<u64> {
        (from..from + 100_000).map(|at| at / 4 + 1_000_000 - rng.below(1200).min(rng.below(1200))).collect()
    };
    let (first, last) = (recent(0), recent(4_000_000));
    let round: Vec<u64> = (0..100_000).map(|at| 9_000_000 + at % 1500).collect();
    let trace = [first, round, last].concat();
    let ratios = Eviction::ALL.map(|eviction| ratio(eviction, &trace, 1000));
    assert!(ratios[1..].iter().all(|other| ratios[0] > other + 5.0), "{ratios:?}");
}

/// Random inserts with weights, reads and removals against a map of what is there.
#[test]
#[ignore = "slow"]
fn every_policy_keeps_its_books() {
    for (eviction, seed) in
        Eviction::ALL.into_iter().flat_map(|eviction| (0..40).map(move |seed| (eviction, seed)))
    {
        let mut rng = Prng::new(seed);
        let capacity = rng.between(1, 200);
        let mut policy = eviction.policy(capacity);
        let mut entries: BTreeMap<u64, (EntryId, u32)> = BTreeMap::new();
        let mut evicted = Vec::new();
        for step in 0..3000 {
            let key = hash(rng.below(300));
            match entries.get(&key) {
                Some(&(id, _)) if rng.chance(0.2) => {
                    policy.remove(id);
                    entries.remove(&key);
                }
                Some(&(id, _)) => policy.hit(id),
                None => {
                    let weight = rng.below(12).max(rng.below(12)) as u32;
                    let id = policy.insert(key, weight, &mut evicted);
                    for victim in evicted.drain(..) {
                        let removed = entries.remove(&victim.hash).map(|(id, _)| id);
                        assert_eq!(removed, Some(victim.id), "{eviction}, seed {seed}, step {step}");
                    }
                    assert!(id.is_none() || u64::from(weight) <= capacity);
                    entries.extend(id.map(|id| (key, (id, weight))));
                }
            }
            let weight: u64 = entries.values().map(|(_, weight)| u64::from(*weight)).sum();
            assert_eq!(policy.weight(), weight, "{eviction}, seed {seed}, step {step}");
            assert!(weight <= capacity, "{eviction}, seed {seed}, step {step}: {weight} of {capacity}");
        }
    }
}

#[test]
fn a_policy_has_one_name() {
    for eviction in Eviction::ALL {
        assert_eq!(eviction.to_string().to_uppercase().parse(), Ok(eviction));
    }
    let error = "lfu".parse::<Eviction>().unwrap_err().to_string();
    assert!(Eviction::ALL.iter().all(|eviction| error.contains(eviction.name())), "{error}");
}
