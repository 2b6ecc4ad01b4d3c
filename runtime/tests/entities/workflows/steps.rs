//! Each kind of step, and what a workflow keeps when its hosts end or its program changes.

use std::sync::Arc;
use std::time::Duration;

use synod::error::{AskError, Cause};
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::WorkflowStatus;

use crate::entities::backup::back_up;
use crate::entities::workflows::job::Action::{Ask, Call, Change, Race, Signal, Sleep};
use crate::entities::workflows::job::{
    Job, JobFollow, Mishap, Site, results, seconds, step, with_jobs, with_jobs_in_cluster, with_options,
};
use crate::entities::world::SHARDS;
use crate::sim_nodes::named;

const HOUR_MS: u64 = 3_600_000;

#[test]
#[ignore = "slow"]
fn an_id_starts_one_workflow_whose_result_is_kept_for_a_while() {
    with_options(
        |options| options.results_kept = Duration::from_secs(30),
        async |site| {
            let steps =
                [step("a", Change), step("b", Ask("two".into())), step("c", Call), step("d", Sleep(50))];
            let (one, expected) = (site.job("one"), ["a=1", "b=2", "c=3", "d=slept"]);
            assert_eq!(one.workflow::<JobFollow>("w").result().await, Err(WorkflowError::NotFound));
            let run = || one.follow(steps.to_vec()).run("w");
            let (first, second) = tokio::join!(run(), run());
            assert_eq!(
                (first.unwrap(), second.unwrap()),
                (expected.map(String::from).to_vec(), run().await.unwrap())
            );
            site.restart().await;
            assert_eq!(run().await.unwrap(), expected);
            assert_eq!(one.follow(Vec::new()).run("w").await, Err(WorkflowError::Conflict));
            assert_eq!(one.follow(Vec::new()).run("").await, Err(WorkflowError::Name));
            assert_eq!([site.notes("one").await, site.notes("two").await], [["w a=1"], ["w b=2"]]);
            assert_eq!(site.world.entities().shards().await.iter().map(|it| it.entities).sum::<u64>(), 2);
            seconds(35).await;
            assert_eq!(one.workflow::<JobFollow>("w").result().await, Err(WorkflowError::NotFound));
        },
    );
}

#[test]
#[ignore = "slow"]
fn a_workflow_goes_on_after_all_hosts_were_killed_at_each_step() {
    with_jobs(async |site| {
        ["a", "c"].into_iter().for_each(|name| site.set(name, Some(Mishap::Stalls)));
        site.set("e", Some(Mishap::Panics));
        let steps = [
            step("a", Call),
            step("b", Change),
            step("c", Call),
            step("d", Signal(HOUR_MS)),
            step("e", Ask("two".into())),
            step("f", Sleep(20_000)),
        ];
        let workflow = site.start("w", &steps).await;
        for name in ["a", "c", "d", "e", "f"] {
            seconds(3).await;
            site.restart().await;
            site.set(name, None);
            if name == "d" {
                workflow.signal("d", "go").await.unwrap();
            }
        }
        let results = results(&workflow).await;
        assert_eq!(results[..4], ["a=1", "b=2", "c=3", "d=go"]);
        assert_eq!(site.notes("one").await, ["w b=2"]);
        assert_eq!(site.notes("two").await, [format!("w {}", results[4])]);
        let keys = Vec::from_iter(site.outside.lock().attempts.iter().map(|attempt| attempt.key.clone()));
        assert!(
            keys.len() == 4 && keys[0] == keys[1] && keys[1] != keys[2] && keys[2] == keys[3],
            "{keys:?}"
        );
    });
}

#[test]
fn no_call_begins_before_the_results_that_precede_it_are_committed() {
    with_jobs(async |site| {
        site.set("a", Some(Mishap::Stalls));
        let workflow = site.start("w", &[step("a", Call), step("b", Call)]).await;
        seconds(1).await;
        site.world.simulation.partition(&[named("a")]);
        site.world.kill("c");
        site.set("a", None);
        seconds(5).await;
        assert_eq!(site.attempts("b"), 0);
        site.world.simulation.partition(&[]);
        site.world.start("c").await;
        assert_eq!(results(&workflow).await.len(), 2);
    });
}

#[test]
fn a_replay_gives_a_race_the_same_winner() {
    with_jobs(async |site| {
        let racers = vec![step("a slow", Ask("two".into())), step("b fast", Change), step("c", Sleep(100))];
        site.outside.lock().branches.insert("race".to_owned(), racers);
        let steps = vec![step("race", Race), step("end", Signal(HOUR_MS))];
        let workflow = site.start("w", &steps).await;
        seconds(3).await;
        assert_eq!(site.notes("two").await, ["w a slow=2"], "the loser has a result too");
        site.outside.lock().program = Some([vec![step("new", Sleep(10))], steps].concat());
        site.restart().await;
        workflow.signal("end", "now").await.unwrap();
        assert_eq!(results(&workflow).await, ["new=slept", "b fast=1", "end=now"]);
    });
}

