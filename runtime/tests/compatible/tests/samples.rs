//! Runs every sample as its users do: for real, in virtual time, and with arguments it does not understand.

use std::io::Read;
use std::process::{ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

const BANK: &str = "bank";
const CARTS: &str = "carts";
const FAMILY: &str = "family";
const HELLO: &str = "hello";
const HELLO_815B648: &str = "hello_815b648";
const COUNTER: &str = "counter";
const LOCK: &str = "lock";
const NEAR_CACHE: &str = "near_cache";
const ORDERS: &str = "orders";
const OWN_PROTOCOL: &str = "own_protocol";
const SCHEDULER: &str = "scheduler";
/// Far longer than any sample takes on a machine that does other things besides.
const PATIENCE: Duration = Duration::from_secs(120);

/// What a run left behind.
struct Run {
    status: ExitStatus,
    out: String,
    err: String,
}

impl Run {
    /// Runs a sample to its end, and ends one that does not come to it.
    fn of(program: &str, arguments: &[&str]) -> Self {
        let mut command = crate::released(program);
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (out, err) = (all_of(child.stdout.take().unwrap()), all_of(child.stderr.take().unwrap()));
        let Ok(out) = out.recv_timeout(PATIENCE) else {
            child.kill().unwrap();
            panic!("{program} {arguments:?} did not end within {PATIENCE:?}: {}", err.recv().unwrap());
        };
        Self { status: child.wait().unwrap(), out, err: err.recv().unwrap() }
    }

    /// The lines that a run wrote that went well.
    fn lines(&self) -> Vec<&str> {
        assert!(self.status.success(), "{}: {}\n{}", self.status, self.err, self.out);
        assert_eq!(self.err, "", "a sample that goes well has nothing to complain of");
        self.out.lines().collect()
    }
}

/// Everything that comes out of a pipe until it is closed.
fn all_of(mut pipe: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut text = String::new();
        pipe.read_to_string(&mut text).unwrap();
        sender.send(text).unwrap();
    });
    receiver
}

