//! Which renamed, added, removed and swapped steps pause a running workflow, in the test kit.

use std::pin::pin;

use futures_util::future::{Either, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use synod::prelude::*;
use synod::services::entities::WorkflowStatus;

use super::deploys::{EDIT, Flow, HOUR, Program, Run, ask, call, child, deploy, effect, effects, start};

/// Takes the steps that the edit lists, or else `original`. The first letter of a name gives its action.
async fn follow(flow: &Flow, original: &'static str) -> Result<(), StepError> {
    let names = if EDIT.get().is_empty() { original } else { EDIT.get() };
    for name in names.split_whitespace() {
        match name.as_bytes()[0] {
            b'a' => ask(flow, name).await?,
            b'c' => call(flow, name).await?,
            b'e' => effect(flow, name).await?,
            b'k' => child(flow, name).await?,
            _ => flow.signal::<()>(name, HOUR).await.map(drop)?,
        }
    }
    Ok(())
}

fn assert_pauses_before(run: &Run, new: &str, old: &str) {
    let reason = run.pause_reason().unwrap_or_default();
    let risk = format!("step {new:?} would begin before the replay has reached step {old:?}");
    assert!(reason.contains(&risk) && reason.contains("flow.patched"), "{}: {reason:?}", EDIT.get());
}

/// It has taken `e1` and `c1`, and waits for `wait`.
fn waiting_order() -> Run {
    let mut run = start(|flow| Box::pin(async move { follow(&flow, "e1 c1 wait e2").await }));
    run.complete("c1", ());
    run
}

#[test]
fn a_new_effect_before_a_finished_one_pauses_until_a_roll_back() {
    for (edit, new, old) in [
        ("e9 c9 wait e2", "e9", "e1"),
        ("e1 c9 wait e2", "c9", "c1"),
        ("e1 a9 c1 wait e2", "a9", "c1"),
        ("k9 e1 c1 wait e2", "k9", "e1"),
        ("c1 e9 wait e2", "e9", "e1"),
    ] {
        let mut run = waiting_order();
        deploy(&mut run, edit);
        assert_eq!(run.resume(), Err(WorkflowError::NeedsForce));
        assert_pauses_before(&run, new, old);
        run.signal("wait", ()).unwrap();
        deploy(&mut run, "");
        run.resume().unwrap();
        assert_eq!((effects(&mut run).as_str(), run.status()), ("e1 e2", WorkflowStatus::Done(())), "{edit}");
    }
}

#[test]
fn a_forced_resume_takes_the_new_step() {
    let mut run = waiting_order();
    deploy(&mut run, "e9 e1 c1 wait e2");
    run.force_resume().unwrap();
    run.signal("wait", ()).unwrap();
    assert_eq!((effects(&mut run).as_str(), run.status()), ("e1 e9 e2", WorkflowStatus::Done(())));
}

/// Each deploy stands for another replay of a loop over a `HashMap`.
#[test]
fn a_forced_resume_goes_on_although_each_replay_has_another_order() {
    let mut run = start(|flow| Box::pin(async move { follow(&flow, "e1 wait e2 e3").await }));
    deploy(&mut run, "e2 e1 wait e3");
    assert_pauses_before(&run, "e2", "e1");
    assert!(run.pause_reason().unwrap().contains("HashMap"));
    EDIT.set("e3 e2 e1 wait");
    run.force_resume().unwrap();
    run.signal("wait", ()).unwrap();
    assert_eq!((effects(&mut run).as_str(), run.status()), ("e1 e3 e2", WorkflowStatus::Done(())));
}

#[test]
fn removed_and_swapped_steps_and_steps_behind_the_last_effect_do_not_pause() {
    for (edit, expected) in [
        ("c1 wait e2", "e1 e2"),
        ("wait e2", "e1 e2"),
        ("e1 c1 e2", "e1 e2"),
        ("c1 e1 wait e2", "e1 e2"),
        ("e1 wait e2 c1", "e1 e2"),
        ("e1 c1 e9 wait e2", "e1 e9 e2"),
    ] {
        let mut run = waiting_order();
        deploy(&mut run, edit);
        let _too_late = run.signal("wait", ());
        assert_eq!(
            (effects(&mut run).as_str(), run.status()),
            (expected, WorkflowStatus::Done(())),
            "{edit}"
        );
    }
}

#[test]
fn a_step_that_is_under_way_does_not_begin_again_under_another_name() {
    let programs: [(Program, &str, &str); 3] = [
        (|flow| Box::pin(async move { follow(&flow, "c1").await }), "c1", "c9"),
        (|flow| Box::pin(async move { follow(&flow, "a1").await }), "a1", "a9"),
        (|flow| Box::pin(async move { follow(&flow, "k1").await }), "k1", "k9"),
    ];
    for (program, old, new) in programs {
        let mut renamed = start(program);
        deploy(&mut renamed, new);
        assert_pauses_before(&renamed, new, old);
        let mut removed = start(program);
        deploy(&mut removed, "e2");
        assert_eq!(removed.status(), WorkflowStatus::Done(()), "{old}");
    }
}

#[test]
fn a_renamed_loser_does_not_begin_when_a_loop_enters_it_again() {
    let mut run = start(|flow| {
        Box::pin(async move {
            select(pin!(follow(&flow, "c1")), pin!(flow.sleep("tick", HOUR))).await;
            flow.sleep("rest", HOUR).await?;
            follow(&flow, "c1").await
        })
    });
    run.advance(HOUR).unwrap();
    deploy(&mut run, "c9");
    run.advance(HOUR).unwrap();
    assert_pauses_before(&run, "c9", "c1");
}

/// The payment is only borrowed by its race with the reminder. An edit changes the end of the reminder's branch.
async fn remind(flow: Flow, end: &'static str, afterwards: &[&str]) -> Result<(), StepError> {
    let mut paid = pin!(flow.signal::<()>("paid", 9 * HOUR));
    let week = async {
        flow.sleep("week", HOUR).await?;
        follow(&flow, end).await
    };
    if matches!(select(&mut paid, pin!(week)).await, Either::Left(_)) {
        return effect(&flow, "in time").await;
    }
    for wait in afterwards {
        flow.sleep(*wait, HOUR).await?;
    }
    paid.await?;
    effect(&flow, "late").await
}

#[test]
fn a_borrowed_loser_does_not_overtake_a_winner_that_has_grown() {
    let programs: [Program; 2] =
        [|it| Box::pin(remind(it, "", &[])), |it| Box::pin(remind(it, "", &["grace"]))];
    for program in programs {
        let mut run = start(program);
        run.advance(HOUR).unwrap();
        deploy(&mut run, "wait");
        run.restart();
        run.signal("paid", ()).unwrap();
        assert!(run.pause_reason().is_some_and(|it| it.contains("would win a race")), "{:?}", run.status());
        deploy(&mut run, "");
        run.resume().unwrap();
        run.advance(HOUR).unwrap();
        assert_eq!((effects(&mut run).as_str(), run.status()), ("late", WorkflowStatus::Done(())));
    }
}

#[test]
fn a_shortened_loser_does_not_overtake_a_borrowed_winner() {
    let mut run = start(|flow| {
        Box::pin(async move {
            remind(flow.clone(), "wait", &[]).await?;
            flow.sleep("rest", HOUR).await
        })
    });
    run.advance(HOUR).unwrap();
    run.signal("paid", ()).unwrap();
    deploy(&mut run, " ");
    assert!(
        run.pause_reason().is_some_and(|it| it.contains("\"paid\" fails or wins a race")),
        "{:?}",
        run.pause_reason()
    );
    assert_eq!(effects(&mut run), "in time");
}

#[test]
fn a_timeout_around_a_race_does_not_hide_its_shortened_loser() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let race = async {
                let mut paid = pin!(flow.signal::<()>("paid", 9 * HOUR));
                let week = async {
                    flow.sleep("week", HOUR).await?;
                    follow(&flow, "wait").await
                };
                if matches!(select(&mut paid, pin!(week)).await, Either::Right(_)) {
                    drop(paid.await);
                }
            };
            select(pin!(race), pin!(flow.sleep("timeout", 99 * HOUR))).await;
            flow.sleep("rest", HOUR).await
        })
    });
    run.advance(HOUR).unwrap();
    run.signal("paid", ()).unwrap();
    deploy(&mut run, " ");
    assert!(run.pause_reason().is_some_and(|it| it.contains("a race")), "{:?}", run.status());
}