#[test]
fn an_unreadable_step_pauses_and_a_forced_resume_takes_an_added_one() {
    with_jobs(async |site| {
        let (a, c, wait) = (step("a", Change), step("c", Call), step("wait", Signal(HOUR_MS)));
        let workflow = site.start("w", &[a.clone(), step("b", Sleep(1)), c.clone(), wait.clone()]).await;
        seconds(1).await;
        site.outside.lock().program = Some(vec![step("b", Call)]);
        site.restart().await;
        workflow.signal("wait", "go").await.unwrap();
        assert_eq!(workflow.status(Duration::from_secs(2)).await, Ok(WorkflowStatus::Paused));
        site.outside.lock().program = Some(vec![c, step("new", Change), wait, a]);
        workflow.raw().resume().await.unwrap();
        // The new step may be `a` under another name.
        assert_eq!(workflow.status(Duration::from_secs(2)).await, Ok(WorkflowStatus::Paused));
        workflow.raw().force_resume().await.unwrap();
        assert_eq!(results(&workflow).await, ["c=2", "new=3", "wait=go", "a=1"]);
        assert_eq!((site.attempts("b"), site.attempts("c"), site.notes("one").await.len()), (0, 1, 2));
    });
}

#[test]
#[ignore = "slow"]
fn a_signal_counts_once_in_time_and_with_its_type() {
    with_jobs(async |site| {
        let steps = [
            step("late", Signal(500)),
            step("typed", Signal(HOUR_MS)),
            step("call", Call),
            step("early", Signal(1)),
        ];
        let workflow = site.start("w", &steps).await;
        for (name, value) in [("early", "first"), ("early", "first"), ("call", "forged")] {
            workflow.signal(name, value).await.unwrap();
        }
        assert_eq!(workflow.signal("early", "second").await, Err(WorkflowError::SignalPending));
        seconds(2).await;
        assert_eq!(workflow.signal("late", "now").await, Err(WorkflowError::TooLate));
        assert_eq!(workflow.signal("typed", 7).await, Err(AskError::not_executed(Cause::Decode).into()));
        assert_eq!(workflow.status(Duration::from_secs(1)).await, Ok(WorkflowStatus::Running));
        for number in 0..62 {
            workflow.signal(&format!("unasked {number}"), "").await.unwrap();
        }
        assert_eq!(workflow.signal("further", "").await, Err(WorkflowError::TooManySignals));
        workflow.signal("typed", "seven").await.unwrap();
        assert_eq!(results(&workflow).await, ["late=none", "typed=seven", "call=1", "early=first"]);
        assert_eq!(workflow.signal("typed", "seven").await, Ok(()));
        assert_eq!(workflow.signal("typed", "eight").await, Err(WorkflowError::TooLate));
    });
}

#[test]
#[ignore = "slow"]
fn a_sleeping_workflow_holds_no_function_and_outlives_its_entity() {
    with_jobs(async |site| {
        let functions = || Arc::strong_count(&site.outside.lock().functions) - 1;
        let steps = vec![step("a", Change), step("nap", Sleep(30_000)), step("b", Change)];
        site.job("two").hand_over("one", "w", steps).await.unwrap();
        while functions() == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        site.job("one").hand_over("two", "other", Vec::new()).await.unwrap();
        seconds(3).await;
        assert_eq!(functions(), 0);
        site.restart().await;
        assert_eq!((functions(), site.notes("one").await.len()), (0, 0));
        assert_eq!(results(&site.job("one").workflow("w")).await, ["a=1", "nap=slept", "b=2"]);
    });
}

#[test]
fn a_client_starts_and_cancels_but_neither_resumes_nor_kills() {
    with_jobs_in_cluster(async |site| {
        let client = site.world.client(SHARDS).await;
        let job = client.entities_of::<Job>().unwrap().get("one");
        site.notes("one").await;
        let workflow = job.follow(vec![step("nap", Sleep(HOUR_MS))]).start("w").await.unwrap();
        let denied = Err(WorkflowError::Ask(AskError::not_executed(Cause::Denied)));
        assert_eq!(
            [workflow.raw().kill().await, workflow.raw().resume().await],
            [denied.clone(), denied.clone()]
        );
        let closed = client.entities().unwrap().workflow("purse", "ann", "w");
        assert_eq!(
            [closed.cancel().await, closed.status(Duration::ZERO).await.map(drop)],
            [denied.clone(), denied]
        );
        workflow.cancel().await.unwrap();
        assert_eq!(results(&workflow).await, ["nap=cancelled:NotExecuted"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_backup_holds_open_and_ended_workflows_and_keys() {
    with_jobs_in_cluster(async |site| {
        site.set("call", Some(Mishap::Stalls));
        site.notes("one").await;
        results(&site.start("ended", &[step("a", Change)]).await).await;
        assert_eq!(site.job("one").note("key", "b").idempotent("key").await.unwrap(), "2");
        site.start("calls", &[step("call", Call)]).await;
        site.start("sleeps", &[step("nap", Sleep(30_000))]).await;
        let backup = back_up(&site.world.node("a"), ClusterBackupOptions::default()).await.unwrap();
        let world = site.world.restore(&["e"], &["e"], &backup, &RestoreOptions::default()).await;
        let site = Site { world, ..site };
        site.set("call", None);
        for (id, result) in [("ended", "a=1"), ("calls", "call=3"), ("sleeps", "nap=slept")] {
            assert_eq!(results(&site.job("one").workflow(id)).await, [result]);
        }
        assert_eq!(site.job("one").note("key", "b").idempotent("key").await.unwrap(), "2");
    });
}

#[test]
fn a_caller_can_wait_at_once_for_a_workflow_that_an_entity_starts_on_itself() {
    with_jobs(async |site| {
        for (id, host) in ["a", "b", "c"].into_iter().enumerate() {
            let job = site.world.node(host).entities_of::<Job>().unwrap().get("one");
            job.hand_over("one", id.to_string(), vec![step("nap", Sleep(1))]).await.unwrap();
            assert_eq!(results(&job.workflow(&id.to_string())).await, ["nap=slept"]);
        }
    });
}
