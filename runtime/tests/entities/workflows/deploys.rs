//! Races, cancels and failures of one workflow whose program changes, in the test kit.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, join, select, try_join};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use synod::prelude::*;
use synod::services::entities::{TestEntity, TestWorkflow, WorkflowStatus};

pub(super) const HOUR: Duration = Duration::from_secs(3_600);
const HALF_MINUTE: Duration = Duration::from_secs(30);

pub(super) type Flow = Workflow<Script>;
pub(super) type Program = fn(Flow) -> LocalBoxFuture<'static, Result<(), StepError>>;
pub(super) type Run = TestWorkflow<Script, ScriptWork>;

thread_local! {
    static PROGRAM: Cell<Option<Program>> = const { Cell::new(None) };
    pub(super) static EDIT: Cell<&'static str> = const { Cell::new("") };
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Script(Vec<String>);

#[entity("script")]
impl Script {
    fn apply(&mut self, effect: String) {
        self.0.push(effect);
    }

    pub(crate) fn book(script: &mut Live<Self>) {
        script.persist("book".to_owned());
    }

    pub(crate) async fn work(flow: Workflow<Self>) -> Result<(), StepError> {
        PROGRAM.get().unwrap()(flow).await
    }
}

pub(super) fn start(program: Program) -> Run {
    PROGRAM.set(Some(program));
    EDIT.set("");
    TestEntity::<Script>::new("1").start(|it| it.work())
}

pub(super) fn deploy(run: &mut Run, edit: &'static str) {
    EDIT.set(edit);
    run.restart();
}

pub(super) fn effects(run: &mut Run) -> String {
    run.entity().state().0.join(" ")
}

pub(super) async fn effect(flow: &Flow, name: &'static str) -> Result<(), StepError> {
    flow.change(name, move |it| it.persist(name.to_owned())).await
}

pub(super) async fn call(flow: &Flow, name: &str) -> Result<(), StepError> {
    flow.call(name, async |_| Ok(())).await
}

pub(super) async fn ask(flow: &Flow, name: &str) -> Result<(), StepError> {
    flow.ask(name, Script::at("2").book()).await
}

pub(super) async fn child(flow: &Flow, name: &str) -> Result<(), StepError> {
    flow.child(name, Script::at("2").work()).await
}

/// A step without an effect, which ends so soon that older results wait for it.
async fn brief(flow: &Flow, name: &str) -> Result<(), StepError> {
    flow.signal::<()>(name, HALF_MINUTE).await.map(drop)
}

/// Payment and deadline race, after a mail during which both may come. The deadline is polled first.
async fn order(flow: Flow, is_loser_kept: bool) -> Result<(), StepError> {
    let mut paid = pin!(async {
        match EDIT.get() {
            "call before" => call(&flow, "new").await?,
            "brief before" => brief(&flow, "new").await?,
            "wait before" => flow.sleep("new", 9 * HOUR).await?,
            "no winner" => std::future::pending().await,
            _ => {}
        }
        flow.signal::<()>("paid", 9 * HOUR).await?;
        match EDIT.get() {
            "call after" => call(&flow, "new").await,
            "brief after" => brief(&flow, "new").await,
            _ => Ok(()),
        }
    });
    let mut deadline = Box::pin(flow.sleep("deadline", HOUR));
    select(select(&mut deadline, &mut paid), std::future::ready(())).await;
    call(&flow, "mail").await?;
    let is_paid = matches!(select(&mut deadline, paid).await, Either::Right(_));
    let _kept = is_loser_kept.then_some(deadline);
    effect(&flow, if is_paid { "ship" } else { "refund" }).await?;
    flow.sleep("rest", 20 * HOUR).await
}

#[test]
fn a_race_keeps_its_winner_or_the_workflow_pauses() {
    let (dropped, kept): (Program, Program) =
        (|it| Box::pin(order(it, false)), |it| Box::pin(order(it, true)));
    for (edit, pauses) in [
        ("", [false; 2]),
        ("call before", [true; 2]),
        ("call after", [true; 2]),
        ("brief before", [false; 2]),
        ("brief after", [false; 2]),
        ("wait before", [false, true]),
        ("no winner", [true; 2]),
    ] {
        for (program, pauses) in [dropped, kept].into_iter().zip(pauses) {
            let mut run = start(program);
            run.signal("paid", ()).unwrap();
            run.advance(2 * HOUR).unwrap();
            run.complete("mail", ());
            deploy(&mut run, edit);
            if edit.starts_with("brief") {
                run.signal("new", ()).unwrap();
                run.restart();
            }
            run.advance(30 * HOUR).unwrap();
            assert_eq!(run.pause_reason().is_some(), pauses, "{edit}: {:?}", run.pause_reason());
            deploy(&mut run, "");
            let _ended = run.resume();
            assert_eq!(
                (effects(&mut run).as_str(), run.status()),
                ("ship", WorkflowStatus::Done(())),
                "{edit}"
            );
        }
    }
}

#[test]
fn a_replay_takes_results_in_their_first_order_and_no_shortened_rival_wins() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let mut paid = pin!(flow.signal::<()>("paid", HOUR));
            let rival = async {
                call(&flow, "hold").await?;
                effect(&flow, "remind").await?;
                if EDIT.get().is_empty() { flow.sleep("grace", HOUR).await } else { Ok(()) }
            };
            let is_paid = matches!(select(&mut paid, pin!(rival)).await, Either::Left(_));
            effect(&flow, if is_paid { "ship" } else { "refund" }).await?;
            flow.sleep("rest", HOUR).await
        })
    });
    run.complete("hold", ());
    run.signal("paid", ()).unwrap();
    for (edit, status) in [("", WorkflowStatus::Running), ("no grace", WorkflowStatus::Paused)] {
        deploy(&mut run, edit);
        assert_eq!((effects(&mut run).as_str(), run.status()), ("remind ship", status));
    }
}

