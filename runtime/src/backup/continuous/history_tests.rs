//! Tests of the choice among the clusters of a place, and of the requests that a long history takes.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use futures_util::stream::BoxStream;
use synod_storage::{ArchiveEncoder, ArchiveHeader};

use super::history::{HistoryQuery, NoHistory, PlaceHistory, PlaceReader};
use super::index::{FullBackup, PlaceIndex};
use super::lineage::ClusterOrigin::{self, Founded, Restored};
use super::lineage::{missing_records, siblings_of};
use super::names::{BaseMarker, SEGMENT_FOLDER, SegmentId, SegmentName, number_of};
use super::place::{BackupPlace, NamePage, RootListing};
use super::review::{ChainReview, ReviewPlan, find_end, review};
use super::truncated_files::WholeFiles;

/// The number of segments from one base to the next.
const BASE_PERIOD: u64 = 360;
const FILE_BYTES: u64 = 100;

/// A bucket that computes its segments when they are listed. Those of the timeline 1 have the numbers 1 to `segments`.
#[derive(Default)]
struct ComputedPlace {
    /// A backup is named `CLUSTER.TIMELINE.TIME`.
    names: Vec<String>,
    segments: u64,
    lost_segment: u64,
    /// The path of a file that lacks its last byte.
    truncated: String,
    /// The last base ends so long after its segment.
    base_time_ms: u64,
    requests: AtomicU64,
    /// The requests for the end of a file, which `requests` does not count.
    end_reads: AtomicU64,
}

impl ComputedPlace {
    /// It has only the last bases, as if a lifecycle rule had deleted the others.
    fn with_segments(segments: u64) -> Self {
        let bases = (1..=segments).rev().filter(|it| it % BASE_PERIOD == 1).take(24);
        Self { names: bases.map(base_name).collect(), segments, ..Self::default() }
    }

    /// A node of this cluster lists the place, and takes a backup.
    fn save(&mut self, name: &str, timeline: u64, origin: ClusterOrigin, time_ms: u64) {
        self.names.extend(missing_records(&self.names, &self.ends(), timeline, origin, time_ms));
        self.save_as_earlier_release(name, timeline, time_ms);
    }

    fn ends(&self) -> Vec<SegmentId> {
        find_end(self, 1).now_or_never().unwrap().unwrap().map(|it| it.head).into_iter().collect()
    }

    fn save_as_earlier_release(&mut self, name: &str, timeline: u64, time_ms: u64) {
        self.names
            .extend([format!(".schedule.{timeline:016x}.tag.a"), format!("{name}.{timeline:x}.{time_ms}")]);
    }

    fn history(&self, query: HistoryQuery<'_>) -> Result<PlaceHistory, NoHistory> {
        let backup = |name: &String| {
            let [_, timeline, time_ms] = name.split('.').collect::<Vec<_>>()[..] else { return None };
            Some(FullBackup::new(name.clone(), timeline, time_ms.parse().ok()?, true))
        };
        let backups = self.names.iter().filter_map(backup).collect();
        let reader = PlaceReader { place: self, names: &self.names, backups };
        reader.history(&query).now_or_never().unwrap()
    }

    /// `BASE | LATER FILES` of the latest point. `None` if the operator has to choose.
    fn latest(&self, cluster: &str, identity: Option<&str>) -> Option<String> {
        let history = self.history(HistoryQuery { cluster: Some(cluster), identity, at_ms: None }).ok()?;
        let point = history.index.point(None).unwrap();
        Some(format!("{} | {}", point.base, point.later.join(" ")).trim_end().to_owned())
    }

    /// The review of a node that has just become the writer.
    fn review(&self) -> ChainReview {
        self.review_with(&WholeFiles::default())
    }

    fn review_with(&self, whole: &WholeFiles) -> ChainReview {
        let end = find_end(self, 1).now_or_never().unwrap().unwrap().unwrap();
        assert_eq!(end.head, id(self.segments));
        let root = RootListing::read(self).now_or_never().unwrap().unwrap();
        let plan = ReviewPlan { head: end.head, first: end.first, trusted_base: None };
        review(&root, whole, plan).now_or_never().unwrap().unwrap()
    }

