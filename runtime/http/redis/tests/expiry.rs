//! Times to live, dates and `WATCH`.

use synod::services::kv::{Operation, Range, Txn};
use synod_testkit::eventually;

use super::*;

/// Waits until the map has so many leases that are times to live.
async fn await_markers(kv: &Kv, count: usize) {
    let range = || Range { prefix: "synod/names/expiry/".to_owned(), after: None, limit: 1_000 };
    let markers = async || kv.range(range(), Consistency::Linearizable).await.unwrap().value.len();
    eventually("spent leases are revoked", async || markers().await == count).await;
}

#[actix_web::test]
async fn the_lease_of_a_transaction_ends_with_its_last_key() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let mut client = served.connect().await;
    for _ in 0..5 {
        let queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n";
        client.ask("MULTI\r\nSET a 1 EX 9999\r\nSET b 1 EX 9999\r\nEXEC", queued).await;
    }
    await_markers(&served.kv, 1).await;
    client.ask("DEL a\r\nGET b\r\nDBSIZE", ":1\r\n$1\r\n1\r\n:1\r\n").await;
    served.kv.put(Put::new("b", "by another route"), Call::default()).await.unwrap();
    await_markers(&served.kv, 0).await;
    client.ask("TTL b", ":-1\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn a_transaction_is_written_although_its_time_to_live_is_shorter_than_a_commit() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let mut client = served.connect().await;
    // Each time is a lease of its own, so the first has run out when the last is granted.
    let brief: String = (1..=300).map(|at| format!("SET b{at} 1 PX {at}\r\n")).collect();
    for (first, reply) in [("SET a 1", "+OK"), ("INCR a", ":2")] {
        let replies =
            format!("+OK\r\n{}*301\r\n{reply}\r\n{}", "+QUEUED\r\n".repeat(301), "+OK\r\n".repeat(300));
        client.ask(&format!("MULTI\r\n{first}\r\n{brief}EXEC"), &replies).await;
    }
    client.ask("GET a", "$1\r\n2\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn a_date_stays_as_it_was_given() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let mut client = served.connect().await;
    client.ask("SET a 1 PXAT 4102444800123", "+OK\r\n").await;
    for (change, reply) in
        [("INCR a", ":2"), ("SET a 3 KEEPTTL", "+OK"), ("RENAME a b", "+OK"), ("RENAME b a", "+OK")]
    {
        client.ask(change, &format!("{reply}\r\n")).await;
    }
    client.ask("PEXPIRETIME a", ":4102444800123\r\n").await;
    served.stop().await;
}

/// After a downtime, a lease has time left whose date has passed.
#[actix_web::test]
async fn a_key_is_gone_at_its_date_whatever_its_lease_has_left() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let call = || Call { deadline: PATIENCE, ..Call::default() };
    let lease = served.kv.grant(Duration::from_secs(9_999), call()).await.unwrap();
    let put = |key: String| Operation::Put { key, value: "1000".into(), lease: Some(lease) };
    let then = vec![put("a".to_owned()), put("b".to_owned()), put(lease.expiry_key())];
    served.kv.txn(Txn { then, ..Txn::default() }, call()).await.unwrap();
    let mut client = served.connect().await;
    client.ask("GET a\r\nTTL a\r\nINCR b\r\nTTL b", "$-1\r\n:-2\r\n:1\r\n:-1\r\n").await;
    await_markers(&served.kv, 0).await;
    client.ask("KEYS *", "*1\r\n$1\r\nb\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn watch_notices_every_write_of_its_key_and_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let served = with_both(directory.path()).await;
    let (mut client, mut other) = (served.connect().await, served.connect().await);
    for database in [0, 3] {
        for (before, meanwhile, result) in [
            (&[][..], &["SET k 1", "DEL k"][..], "*-1"),
            (&["SET k 1", "EXPIRE k 100"], &["EXPIRE k 100"], "*-1"),
            (&[], &["SET k2 1", "DEL k2", "DEL k"], "*0"),
            (&["SET k 1"], &["GETEX k PERSIST", "PERSIST k", "SETNX k 2"], "*0"),
        ] {
            let select = format!("SELECT {database}");
            for line in [&select, "DEL k"].iter().chain(before).chain(&["WATCH k"]) {
                client.line(line).await;
            }
            for line in [&*select].iter().chain(meanwhile) {
                if other.line(line).await.starts_with('$') {
                    other.line("").await;
                }
            }
            client.ask("MULTI\r\nEXEC", &format!("+OK\r\n{result}\r\n")).await;
        }
    }
    served.stop().await;
}

#[actix_web::test]
async fn info_counts_the_keys_of_every_database() {
    let directory = tempfile::tempdir().unwrap();
    let served = with_both(directory.path()).await;
    let mut client = served.connect().await;
    client.ask("SET a 1 EX 999\r\nSET b 1\r\nSELECT 3\r\nSET a 1 EX 999", &"+OK\r\n".repeat(4)).await;
    let text = "# Keyspace\r\ndb0:keys=2,expires=1,avg_ttl=0\r\ndb3:keys=1,expires=1,avg_ttl=0\r\n";
    client.ask("INFO keyspace", &format!("${}\r\n{text}\r\n", text.len())).await;
    client.ask("CONFIG GET databases", &encoded(&["databases", "1"])).await;
    client.ask("FLUSHALL\r\nINFO KEYSPACE", "+OK\r\n$12\r\n# Keyspace\r\n\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn a_cache_keeps_dates_and_draws_among_all_its_keys() {
    let directory = tempfile::tempdir().unwrap();
    let served = with_both(directory.path()).await;
    let mut client = served.connect().await;
    client.ask("SELECT 3\r\nSET a 1 EXAT 253402300799\r\nPERSIST a", "+OK\r\n+OK\r\n:1\r\n").await;
    let mut undrawn = Vec::from_iter('a'..='t');
    for key in &undrawn {
        client.ask(&format!("SET {key} 1 PXAT 4102444800123"), "+OK\r\n").await;
        // Only the duration of the commands adds to it.
        assert!(*client.line(&format!("PEXPIRETIME {key}")).await >= *":4102444800123");
    }
    for _ in 0..500 {
        client.ask("RANDOMKEY", "$1\r\n").await;
        let mut line = [0; 3];
        client.0.read_exact(&mut line).await.unwrap();
        undrawn.retain(|key| *key != char::from(line[0]));
    }
    assert!(undrawn.is_empty(), "{undrawn:?}");
    served.stop().await;
}
