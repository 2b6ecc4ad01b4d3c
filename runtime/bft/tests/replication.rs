//! Four members replicate the counter, and go on when any one of them is stopped or lies.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::sim::{Medium, for_each_seed};
use synod_bft::{BftCause, Lie};
use tokio::time::sleep;

use crate::counter::{Add, Counter, Total};
use crate::sim_nodes::named;
use crate::world::{DEADLINE, FOUNDERS, SECOND, count, founding, roster_of, run, run_on};

#[test]
#[ignore = "slow"]
fn members_count_over_quic_while_each_is_stopped_in_turn() {
    run_on(Medium::Quic, 1, &FOUNDERS, async |world| {
        world.start_all(&FOUNDERS).await;
        let wallet = world.wallet().await;
        count(&world.member("n2"), 0, 4).await;
        for (round, name) in (1..).zip(FOUNDERS) {
            world.kill(name);
            count(&wallet, 4 * round, 4).await;
            world.start_all(&[name]).await;
        }
        assert_eq!(wallet.query(&Total, DEADLINE).await.map(|(total, index)| (total, index.0)), Ok((20, 21)));
        world.expect_total(&FOUNDERS, 20).await;
        let (node, status) = (world.node("n1"), world.member("n1").status().await);
        assert!(status.votes && status.view > 0 && status.checkpoint > 0, "{status:?}");
        assert_eq!((node.problems().await, node.readiness().await), (Vec::new(), Ok(())));
        assert_eq!(node.statuses().await["bft"][0]["faults"], 1);
        node.metrics().refresh().await;
        assert!(node.metrics().render().contains("synod_bft_votes{group=\"counter\"} 1"));
    });
}

