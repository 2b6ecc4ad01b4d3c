//! What a group does with single requests: tags, rules of the state machine, and limits.

use std::io::{self, Read};

use futures_util::future::join_all;
use synod::internal::actors::actor::CallRules;
use synod::prelude::*;
use synod::protocols::{LogIndex, LogTime};
use synod_bft::{BftCause, BftError, ByzantineNode, Roster};
use tokio::time::sleep;

use crate::counter::{Add, OPENING, UNLUCKY};
use crate::world::{DEADLINE, FOUNDERS, GROUP, SECOND, WALLET, count, founding, key, roster_of, run};

/// Replies with as many bytes as a command asks for. A query gives the last signer and time, and whether `expire` has run.
#[derive(Default)]
struct Echo {
    last: (u64, u64, bool),
}

impl StateMachine for Echo {
    type Command = (usize, Bytes);
    type Reply = Bytes;
    type Query = ();
    type Answer = (u64, u64, bool);

    fn apply(&mut self, at: Applied, (length, _): Self::Command) -> Bytes {
        self.last = (at.session.unwrap().client.0, at.time.0, false);
        vec![0; length].into()
    }

    fn query(&self, (): ()) -> Self::Answer {
        self.last
    }

    fn wake(&self) -> Option<LogTime> {
        Some(LogTime(self.last.1).after(DEADLINE))
    }

    fn expire(&mut self, _: LogIndex, _: LogTime) {
        self.last.2 = true;
    }

    fn snapshot(&self) -> Frozen {
        let last = self.last;
        Frozen::new(move |writer| Ok(serde_json::to_writer(writer, &last)?))
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        Ok(Self { last: serde_json::from_reader(reader)? })
    }
}

fn failure<T: std::fmt::Debug>(result: Result<T, BftError>) -> (BftCause, Outcome) {
    let error = result.unwrap_err();
    (error.cause, error.outcome)
}

#[test]
fn a_tag_takes_effect_once_for_each_key_also_at_a_member_that_got_a_snapshot() {
    run(1, async |world| {
        world.start_unused(&FOUNDERS[..3]).await;
        let (wallet, tag) = (world.wallet().await, idempotency_tag("order-17"));
        assert_eq!(wallet.execute_once(tag, &Add(5), DEADLINE).await, Ok(5));
        assert_eq!(world.member("n2").execute_once(tag, &Add(5), DEADLINE).await, Ok(10));
        count(&wallet, 10, 20).await;
        world.start_all(&["n4"]).await;
        world.expect_total(&["n4"], 30).await;
        world.kill(WALLET);
        let wallet = world.wallet().await;
        assert_eq!(wallet.execute_once(tag, &Add(5), DEADLINE).await, Ok(5));
        let reused = wallet.execute_once(tag, &Add(6), DEADLINE).await;
        assert_eq!(failure(reused), (BftCause::TagReused, Outcome::NotExecuted));
        count(&wallet, 30, 10).await;
        world.expect_total(&FOUNDERS, 40).await;
        assert_eq!(world.member("n4").status().await.diverged, None);
    });
}

#[test]
fn commands_that_are_not_allowed_or_not_readable_change_nothing_and_stop_no_member() {
    run(2, async |world| {
        world.start_all(&FOUNDERS).await;
        let wallet = world.wallet().await;
        let forbidden = |why: &str| (BftCause::Forbidden(why.to_owned()), Outcome::NotExecuted);
        assert_eq!(failure(wallet.execute(&Add(UNLUCKY), DEADLINE).await), forbidden("unlucky"));
        let reader = Box::pin(async {
            CallRules::forbid_writes();
            let refused = forbidden("this request may only read");
            assert_eq!(failure(wallet.execute(&Add(1), DEADLINE).await), refused);
            assert_eq!(failure(wallet.execute_once(idempotency_tag("k"), &Add(1), DEADLINE).await), refused);
            assert_eq!(failure(world.member("n1").approve(&roster_of(&FOUNDERS), DEADLINE).await), refused);
        });
        CallRules::default().around(reader).await;
        assert_eq!(wallet.execute(&Add(OPENING), DEADLINE).await, Ok(OPENING));
        assert_eq!(failure(wallet.execute(&Add(OPENING), DEADLINE).await), forbidden("open"));
        let of_member = world.member("n1").execute(&Add(1), DEADLINE).await;
        assert_eq!(failure(of_member), (BftCause::NotListed, Outcome::NotExecuted));
        let other_types = world.node(WALLET).byzantine_client::<Echo>(GROUP, founding(WALLET)).unwrap();
        let unreadable = other_types.execute(&(1, Bytes::new()), DEADLINE).await;
        assert_eq!(failure(unreadable), (BftCause::Unsupported, Outcome::NotExecuted));
        let other_roster = roster_of(&FOUNDERS).incarnation(1).with_key(key(WALLET));
        let stranger = world.node(WALLET).byzantine_client::<Echo>(GROUP, other_roster).unwrap();
        let error = stranger.query(&(), DEADLINE).await.unwrap_err();
        assert!(error.to_string().contains("not valid for this group"), "{error}");
        count(&wallet, OPENING, 1).await;
    });
}

#[test]
#[ignore = "slow"]
fn apply_sees_the_signer_and_the_agreed_time_and_sizes_have_limits() {
    run(3, async |world| {
        let mut members = Vec::new();
        for name in FOUNDERS {
            members.push(
                world.boot(name).await.byzantine(GROUP, founding(name), Echo::default()).await.unwrap(),
            );
        }
        let (echo, clock) = (&members[1], world.node("n2").env().clock.clone());
        let call =
            async |reply: usize, size: usize| echo.execute(&(reply, vec![1; size].into()), DEADLINE).await;
        assert_eq!(call(200_000, 500_000).await.map(|reply| reply.len()), Ok(200_000));
        assert_eq!(failure(call(300_000, 0).await), (BftCause::ReplyNotKept, Outcome::Unknown));
        assert!(matches!(failure(call(0, 600_000).await), (BftCause::TooLarge { .. }, Outcome::NotExecuted)));
        let (signer, time, has_expired) = echo.query(&(), DEADLINE).await.unwrap().0;
        assert_eq!((signer, has_expired), (Roster::client_id(&key("n2").public_key()).0, false));
        assert!((clock.wall().as_nanos() as u64).abs_diff(time) < SECOND.as_nanos() as u64);
        sleep(DEADLINE).await;
        assert!(echo.query(&(), DEADLINE).await.unwrap().0.2);

        let before = echo.status().await.executed;
        assert!(join_all((0..600).map(|_| call(1, 1))).await.iter().all(Result::is_ok));
        assert!(echo.status().await.executed - before < 10, "commands share blocks");
        ["n3", "n4"].into_iter().for_each(|name| world.kill(name));
        let large = (0, vec![0; 500_000].into());
        let flood = join_all((0..70).map(|_| echo.execute(&large, SECOND / 100))).await;
        assert_eq!(failure(flood[69].clone()), (BftCause::Busy, Outcome::NotExecuted));
    });
}
