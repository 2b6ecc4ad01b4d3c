//! The circuit breaker, retry budget, bulkhead and rate limit, by examples and by seeded sweeps.

use std::time::Duration;

use synod_protocols::Timestamp;
use synod_protocols::prng::Prng;
use synod_protocols::resilience::BreakerState::{Closed, HalfOpen, Open};
use synod_protocols::resilience::CallResult::{Cancelled, Failure, Success};
use synod_protocols::resilience::{
    Breaker, BreakerConfig, Bulkhead, CallResult, OpenCause, Permit, RateLimiter, RetryBudget,
    RetryBudgetConfig,
};

use crate::seeds::seeds_or;

const fn at(ms: u64) -> Timestamp {
    Timestamp(ms * 1_000_000)
}

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn calls(breaker: &mut Breaker, time_ms: u64, count: u32, result: CallResult) {
    for _ in 0..count {
        let permit = breaker.acquire(at(time_ms)).expect("the breaker admits the call");
        breaker.report(at(time_ms), permit, result);
    }
}

/// Open from time 0 to 1 s.
fn opened() -> Breaker {
    let mut breaker = Breaker::new(BreakerConfig::default());
    calls(&mut breaker, 0, 20, Failure);
    breaker
}

#[test]
fn a_breaker_opens_at_its_failure_rate_and_not_before_the_minimum_of_calls() {
    let mut breaker = Breaker::new(BreakerConfig::default());
    calls(&mut breaker, 0, 9, Failure);
    calls(&mut breaker, 0, 11, Success);
    calls(&mut breaker, 0, 50, Cancelled);
    calls(&mut breaker, 0, 1, Failure);
    assert_eq!(breaker.state(), Closed);
    calls(&mut breaker, 0, 1, Failure);
    assert_eq!(breaker.state(), Open(OpenCause::FailureRate));
    assert_eq!(breaker.acquire(at(400)).err(), Some(ms(600)));
}

#[test]
fn results_leave_the_window() {
    for (later_ms, state) in [(9_999, Open(OpenCause::FailureRate)), (10_000, Closed), (1 << 40, Closed)] {
        let mut breaker = Breaker::new(BreakerConfig::default());
        calls(&mut breaker, 0, 19, Failure);
        calls(&mut breaker, later_ms, 1, Success);
        assert_eq!(breaker.state(), state, "after {later_ms} ms");
    }
}

#[test]
fn rare_calls_open_a_breaker_by_failures_in_a_row() {
    let mut breaker = Breaker::new(BreakerConfig::default());
    for minute in 0..40 {
        calls(&mut breaker, minute * 60_000, 1, if minute == 19 { Success } else { Failure });
    }
    assert_eq!(breaker.state(), Open(OpenCause::ConsecutiveFailures));
}

#[test]
fn slow_calls_open_a_breaker_and_fail_a_trial() {
    let mut config = BreakerConfig::default();
    config.slow_call = Some(ms(100));
    let mut breaker = Breaker::new(config);
    calls(&mut breaker, 0, 4, Success);
    let permits: Vec<Permit> = (0..16).map(|_| breaker.acquire(at(0)).unwrap()).collect();
    permits.into_iter().for_each(|permit| breaker.report(at(100), permit, Success));
    assert_eq!(breaker.state(), Open(OpenCause::SlowCalls));
    let trial = breaker.acquire(at(1_100)).unwrap();
    breaker.report(at(1_200), trial, Success);
    assert_eq!(breaker.state(), Open(OpenCause::TrialFailed));
}

#[test]
fn a_half_open_breaker_admits_only_its_trials_and_closes_with_an_empty_window() {
    let mut breaker = opened();
    calls(&mut breaker, 1_000, 1, Success);
    let trials = [(); 2].map(|()| breaker.acquire(at(1_000)).unwrap());
    assert!(breaker.acquire(at(1_000)).is_err());
    for trial in trials {
        assert_eq!(breaker.state(), HalfOpen);
        breaker.report(at(1_000), trial, Success);
    }
    calls(&mut breaker, 1_000, 19, Failure);
    assert_eq!(breaker.state(), Closed);
}

