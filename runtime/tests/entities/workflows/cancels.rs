//! What a cancel does to a workflow whose program says nothing about it, in the test kit.

use std::pin::pin;

use futures_util::future::{join, select};
use synod::prelude::*;
use synod::services::entities::WorkflowStatus;

use super::deploys::{EDIT, Flow, HOUR, Run, ask, call, child, deploy, effect, effects, start};

fn assert_pauses_at(run: &Run, step: &str) {
    let reason = run.pause_reason().unwrap_or_default();
    let parts = [&format!("step {step:?}"), "flow.without_cancel()", "flow.strict()"];
    assert!(parts.iter().all(|part| reason.contains(*part)), "{step}: {reason:?}");
}

fn cancelled_step(run: &Run) -> Option<String> {
    let WorkflowStatus::Failed(error) = run.status() else { return None };
    error.is_cancelled().then(|| error.step().to_owned())
}

#[test]
fn the_steps_that_record_a_call_run_and_the_next_call_does_not() {
    for (edit, recorded, cancelled) in [("", "record close", "mail"), ("strict", "", "record")] {
        let mut run = start(|flow| {
            Box::pin(async move {
                let flow = if EDIT.get() == "strict" { flow.strict() } else { flow };
                call(&flow, "pay").await?;
                effect(&flow, "record").await?;
                ask(&flow, "total").await?;
                effect(&flow, "close").await?;
                call(&flow, "mail").await
            })
        });
        run.cancel().unwrap();
        deploy(&mut run, edit);
        run.complete("pay", ());
        if edit.is_empty() {
            run.restart();
            run.complete("total", ());
        }
        assert_eq!(
            (effects(&mut run).as_str(), cancelled_step(&run).as_deref()),
            (recorded, Some(cancelled))
        );
    }
}

#[test]
fn a_failed_call_and_a_joined_call_are_recorded_too() {
    let mut failed = start(|flow| {
        Box::pin(async move {
            let is_paid = call(&flow, "pay").await.is_ok();
            effect(&flow, if is_paid { "record" } else { "refund" }).await
        })
    });
    failed.cancel().unwrap();
    failed.fail("pay", CallError::permanent("declined"));
    assert_eq!((effects(&mut failed).as_str(), failed.status()), ("refund", WorkflowStatus::Done(())));

    let mut joined = start(|flow| {
        Box::pin(async move {
            let (paid, reserved) = join(call(&flow, "pay"), ask(&flow, "reserve")).await;
            paid.and(reserved)?;
            effect(&flow, "record").await
        })
    });
    joined.cancel().unwrap();
    joined.complete("pay", ());
    joined.complete("reserve", ());
    assert_eq!((effects(&mut joined).as_str(), joined.status()), ("record", WorkflowStatus::Done(())));
}

#[test]
fn a_step_that_follows_no_call_gets_the_cancel() {
    let mut run = start(|flow| {
        Box::pin(async move {
            call(&flow, "quote").await?;
            child(&flow, "approve").await?;
            effect(&flow, "book").await
        })
    });
    run.complete("quote", ());
    run.cancel().unwrap();
    run.complete("approve", ());
    assert_eq!((effects(&mut run).as_str(), cancelled_step(&run).as_deref()), ("", Some("book")));
}

async fn reserve(flow: Flow) -> Result<(), StepError> {
    effect(&flow, "withdraw").await?;
    let _cancelled = flow.sleep("wait", HOUR).await;
    let undo = match EDIT.get() {
        "runs" => flow.without_cancel(),
        "fails" => flow.strict(),
        _ => flow,
    };
    effect(&undo, "refund").await
}

#[test]
fn a_refund_after_a_cancel_pauses_until_the_program_or_an_operator_decides() {
    for (edit, expected, cancelled) in [
        ("runs", "withdraw refund", None),
        ("fails", "withdraw", Some("refund")),
        ("", "withdraw", Some("refund")),
    ] {
        let mut run = start(|it| Box::pin(reserve(it)));
        run.cancel().unwrap();
        assert_eq!(run.resume(), Err(WorkflowError::NeedsForce));
        assert_pauses_at(&run, "refund");
        deploy(&mut run, edit);
        if edit.is_empty() { run.force_resume() } else { run.resume() }.unwrap();
        assert_eq!((effects(&mut run).as_str(), cancelled_step(&run).as_deref()), (expected, cancelled));
    }
}

#[test]
fn a_loop_that_ignores_errors_pays_nobody_else() {
    let mut run = start(|flow| {
        Box::pin(async move {
            for worker in 0..4 {
                let _failed = call(&flow, &format!("pay {worker}")).await;
            }
            Ok(())
        })
    });
    run.cancel().unwrap();
    run.complete("pay 0", ());
    assert_pauses_at(&run, "pay 2");
    run.force_resume().unwrap();
    assert_pauses_at(&run, "pay 3");
}

#[test]
fn a_refund_with_a_timeout_is_not_skipped() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let _cancelled = flow.sleep("wait", HOUR).await;
            select(pin!(flow.sleep("timeout", HOUR)), pin!(call(&flow, "refund"))).await.factor_first().0
        })
    });
    run.cancel().unwrap();
    assert_pauses_at(&run, "refund");
}

#[test]
fn a_fan_out_of_refunds_is_not_skipped() {
    let mut run = start(|flow| {
        Box::pin(async move {
            let _cancelled = flow.sleep("wait", HOUR).await;
            let refund = async |n| call(&flow, &format!("refund {n}")).await;
            flow.fan_out(0..3, 2, refund).await.into_iter().collect()
        })
    });
    run.cancel().unwrap();
    assert_pauses_at(&run, "refund 0");
}