/// Runs a sample in virtual time: equal seeds tell the same story to the last event, another seed has other packets.
/// Gives the story without the line of the hashes.
fn simulated(program: &str) -> String {
    let run = |seed| {
        let run = Run::of(program, &["--sim", "--seed", seed]);
        let mut lines = run.lines();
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

const SHARED: &str = "\
a hundred among 4 is 25 each
a hundred among 0: panicked, unknown
a hundred among 5 is 20 each
the master's end: bonded";

#[test]
fn the_family_gets_over_a_panic_and_not_over_its_landlord() {
    assert_eq!(Run::of(FAMILY, &[]).lines().join("\n"), SHARED);
}

#[test]
fn the_family_does_the_same_in_virtual_time() {
    // One node sends no packets, so that another seed need not be another run.
    let (one, again) =
        (Run::of(FAMILY, &["--sim", "--seed", "7"]), Run::of(FAMILY, &["--sim", "--seed", "7"]));
    assert_eq!(one.out, again.out);
    let lines = one.lines();
    assert_eq!(lines[..lines.len() - 1].join("\n"), SHARED);
}

#[test]
fn hello_goes_from_one_process_to_another() {
    for hello in [HELLO, HELLO_815B648] {
        let run = Run::of(hello, &[]);
        let lines = run.lines();
        let process = |line: &str| line.split(' ').nth(1).unwrap().parse::<u32>().unwrap();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert!(lines[0].contains(" hosts the actor `greeter` at 127.0.0.1:"), "{lines:?}");
        assert!(lines[1].ends_with(" was told: Hello, guest! You are guest number 1."), "{lines:?}");
        assert_ne!(process(lines[0]), process(lines[1]));
    }
}

#[test]
fn hello_is_the_same_in_virtual_time() {
    for hello in [HELLO, HELLO_815B648] {
        assert_eq!(simulated(hello), "the guest was told: Hello, guest! You are guest number 1.");
    }
}

/// Every increment is counted once, and every node reads the same, before, without and after the leader.
fn assert_counted(lines: &[&str]) {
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
    assert_counted(&Run::of(COUNTER, &[]).lines());
}

#[test]
fn the_counter_survives_its_leader_in_virtual_time() {
    assert_counted(&simulated(COUNTER).lines().collect::<Vec<_>>());
}

const SCHEDULED: &str = "\
one of three nodes runs the jobs
its node is gone
another node goes on with the next job
an earlier owner could write nothing";

#[test]
fn the_jobs_go_on_elsewhere() {
    assert_eq!(Run::of(SCHEDULER, &[]).lines().join("\n"), SCHEDULED);
}

#[test]
fn the_jobs_go_on_elsewhere_in_virtual_time() {
    assert_eq!(simulated(SCHEDULER), SCHEDULED);
}

const SHOPPED: &str = "\
20 customers have put an apple into their carts
n2 is gone, and they have put in another one
n2 is back, and carts have moved to the new node n4 while they went on shopping
n3 is gone, and each of them has bought all their apples";

#[test]
#[ignore = "slow"]
fn carts_stay_whole_while_nodes_come_and_go() {
    assert_eq!(Run::of(CARTS, &[]).lines().join("\n"), SHOPPED);
    assert_eq!(simulated(CARTS), SHOPPED);
}

const TRADED: &str = "\
n2 is gone
n2 is back, and n3 is gone
after 120 transfers the accounts have 400 together, as at first";

#[test]
#[ignore = "slow"]
fn no_money_is_lost_or_made() {
    assert_eq!(Run::of(BANK, &[]).lines().join("\n"), TRADED);
    assert_eq!(simulated(BANK), TRADED);
}

const LOCKED: &str = "\
anna has the lock
anna is paused, and ben takes the lock over
anna wakes up and can neither print nor renew";

#[test]
fn a_paused_holder_of_a_lock_can_do_nothing_any_more() {
    assert_eq!(Run::of(LOCK, &[]).lines().join("\n"), LOCKED);
}

#[test]
fn a_paused_holder_of_a_lock_can_do_nothing_any_more_in_virtual_time() {
    assert_eq!(simulated(LOCK), LOCKED);
}

const CACHED: &str = "\
300 visitors see: lamp for 40; queries so far: 1
300 visitors see: lamp for 40; queries so far: 1
n1 lowers the price and sees at once: lamp for 35
300 visitors see: lamp for 35; queries so far: 2";

#[test]
fn the_cache_loads_each_price_once() {
    assert_eq!(Run::of(NEAR_CACHE, &[]).lines().join("\n"), CACHED);
}

#[test]
fn the_cache_loads_each_price_once_in_virtual_time() {
    assert_eq!(simulated(NEAR_CACHE), CACHED);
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
    assert_eq!(Run::of(OWN_PROTOCOL, &[]).lines().join("\n"), REGISTERED);
}

#[test]
fn the_register_keeps_what_a_majority_kept_in_virtual_time() {
    assert_eq!(simulated(OWN_PROTOCOL), REGISTERED);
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
    assert_eq!(Run::of(ORDERS, &[]).lines().join("\n"), ORDERED);
}

#[test]
fn orders_outlive_the_shop_in_virtual_time() {
    assert_eq!(simulated(ORDERS), ORDERED);
}

#[test]
fn a_wrong_argument_is_one_sentence() {
    for program in [FAMILY, HELLO, COUNTER, ORDERS, OWN_PROTOCOL] {
        for (arguments, named) in
            [(&["--seed", "7"][..], "\"--seed 7\""), (&["--sim", "--seed", "seven"][..], "\"seven\"")]
        {
            let run = Run::of(program, arguments);
            assert_eq!(run.status.code(), Some(1));
            assert_eq!(run.out, "");
            assert!(run.err.contains(named) && run.err.lines().count() == 1, "{}", run.err);
        }
    }
}
