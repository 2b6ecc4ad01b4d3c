//! Retries, pauses, cancels and limits of workflows.

use std::time::Duration;

use synod::error::Cause;
use synod::node::ProblemKind;
use synod::prelude::*;
use synod::services::entities::{WorkflowHandle, WorkflowOptions, WorkflowStatus};

use crate::entities::workflows::job::Action::{Ask, Call, Change, Join, Panic, Signal, Sleep};
use crate::entities::workflows::job::{
    JobFollow, Mishap, kinds, results, seconds, step, with_jobs, with_options,
};
use crate::entities::world::NAMES;

async fn assert_pauses(workflow: &WorkflowHandle<JobFollow>) {
    let status = workflow.status(Duration::from_secs(5)).await;
    assert_eq!(status, Ok(WorkflowStatus::Paused), "{}", workflow.raw().id());
}

#[test]
fn each_step_is_retried_and_can_fail_for_good() {
    with_jobs(async |site| {
        for (name, action, mishap, attempts, outcome) in [
            ("down", Call, Mishap::Fails, 3, "Unknown"),
            ("declined", Call, Mishap::Refuses, 1, "Unknown"),
            ("panics", Call, Mishap::Panics, 3, "Unknown"),
            ("stalls", Call, Mishap::Stalls, 3, "Unknown"),
            ("change", Change, Mishap::Panics, 0, "NotExecuted"),
            ("ask", Ask("two".into()), Mishap::Panics, 0, "NotExecuted"),
        ] {
            site.set(name, Some(mishap));
            let workflow = site.start(name, &[step(name, action).failing_after(3)]).await;
            assert_eq!(results(&workflow).await, [format!("{name}=failed:{outcome}")]);
            assert_eq!(site.attempts(name), attempts, "{name}");
        }
        assert_eq!(site.notes("one").await.len() + site.notes("two").await.len(), 0);
        assert_eq!(
            results(&site.start("next", &[step("a", Change)]).await).await,
            ["a=7"],
            "after 3 + 3 attempts"
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_step_that_keeps_failing_is_a_problem_long_before_the_pause() {
    with_jobs(async |site| {
        let reported = async || {
            let mut problems = Vec::new();
            for name in NAMES {
                problems.extend(site.world.node(name).problems().await);
            }
            problems.into_iter().find(|it| it.kind == ProblemKind::FailingSteps).map(|it| it.text)
        };
        site.set("pay", Some(Mishap::Fails));
        let workflow = site.start("w", &[step("pay", Call)]).await;
        seconds(20).await;
        let text = reported().await.unwrap();
        assert!(text.contains("pay") && text.contains("it is down"), "{text}");
        site.set("pay", None);
        seconds(75).await;
        assert_eq!(reported().await, None);
        assert_eq!(results(&workflow).await, ["pay=1"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_workflow_that_keeps_failing_pauses_until_it_is_resumed_cancelled_or_killed() {
    let policy = RetryPolicy::pause_after(50).backoff(Backoff::NONE);
    with_options(
        |options| options.retry = policy,
        async |site| {
            site.set("pay", Some(Mishap::Fails));
            let mut workflows = Vec::new();
            for id in ["resumed", "cancelled", "killed"] {
                workflows.push(
                    site.start(id, &[step("pay", Call), step("after", Sleep(1)).without_cancel()]).await,
                );
                assert_pauses(workflows.last().unwrap()).await;
            }
            site.restart().await;
            workflows[0].raw().resume().await.unwrap();
            assert_pauses(&workflows[0]).await;
            assert_eq!(site.attempts("pay"), 4 * 50);
            site.set("pay", None);
            workflows[0].raw().resume().await.unwrap();
            workflows[1].cancel().await.unwrap();
            workflows[2].raw().kill().await.unwrap();
            assert_eq!(results(&workflows[0]).await, ["pay=1", "after=slept"]);
            assert_eq!(results(&workflows[1]).await, ["pay=cancelled:Unknown", "after=slept"]);
            assert_eq!(workflows[2].result().await, Err(WorkflowError::Killed));
            assert_eq!(workflows[0].cancel().await, Err(WorkflowError::TooLate));
        },
    );
}

#[test]
#[ignore = "slow"]
fn in_a_lax_run_a_cancel_is_an_error_at_one_step_also_after_a_replay() {
    with_jobs(async |site| {
        let program = kinds(&site.outside, WorkflowOptions::default());
        site.world.restart(Some(program.clone().with_lax_workflow_starts())).await;
        let steps = [
            step("a", Change),
            step("nap", Sleep(99_000)),
            step("undo", Change),
            step("end", Signal(99_000)),
        ];
        let workflow = site.start("w", &steps).await;
        site.world.deploy(program);
        for _ in 0..2 {
            seconds(3).await;
            workflow.cancel().await.unwrap();
            site.restart().await;
        }
        workflow.signal("end", "now").await.unwrap();
        assert_eq!(results(&workflow).await, ["a=1", "nap=cancelled:NotExecuted", "undo=2", "end=now"]);
    });
}

#[test]
fn in_a_lax_run_a_cancel_fails_every_wait_and_no_later_step() {
    with_jobs(async |site| {
        let program = kinds(&site.outside, WorkflowOptions::default());
        seconds(3).await;
        site.world.restart(Some(program.with_lax_workflow_starts())).await;
        let waits = vec![step("a", Sleep(99_000)), step("b", Sleep(99_000))];
        site.outside.lock().branches.insert("both".to_owned(), waits);
        let workflow = site.start("w", &[step("both", Join), step("undo", Change)]).await;
        workflow.cancel().await.unwrap();
        assert_eq!(results(&workflow).await, ["a=cancelled:NotExecuted b=cancelled:NotExecuted", "undo=1"]);
    });
}

#[test]
fn a_cancel_passes_over_a_call_that_may_have_begun() {
    with_jobs(async |site| {
        site.set("pay", Some(Mishap::Stalls));
        let workflow = site.start("w", &[step("pay", Call), step("ship", Call)]).await;
        seconds(1).await;
        workflow.cancel().await.unwrap();
        site.restart().await;
        site.set("pay", None);
        assert_eq!(results(&workflow).await, ["pay=1", "ship=cancelled:NotExecuted"]);
        assert_eq!((site.attempts("pay"), site.attempts("ship")), (2, 0));
    });
}

#[test]
#[ignore = "slow"]
fn a_mistake_in_the_code_or_a_limit_pauses_a_workflow() {
    let limits = |options: &mut WorkflowOptions| {
        (options.steps_max, options.bytes_max) = (3, 1_000);
    };
    with_options(limits, async |site| {
        let long = |letter: &str| step(&letter.repeat(200), Sleep(1));
        for (id, steps) in [
            ("twice", vec![step("a", Change), step("a", Change)]),
            ("unnamed", vec![step("", Change)]),
            ("panic", vec![step("a", Panic)]),
            ("steps", ["a", "b", "c", "d"].map(|name| step(name, Sleep(1))).to_vec()),
            ("bytes", vec![long("a"), long("b"), long("c")]),
        ] {
            assert_pauses(&site.start(id, &steps).await).await;
        }
        assert_eq!(site.notes("one").await, ["twice a=1"]);
        let large = vec![long("a"); 2_000];
        let refused = site.job("one").follow(large).start("large").await.map(drop);
        assert!(
            matches!(refused, Err(WorkflowError::Ask(error)) if error.cause == Cause::TooLarge),
            "{refused:?}"
        );
    });
}

#[test]
fn no_more_calls_run_at_once_than_the_kind_allows() {
    with_options(
        |options| options.calls_max = 2,
        async |site| {
            let names = ["a", "b", "c", "d", "e"];
            names.iter().for_each(|name| site.set(name, Some(Mishap::Stalls)));
            site.outside
                .lock()
                .branches
                .insert("all".to_owned(), names.map(|name| step(name, Call)).to_vec());
            let workflow = site.start("w", &[step("all", Join)]).await;
            let waiting = site.start("waits", &[step("z", Call)]).await;
            seconds(5).await;
            waiting.cancel().await.unwrap();
            assert_eq!(results(&waiting).await, ["z=cancelled:NotExecuted"]);
            assert_eq!(site.outside.lock().attempts.len(), 2);
            names.iter().for_each(|name| site.set(name, None));
            assert_eq!(results(&workflow).await, ["a=1 b=2 c=3 d=4 e=5"]);
        },
    );
}

#[test]
#[ignore = "slow"]
fn a_program_that_skips_a_failed_or_cancelled_step_pauses_until_it_is_resumed() {
    with_jobs(async |site| {
        let (charge, nap, wait) =
            (step("charge", Call), step("nap", Sleep(60_000)), step("wait", Signal(60_000)).without_cancel());
        site.set("charge", Some(Mishap::Refuses));
        let failed = site.start("failed", &[charge.clone(), wait.clone()]).await;
        let cancelled = site.start("cancelled", &[nap, wait.clone()]).await;
        seconds(1).await;
        cancelled.raw().cancel().await.unwrap();
        seconds(1).await;
        site.outside.lock().program = Some(vec![step("renamed", Call).without_cancel(), wait.clone()]);
        site.restart().await;
        for workflow in [&failed, &cancelled] {
            workflow.signal("wait", "go").await.unwrap();
            assert_pauses(workflow).await;
        }
        assert_eq!(site.attempts("renamed"), 0);

        assert_eq!(cancelled.raw().resume().await, Err(WorkflowError::NeedsForce));
        cancelled.raw().force_resume().await.unwrap();
        assert_eq!(results(&cancelled).await, ["renamed=1", "wait=go"]);
        site.outside.lock().program = Some(vec![charge, wait]);
        failed.raw().resume().await.unwrap();
        assert_eq!(results(&failed).await, ["charge=failed:Unknown", "wait=go"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_program_that_ends_without_a_failed_step_pauses() {
    with_jobs(async |site| {
        site.set("charge", Some(Mishap::Refuses));
        let workflow = site.start("w", &[step("charge", Call), step("wait", Signal(60_000))]).await;
        seconds(1).await;
        site.outside.lock().program = Some(Vec::new());
        site.restart().await;
        workflow.signal("wait", "go").await.unwrap();
        assert_pauses(&workflow).await;
    });
}

#[test]
fn an_operator_sees_the_first_attempt_of_a_call() {
    with_jobs(async |site| {
        site.set("charge", Some(Mishap::Stalls));
        let workflow = site.start("w", &[step("charge", Call)]).await;
        workflow.signal("early", "go").await.unwrap();
        seconds(1).await;
        let pool = site.world.node("writer").entities().unwrap();
        let report = pool.inspect_workflow("job", "one", "w", Duration::from_secs(5)).await.unwrap().unwrap();
        let steps: Vec<_> =
            report.steps.iter().map(|step| (step.name.as_str(), step.state.as_str())).collect();
        assert_eq!(steps, [("charge", "open"), ("early", "signalled")]);
    });
}