#[test]
fn the_open_time_doubles_to_its_limit_and_is_reset_by_a_closed_window() {
    let (mut breaker, mut now) = (opened(), 0);
    for pause in [1_000, 2_000, 4_000, 8_000, 16_000, 16_000] {
        assert_eq!(breaker.acquire(at(now)).err(), Some(ms(pause)));
        now += pause;
        calls(&mut breaker, now, 1, Failure);
    }
    for (closed_for, pause) in [(9_000, 16_000), (10_000, 1_000)] {
        calls(&mut breaker, now + 16_000, 3, Success);
        now += 16_000 + closed_for;
        calls(&mut breaker, now, 20, Failure);
        assert_eq!(breaker.acquire(at(now)).err(), Some(ms(pause)));
    }
}

#[test]
fn a_cancelled_trial_frees_its_place() {
    let mut breaker = opened();
    calls(&mut breaker, 1_000, 10, Cancelled);
    assert_eq!(breaker.state(), HalfOpen);
    calls(&mut breaker, 1_000, 3, Success);
    assert_eq!(breaker.state(), Closed);
}

/// resilience4j stays half open in this case (its issues 903, 935 and 1432).
#[test]
fn trials_that_are_never_reported_expire() {
    let mut breaker = opened();
    let _lost = [(); 3].map(|()| breaker.acquire(at(1_000)).unwrap());
    assert!(breaker.acquire(at(11_000)).is_err());
    assert_eq!(breaker.state(), Open(OpenCause::TrialExpired));
    calls(&mut breaker, 13_000, 3, Success);
    assert_eq!(breaker.state(), Closed);
}

#[test]
fn a_result_from_an_earlier_state_does_not_count() {
    for result in [Success, Failure, Cancelled] {
        let mut breaker = Breaker::new(BreakerConfig::default());
        let early = [(); 3].map(|()| breaker.acquire(at(0)).unwrap());
        calls(&mut breaker, 0, 20, Failure);
        let _trials = [(); 3].map(|()| breaker.acquire(at(1_000)).unwrap());
        early.into_iter().for_each(|permit| breaker.report(at(1_000), permit, result));
        assert_eq!(breaker.state(), HalfOpen);
        assert!(breaker.acquire(at(1_000)).is_err());
    }
}

#[test]
fn a_budget_allows_its_reserve_and_a_share_of_recent_calls() {
    let mut budget = RetryBudget::new(RetryBudgetConfig::default());
    (0..1_000).for_each(|_| budget.deposit(at(0)));
    assert_eq!((0..1_000).filter(|_| budget.try_withdraw(at(0))).count(), 300);
    assert_eq!(budget.balance(at(9_000)), 0);
    (0..1_000).for_each(|_| budget.deposit(at(9_000)));
    assert_eq!([9_000, 10_000, 19_000].map(|time| budget.balance(at(time))), [200, 300, 100]);
}

#[test]
fn a_bulkhead_refuses_calls_beyond_its_limit() {
    let mut bulkhead = Bulkhead::new(2);
    assert_eq!([(); 3].map(|()| bulkhead.try_acquire()), [true, true, false]);
    bulkhead.release();
    assert_eq!((bulkhead.in_progress(), bulkhead.try_acquire(), bulkhead.try_acquire()), (1, true, false));
}

#[test]
fn a_rate_limiter_admits_its_burst_and_says_how_long_to_wait() {
    let mut limiter = RateLimiter::new(10, ms(1_000), 5);
    for start in [0, 60_000] {
        assert!(limiter.is_idle(at(start)));
        assert_eq!((0..100).filter(|_| limiter.acquire(at(start)).is_ok()).count(), 5);
        assert_eq!(limiter.acquire(at(start + 30)), Err(ms(70)));
        assert_eq!(limiter.acquire(at(start + 100)), Ok(()));
        assert!(!limiter.is_idle(at(start + 599)));
    }
}

