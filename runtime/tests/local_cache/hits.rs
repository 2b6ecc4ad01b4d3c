//! A cache defers the reads of popular entries, and only its first part adapts. Its shadow does neither, and must not do better.

use synod::cache::{Cache, Eviction};
use synod::protocols::prng::Prng;

#[test]
#[ignore = "slow"]
fn shortcuts_of_the_default_policy_cost_less_than_a_point() {
    type Traffic = fn(u64, &mut Prng) -> u64;
    for (name, traffic) in [
        ("skewed", (|_, chance| 1e5_f64.powf(chance.unit()) as u64) as Traffic),
        ("shifting", |at, chance| at / 100_000 * 1_000_000 + 1e5_f64.powf(chance.unit()) as u64),
        ("recent", |at, chance| at / 4 + 9000 - chance.below(4800).min(chance.below(4800))),
        ("loop", |at, _| at % 6000),
    ] {
        // Four parts, on any number of cores.
        let cache = Cache::builder().capacity(4096).shadow(Eviction::Adaptive).seed(1).build();
        let mut chance = Prng::new(1);
        for at in 0..300_000 {
            let key = traffic(at, &mut chance);
            if cache.get(&key).is_none() {
                cache.insert(key, ());
            }
        }
        let statistics = cache.statistics();
        assert!(statistics.hit_ratio() > statistics.shadow_hit_ratio() - 0.01, "{name}: {statistics:?}");
        assert_eq!((cache.len(), statistics.misses - statistics.evictions), (4096, 4096), "{name}");
    }
}
