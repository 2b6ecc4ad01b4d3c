//! A job visits each entity once. Most tests start it from a node without a vote or a disk.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{EntityJob, ErasureError, JobError, JobProgress, JobState};
use tokio::time::{Instant, sleep, timeout};

use crate::entities::backup::back_up;
use crate::entities::division::divided;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster, run_with};

#[derive(Default, Serialize, Deserialize)]
struct Invoice(String, u64);

#[entity("invoice", strict)]
impl Invoice {
    fn apply(&mut self, next: (String, u64)) {
        (self.0, self.1) = next;
    }

    pub(super) fn issue(invoice: &mut Live<Self>, tenant: String) {
        invoice.persist((tenant, 0));
    }

    pub(super) fn raise(invoice: &mut Live<Self>) -> Result<(), String> {
        let next = (invoice.0.clone(), invoice.1 + 1);
        invoice.persist(next);
        assert_ne!(invoice.0, "panics");
        if invoice.0 == "refuses" { Err("it is paid".to_owned()) } else { Ok(()) }
    }

    pub(super) fn raises(&self) -> u64 {
        self.1
    }

    pub(super) fn shred(invoice: &mut Live<Self>) {
        invoice.erase_entity();
    }

    /// Each visit moves both keys ahead.
    #[index]
    pub(super) fn by_tenant(&self) -> Vec<(String, u64)> {
        vec![(self.0.clone(), self.1), (self.0.clone(), self.1 + 10)]
    }
}

/// The program without the method of the job.
#[derive(Default, Serialize, Deserialize)]
struct EarlierInvoice(String, u64);

#[entity("invoice", strict)]
impl EarlierInvoice {
    fn apply(&mut self, next: (String, u64)) {
        (self.0, self.1) = next;
    }