#[test]
fn a_loser_that_was_awaited_later_does_not_overtake_a_longer_winner() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let mut job = pin!(call(&flow, "job"));
            let late = async {
                flow.sleep("late", HOUR).await?;
                if EDIT.get().is_empty() { Ok(()) } else { call(&flow, "warn").await }
            };
            if matches!(select(&mut job, pin!(late)).await, Either::Right(_)) {
                job.await?;
            }
            flow.sleep("rest", HOUR).await
        })
    });
    run.advance(HOUR).unwrap();
    run.complete("job", ());
    deploy(&mut run, "warning");
    assert_eq!(run.status(), WorkflowStatus::Paused);
}

#[test]
fn a_longer_pinned_winner_pauses_although_both_arms_wait_in_the_same_step() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let mut paid = pin!(async {
                call(&flow, "pay").await?;
                if EDIT.get().is_empty() { Ok(()) } else { call(&flow, "check").await }
            });
            let mut deadline = pin!(flow.sleep("deadline", HOUR));
            if matches!(select(&mut paid, &mut deadline).await, Either::Right(_)) {
                flow.sleep("rest", HOUR).await?;
                return effect(&flow, "refund").await;
            }
            let waits = async {
                deadline.await?;
                flow.sleep("rest", HOUR).await
            };
            try_join(child(&flow, "ship"), waits).await.map(drop)
        })
    });
    run.complete("pay", ());
    run.advance(HOUR).unwrap();
    deploy(&mut run, "check");
    run.advance(HOUR).unwrap();
    assert_eq!((effects(&mut run).as_str(), run.status()), ("", WorkflowStatus::Paused));
}

#[test]
fn a_later_result_does_not_overtake_one_that_waits_for_an_added_step() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let finished = RefCell::new(Vec::new());
            let calls = async |names: &[&'static str]| {
                for name in names {
                    call(&flow, name).await.unwrap();
                    finished.borrow_mut().push(*name);
                }
            };
            let is_old = EDIT.get().is_empty();
            let work = async {
                join(calls(if is_old { &["a", "b"] } else { &["b", "a"] }), calls(&["c"])).await;
                let order = finished.take().concat();
                call(&flow, &order).await
            };
            if is_old {
                return work.await;
            }
            select(pin!(work), pin!(flow.sleep("timeout", HOUR))).await.factor_first().0
        })
    });
    run.complete("a", ());
    run.complete("b", ());
    deploy(&mut run, "swap and timeout");
    run.complete("c", ());
    for _ in 0..2 {
        assert_eq!(run.waiting_for(), ["bac", "timeout"]);
        run.restart();
    }
}

