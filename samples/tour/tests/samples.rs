//! Runs every sample as its users do: for real, in virtual time, and with arguments it does not understand.

use std::process::Command;

use synod_testkit::Finished;

const PROGRAM: &str = env!("CARGO_BIN_EXE_synod-samples");

fn run(sample: &str, arguments: &[&str]) -> Finished {
    synod_testkit::run(Command::new(PROGRAM).arg(sample).args(arguments))
}

/// The output of a run that has to succeed, without its last line end.
fn output(sample: &str, arguments: &[&str]) -> String {
    let run = run(sample, arguments);
    assert_eq!(run.stderr, "", "{}", run.stdout);
    run.success().strip_suffix('\n').unwrap().to_owned()
}

/// Runs a sample in virtual time: equal seeds tell the same story to the last event, another seed has other packets.
/// Gives the story without the line of the hashes.
fn simulated(program: &str) -> String {
    let run = |seed| {
        let text = output(program, &["--sim", "--seed", seed]);
        let mut lines: Vec<_> = text.lines().collect();
        let last = lines.pop().unwrap().to_owned();
        let (words, hashes) = last.rsplit_once("hashes ").unwrap();
        assert!(words.starts_with(&format!("seed {seed}: ")), "{last}");
        let hashes: Vec<String> = hashes.split(' ').map(str::to_owned).collect();
        let is_hash = |hash: &String| hash.len() == 16 && hash.chars().all(|c| c.is_ascii_hexdigit());
        assert!(hashes.len() == 2 && hashes.iter().all(is_hash), "{last}");
        (lines.join("\n"), words.to_owned(), hashes)
    };
    let (one, again, other) = (run("7"), run("7"), run("8"));
    assert_eq!(one, again);
    // Of a program that does little, the few events may come at the same moments.
    assert_ne!(one.2[1], other.2[1], "with another seed other packets travel");
    one.0
}

#[test]
#[ignore = "slow"]
fn the_ledger_goes_on_whatever_its_liar_does() {
    let balances = "alice has 60\nbob has 140\nacme tries to pay: the group does not list this key";
    for story in [simulated("ledger"), output("ledger", &[])] {
        assert!(story.contains(balances) && story.contains("evidence, verified: acme voted"), "{story}");
    }
    for lie in ["silent", "censor", "wrong-replies", "wrong-time", "corrupt"] {
        let story = output("ledger", &["--sim", "--lie", lie]);
        let had_effect = !story.contains("in view 0") || !story.contains("ignored 0 false");
        assert!(story.contains(balances) && had_effect, "{story}");
    }
    let run = run("ledger", &["--lie"]);
    assert!(!run.status.success() && run.stderr.contains("one of silent, equivocate"), "{}", run.stderr);
}

const SHARED: &str = "\
a hundred among 4 is 25 each
a hundred among 0: panicked, unknown
a hundred among 5 is 20 each
the master's end: bonded";

#[test]
fn the_family_gets_over_a_panic_and_not_over_its_landlord() {
    assert_eq!(output("family", &[]), SHARED);
}

#[test]
fn the_family_does_the_same_in_virtual_time() {
    // One node sends no packets, so that another seed need not be another run.
    let [one, again] = [(); 2].map(|()| output("family", &["--sim", "--seed", "7"]));
    assert_eq!(one, again);
    assert_eq!(one.rsplit_once('\n').unwrap().0, SHARED);
}

#[test]
fn hello_goes_from_one_process_to_another() {
    let text = output("hello", &[]);
    let lines: Vec<_> = text.lines().collect();
    let process = |line: &str| line.split(' ').nth(1).unwrap().parse::<u32>().unwrap();
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines[0].contains(" hosts the actor `greeter` at 127.0.0.1:"), "{lines:?}");
    assert!(lines[1].ends_with(" was told: Hello, guest! You are guest number 1."), "{lines:?}");
    assert_ne!(process(lines[0]), process(lines[1]));
}

#[test]
fn hello_is_the_same_in_virtual_time() {
    assert_eq!(simulated("hello"), "the guest was told: Hello, guest! You are guest number 1.");
}

/// Every increment is counted once, and every node reads the same, before, without and after the leader.
fn assert_counted(text: &str) {
    let lines: Vec<_> = text.lines().collect();
    let totals = |word: &str| -> Vec<u64> {
        let number = |line: &&str| {
            let rest = line.split_once(word)?.1;
            rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
        };
        lines.iter().filter_map(number).collect()
    };
    assert_eq!(totals("the total is "), [10, 20, 30, 40, 50, 60, 70, 80], "{lines:#?}");
    assert_eq!(totals(" reads "), [30, 30, 30, 50, 50, 80, 80, 80], "{lines:#?}");
    assert_eq!(lines.iter().filter(|line| line.contains(", the leader, is gone")).count(), 1, "{lines:#?}");
}