#[test]
#[ignore = "slow"]
fn no_lie_of_the_leader_or_a_follower_deceives_a_client() {
    for (lie, liar) in Lie::ALL.into_iter().flat_map(|lie| [(lie, "n1"), (lie, "n3")]) {
        run(2, async |world| {
            let honest: Vec<_> = FOUNDERS.into_iter().filter(|name| *name != liar).collect();
            world.start(liar, founding(liar).lying(lie)).await;
            world.start_all(&honest).await;
            let wallet = world.wallet().await;
            count(&wallet, 0, 3).await;
            count(&world.member("n2"), 3, 2).await;
            world.expect_total(&honest, 5).await;
            assert_eq!(wallet.wrong_replies() > 0, lie == Lie::WrongReplies);
            let evidence = world.member("n2").evidence().await.unwrap();
            let caught: Vec<_> =
                evidence.iter().map(|it| it.verify(&roster_of(&FOUNDERS)).unwrap().member).collect();
            assert_eq!(caught, Vec::from_iter((lie == Lie::Equivocate).then(|| Some(liar.to_owned()))));
            if let Some(accusation) = evidence.first() {
                assert!(accusation.verify(&roster_of(&FOUNDERS).incarnation(1)).is_err());
                world.expect_problem("n2", "replace that member").await;
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_restart_of_all_loses_nothing_and_a_command_that_spans_it_takes_effect_once() {
    run(3, async |world| {
        world.start_all(&FOUNDERS).await;
        let wallet = world.wallet().await;
        count(&wallet, 0, 11).await;
        // The command is executed, and its replies are lost with the members.
        world.simulation.partition_one_way(&FOUNDERS.map(named));
        let restart = async {
            world.expect_total(&FOUNDERS, 12).await;
            FOUNDERS.into_iter().for_each(|name| world.kill(name));
            sleep(SECOND).await;
            world.start_all(&FOUNDERS).await;
            world.simulation.weather(NetworkConfig::calm());
        };
        let begun = tokio::time::Instant::now();
        let counting = async {
            count(&wallet, 11, 1).await;
            assert!(begun.elapsed() > SECOND, "the first replies have arrived");
        };
        tokio::join!(counting, restart);
        count(&wallet, 12, 1).await;
    });
}

#[test]
fn two_stopped_members_stop_the_group_and_it_says_so() {
    run(4, async |world| {
        world.start_all(&FOUNDERS).await;
        let wallet = world.wallet().await;
        count(&wallet, 0, 1).await;
        ["n3", "n4"].into_iter().for_each(|name| world.kill(name));
        // Two batches are in flight, so the third command is never signed.
        let call = async |delay: u32| {
            sleep(SECOND * delay / 10).await;
            wallet.execute(&Add(1), SECOND * (4 - delay)).await.map_err(|error| (error.cause, error.outcome))
        };
        let expected = [Outcome::Unknown, Outcome::Unknown, Outcome::NotExecuted];
        assert_eq!(
            join_all((0..3).map(call)).await,
            expected.map(|outcome| Err((BftCause::Timeout, outcome)))
        );
        world.expect_problem("n1", "3 of the 4 members must run").await;
        world.start_all(&["n3"]).await;
        world.expect_total(&["n1", "n2", "n3"], 3).await;
        count(&wallet, 3, 1).await;
    });
}

#[test]
#[ignore = "slow"]
fn states_that_diverge_give_a_clear_error() {
    run(5, async |world| {
        for (bias, name) in (0..).zip(FOUNDERS) {
            world.boot(name).await;
            world.host(name, founding(name), Counter { total: 0, bias }).await;
        }
        let error = world.wallet().await.execute(&Add(1), DEADLINE).await.unwrap_err();
        assert_eq!((error.cause, error.outcome), (BftCause::Diverged, Outcome::Unknown));
    });
    run(5, async |world| {
        world.start_all(&FOUNDERS[..3]).await;
        world.boot("n4").await;
        world.host("n4", founding("n4"), Counter { total: 0, bias: 1 }).await;
        count(&world.wallet().await, 0, 12).await;
        world.expect_problem("n4", "must be deterministic").await;
        assert_eq!(world.node("n1").problems().await, []);
    });
}

/// One member lies, and any member is killed or cut off meanwhile.
#[test]
#[ignore = "slow"]
fn no_seed_lets_a_command_take_effect_twice_or_blames_an_honest_member() {
    for_each_seed(0..2, |seed| {
        run(seed, async |world| {
            let mut rng = Prng::new(seed);
            let (lie, liar) = (*rng.pick(&Lie::ALL).unwrap(), *rng.pick(&FOUNDERS).unwrap());
            let participant = |name| if name == liar { founding(name).lying(lie) } else { founding(name) };
            for name in FOUNDERS {
                world.start(name, participant(name)).await;
            }
            let wallet = world.wallet().await;
            let add = async |number: u32| {
                sleep(SECOND * (number / 3) / 2).await;
                wallet.execute(&Add(1), 10 * DEADLINE).await.unwrap()
            };
            let faults = async {
                for _ in 0..4 {
                    let (name, lasts) =
                        (*rng.pick(&FOUNDERS).unwrap(), rng.duration(SECOND / 10, 3 * SECOND));
                    sleep(rng.duration(SECOND / 10, 2 * SECOND)).await;
                    if rng.chance(0.5) {
                        world.kill(name);
                        sleep(lasts).await;
                        world.start(name, participant(name)).await;
                    } else {
                        world.simulation.partition(&[named(name)]);
                        sleep(lasts).await;
                        world.simulation.weather(NetworkConfig::calm());
                    }
                }
            };
            let (totals, ()) = tokio::join!(join_all((0..60).map(add)), faults);
            assert_eq!(BTreeSet::from_iter(totals), (1..=60).collect());
            for name in FOUNDERS.into_iter().filter(|name| *name != liar) {
                world.expect_total(&[name], 60).await;
                let evidence = world.member(name).evidence().await.unwrap();
                assert!(evidence.iter().all(|it| it.member.as_deref() == Some(liar)), "{evidence:?}");
                assert_eq!(world.member(name).status().await.diverged, None);
            }
        });
    });
}