    fn names_of(&self, number: u64) -> Vec<String> {
        let is_last = number + BASE_PERIOD > self.segments;
        let ended_ms = id(number).time_ms + if is_last { self.base_time_ms.max(1) } else { 1 };
        let marker = BaseMarker { after: id(number), ended_ms, base: base_name(number) };
        let segment = (number != self.lost_segment).then(|| segment_path(number));
        let paths = segment.into_iter().chain((number % BASE_PERIOD == 1).then(|| marker.path()));
        paths.map(|it| it.replace(SEGMENT_FOLDER, "")).collect()
    }
}

impl BackupPlace for ComputedPlace {
    fn put<'a>(&'a self, _: &'a str, _: BoxStream<'a, io::Result<Bytes>>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(ready(Err(io::ErrorKind::PermissionDenied.into())))
    }

    fn list<'a>(
        &'a self,
        folder: &'a str,
        prefix: &'a str,
        after: &'a str,
    ) -> BoxFuture<'a, io::Result<NamePage>> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let mut names = self.names.clone();
        if folder == SEGMENT_FOLDER {
            let first = number_of(after).unwrap_or(0).max(1);
            names = (first..=self.segments).take(1_010).flat_map(|it| self.names_of(it)).collect();
        }
        names.retain(|it| it.starts_with(prefix) && it.as_str() > after);
        names.sort();
        let is_last = names.len() <= 1_000;
        names.truncate(1_000);
        let is_truncated = |name: &str| self.truncated.strip_prefix(folder) == Some(name);
        let sizes = names.iter().map(|it| FILE_BYTES - u64::from(is_truncated(it))).collect();
        Box::pin(ready(Ok(NamePage { names, sizes, is_last })))
    }

    fn get<'a>(&'a self, name: &'a str, _: u64) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let cluster = name.split('.').next().unwrap().to_owned();
        let mut header = ArchiveHeader::default();
        header.cluster = cluster;
        let (_, beginning) = ArchiveEncoder::begin(&header);
        Box::pin(ready(Ok(beginning.to_vec())))
    }

    fn get_end<'a>(&'a self, name: &'a str, _: u64) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        self.end_reads.fetch_add(1, Ordering::Relaxed);
        let end = ArchiveEncoder::default().finish();
        Box::pin(ready(Ok(end[..end.len() - usize::from(name == self.truncated)].to_vec())))
    }

    fn is_bucket(&self) -> bool {
        true
    }
}

fn id(number: u64) -> SegmentId {
    SegmentId { timeline: 1, number, time_ms: number * 10 }
}

fn segment_path(number: u64) -> String {
    SegmentName { id: id(number), parent_ms: id(number - 1).time_ms, is_late: false }.path()
}

fn base_name(after: u64) -> String {
    format!("shop.1.{}", id(after).time_ms)
}

#[test]
fn a_restore_and_a_writer_find_the_end_of_a_long_history_with_few_requests() {
    for segments in [2, 999, 1_000, 1_001, 8_640, 3_000_000] {
        let place = ComputedPlace::with_segments(segments);
        let point = place.history(HistoryQuery::default()).unwrap().index.point(None).unwrap();
        assert_eq!((point.time_ms, point.missing_later), (id(segments).time_ms, None));
        let of_restore = place.requests.swap(0, Ordering::Relaxed);
        assert!(matches!(place.review(), ChainReview::Based(_, base) if base.name == point.base));
        let of_writer = place.requests.into_inner();
        println!("{segments} segments: {of_restore} requests of a restore, and {of_writer} of a writer");
        assert!(of_restore <= 30 && of_writer <= 30);
        assert_eq!(place.end_reads.into_inner(), 1 + point.segments.len() as u64);
    }
}

#[test]
fn an_earlier_point_is_listed_back_to_its_base() {
    let at_ms = Some(id(15_000).time_ms);
    let history = ComputedPlace::with_segments(20_000).history(HistoryQuery { at_ms, ..Default::default() });
    let point = history.unwrap().index.point(at_ms).unwrap();
    assert_eq!((Some(point.time_ms), point.base, point.missing_later), (at_ms, base_name(14_761), None));
}

#[test]
fn a_review_finds_that_the_base_or_a_segment_after_it_is_gone() {
    let whole = || ComputedPlace::with_segments(400);
    assert!(matches!(ComputedPlace { lost_segment: 300, ..whole() }.review(), ChainReview::Based(..)));
    assert!(matches!(ComputedPlace { lost_segment: 380, ..whole() }.review(), ChainReview::Baseless));
    assert!(matches!(ComputedPlace { names: Vec::new(), ..whole() }.review(), ChainReview::Baseless));
}