#[test]
fn extreme_settings_and_times_do_not_panic() {
    for (time, count) in [(Duration::ZERO, 0), (Duration::MAX, u32::MAX), (Duration::MAX, 0)] {
        let mut config = BreakerConfig::default();
        (config.window, config.open_for, config.longest_open, config.trial_timeout) =
            (time, time, time, time);
        (config.minimum_calls, config.failure_percent, config.trials) = (count, count, count);
        let mut shares = RetryBudgetConfig::default();
        (shares.window, shares.percent, shares.reserve_per_second) = (time, count, count);
        let (mut breaker, mut budget) = (Breaker::new(config), RetryBudget::new(shares));
        let mut limiter = RateLimiter::new(count, time, count);
        assert_eq!(limiter.acquire(at(0)), Ok(()));
        for now in [at(5), at(0), Timestamp::NEVER, at(1)].repeat(40) {
            if let Ok(permit) = breaker.acquire(now) {
                breaker.report(now, permit, Failure);
            }
            budget.deposit(now);
            assert_eq!(budget.try_withdraw(now), count > 0);
            let _ = limiter.acquire(now);
        }
    }
}

#[test]
fn no_seed_keeps_a_breaker_from_closing_once_calls_succeed() {
    for seed in seeds_or(0..200) {
        let mut rng = Prng::new(seed);
        let mut config = BreakerConfig::default();
        (config.trials, config.minimum_calls) = (rng.between(1, 5) as u32, rng.between(1, 20) as u32);
        let (mut breaker, mut now, mut held) = (Breaker::new(config), 0, Vec::new());
        let (mut trials, mut was_open) = (0, false);
        for _ in 0..rng.between(500, 2_000) {
            now += rng.below(200);
            if held.is_empty() || rng.chance(0.5) {
                let permit = breaker.acquire(at(now));
                trials = if breaker.state() == HalfOpen { trials + u32::from(permit.is_ok()) } else { 0 };
                held.extend(permit.ok().filter(|_| rng.chance(0.8)));
            } else {
                let permit = held.swap_remove(rng.below(held.len() as u64) as usize);
                let result = *rng.pick(&[Success, Failure, Failure, Failure, Cancelled]).unwrap();
                breaker.report(at(now), permit, result);
                let is_same_round = breaker.state() == HalfOpen;
                trials = if is_same_round { trials.saturating_sub((result == Cancelled).into()) } else { 0 };
            }
            assert!(trials <= config.trials, "seed {seed}: {trials} trials");
            was_open |= matches!(breaker.state(), Open(_));
        }
        assert!(was_open, "seed {seed} never opened the breaker");
        // At worst the window opens it once more, or a lost trial does.
        for _ in 0..300 {
            now += 100;
            if let Ok(permit) = breaker.acquire(at(now)) {
                breaker.report(at(now), permit, Success);
            }
        }
        let is_waiting = matches!(breaker.state(), Open(OpenCause::TrialExpired));
        if is_waiting {
            calls(&mut breaker, now + 16_000, config.trials, Success);
        }
        assert_eq!(breaker.state(), Closed, "seed {seed}");
    }
}

#[test]
fn no_seed_gets_more_than_burst_and_rate_through_a_limiter() {
    for seed in seeds_or(0..100) {
        let mut rng = Prng::new(seed);
        let (rate, burst) = (rng.between(1, 100), rng.between(1, 20));
        let mut limiter = RateLimiter::new(rate as u32, ms(1_000), burst as u32);
        let (mut now, mut admitted) = (0, Vec::new());
        for _ in 0..300 {
            now += if rng.chance(0.02) { rng.below(5_000) } else { rng.below(5) };
            match limiter.acquire(at(now)) {
                Ok(()) => admitted.push(now),
                Err(wait) => assert_eq!(limiter.clone().acquire(at(now).after(wait)), Ok(()), "seed {seed}"),
            }
        }
        for (first, from) in admitted.iter().enumerate() {
            for (count, to) in (1..).zip(&admitted[first..]) {
                assert!(count <= burst + (to - from) * rate / 1_000, "seed {seed}: {from} to {to} ms");
            }
        }
    }
}