    pub(super) fn issue(invoice: &mut Live<Self>, tenant: String) {
        invoice.persist((tenant, 0));
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Shelf(u64);

#[entity("shelf@shop", strict)]
impl Shelf {
    fn apply(&mut self, added: u64) {
        self.0 += added;
    }

    pub(super) fn stock(shelf: &mut Live<Self>) -> u64 {
        shelf.persist(1);
        shelf.0
    }
}

fn program() -> Kinds {
    Kinds::default().entity::<Invoice>().with_jobs::<Invoice>()
}

fn run(seed: u64, kinds: Kinds, test: impl AsyncFnOnce(World, EntitiesOf<Invoice>)) {
    run_cluster(&NAMES, seed, async |world| {
        sleep(Duration::from_secs(3)).await;
        world.restart(Some(kinds)).await;
        world.rest().await;
        test(world.clone(), world.node("writer").entities_of().unwrap()).await;
    });
}

async fn issue(invoices: &EntitiesOf<Invoice>, tenant: &str, count: usize) -> Vec<String> {
    let ids = Vec::from_iter((0..count).map(|number| format!("{tenant} {number}")));
    join_all(
        ids.iter().map(|id| async move { invoices.get(id).issue(tenant).deadline(TIMEOUT).await.unwrap() }),
    )
    .await;
    ids
}

async fn raises(invoices: &EntitiesOf<Invoice>, ids: &[String]) -> Vec<u64> {
    join_all(ids.iter().map(|id| async move { invoices.get(id).raises().deadline(TIMEOUT).await.unwrap() }))
        .await
}

async fn until(job: &EntityJob<Invoice>, holds: impl Fn(JobProgress) -> bool) {
    let began = Instant::now();
    while !job.progress().await.is_ok_and(&holds) {
        assert!(began.elapsed() < 3 * TIMEOUT, "the job does not get there");
        sleep(Duration::from_millis(20)).await;
    }
}

/// The numbers of visited, skipped and failed entities.
async fn finish(job: &EntityJob<Invoice>) -> (u64, u64, u64) {
    let progress = timeout(6 * TIMEOUT, job.wait()).await.expect("the job ends").unwrap();
    assert_eq!((progress.state, progress.delay), (JobState::Finished, None));
    (progress.visited, progress.skipped, progress.failed)
}

async fn reported_failures(world: &World) -> Option<u64> {
    for host in NAMES {
        if let Some(jobs) = world.node(host).statuses().await.get("jobs") {
            assert_eq!(jobs["invoice.jobs/raise"]["finished"].as_bool(), Some(true));
            return jobs["invoice.jobs/raise"]["failed"].as_u64();
        }
    }
    None
}

#[test]
#[ignore = "slow"]
fn each_entity_is_visited_once_through_crashes() {
    // The first takes two pages. With the second, hosts read all from their disks.
    for (seed, count) in [(0, 520), (2, 60)] {
        run(seed, program(), async |world, invoices| {
            let ids = issue(&invoices, "acme", count).await;
            let job = invoices.job("raise").per_second(count as u32 / 20);
            job.start(|it| it.raise()).await.unwrap();
            for (round, host) in (1_u64..).zip(NAMES) {
                until(&job, |it| it.visited >= round * count as u64 / 8).await;
                world.kill(host);
                sleep(Duration::from_secs(2)).await;
                world.start(host).await;
            }
            until(&job, |it| it.state == JobState::Running && it.visited > count as u64 * 3 / 4).await;
            world.restart(None).await;
            assert_eq!(finish(&job).await, (count as u64, 0, 0));
            assert_eq!(job.start(|it| it.raise()).await.unwrap().state, JobState::Finished);
            sleep(Duration::from_secs(3)).await;
            assert_eq!(raises(&invoices, &ids).await, vec![1; count]);
        });
    }
}

#[test]
#[ignore = "medium"]
fn a_visit_that_was_not_recorded_is_not_repeated() {
    run(0, program().with_keys_kept(Duration::from_secs(1)), async |world, invoices| {
        let (ids, job) = (issue(&invoices, "acme", 3).await, invoices.job("raise").per_second(1));
        job.start(|it| it.raise()).await.unwrap();
        until(&job, |it| it.visited == 1).await;
        sleep(Duration::from_millis(400)).await;
        assert_eq!(raises(&invoices, &ids).await.iter().sum::<u64>(), 2);
        world.restart(None).await;
        assert_eq!(finish(&job).await, (3, 0, 0));
        assert_eq!(raises(&invoices, &ids).await, [1; 3]);
    });
}

#[test]
#[ignore = "slow"]
fn a_restored_job_goes_on() {
    run(1, program(), async |world, invoices| {
        let (ids, job) = (issue(&invoices, "acme", 30).await, invoices.job("raise").per_second(3));
        job.start(|it| it.raise()).await.unwrap();
        until(&job, |it| it.visited > 3).await;
        let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        assert_eq!(job.progress().await.unwrap().state, JobState::Running);
        let world = world.restore(&NAMES, &NAMES, &file, &RestoreOptions::default()).await;
        world.rest().await;
        let invoices = world.node("writer").entities_of::<Invoice>().unwrap();
        assert_eq!(finish(&invoices.job("raise")).await, (30, 0, 0));
        assert_eq!(raises(&invoices, &ids).await, [1; 30]);
    });
}

#[test]
#[ignore = "slow"]
fn a_job_lists_each_entity_once_across_a_division() {
    run(1, program(), async |world, invoices| {
        // Its first page ends inside the last shard.
        let (ids, job) = (issue(&invoices, "acme", 580).await, invoices.job("raise").per_second(30));
        job.start(|it| it.raise()).await.unwrap();
        until(&job, |it| it.visited > 3).await;
        let invoices = divided(&world, 12).await.node("writer").entities_of::<Invoice>().unwrap();
        assert_eq!(finish(&invoices.job("raise")).await, (580, 0, 0));
        assert_eq!(raises(&invoices, &ids).await, [1; 580]);
    });
}

#[test]
#[ignore = "medium"]
fn visits_wait_for_a_rollout_and_bring_no_entity_back() {
    let earlier = Kinds::default().entity::<EarlierInvoice>();
    run(0, earlier.clone(), async |world, invoices| {
        let (ids, job) = (issue(&invoices, "acme", 30).await, invoices.job("raise"));
        assert_eq!(job.start(|it| it.raise()).await, Err(JobError::Unsupported));
        world.restart(Some(earlier.clone().with_jobs::<EarlierInvoice>())).await;
        world.rest().await;
        job.start(|it| it.raise()).await.unwrap();
        until(&job, |it| it.delay.is_some_and(|reason| reason.contains("rollout"))).await;
        assert!(world.entities().erase_again("invoice", &ids[0], 1, TIMEOUT).await.unwrap());
        // A roll-back to a program without jobs only pauses it.
        world.restart(Some(earlier)).await;
        world.rest().await;
        assert_eq!(job.progress().await, Err(JobError::Unsupported));
        for id in &ids[1..] {
            invoices.get(id).issue("acme").deadline(TIMEOUT).await.unwrap();
        }
        world.deploy(program());
        for host in NAMES {
            world.rest().await;
            world.kill(host);
            world.start(host).await;
        }
        world.rest().await;
        until(&job, |_| true).await;
        assert_eq!(finish(&job).await, (29, 1, 0));
        assert_eq!(raises(&invoices, &ids[1..]).await, [1; 29]);
        assert_eq!(world.entities().ids("invoice", None, 100, TIMEOUT).await.unwrap().ids.len(), 29);
    });
}

#[test]
#[ignore = "slow"]
fn bad_entities_are_counted_and_stop_no_others() {
    run(0, program(), async |world, invoices| {
        let (mut ids, job) = (issue(&invoices, "acme", 9).await, invoices.job("raise"));
        ids.push("x".repeat(1_024));
        invoices.get(&ids[9]).issue("acme").await.unwrap();
        let bad = [issue(&invoices, "panics", 6).await, issue(&invoices, "refuses", 6).await].concat();
        job.start(|it| it.raise()).await.unwrap();
        assert_eq!(finish(&job).await, (10, 0, 12));
        let failures = job.progress().await.unwrap().failures;
        assert_eq!(failures.len(), 10);
        for (id, reason) in failures {
            assert!(
                reason.contains(if id.starts_with("panics") { "panicked" } else { "it is paid" }),
                "{reason}"
            );
        }
        assert_eq!(raises(&invoices, &ids).await, [1; 10]);
        assert_eq!(raises(&invoices, &bad).await, [0; 12]);

        world.restart(None).await;
        world.rest().await;
        sleep(TIMEOUT).await;
        assert_eq!(reported_failures(&world).await, Some(12));
        assert_eq!(job.cancel().await.unwrap().state, JobState::Finished);
        sleep(TIMEOUT).await;
        assert_eq!(reported_failures(&world).await, None);
    });
}

#[test]
#[ignore = "slow"]
fn a_range_is_visited_once_and_a_tenant_is_erased() {
    run(1, program(), async |world, invoices| {
        let (ids, others) = (issue(&invoices, "acme", 260).await, issue(&invoices, "other", 5).await);
        let over = |name: &str, tenant: &str| {
            invoices.job(name).over(invoices.index(InvoiceByTenant).prefix(tenant))
        };
        over("raise", "acme").start(|it| it.raise()).await.unwrap();
        assert_eq!(finish(&invoices.job("raise")).await, (260, 0, 0));
        assert_eq!(raises(&invoices, &ids).await, [1; 260]);
        over("shred", "acme").start(|it| it.shred()).await.unwrap();
        assert_eq!(over("shred", "other").start(|it| it.shred()).await, Err(JobError::Conflict));
        assert_eq!(finish(&invoices.job("shred")).await, (260, 0, 0));
        let mut left = world.entities().ids("invoice", None, 100, TIMEOUT).await.unwrap().ids;
        left.sort();
        assert_eq!(left, others);
        assert_eq!(raises(&invoices, &others).await, [0; 5]);
        let others_index = invoices.index(InvoiceByTenant).prefix("other");
        let until =
            async |limit| others_index.clone().until(others_index.clone().limit(limit).await.unwrap().next);
        invoices.job("part").over(until(2).await).start(|it| it.raise()).await.unwrap();
        let longer = invoices.job("part").over(until(3).await).start(|it| it.raise()).await;
        assert_eq!((longer, finish(&invoices.job("part")).await), (Err(JobError::Conflict), (2, 0, 0)));
    });
}

#[test]
#[ignore = "slow"]
fn a_job_keeps_its_rate_shows_its_progress_and_can_be_cancelled() {
    run(0, program(), async |world, invoices| {
        let (ids, name) = (issue(&invoices, "acme", 60).await, id_in("invoice.jobs", "raise", 0));
        for invalid in [invoices.job(""), invoices.job(&name).per_second(0)] {
            assert!(matches!(invalid.start(|it| it.raise()).await, Err(JobError::Invalid(_))));
        }
        let (job, began) = (invoices.job(&name).per_second(5), Instant::now());
        assert_eq!(job.wait().await, Err(JobError::NotFound));
        job.start(|it| it.raise()).await.unwrap();
        until(&job, |it| it.visited >= 20).await;
        assert!(began.elapsed() >= Duration::from_secs(4));
        let host = world.entities().shards().await[0].host.clone().unwrap();
        assert_eq!(world.node(&host).statuses().await["jobs"][format!("invoice.jobs/{name}")]["total"], 60);
        assert!((30..=41).contains(&world.gauge(&host, "synod_job_remaining_entities")));
        assert!(world.gauge(&host, r#"synod_job_visits_total{kind="invoice",outcome="visited"}"#) >= 20);
        let cancelled = job.cancel().await.unwrap();
        assert_eq!(job.start(|it| it.raise()).await.unwrap().state, JobState::Cancelled);
        sleep(Duration::from_secs(5)).await;
        assert!(raises(&invoices, &ids).await.iter().sum::<u64>() <= cancelled.visited + 1);
        assert_eq!(job.wait().await, Ok(cancelled));
        assert!(!world.node(&host).statuses().await.contains_key("jobs"));
    });
}

#[test]
#[ignore = "slow"]
fn a_job_outlives_the_disk_of_its_host() {
    run_cluster(&["d"], 4, async |world| {
        world.rest().await;
        world.restart(Some(program())).await;
        world.start("b").await;
        world.start("c").await;
        world.rest().await;
        let invoices = world.node("writer").entities_of::<Invoice>().unwrap();
        let ids = issue(&invoices, "acme", 30).await;
        let job = invoices.job(id_in("invoice.jobs", "raise", 0)).per_second(3);
        job.start(|it| it.raise()).await.unwrap();
        until(&job, |it| it.visited > 3).await;
        let host = world.entities().shards().await[0].host.clone().unwrap();
        assert!(world.erase_disk(&host));
        world.start(&host).await;
        assert_eq!(finish(&job).await, (30, 0, 0));
        assert_eq!(raises(&invoices, &ids).await, [1; 30]);
    });
}

#[test]
#[ignore = "medium"]
fn clients_of_an_open_kind_reach_no_job_and_send_no_visit() {
    run(0, program().open_to_clients("invoice"), async |world, invoices| {
        let (ids, client) = (issue(&invoices, "acme", 3).await, world.client(SHARDS).await);
        let (outside, denied) =
            (client.entities_of::<Invoice>().unwrap(), AskError::not_executed(Cause::Denied));
        assert_eq!(raises(&outside, &ids).await, [0; 3]);
        invoices.job("raise").per_second(1).start(|it| it.raise()).await.unwrap();
        assert_eq!(outside.job("raise").cancel().await, Err(JobError::Ask(denied)));
        assert_eq!(outside.job("raise").progress().await, Err(JobError::Ask(denied)));
        assert_eq!(outside.job("shred").start(|it| it.shred()).await, Err(JobError::Ask(denied)));
        let entities = client.entities().unwrap();
        assert_eq!(entities.erase("invoice.jobs", "raise", TIMEOUT).await, Err(ErasureError::Ask(denied)));
        // The second is the way of the HTTP API.
        for caller in [entities, world.entities()] {
            for (kind, id, message) in [
                ("invoice", ids[0].as_str(), "synod.entities.Visit"),
                ("invoice.jobs", "raise", "synod.jobs.Cancel"),
            ] {
                assert_eq!(caller.call(kind, id, message, Bytes::new(), TIMEOUT).await, Err(denied));
            }
        }
        assert_eq!(finish(&invoices.job("raise")).await, (3, 0, 0));
        assert_eq!(raises(&outside, &ids).await, [1; 3]);
    });
}

#[test]
#[ignore = "slow"]
fn long_ids_with_a_placement_key_fit_into_small_log_entries() {
    run_with(Kinds::default().entity::<Shelf>().with_jobs::<Shelf>(), 128 << 10, 1, async |world| {
        sleep(TIMEOUT).await;
        let shelves = world.node("writer").entities_of::<Shelf>().unwrap();
        let ids = Vec::from_iter((0..140).map(|number| format!("{}:{number:01022}", number % 7)));
        for id in &ids {
            shelves.get(id).stock().deadline(TIMEOUT).await.unwrap();
        }
        let job = shelves.job("stock").per_second(100);
        job.start(|it| it.stock()).await.unwrap();
        assert_eq!(timeout(TIMEOUT, job.wait()).await.expect("the job ends").unwrap().visited, 140);
        for id in &ids {
            assert_eq!(shelves.get(id).stock().await, Ok(3));
        }
    });
}

#[test]
#[ignore = "medium"]
fn a_trial_reads_the_rows_of_a_job_and_repeats_no_example() {
    run(0, program(), async |world, invoices| {
        issue(&invoices, "acme", 30).await;
        let job = invoices.job("raise").per_second(1);
        job.start(|it| it.raise()).await.unwrap();
        until(&job, |it| it.visited > 0).await;
        let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let [own, unknown] = [program(), Kinds::default()].map(|kinds| {
            let trial = kinds.try_backup("default", &mut &file[..], Path::new("file")).unwrap();
            trial.counts.into_iter().find(|it| it.kind == "invoice.jobs" && it.part == "rows").unwrap()
        });
        assert!(own.tried > 1 && own.failed == 0 && own.skipped == 0, "{own:?}");
        assert_eq!((unknown.failed, unknown.examples.len()), (own.tried, 1));
    });
}