#[test]
fn a_review_finds_a_truncated_file_if_a_restore_needs_it() {
    // With 1,000 ms the last base ends after the last segment, so a restore takes the base before it.
    for (truncated, base_time_ms, is_needed) in [
        (base_name(361), 1, true),
        (segment_path(362), 1, true),
        (segment_path(400), 1, true),
        (base_name(1), 1, false),
        (segment_path(361), 1, false),
        (segment_path(300), 1_000, true),
        (base_name(361), 1_000, true),
    ] {
        let (mut place, known) =
            (ComputedPlace { base_time_ms, ..ComputedPlace::with_segments(400) }, WholeFiles::default());
        let point = place.history(HistoryQuery::default()).unwrap().index.point(None).unwrap();
        assert!(matches!(place.review_with(&known), ChainReview::Based(_, base) if base.name == point.base));
        place.truncated.clone_from(&truncated);
        for found in [place.review_with(&known), place.review()] {
            let is_found = matches!(found, ChainReview::Truncated(_, name) if name == truncated);
            assert_eq!(is_found, is_needed, "{truncated}");
        }
    }
}

#[test]
fn the_end_of_a_file_is_read_once() {
    let (place, known) = (ComputedPlace::with_segments(400), WholeFiles::default());
    for expected in [40, 0] {
        assert!(matches!(place.review_with(&known), ChainReview::Based(..)));
        assert_eq!(place.end_reads.swap(0, Ordering::Relaxed), expected);
    }
}

#[test]
fn a_review_that_trusts_a_long_chain_still_looks_for_its_last_segments() {
    for (lost_segment, truncated, is_trusted) in [
        (0, String::new(), true),
        (399, String::new(), false),
        (400, String::new(), false),
        (0, segment_path(399), false),
        (0, base_name(361), false),
    ] {
        let place = ComputedPlace { lost_segment, truncated, ..ComputedPlace::with_segments(400) };
        let root = RootListing::read(&place).now_or_never().unwrap().unwrap();
        let plan = ReviewPlan { head: id(400), first: 361, trusted_base: Some(base_name(361)) };
        let found = review(&root, &WholeFiles::default(), plan).now_or_never().unwrap().unwrap();
        assert_eq!(matches!(found, ChainReview::Trusted), is_trusted, "{lost_segment} {}", place.truncated);
    }
}

#[test]
fn a_restored_cluster_follows_whatever_its_clock_says() {
    let mut place = ComputedPlace::default();
    place.save("shop", 1, Founded, 900);
    place.save("shop", 2, Restored, 100);
    assert_eq!(place.latest("shop", None).unwrap(), "shop.2.100 |");
    assert_eq!(place.latest("renamed", None).unwrap(), "shop.2.100 |");
    assert_eq!(place.latest("shop", Some("1")).unwrap(), "shop.1.900 | shop.2.100");
    assert!(siblings_of(&place.names, &[], 2).is_empty());
    assert_eq!(place.latest("shop", Some("3")), None);
}

#[test]
fn clusters_that_saw_each_other_are_siblings_and_share_no_erasures() {
    let mut place = ComputedPlace::default();
    place.save("shop", 1, Founded, 100);
    place.save("shop", 2, Restored, 300);
    place.save("shop", 1, Founded, 200);
    assert_eq!([1, 2].map(|it| siblings_of(&place.names, &[], it).len()), [1, 1]);
    assert_eq!(place.latest("shop", None), None);
    assert_eq!(place.latest("shop", Some("1")).unwrap(), "shop.1.200 |");
    place.save("shop", 3, Restored, 400);
    assert_eq!(
        (place.latest("shop", None), siblings_of(&place.names, &[], 3).len()),
        (None, 2),
        "it may continue either one"
    );
    assert_eq!(place.latest("shop", Some("3")).unwrap(), "shop.3.400 |");
    assert_eq!(place.latest("shop", Some("1")).unwrap(), "shop.1.200 |");
}

#[test]
fn a_cluster_that_began_empty_follows_no_other_one() {
    for (name, expected) in [("shop", None), ("staging", Some("shop.1.100 |"))] {
        let mut place = ComputedPlace::default();
        place.save("shop", 1, Founded, 100);
        place.save(name, 2, Founded, 200);
        assert_eq!(siblings_of(&place.names, &[], 2), [format!("{:016x}", 1)]);
        assert_eq!(place.latest("shop", None).as_deref(), expected);
        assert_eq!(place.latest("renamed", None), None);
    }
}

