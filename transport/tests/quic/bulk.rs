//! Tests of the window of a bulk stream.

use std::time::Duration;

use bytes::Bytes;
use synod_transport::{Address, Config, Identity};
use tokio::time::timeout;

use crate::members::{authority, config, credential, run, start_with};

const PIECE: usize = 16 << 10;

#[test]
fn a_sender_keeps_ahead_of_its_reader_by_no_more_than_the_path_needs() {
    run(async {
        let authority = authority();
        let wide = Config { stream_window: 32 << 20, link_window: 32 << 20, ..config() };
        let [a, b] = ["a", "b"].map(|node| {
            let identity = Identity::from_credential(&credential(&authority, node)).expect("an identity");
            start_with(wide.clone(), identity)
        });
        a.transport.connect(Address { endpoint: b.transport.local_address().to_string(), name: None });
        let link = a.recorder.link(0).await;
        // The shortest one that was seen is no longer than this.
        let round_trip = link.round_trip();
        let mut sender = link.open_bulk(Bytes::new()).await.expect("a stream");
        let mut written = 0;
        while timeout(Duration::from_millis(200), sender.write(vec![7; PIECE].into())).await.is_ok() {
            written += PIECE;
        }
        let needed = round_trip.as_micros() as usize * 1_000;
        assert!(written <= needed.max(128 << 10), "{written} bytes, with a round trip of {round_trip:?}");
        let mut stream = b.recorder.stream().await;
        let mut read = 0;
        while read < written {
            read += stream.read().await.expect("readable").expect("more was written").len();
        }
        // Only what was read makes room.
        let rest = async { while let Ok(Some(_)) = stream.read().await {} };
        let more = async {
            sender.write(vec![7; 8 << 20].into()).await.expect("it goes on");
            sender.finish().await.expect("all there");
        };
        tokio::join!(rest, more);
    });
}
