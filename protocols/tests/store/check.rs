//! Histories that the checkers of stores must accept, and those that they must reject.

use synod_protocols::prng::Prng;
use synod_protocols::store::invariants::Resolution::{LastWriterWins, Siblings};
use synod_protocols::store::invariants::{Guarantee, Resolution, Rule, StoreAccess, StoreHistory, check};
use synod_protocols::{ClientId, Timestamp};

/// Operations one after the other, such as `a:wx2/1`: client `a` writes 2 to key `x` and replaces 1.
///
/// `r` reads, `f` reads finally, `d` deletes. Values are digits. A last `?` leaves the outcome unknown, `!` fails, and `~` ends
/// the operation after all others.
fn history(script: &str) -> StoreHistory {
    let mut history = StoreHistory::default();
    let digits =
        |text: &str| text.chars().filter_map(|it| it.to_digit(10)).map(u64::from).collect::<Vec<_>>();
    for (at, word) in (0..).step_by(2).zip(script.split_whitespace()) {
        let (client, key) = (ClientId(word.as_bytes()[0].into()), word.as_bytes()[3].into());
        let (values, replaces) =
            word.split_once('/').map_or((digits(word), Vec::new()), |it| (digits(it.0), digits(it.1)));
        let (access, result) = match word.as_bytes()[2] {
            b'r' => (StoreAccess::Read { key }, values),
            b'f' => (StoreAccess::FinalRead { key }, values),
            b'w' => (StoreAccess::Write { key, value: values[0], replaces }, Vec::new()),
            _ => (StoreAccess::Delete { key, replaces }, Vec::new()),
        };
        let operation = history.invoke(Timestamp(at), client, access);
        match word.chars().last() {
            Some('?') => {}
            Some('!') => history.fail(Timestamp(at + 1), operation),
            Some('~') => history.succeed(Timestamp(999), operation, result),
            _ => history.succeed(Timestamp(at + 1), operation, result),
        }
    }
    history
}

const BOTH: &[Resolution] = &[Siblings, LastWriterWins];

fn assert_verdicts(guarantee: Guarantee, cases: &[(&[Resolution], &str, Option<Rule>)]) {
    for (resolutions, script, rule) in cases {
        for resolution in *resolutions {
            let anomaly = check(guarantee, *resolution, &history(script)).err();
            assert_eq!(
                anomaly.as_ref().map(|it| it.rule),
                *rule,
                "{script} with {resolution:?}: {anomaly:?}"
            );
        }
    }
}

#[test]
fn every_guarantee_wants_values_that_were_written_once() {
    for guarantee in [Guarantee::Regular, Guarantee::Causal, Guarantee::Eventual] {
        let cases = [
            (BOTH, "", None),
            (BOTH, "a:wx1! a:wx1 a:wy1 b:rx1", None),
            (BOTH, "a:wx1 b:wx1", Some(Rule::UniqueValues)),
            (BOTH, "a:wy1 a:rx1", Some(Rule::WrittenValues)),
            (BOTH, "a:wx1! b:rx1", Some(Rule::WrittenValues)),
            (BOTH, "b:rx1 a:wx1", Some(Rule::WrittenValues)),
            (&[LastWriterWins][..], "a:wx1 b:wx2 c:rx12", Some(Rule::SingleValue)),
        ];
        assert_verdicts(guarantee, &cases);
    }
}

#[test]
fn regular_rejects_stale_reads_and_accepts_new_then_old() {
    let stale = Some(Rule::FreshReads);
    let cases = [
        (BOTH, "a:wx1 a:wx2/1~ b:rx2 b:rx1", None),
        (BOTH, "a:wx1 a:wx2/1? b:rx1 b:rx2 b:rx1", None),
        (BOTH, "a:wx1 a:dx/1? b:rx b:rx1", None),
        (BOTH, "a:wx1 a:dx/1 b:rx a:wx2 b:rx2", None),
        (BOTH, "a:wx1 b:rx", stale),
        (BOTH, "a:wx1 a:wx2/1 b:rx1", stale),
        (BOTH, "a:wx1 a:dx/1 b:rx1", stale),
        (BOTH, "a:wx1 a:dx/1! b:rx", stale),
        (BOTH, "a:wx1 b:rx a:dx/1", stale),
        (BOTH, "a:wx1 a:dx/1 a:wx2 b:rx", stale),
        (BOTH, "a:wx1 a:wx2/1? b:rx", stale),
        (BOTH, "a:wx1 a:wx2/1? b:rx2 b:wx3/2 c:rx1", stale),
        (&[Siblings], "a:wx1 b:wx2 c:rx12", None),
        (&[Siblings], "a:wx1 b:wx2 c:rx2", stale),
        (&[Siblings], "a:wx1 a:wx2/1 c:rx12", stale),
        (&[LastWriterWins], "a:wx1 b:wx2 c:rx2", None),
        (&[LastWriterWins], "a:wx1 b:wx2 c:rx1", stale),
    ];
    assert_verdicts(Guarantee::Regular, &cases);
}

