//! The transport reserves no memory for the length that a peer claims.

use synod_transport::Lane;

use crate::isolation::alone;
use crate::members::{authority, credential, member, run};
use crate::recorder::Recorder;
use crate::stranger::{CLAIM, is_violation, link, stranger};

/// The most address space this process has had, in bytes.
fn peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let line = status.lines().find(|line| line.starts_with("VmPeak:")).expect("a line");
    line.split_whitespace().nth(1).and_then(|number| number.parse::<u64>().ok()).expect("a number") * 1024
}

#[test]
fn a_frame_that_claims_four_gigabytes_ends_the_link_and_takes_no_memory() {
    alone(|| {
        run(async {
            let authority = authority();
            let before = peak();
            for lane in [Lane::Control, Lane::Ordered(0), Lane::Fleeting] {
                let a = member(&authority, "a");
                let endpoint = stranger(Some(&credential(&authority, "b")));
                let (connection, mut control) = link(&endpoint, &a).await;
                match lane {
                    Lane::Control => control.write_all(&CLAIM).await.expect("written"),
                    Lane::Ordered(_) | Lane::Fleeting => {
                        let mut stream = connection.open_uni().await.expect("a stream");
                        stream.write_all(&[&[lane.number()], &CLAIM[..]].concat()).await.expect("written");
                    }
                }
                is_violation(&a, &connection, "claims 4294967295 bytes").await;
                assert_eq!(Recorder::bodies(&a.recorder.heard(), lane).len(), 0);
            }
            let grown = peak() - before;
            assert!(grown < 2 << 30, "address space grew by {grown} bytes");
        });
    });
}