#[test]
fn an_added_result_does_not_wait_for_the_steps_that_were_added_with_it() {
    for wait in ["short wait", "long wait"] {
        let mut run = start(|flow| {
            Box::pin(async move {
                if EDIT.get().is_empty() {
                    brief(&flow, "fee").await?;
                }
                call(&flow, "open").await?;
                if !EDIT.get().is_empty() {
                    let work = async {
                        effect(&flow, "reserve").await?;
                        call(&flow, "charge").await
                    };
                    let time = if EDIT.get() == "long wait" { HOUR } else { Duration::from_secs(30) };
                    try_join(work, flow.sleep("wait", time)).await?;
                }
                flow.sleep("rest", HOUR).await
            })
        });
        run.signal("fee", ()).unwrap();
        run.complete("open", ());
        for _ in 0..2 {
            deploy(&mut run, wait);
            assert_eq!(run.pause_reason(), None, "{wait}");
            assert_eq!(run.waiting_for(), ["charge", "wait"], "{wait}");
        }
    }
}

#[test]
fn an_added_result_comes_first_again_after_a_pause_before_its_rival_began() {
    let mut run = start(|flow| {
        Box::pin(async move {
            if EDIT.get().is_empty() {
                effect(&flow, "fee").await?;
            }
            call(&flow, "open").await?;
            if !EDIT.get().is_empty() {
                let approved = async {
                    flow.signal::<()>("seen", HOUR).await?;
                    flow.signal::<()>("approved", HOUR).await.map(drop)
                };
                select(pin!(approved), pin!(effect(&flow, "reject"))).await.factor_first().0?;
            }
            flow.sleep("rest", HOUR).await
        })
    });
    run.complete("open", ());
    run.signal("seen", ()).unwrap();
    run.signal("approved", ()).unwrap();
    deploy(&mut run, "approval");
    assert!(run.pause_reason().unwrap().contains("\"approved\" fails or wins a race"));
    run.force_resume().unwrap();
    assert_eq!((effects(&mut run).as_str(), run.status()), ("fee", WorkflowStatus::Running));
}

#[test]
fn an_added_result_keeps_its_place_when_a_second_deploy_delays_an_older_one() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let charge = async {
                if EDIT.get() == "label and check" {
                    brief(&flow, "check").await?;
                }
                call(&flow, "charge").await
            };
            let ship = async {
                if !EDIT.get().is_empty() {
                    brief(&flow, "label").await?;
                }
                call(&flow, "ship").await
            };
            try_join(charge, ship).await.map(drop)
        })
    });
    run.complete("charge", ());
    deploy(&mut run, "label");
    run.signal("label", ()).unwrap();
    deploy(&mut run, "label and check");
    assert_eq!(run.waiting_for(), ["check", "label"]);
    run.signal("check", ()).unwrap();
    assert_eq!(run.waiting_for(), ["ship"]);
}

#[test]
fn results_that_two_deploys_added_at_one_place_keep_their_order_at_a_restart() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let (edit, finished) = (EDIT.get(), RefCell::new(Vec::new()));
            let waits = async |names: &[&'static str]| {
                for name in names.iter().filter(|name| edit.contains(**name)) {
                    brief(&flow, name).await.unwrap();
                    finished.borrow_mut().push(*name);
                }
            };
            join(waits(&["a", "b"]), waits(&["c"])).await;
            if edit == "abc" {
                let order = finished.take().concat();
                brief(&flow, &order).await?;
            }
            call(&flow, "open").await?;
            flow.sleep("rest", HOUR).await
        })
    });
    run.complete("open", ());
    deploy(&mut run, "bc");
    run.signal("b", ()).unwrap();
    run.signal("c", ()).unwrap();
    deploy(&mut run, "abc");
    run.signal("a", ()).unwrap();
    let order = run.waiting_for();
    run.restart();
    assert_eq!((run.waiting_for(), run.status()), (order, WorkflowStatus::Running));
}

/// The stream is not polled for two hours after its first item. Each edit adds a check before the charge.
async fn stream(
    flow: Flow,
    last: impl AsyncFn(&Flow, &str) -> Result<(), StepError>,
) -> Result<(), StepError> {
    let charge = async {
        if !EDIT.get().is_empty() && call(&flow, "check").await.is_err() {
            return effect(&flow, "reject").await;
        }
        last(&flow, "charge").await
    };
    let items = [charge.boxed_local(), call(&flow, "pack").boxed_local(), call(&flow, "label").boxed_local()];
    let mut items: FuturesUnordered<_> = items.into_iter().collect();
    let _first =
        if EDIT.get() == "no wait" { items.next().now_or_never().flatten() } else { items.next().await };
    if flow.sleep("rest", HOUR).await.is_err() {
        return effect(&flow, "undo").await;
    }
    select(pin!(flow.sleep("soon", HOUR)), pin!(flow.sleep("late", 2 * HOUR))).await;
    if EDIT.get() == "drop" {
        items.clear();
    }
    while let Some(result) = items.next().await {
        result?;
    }
    effect(&flow, "ship").await
}