#[test]
fn dates_order_the_clusters_of_an_earlier_release() {
    let mut place = ComputedPlace::default();
    place.save_as_earlier_release("shop", 1, 100);
    place.save_as_earlier_release("shop", 2, 200);
    assert_eq!(place.latest("shop", None).unwrap(), "shop.2.200 |");
    place.save("shop", 3, Restored, 300);
    assert_eq!(place.latest("shop", None).unwrap(), "shop.3.300 |");
    place.save_as_earlier_release("shop", 2, 400);
    assert_eq!(place.latest("shop", None), None);
}

#[test]
fn a_cluster_that_goes_on_without_recording_the_restored_one_is_its_sibling() {
    let mut place = ComputedPlace::with_segments(5);
    place.save("shop", 1, Founded, 1);
    place.save("shop", 2, Restored, 300);
    assert_eq!(place.latest("shop", None).unwrap(), "shop.2.300 |");
    assert!(siblings_of(&place.names, &place.ends(), 2).is_empty());
    place.segments += 1;
    assert_eq!(place.latest("shop", None), None);
    assert_eq!(siblings_of(&place.names, &place.ends(), 2).len(), 1);
    assert_eq!(place.latest("shop", Some("1")).unwrap(), "shop.1.10 |");
}

#[test]
fn the_status_and_a_restore_agree_on_the_segments_of_an_earlier_release() {
    for (segments, is_sibling) in [(5, false), (50, true)] {
        let mut place = ComputedPlace::with_segments(5);
        place.save_as_earlier_release("shop", 1, 1);
        place.save("shop", 2, Restored, 300);
        place.segments = segments;
        assert_eq!(place.latest("shop", None).is_none(), is_sibling);
        assert_eq!(siblings_of(&place.names, &place.ends(), 2).len(), usize::from(is_sibling));
    }
}

#[test]
fn a_cluster_that_is_the_last_only_by_a_future_date_is_named() {
    let future_start = |place: &ComputedPlace, plausible_ms: u64| {
        place.history(HistoryQuery::default()).unwrap().future_start_ms(plausible_ms)
    };
    let mut dated = ComputedPlace::default();
    dated.save_as_earlier_release("shop", 1, 900);
    dated.save_as_earlier_release("shop", 2, 200);
    assert_eq!([100, 500, 900].map(|it| future_start(&dated, it)), [None, Some(900), None]);
    let mut recorded = ComputedPlace::default();
    recorded.save("shop", 1, Founded, 200);
    recorded.save("shop", 2, Restored, 900);
    assert_eq!(future_start(&recorded, 500), None);
}

#[test]
fn a_wrong_clock_leaves_a_range_of_dates_for_the_last_point() {
    let cases = [
        ([20, 30, 40], 40..=40),
        ([20, 900, 40], 40..=40),
        ([20, 30, 900], 30..=900),
        ([20, 90, 40], 40..=90),
    ];
    for (dates_ms, expected) in cases {
        let marker = BaseMarker { after: id(1), ended_ms: 11, base: base_name(1) };
        let (mut paths, mut parent_ms) = (vec![marker.path()], id(1).time_ms);
        for (number, time_ms) in (2..).zip(dates_ms) {
            let id = SegmentId { timeline: 1, number, time_ms };
            paths.push(SegmentName { id, parent_ms, is_late: false }.path());
            parent_ms = time_ms;
        }
        let names: Vec<String> = paths.iter().map(|it| it.replace(SEGMENT_FOLDER, "")).collect();
        let index = PlaceIndex::new(vec![FullBackup::new(base_name(1), "1", 10, true)], &names);
        assert_eq!(index.covered_end(500), Some((0, expected)));
    }
}

#[test]
fn a_long_history_with_only_incomplete_bases_takes_few_requests() {
    let place = ComputedPlace::with_segments(100_000);
    let backups = vec![FullBackup::new(base_name(99_721), "1", id(99_721).time_ms, false)];
    let reader = PlaceReader { place: &place, names: &place.names, backups };
    let history = reader.history(&HistoryQuery::default()).now_or_never().unwrap().unwrap();
    assert_eq!(history.index.point(None).unwrap().time_ms, id(100_000).time_ms);
    assert!(place.requests.load(Ordering::Relaxed) <= 30);
}
