//! Lists the top level of a place from time to time. It reports a bucket that is down, and other clusters that save there.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_cluster::kv::Consistency;
use synod_cluster::members::IDENTITY_KEY;
use synod_cluster::node::{Node, Problem, ProblemKind, Service};
use synod_entities::RESTORE_STRIDE;
use synod_macros::boxed;
use tokio::time::{Instant, sleep};

use super::lineage::{CLUSTER_PREFIXES, ClusterOrigin, clusters_in, missing_records, siblings_of};
use super::names::SegmentId;
use super::place::{BackupPlace, RootListing, no_pieces};
use super::review::find_end;

/// The time between two checks of a bucket while nothing is written.
const BUCKET_POLL_INTERVAL: Duration = Duration::from_secs(55);
const FOLDER_POLL_INTERVAL_MAX: Duration = Duration::from_secs(10);
const OUTAGE_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The time between two searches for the last segments of other clusters doubles up to this.
const ENDS_PAUSE_MAX: Duration = Duration::from_secs(3600);
const TICK: Duration = Duration::from_secs(1);

/// One node's view of the place to which it saves.
pub struct PlaceMonitor {
    pub(super) place: Arc<dyn BackupPlace>,
    /// The time between two checks of the place while nothing is written.
    pub(super) poll_interval: Duration,
    findings: Mutex<PlaceFindings>,
}

#[derive(Default)]
struct PlaceFindings {
    listed_at: Option<Instant>,
    /// Why the last listing failed.
    outage: Option<String>,
    siblings: Vec<String>,
    other_ends: Option<OtherEnds>,
}

/// The last segments of the other clusters in the place.
#[derive(Clone)]
struct OtherEnds {
    /// The clusters that were searched. Some may have no segment.
    timelines: Vec<u64>,
    ends: Vec<SegmentId>,
    found_at: Instant,
    /// The time until the next search.
    pause: Duration,
}

impl PlaceMonitor {
    /// Adds the service to a node that saves once in `interval`. The caller spawns [`run`](Self::run).
    #[must_use]
    pub fn add_to(node: &Node, place: Arc<dyn BackupPlace>, interval: Duration) -> Arc<Self> {
        let poll_interval =
            if place.is_bucket() { BUCKET_POLL_INTERVAL } else { interval.min(FOLDER_POLL_INTERVAL_MAX) };
        let monitor = Arc::new(Self { place, poll_interval, findings: Mutex::default() });
        node.add_service(monitor.clone());
        monitor
    }

    /// Never ends.
    #[boxed(local)]
    pub async fn run(&self, node: Node) {
        loop {
            self.until_due().await;
            if node.cluster().is_ok_and(|it| it.identity().is_some()) {
                let _is_reported = self.inspect(&node).await.is_err();
            }
        }
    }

    /// Waits a little longer than the writer of segments, whose checks include the top level.
    pub(super) async fn until_due(&self) {
        let usual_pause = self.poll_interval + self.poll_interval / 25;
        loop {
            sleep(TICK).await;
            let findings = self.findings.lock();
            let pause = if findings.outage.is_some() { OUTAGE_POLL_INTERVAL } else { usual_pause };
            if findings.listed_at.is_none_or(|it| it.elapsed() >= pause.min(usual_pause)) {
                return;
            }
        }
    }

    /// Lists the top level, and records this cluster and the others that it finds there.
    pub(super) async fn inspect(&self, node: &Node) -> io::Result<RootListing<'_>> {
        let outcome = self.list_and_record(node).await;
        let mut findings = self.findings.lock();
        findings.outage = outcome.as_ref().err().map(ToString::to_string);
        findings.listed_at = Some(Instant::now());
        let (root, siblings) = outcome?;
        findings.siblings = siblings;
        Ok(root)
    }

    /// Gives the identities of the siblings too.
    async fn list_and_record(&self, node: &Node) -> io::Result<(RootListing<'_>, Vec<String>)> {
        let root = RootListing::read(&*self.place).await?;
        let identity = node.system().core.greetings.with(|it| it.origin().identity.clone());
        let Some(identity) = identity else { return Ok((root, Vec::new())) };
        let is_founded =
            identity.backup == 0 && identity.predecessors.is_empty() && identity.index.0 < RESTORE_STRIDE;
        let origin = if is_founded { ClusterOrigin::Founded } else { ClusterOrigin::Restored };
        let mut names = Vec::from_iter(root.first_backups().cloned());
        for prefix in CLUSTER_PREFIXES {
            names.extend(root.files(prefix).await?.names);
        }
        let ends = self.other_ends(&names, identity.number).await?;
        let records = missing_records(&names, &ends, identity.number, origin, identity.since_ms);
        // A single node of a replaced cluster that starts by mistake must not make that cluster a sibling.
        if !records.is_empty() && has_majority(node).await {
            for record in &records {
                self.place.put(record, no_pieces()).await?;
            }
        }
        names.extend(records);
        Ok((root, siblings_of(&names, &ends, identity.number)))
    }

    /// The last segments of the clusters in `names` other than `timeline`. A predecessor stays for ever, so the searches become rare.
    async fn other_ends(&self, names: &[String], timeline: u64) -> io::Result<Vec<SegmentId>> {
        let mut timelines: Vec<u64> = clusters_in(names).iter().map(|it| it.timeline).collect();
        timelines.retain(|it| *it != timeline);
        let known = self.findings.lock().other_ends.clone();
        let pause = match known.filter(|it| it.timelines == timelines) {
            Some(known) if known.found_at.elapsed() < known.pause => return Ok(known.ends),
            Some(known) => (known.pause * 2).min(ENDS_PAUSE_MAX),
            None => self.poll_interval,
        };
        let mut ends = Vec::new();
        for other in &timelines {
            let end = find_end(&*self.place, *other).await?;
            ends.extend(end.map(|it| it.head));
        }
        let found = OtherEnds { timelines, ends: ends.clone(), found_at: Instant::now(), pause };
        self.findings.lock().other_ends = Some(found);
        Ok(ends)
    }
}

impl Service for PlaceMonitor {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let (findings, mut texts) = (self.findings.lock(), Vec::new());
        if let Some(cause) = findings.outage.as_ref().filter(|_| self.place.is_bucket()) {
            texts.push(format!(
                "the bucket for backups is unavailable: {cause}; check the store, its endpoint and the key"
            ));
        }
        if !findings.siblings.is_empty() {
            texts.push(format!(
                "another cluster has saved to the same place ({}), so a restore may need --identity: if this cluster should \
                 have that data, restore it; otherwise give each cluster its own \
                 backup.directory, then move away the files there, also hidden ones, of each identity that this \
                 cluster does not descend from",
                findings.siblings.join(", ")
            ));
        }
        let problems = texts.into_iter().map(|it| Problem::new("backup", it).of_kind(ProblemKind::Backup));
        Box::pin(ready(Vec::from_iter(problems)))
    }
}

async fn has_majority(node: &Node) -> bool {
    let Ok(cluster) = node.cluster() else { return false };
    cluster.map().get(IDENTITY_KEY, Consistency::Linearizable).await.is_ok()
}