/// The charge is a child that still runs.
fn edited_stream(edit: &'static str) -> Run {
    with_edit(start(|it| Box::pin(stream(it, child))), edit)
}

fn with_edit(mut run: Run, edit: &'static str) -> Run {
    for step in ["pack", "label"] {
        run.complete(step, ());
    }
    for _ in 0..2 {
        deploy(&mut run, edit);
        run.advance(HOUR).unwrap();
    }
    run
}

#[test]
fn a_step_added_to_an_unpolled_stream_does_not_pause() {
    let mut run = edited_stream("check");
    run.fail("check", CallError::retry("busy"));
    run.advance(HOUR).unwrap();
    run.complete("check", ());
    run.complete("charge", ());
    assert_eq!((effects(&mut run).as_str(), run.status()), ("ship", WorkflowStatus::Done(())));
}

#[test]
fn a_step_added_to_an_unpolled_stream_hides_no_effect() {
    let mut refused = edited_stream("check");
    refused.fail("check", CallError::permanent("refused"));
    let dropped = edited_stream("drop");
    let mut signalled = start(|it| Box::pin(stream(it, brief)));
    signalled.signal("charge", ()).unwrap();
    let overtaken = with_edit(signalled, "no wait");
    let mut cancelled = start(|it| Box::pin(stream(it, child)));
    cancelled.complete("pack", ());
    deploy(&mut cancelled, "check");
    cancelled.cancel().unwrap();
    for mut run in [refused, dropped, overtaken, cancelled] {
        assert!(run.pause_reason().unwrap().contains("has reached step \"charge\""));
        assert_eq!(effects(&mut run), "");
    }
}

async fn saga(flow: Flow) -> Result<(), StepError> {
    let (flow, undo) = (flow.strict(), flow.without_cancel());
    let has_check = EDIT.get() == "check" || (EDIT.get() == "patched" && flow.patched("check"));
    if has_check && let Err(error) = call(&flow, "check").await {
        effect(&undo, "reject").await?;
        return Err(error);
    }
    if EDIT.get() != "no charge" {
        effect(&flow, "charge").await?;
    }
    flow.sleep("cool off", HOUR).await?;
    select(pin!(flow.sleep("soon", HOUR)), pin!(flow.sleep("late", 2 * HOUR))).await;
    effect(&flow, "ship").await
}

#[test]
fn a_failure_never_hides_a_finished_effect() {
    let mut run = start(|it| Box::pin(saga(it)));
    deploy(&mut run, "check");
    run.cancel().unwrap();
    assert_eq!((effects(&mut run).as_str(), run.status()), ("charge", WorkflowStatus::Paused));
    deploy(&mut run, "no charge");
    run.force_resume().unwrap();
    assert_eq!(run.status(), WorkflowStatus::Paused, "a resume accepts only the risk that was shown");
    deploy(&mut run, "patched");
    run.resume().unwrap();
    assert!(matches!(run.status(), WorkflowStatus::Failed(error) if error.step() == "cool off"));

    let mut run = start(|it| Box::pin(saga(it)));
    deploy(&mut run, "no charge");
    run.cancel().unwrap();
    assert!(run.pause_reason().unwrap().contains("fails without reaching step \"charge\""));
    for _ in 0..2 {
        assert_eq!((run.resume(), run.status()), (Err(WorkflowError::NeedsForce), WorkflowStatus::Paused));
        run.restart();
    }
    run.force_resume().unwrap();
    assert!(matches!(run.status(), WorkflowStatus::Failed(error) if error.is_cancelled()));
}