#[test]
fn the_step_behind_a_removed_loser_does_not_overtake_a_reordered_winner() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let mut work = pin!(follow(&flow, "e1 e2"));
            let waits = async {
                if EDIT.get().is_empty() {
                    flow.sleep("long", HOUR).await?;
                }
                flow.sleep("short", HOUR / 3_600).await
            };
            if matches!(select(&mut work, pin!(waits)).await, Either::Right(_)) {
                work.await?;
            }
            flow.sleep("rest", HOUR).await
        })
    });
    deploy(&mut run, "e2 e1");
    let _is_paused = run.advance(HOUR / 60);
    assert!(run.pause_reason().is_some_and(|it| it.contains("wins a race")), "{:?}", run.status());
}

/// Each edit removes the end of the first item, which then ends before the second has had its race.
async fn pack(flow: Flow, end: &'static str) -> Result<(), StepError> {
    let first = async {
        call(&flow, "pick").await?;
        follow(&flow, end).await.map(|()| true)
    };
    let second = async {
        select(pin!(call(&flow, "weigh")), pin!(flow.sleep("timeout", 9 * HOUR))).await;
        call(&flow, "label").await.map(|()| false)
    };
    let mut items: FuturesUnordered<_> = [first.boxed_local(), second.boxed_local()].into_iter().collect();
    while let Some(is_first) = items.next().await {
        if is_first? {
            effect(&flow, "picked").await?;
            flow.sleep("rest", HOUR).await?;
        }
    }
    effect(&flow, "ship").await
}

#[test]
fn a_step_that_is_removed_from_a_stream_does_not_pause() {
    let programs: [(Program, &[&str]); 2] = [
        (|it| Box::pin(pack(it, "c1")), &["pick", "weigh", "label", "c1"]),
        (|it| Box::pin(pack(it, "wait")), &["pick", "weigh", "label"]),
    ];
    for (program, finished) in programs {
        let mut run = start(program);
        finished.iter().for_each(|step| run.complete(step, ()));
        deploy(&mut run, " ");
        run.restart();
        run.advance(HOUR).unwrap();
        assert_eq!(run.pause_reason(), None, "{finished:?}");
        assert_eq!((effects(&mut run).as_str(), run.status()), ("picked ship", WorkflowStatus::Done(())));
    }
}
