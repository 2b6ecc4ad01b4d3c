//! The estimates of the sampled tables, against the exact figures.

use std::time::Duration;

use synod::internal::telemetry::{LoadKey, LoadProfile, LoadRanking};
use synod::protocols::prng::Prng;

const MICROSECOND: Duration = Duration::from_micros(1);
const SECOND: Duration = Duration::from_secs(1);

/// Returns whether the call was recorded.
fn call(profile: &LoadProfile, now: Duration, name: &str, time: Duration) -> bool {
    let sample = profile.sample(now, time);
    sample.inspect(|it| profile.record(*it, &[LoadKey { name, ..LoadKey::default() }])).is_some()
}

#[test]
fn a_small_sample_finds_the_hot_and_the_slow_key_among_many_and_forgets_them() {
    let profile = LoadProfile::new(LoadRanking::Time, 1_000 * MICROSECOND);
    let mut rng = Prng::new(1);
    let mut recorded = 0;
    for number in 0..450_000 {
        let now = 20 * number * MICROSECOND + rng.duration(Duration::ZERO, MICROSECOND);
        let (name, time_us) = match number {
            _ if number % 50_000 == 1 => ("slow".to_owned(), 50_000),
            _ if number % 4 == 0 => ("hot".to_owned(), 10),
            _ => (number.to_string(), 10),
        };
        recorded += u32::from(call(&profile, now, &name, time_us * MICROSECOND));
    }
    assert!(recorded < 15_000, "{recorded}");
    let rows = profile.rows(9 * SECOND, 0);
    let [hot, slow] = &rows[..] else { panic!("{rows:?}") };
    assert_eq!((hot.key.name.as_str(), hot.mean_us()), ("hot", Some(10)));
    assert!((11_250.0..13_750.0).contains(&hot.per_second), "{hot:?}");
    assert_eq!((slow.key.name.as_str(), slow.per_second), ("slow", 1.0));

    assert!(call(&profile, 15 * SECOND, "later", MICROSECOND), "a calm node records every call");
    assert_eq!(profile.rows(15 * SECOND, 0).len(), 1);
}

#[test]
fn long_names_are_shortened_and_stay_apart() {
    let profile = LoadProfile::new(LoadRanking::Calls, SECOND);
    for end in ["1", "2", "2"] {
        call(&profile, SECOND, &format!("a{}{end}", "ä".repeat(500)), MICROSECOND);
    }
    let rows = profile.rows(SECOND, 0);
    assert!(rows.iter().all(|it| it.key.name.len() < 130));
    assert_eq!(Vec::from_iter(rows.iter().filter_map(|it| it.key.name.chars().last())), ['2', '1']);
}