#[test]
fn a_removed_step_and_a_patch_do_not_pause() {
    for edit in ["no charge", "patched"] {
        let mut run = start(|it| Box::pin(saga(it)));
        for _ in 0..3 {
            deploy(&mut run, edit);
            run.advance(HOUR).unwrap();
        }
        assert_eq!((effects(&mut run).as_str(), run.status()), ("charge ship", WorkflowStatus::Done(())));
    }
    let mut new = TestEntity::<Script>::new("2").start(|it| it.work());
    for edit in ["patched", "check"] {
        deploy(&mut new, edit);
        assert_eq!(new.waiting_for(), ["check"], "{edit}");
    }
    EDIT.set("patched");
    let mut new = TestEntity::<Script>::new("3").start(|it| it.work());
    deploy(&mut new, "");
    assert_eq!(new.status(), WorkflowStatus::Paused, "a roll-back takes the old path too");
}

#[test]
fn an_added_continuation_repeats_no_finished_step() {
    for (edit, waits_for) in [("earlier", None), ("no fee", Some("rest"))] {
        let mut run = start(|flow| {
            Box::pin(async move {
                call(&flow, "open").await?;
                if EDIT.get().is_empty() {
                    effect(&flow, "fee").await?;
                }
                if EDIT.get() != "earlier" {
                    flow.sleep("rest", HOUR).await?;
                }
                flow.continue_as(Script::at(flow.entity_id()).work()).await
            })
        });
        run.complete("open", ());
        deploy(&mut run, edit);
        if let Some(step) = waits_for {
            assert_eq!(run.waiting_for(), [step]);
            run.advance(HOUR).unwrap();
        } else {
            assert!(run.pause_reason().unwrap().contains("continues as new before step \"fee\""));
            run.force_resume().unwrap();
        }
        assert_eq!(run.waiting_for(), ["open"], "{edit}");
    }
}

#[test]
fn a_cancel_fails_every_wait_after_running_steps_have_ended() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let is_charged = Cell::new(false);
            let charge = async {
                call(&flow, "charge").await?;
                is_charged.set(true);
                effect(&flow, "ship").await
            };
            let (first, second) = join(try_join(flow.sleep("a", HOUR), charge), flow.sleep("b", HOUR)).await;
            assert!(is_charged.get() && first.is_err() && second.is_err());
            effect(&flow.strict(), "strict").await.unwrap_err();
            effect(&flow.without_cancel(), "refund").await
        })
    });
    run.cancel().unwrap();
    run.restart();
    run.complete("charge", ());
    assert_eq!((effects(&mut run).as_str(), run.status()), ("ship refund", WorkflowStatus::Done(())));
}

#[test]
fn a_fan_out_keeps_its_limit_and_starts_nothing_after_a_cancel() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let results = flow.fan_out(0..9, 2, async |n| call(&flow, &n.to_string()).await).await;
            let outcomes = results
                .iter()
                .map(|it| it.as_ref().map_or_else(|it| if it.is_cancelled() { 'c' } else { 'f' }, |()| 'o'));
            Err(StepError::new(String::from_iter(outcomes)))
        })
    });
    run.fail("1", CallError::permanent("declined"));
    assert_eq!(run.waiting_for(), ["0", "2"]);
    run.cancel().unwrap();
    run.complete("2", ());
    run.restart();
    run.complete("0", ());
    assert_eq!(run.status(), WorkflowStatus::Failed(StepError::new("ofocccccc")));
}

#[test]
fn a_dropped_step_keeps_its_deadline_and_takes_signals_only_while_it_is_entered() {
    let program: Program = |flow| {
        Box::pin(async move {
            for round in 0.. {
                let (paid, tick) =
                    (flow.signal::<u64>("paid", 5 * HOUR), flow.sleep(format!("tick {round}"), 2 * HOUR));
                if matches!(select(pin!(paid), pin!(tick)).await, Either::Left(_)) {
                    break;
                }
                call(&flow, &format!("mail {round}")).await?;
            }
            Ok(())
        })
    };
    let (mut paid, mut late) = (start(program), start(program));
    for run in [&mut paid, &mut late] {
        for mail in ["mail 0", "mail 1"] {
            run.advance(2 * HOUR).unwrap();
            assert_eq!(run.signal("paid", 1), Err(WorkflowError::TooLate));
            run.complete(mail, ());
            run.restart();
        }
    }
    late.advance(HOUR).unwrap();
    assert_eq!(
        [2, 2, 3].map(|value| paid.signal("paid", value)),
        [Ok(()), Ok(()), Err(WorkflowError::TooLate)]
    );
    assert_eq!([paid.status(), late.status()], [WorkflowStatus::Done(()), WorkflowStatus::Done(())]);
}