#[test]
fn the_counter_survives_its_leader() {
    assert_counted(&output("counter", &[]));
}

#[test]
fn the_counter_survives_its_leader_in_virtual_time() {
    assert_counted(&simulated("counter"));
}

const SCHEDULED: &str = "\
one of three nodes runs the jobs
its node is gone
another node goes on with the next job
an earlier owner could write nothing";

#[test]
fn the_jobs_go_on_elsewhere() {
    assert_eq!(output("scheduler", &[]), SCHEDULED);
}

#[test]
fn the_jobs_go_on_elsewhere_in_virtual_time() {
    assert_eq!(simulated("scheduler"), SCHEDULED);
}

const SHOPPED: &str = "\
20 customers have put an apple into their carts
n2 is gone, and they have put in another one
n2 is back, and carts have moved to the new node n4 while they went on shopping
n3 is gone, and each of them has bought all their apples";

#[test]
#[ignore = "slow"]
fn carts_stay_whole_while_nodes_come_and_go() {
    assert_eq!(output("carts", &[]), SHOPPED);
    assert_eq!(simulated("carts"), SHOPPED);
}

const TRADED: &str = "\
n2 is gone
n2 is back, and n3 is gone
48 transfers were refused for lack of money
after 120 transfers the accounts have 400 together, as at first";

#[test]
#[ignore = "slow"]
fn no_money_is_lost_or_made() {
    assert_eq!(output("bank", &[]), TRADED);
    assert_eq!(simulated("bank"), TRADED);
}

const LOCKED: &str = "\
anna has the lock
anna is paused, and ben takes the lock over
anna wakes up and can neither print nor renew";

#[test]
fn a_paused_holder_of_a_lock_can_do_nothing_any_more() {
    assert_eq!(output("lock", &[]), LOCKED);
}

#[test]
fn a_paused_holder_of_a_lock_can_do_nothing_any_more_in_virtual_time() {
    assert_eq!(simulated("lock"), LOCKED);
}

const CACHED: &str = "\
300 visitors see: lamp for 40; queries so far: 1
300 visitors see: lamp for 40; queries so far: 1
n1 lowers the price and sees at once: lamp for 35
300 visitors see: lamp for 35; queries so far: 2";

#[test]
fn the_cache_loads_each_price_once() {
    assert_eq!(output("near_cache", &[]), CACHED);
}

#[test]
fn the_cache_loads_each_price_once_in_virtual_time() {
    assert_eq!(simulated("near_cache"), CACHED);
}

const REGISTERED: &str = "\
n1: Raise(10) -> 10
n2: Raise(7) -> 10
n3: Read -> 10
n1 is gone
n2: Raise(12) -> 12
n1 is back
n1: Read -> 12
all are gone
all are back
n2: Read -> 12";

#[test]
fn the_register_keeps_what_a_majority_kept() {
    assert_eq!(output("own_protocol", &[]), REGISTERED);
}

#[test]
fn the_register_keeps_what_a_majority_kept_in_virtual_time() {
    assert_eq!(simulated("own_protocol"), REGISTERED);
}

const ORDERED: &str = "\
order 1: tea
order 2: cups
the shop is gone
the office serves tea, cups
the office serves a kettle
nothing is left to be done
sold: everything";

#[test]
fn orders_outlive_the_shop() {
    assert_eq!(output("orders", &[]), ORDERED);
}

#[test]
fn orders_outlive_the_shop_in_virtual_time() {
    assert_eq!(simulated("orders"), ORDERED);
}

#[test]
fn a_wrong_argument_is_one_sentence() {
    for program in ["family", "hello", "counter", "orders", "own_protocol"] {
        for (arguments, named) in
            [(&["--seed", "7"][..], "\"--seed 7\""), (&["--sim", "--seed", "seven"][..], "\"seven\"")]
        {
            let run = run(program, arguments);
            assert_eq!(run.status.code(), Some(1));
            assert_eq!(run.stdout, "");
            assert!(run.stderr.contains(named) && run.stderr.lines().count() == 1, "{}", run.stderr);
        }
    }
}

#[test]
fn without_a_name_every_sample_is_listed() {
    let list = synod_testkit::run(&mut Command::new(PROGRAM)).success();
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/programs")).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap().replace(".rs", "");
        assert!(name == "mod" || list.contains(&format!("\n  {name} ")), "{name} is not in:\n{list}");
    }
}

#[test]
fn an_unknown_name_is_refused() {
    let run = run("bnak", &[]);
    assert_eq!(run.status.code(), Some(1));
    assert!(run.stderr.starts_with("bnak: there is no such sample"), "{}", run.stderr);
}
