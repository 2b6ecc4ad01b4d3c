//! Books seats on real processes.

use std::process::Command;

use synod_testkit::{Ports, Process, http, until};

#[test]
fn a_seat_is_sold_once_and_tickets_count_up_across_nodes() {
    let ports = Ports::reserve();
    let mut program = start(&ports, &[]);
    let book = |node, seat: u32| {
        let answer =
            http::request(ports.address(node), "POST", &format!("/seats/{seat}"), &format!("g{seat}"));
        answer.filter(|(status, _)| *status != 503)
    };
    let (mut seat, mut last) = (0, 0);
    for node in 0..3 {
        // A busy machine can time a booking out halfway, so each attempt has its own seat and guest.
        let (_, answer) = until("a booking", || {
            seat += 1;
            book(node, seat)
        });
        assert!(answer.contains(&format!(". g{seat} owes 40. Trusted nodes: ")), "{answer}");
        let ticket = ticket_in(&answer);
        assert!(last < ticket && ticket <= seat, "{answer}");
        last = ticket;
        assert_eq!(until("a refusal", || book((node + 1) % 3, seat)).0, 409);
    }
    assert!(program.stop().success());
}

#[test]
#[ignore = "slow"]
fn a_point_has_the_tickets_and_names_the_seats_that_stay_at_the_full_backup() {
    let ports = Ports::reserve();
    let folder = format!("{}/theatre-{}", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    let place = format!("{folder}/kept");
    let mut program = start(
        &ports,
        &["--set", &format!("backup.directory={place}"), "--set", "backup.log_interval_ms=1000"],
    );
    let run = |arguments: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_theatre")).args(arguments).output().unwrap();
        let is_success = output.status.success();
        (is_success, String::from_utf8(if is_success { output.stdout } else { output.stderr }).unwrap())
    };
    let mut seat = 0;
    let mut book = || {
        seat += 1;
        let (status, answer) = http::request(ports.address(0), "POST", &format!("/seats/{seat}"), "guest")?;
        (status == 200).then(|| ticket_in(&answer))
    };
    until("the full backup", || run(&["backup", &place, "--list"]).1.contains("covered").then_some(()));
    let ticket = until("a booking", &mut book);
    let mut attempt = 0;
    until("a point with that ticket", || {
        attempt += 1;
        let file = format!("{folder}/{attempt}");
        let (is_folded, report) =
            run(&["backup", &place, "--at", "latest", &file, "--accept-loss", "--json"]);
        assert!(is_folded, "{report}");
        let (_, lines) = run(&["export", "--backup", &file, "-"]);
        let state = lines.lines().find_map(|line| line.strip_prefix(r#"{"machine":"tickets","state":"#))?;
        let has_seats = report.contains(r#""stale":["registers/default"]"#);
        (state.trim_end_matches('}').parse::<u32>().unwrap() >= ticket && has_seats).then_some(())
    });
    assert!(program.stop().success());
    let (is_folded, refusal) = run(&["backup", &place, "--at", "latest", &format!("{folder}/refused")]);
    assert!(!is_folded && refusal.contains(": registers/default would lack all writes"), "{refusal}");
    std::fs::remove_dir_all(folder).unwrap();
}

fn start(ports: &Ports, more: &[&str]) -> Process {
    let timing = [("SYNOD_RAFT_ELECTION_TIMEOUT_MS", "1500"), ("SYNOD_RAFT_HEARTBEAT_MS", "250")];
    let arguments = ["--exit-with-stdin", "--port", &ports.port(0).to_string()];
    let mut program =
        Process::spawn(Command::new(env!("CARGO_BIN_EXE_theatre")).envs(timing).args(arguments).args(more));
    program.stdout.line_with("ready.");
    program
}

fn ticket_in(answer: &str) -> u32 {
    answer["Ticket ".len()..].split_once('.').unwrap().0.parse().unwrap()
}
