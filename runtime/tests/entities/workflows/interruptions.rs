//! Calls that a cancel ends.

use std::sync::Arc;
use std::time::Duration;

use synod::services::entities::WorkflowStatus;

use crate::entities::workflows::job::Action::{Call, Change, Interruptible, Join, Signal, Sleep};
use crate::entities::workflows::job::{Mishap, Site, results, seconds, step, with_jobs};

fn running_attempts(site: &Site) -> usize {
    Arc::strong_count(&site.outside.lock().interruptible) - 1
}

#[test]
fn a_cancel_ends_a_call_unless_it_has_its_result() {
    with_jobs(async |site| {
        site.set("during", Some(Mishap::Stalls));
        let nap = step("nap", Sleep(99_000));
        for (id, steps, expected, attempts) in [
            (
                "before",
                [nap.clone(), step("before", Interruptible)],
                ["nap=cancelled:NotExecuted", "before=cancelled:NotExecuted"],
                0,
            ),
            (
                "during",
                [step("during", Interruptible), step("undo", Change).without_cancel()],
                ["during=cancelled:Unknown", "undo=1"],
                1,
            ),
            ("after", [step("after", Interruptible), nap], ["after=2", "nap=cancelled:NotExecuted"], 1),
        ] {
            let workflow = site.start(id, &steps).await;
            seconds(1).await;
            assert_eq!(running_attempts(site), usize::from(id == "during"));
            workflow.cancel().await.unwrap();
            assert_eq!(results(&workflow).await, expected);
            assert_eq!((site.attempts(id), running_attempts(site)), (attempts, 0), "{id}");
        }
    });
}

#[test]
fn an_attempt_ends_at_once_while_the_cancel_waits_for_another_call() {
    with_jobs(async |site| {
        site.set("pay", Some(Mishap::Stalls));
        site.set("think", Some(Mishap::Stalls));
        let branches = vec![step("pay", Call), step("think", Interruptible)];
        site.outside.lock().branches.insert("both".to_owned(), branches);
        let workflow = site.start("w", &[step("both", Join)]).await;
        seconds(1).await;
        workflow.cancel().await.unwrap();
        assert_eq!(workflow.status(Duration::from_secs(1)).await, Ok(WorkflowStatus::Running));
        assert_eq!((site.attempts("think"), running_attempts(site)), (1, 0));
        site.set("pay", None);
        assert_eq!(results(&workflow).await, ["pay=1 think=cancelled:Unknown"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_call_begins_again_at_the_next_host_only_until_it_is_cancelled() {
    with_jobs(async |site| {
        site.set("think", Some(Mishap::Stalls));
        let workflow = site
            .start("w", &[step("think", Interruptible), step("end", Signal(99_000)).without_cancel()])
            .await;
        let fail_over = async || {
            seconds(3).await;
            let host = site.outside.lock().nodes.last().cloned().unwrap();
            site.world.kill(&host);
            site.notes("one").await;
            site.world.start(&host).await;
            seconds(3).await;
        };
        fail_over().await;
        let (attempts, nodes) = {
            let outside = site.outside.lock();
            (outside.attempts.clone(), outside.nodes.clone())
        };
        assert_eq!(attempts[0].key, attempts[1].key);
        assert_ne!(nodes[0], nodes[1]);

        workflow.cancel().await.unwrap();
        let begun = site.attempts("think");
        fail_over().await;
        site.restart().await;
        workflow.signal("end", "now").await.unwrap();
        assert_eq!(results(&workflow).await, ["think=cancelled:Unknown", "end=now"]);
        assert_eq!(site.attempts("think"), begun);
    });
}

/// The first program stores the cancel and no result, as a host does that fails between the two.
#[test]
#[ignore = "slow"]
fn a_replay_does_not_repeat_a_call_whose_cancel_is_stored() {
    with_jobs(async |site| {
        site.set("think", Some(Mishap::Stalls));
        let workflow = site.start("w", &[step("think", Call)]).await;
        seconds(1).await;
        workflow.cancel().await.unwrap();
        site.outside.lock().program = Some(vec![step("think", Interruptible)]);
        site.restart().await;
        assert_eq!(results(&workflow).await, ["think=cancelled:Unknown"]);
        assert_eq!(site.attempts("think"), 1);
    });
}