#[test]
fn causal_names_the_session_guarantee_that_is_broken() {
    let cases = [
        (BOTH, "a:wx1 b:rx a:wx2/1 b:rx1 b:rx2", None),
        (BOTH, "a:wx1 b:wy2 a:ry b:rx", None),
        (BOTH, "a:wx1? a:rx a:wy2 b:ry2 b:rx b:rx1", None),
        (BOTH, "a:wx1 b:rx1 b:dx/1 a:rx", None),
        (BOTH, "a:wx1 a:rx", Some(Rule::ReadYourWrites)),
        (BOTH, "a:wx1 a:dx/1 a:rx1", Some(Rule::ReadYourWrites)),
        (BOTH, "a:wx1 a:dx/1 a:wx2 a:rx", Some(Rule::ReadYourWrites)),
        (BOTH, "a:wx1 a:wx2/1 b:rx2 b:rx1", Some(Rule::MonotonicReads)),
        (BOTH, "a:wx1? b:rx1 b:rx", Some(Rule::MonotonicReads)),
        (BOTH, "a:wx1 a:wy2 b:ry2 b:rx", Some(Rule::MonotonicWrites)),
        (BOTH, "a:wx1 a:wy2? b:ry2 b:rx", Some(Rule::MonotonicWrites)),
        (BOTH, "a:wx1 b:rx1 b:wy2 c:ry2 c:rx", Some(Rule::WritesFollowReads)),
        (BOTH, "a:wx1 b:rx1 b:wy2 c:ry2 c:wz3 d:rz3 d:rx", Some(Rule::CausalOrder)),
        (&[Siblings], "a:wx1 b:wx2 a:rx12 b:rx2", None),
        (&[Siblings], "a:wx1 b:wx2 a:rx2", Some(Rule::ReadYourWrites)),
        (&[Siblings], "a:wx1 a:wx2/1 b:rx12", Some(Rule::MonotonicReads)),
        (&[LastWriterWins], "a:wx1 b:wx2 a:rx2 b:rx2", None),
        (&[LastWriterWins], "a:wx1 b:wx2 a:rx2 b:rx1", Some(Rule::WriteOrder)),
        (&[LastWriterWins], "a:wx1 a:wy2 b:wy3 b:wx4 a:ry3 b:rx1", Some(Rule::WriteOrder)),
    ];
    assert_verdicts(Guarantee::Causal, &cases);
}

#[test]
fn eventual_judges_only_the_final_reads() {
    let cases = [
        (BOTH, "a:wx1 a:rx a:wx2/1 a:rx1 b:fx2 c:fx2", None),
        (BOTH, "a:wx1 a:wx2/1? b:fx1", None),
        (BOTH, "a:wx1 a:dx/1? b:fx", None),
        (BOTH, "a:wx1 a:wx2/1? b:fx1 c:fx2", Some(Rule::Convergence)),
        (BOTH, "a:wx1 b:fx c:fx", Some(Rule::NoLostWrites)),
        (BOTH, "a:wx1 a:dx/1 b:fx1", Some(Rule::NoResurrection)),
        (&[Siblings], "a:wx1 b:wx2 c:fx21 d:fx12", None),
        (&[Siblings], "a:wx1 b:wx2 c:fx1", Some(Rule::NoLostWrites)),
        (&[LastWriterWins], "a:wx1 b:wx2 c:fx1", None),
    ];
    assert_verdicts(Guarantee::Eventual, &cases);
}

/// A quadratic checker would take minutes.
#[test]
#[ignore = "slow"]
fn a_long_history_of_one_register_passes_until_its_last_read() {
    let (mut history, mut rng, mut held) = (StoreHistory::default(), Prng::new(1), Vec::new());
    for step in 0..20_000 {
        let (client, key) = (ClientId(rng.below(8)), 0);
        let (access, result) = match rng.below(10) {
            0..5 => (StoreAccess::Read { key }, held.clone()),
            _ => (
                StoreAccess::Write { key, value: step, replaces: std::mem::replace(&mut held, vec![step]) },
                Vec::new(),
            ),
        };
        let operation = history.invoke(Timestamp(2 * step), client, access);
        history.succeed(Timestamp(2 * step + 1), operation, result);
    }
    let last = history.invoke(Timestamp(50_000), ClientId(0), StoreAccess::FinalRead { key: 0 });
    history.succeed(Timestamp(50_001), last, Vec::new());
    for guarantee in [Guarantee::Regular, Guarantee::Causal, Guarantee::Eventual] {
        for resolution in BOTH {
            assert_eq!(check(guarantee, *resolution, &history).unwrap_err().operations.last(), Some(&20_000));
        }
    }
}
