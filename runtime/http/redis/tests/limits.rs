//! Large steps, replies and pipelines.

use super::*;

const TOO_LARGE: &str = "-ERR the reply and the values behind it would take more than 64 MiB";

#[actix_web::test]
async fn one_step_takes_thousands_of_keys() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let mut client = served.connect().await;
    let each = |form: fn(usize) -> String| (0..2_500).map(form).collect::<String>();
    let count = format!("MULTI\r\n{}EXEC", each(|at| format!("INCR k{at}\r\n")));
    let counted = format!("+OK\r\n{}*2500\r\n{}", "+QUEUED\r\n".repeat(2_500), ":1\r\n".repeat(2_500));
    for (delete, deleted) in
        [(format!("DEL{}", each(|at| format!(" k{at}"))), ":2500"), ("FLUSHDB".to_owned(), "+OK")]
    {
        client.ask(&count, &counted).await;
        client.ask(&format!("{delete}\r\nDBSIZE"), &format!("{deleted}\r\n:0\r\n")).await;
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_short_request_for_much_memory_is_refused_and_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let served = with_both(directory.path()).await;
    let mut client = served.connect().await;
    for database in [0, 3] {
        client.ask(&format!("SELECT {database}"), "+OK\r\n").await;
        client.send(&["HSET", "h", "f", &"x".repeat(900_000)]).await;
        client.ask("", ":1\r\n").await;
        let refused = client.line(&format!("HMGET h{}\r\nHLEN h", " f".repeat(3_000))).await;
        assert!(refused.starts_with(TOO_LARGE), "{refused}");
        client.ask("", ":1\r\n").await;
        for command in ["HGETALL h\r\n", "SETRANGE s 900000 x\r\n"] {
            client
                .ask(
                    &format!("MULTI\r\nDEL s\r\n{}", command.repeat(999)),
                    &format!("+OK\r\n{}", "+QUEUED\r\n".repeat(1_000)),
                )
                .await;
            let refused = client.line("EXEC").await;
            assert!(refused.starts_with(TOO_LARGE), "{refused}");
        }
        client.ask("EXISTS s", ":0\r\n").await;
    }
    served.stop().await;
}

#[actix_web::test]
#[ignore = "slow"]
async fn a_pipeline_is_read_while_its_replies_wait_up_to_a_limit() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let text = "x".repeat(1_000_000);
    let reply = format!("${}\r\n{text}\r\n", text.len());
    for (count, last) in [(40, "+OK\r\n"), (200, "The commands from here on did not run\r\n")] {
        let mut client = served.connect().await;
        for _ in 0..count {
            timeout(PATIENCE, client.send(&["ECHO", &text])).await.expect("the node reads on");
        }
        client.send(&["QUIT"]).await;
        let replies = client.rest().await;
        assert!(replies.ends_with(last.as_bytes()), "{count}: {}", replies.len());
        assert!(
            (count.min(130)..=count).contains(&(replies.len() / reply.len())),
            "{count}: {}",
            replies.len()
        );
    }
    served.stop().await;
}
