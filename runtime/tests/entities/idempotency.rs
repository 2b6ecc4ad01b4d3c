//! Messages with an idempotency key take effect once, and repetitions get the first answer.

use std::time::Duration;

use synod::error::{AskError, Cause};
use synod::services::entities::{EntityCall, IdempotencyError, WorkflowOptions};

use crate::entities::workflows::job::{Mishap, kinds, seconds, with_jobs};

#[test]
#[ignore = "medium"]
fn a_key_is_good_for_one_message_until_it_expires() {
    with_jobs(async |site| {
        let kinds = kinds(&site.outside, WorkflowOptions::default()).with_keys_kept(Duration::from_secs(60));
        site.world.restart(Some(kinds)).await;
        site.notes("one").await;
        let (one, key) = (site.job("one"), "k".repeat(255));
        let note = || one.note("w", "a").idempotent(&key);
        assert_eq!(tokio::join!(note(), note()), (Ok("1".to_owned()), Ok("1".to_owned())));
        site.restart().await;
        assert_eq!(note().await.unwrap(), "1");
        assert_eq!(one.note("w", "b").idempotent(&key).await, Err(IdempotencyError::Conflict));
        assert_eq!(one.notes().idempotent(&key).await, Err(IdempotencyError::Conflict));
        assert_eq!(one.notes().idempotent(&"k".repeat(256)).await, Err(IdempotencyError::Key));
        assert_eq!(site.job("two").note("w", "a").idempotent(&key).await.unwrap(), "2");
        assert_eq!(site.notes("one").await, ["w a=1"]);
        seconds(70).await;
        assert_eq!(note().await.unwrap(), "3");
    });
}

#[test]
fn a_failure_leaves_the_key_free_and_a_large_answer_is_not_kept() {
    with_jobs(async |site| {
        let one = site.job("one");
        site.set("a", Some(Mishap::Panics));
        let panicked = IdempotencyError::Ask(AskError::not_executed(Cause::Panicked));
        assert_eq!(one.note("w", "a").idempotent("key").await, Err(panicked));
        site.set("a", None);
        assert_eq!(one.note("w", "a").idempotent("key").await.unwrap(), "2");
        for (size, key) in [(1_000, "on the disk"), (70_000, "large")] {
            one.note("w".repeat(size), "b").await.unwrap();
            let first = one.notes().idempotent(key).await.unwrap();
            one.note("w", "c").await.unwrap();
            seconds(3).await;
            let expected = if size == 1_000 { Ok(first) } else { Err(IdempotencyError::NotKept) };
            assert_eq!(one.notes().idempotent(key).await, expected);
        }
    });
}
