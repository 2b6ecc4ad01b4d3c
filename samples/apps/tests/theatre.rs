//! Books seats on real processes.

use std::process::Command;

use synod_testkit::{Ports, Process, http, until};

#[test]
fn a_seat_is_sold_once_and_tickets_count_up_across_nodes() {
    let ports = Ports::reserve();
    let timing = [("SYNOD_RAFT_ELECTION_TIMEOUT_MS", "1500"), ("SYNOD_RAFT_HEARTBEAT_MS", "250")];
    let arguments = ["--exit-with-stdin", "--port", &ports.port(0).to_string()];
    let mut program =
        Process::spawn(Command::new(env!("CARGO_BIN_EXE_theatre")).envs(timing).args(arguments));
    program.stdout.line_with("ready.");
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
        let ticket: u32 = answer["Ticket ".len()..].split_once('.').unwrap().0.parse().unwrap();
        assert!(last < ticket && ticket <= seat, "{answer}");
        last = ticket;
        assert_eq!(until("a refusal", || book((node + 1) % 3, seat)).0, 409);
    }
    assert!(program.stop().success());
}
