//! A program under the conditions of macOS: few open files, no `/proc`, and slow syncs.

use futures_util::future::try_join_all;
use rustix::process::{Resource, getrlimit};
use synod_app::prelude::*;
use synod_testkit::{TIMEOUT, http, until};

use crate::process::Program;

#[derive(Default, Serialize, Deserialize)]
struct Flag(bool);

#[entity("flag")]
impl Flag {
    fn apply(&mut self, is_set: bool) {
        self.0 = is_set;
    }

    pub(crate) fn set(flag: &mut Live<Self>) {
        flag.persist(true);
    }
}

/// Adds a route that writes to four times as many entities as there are shards, and returns the limit of open files.
pub(crate) fn with_flags(app: App, shards: u32) -> App {
    let set_all = move |node: Data<Node>| async move {
        let flags = node.entities_of::<Flag>()?;
        let set = async |id: u32| flags.get(id.to_string()).set().deadline(TIMEOUT).await;
        try_join_all((0..4 * shards).map(set)).await?;
        HttpResult::Ok(Json(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)))
    };
    app.entity::<Flag>()
        .entity_options(EntityOptions { shards, ..Default::default() })
        .post("/flags", set_all)
}

#[test]
#[ignore = "slow"]
fn a_node_hosts_256_shards_under_a_soft_limit_of_256_files() {
    writes_and_stops(&["sh", "-c", r#"ulimit -Sn 256 && exec "$0" "$@""#], "256 shards");
}

/// It needs the right to create namespaces, which plain `cargo test` must not require.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow"]
fn a_node_runs_without_proc() {
    let script = r#"mount -t tmpfs none /proc && exec "$0" "$@""#;
    writes_and_stops(&["unshare", "--map-root-user", "--mount", "sh", "-c", script], "2 shards");
}

fn writes_and_stops(wrapper: &[&str], program: &str) {
    let mut process = Program::start_under(wrapper, program, "greeting = ''", &[]);
    let routes = process.child.stderr.after("serving the program's routes address=").parse().unwrap();
    let operator = process.child.stderr.after("serving HTTP address=").parse().unwrap();
    let (_, files) =
        until("all flags are set", || http::request(routes, "POST", "/flags", "").filter(|it| it.0 == 200));
    // New shards keep no files open yet, so the writes alone would succeed under the old limit.
    assert!(files.parse::<u64>().unwrap() > 256, "the limit was not raised");
    assert!(http::get(operator, "/metrics").is_some());
    assert!(process.succeeds());
}

#[cfg(feature = "sim")]
mod slow_syncs {
    use std::sync::Arc;
    use std::time::Duration;

    use synod::env::{Env, Spawner, Start};
    use synod::internal::storage::Worker;
    use synod::services::entities::NodeEntities;
    use synod::sim::{Boot, SimCluster, for_each_seed};
    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

    use super::{App, Flag, with_flags};

    const SYNC: Duration = Duration::from_millis(30);

    /// Delays each job of the disk by the time of a sync.
    struct SlowSpawner(Arc<dyn Spawner>);

    struct SlowWorker(UnboundedSender<Start>);

    impl Spawner for SlowSpawner {
        fn places(&self) -> usize {
            self.0.places()
        }

        fn start_at(&self, place: usize, start: Start) {
            self.0.start_at(place, start);
        }

        fn worker(&self, name: &str) -> std::io::Result<Arc<dyn Worker>> {
            let (worker, (jobs, mut queue)) = (self.0.worker(name)?, unbounded_channel());
            actix_rt::spawn(async move {
                while let Some(job) = queue.recv().await {
                    tokio::time::sleep(SYNC).await;
                    worker.submit(job);
                }
            });
            Ok(Arc::new(SlowWorker(jobs)))
        }
    }

    impl Worker for SlowWorker {
        fn submit(&self, job: Start) {
            drop(self.0.send(job));
        }
    }

    #[test]
    #[ignore = "slow"]
    fn calls_meet_their_default_deadline_after_the_start_and_after_a_crash() {
        let start = |boot: Boot| {
            let env =
                Env { spawner: Arc::new(SlowSpawner(boot.env().spawner.clone())), ..boot.env().clone() };
            with_flags(App::new("flags"), 12).configure_node(|it| it.env(env)).start_simulated(boot, "")
        };
        for_each_seed(0..1, |seed| {
            SimCluster::run(seed, &["n1", "n2", "n3"], start, async |cluster| {
                let flags = cluster.node("n2").await.entities_of::<Flag>().unwrap();
                for id in 0..24 {
                    if id == 12 {
                        cluster.kill("n1");
                    }
                    let before = tokio::time::Instant::now();
                    flags.get(id.to_string()).set().await.unwrap();
                    assert!(before.elapsed() >= SYNC, "a write waits for the slow disk");
                }
            });
        });
    }
}
