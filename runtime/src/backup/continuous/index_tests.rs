//! Tests of the index, on listings that are written as short lines.

use synod_protocols::prng::Prng;

use super::index::{FullBackup, PlaceIndex};
use super::names::{BaseMarker, SEGMENT_FOLDER, SegmentId, SegmentName};
use super::point::{NoPoint, RestorePoint};

/// The files of a place. Each segment and base is named by its time.
#[derive(Clone, Default)]
struct Files {
    /// The name of each, its timeline, and its beginning.
    backups: Vec<(String, u64, u64)>,
    incomplete: Vec<String>,
    names: Vec<String>,
    segments: Vec<SegmentName>,
}

impl Files {
    /// Adds segments that continue the one at `parent_ms`. With 0, they begin a chain.
    fn chain(mut self, timeline: u64, mut parent_ms: u64, times: &[u64]) -> Self {
        for &time_ms in times {
            let mut own = self.segments.iter().map(|it| it.id).filter(|it| it.timeline == timeline);
            let parent = if parent_ms == 0 { own.max() } else { own.rfind(|it| it.time_ms == parent_ms) };
            let id = SegmentId { timeline, number: parent.map_or(1, |it| it.number + 1), time_ms };
            let segment = SegmentName { id, parent_ms, is_late: false };
            self.names.push(segment.path().replace(SEGMENT_FOLDER, ""));
            self.segments.push(segment);
            parent_ms = time_ms;
        }
        self
    }

    fn base(mut self, after_ms: u64, ended_ms: u64) -> Self {
        let (after, base) = (self.segment(after_ms).id, format!("n.{ended_ms}.backup"));
        self.backups.push((base.clone(), after.timeline, after_ms));
        self.names.push(BaseMarker { after, ended_ms, base }.path().replace(SEGMENT_FOLDER, ""));
        self
    }

    fn unmarked(mut self, timeline: u64, taken_ms: u64) -> Self {
        self.backups.push((format!("n.{taken_ms}.backup"), timeline, taken_ms));
        self
    }

    fn without_segment(self, time_ms: u64) -> Self {
        let path = self.segment(time_ms).path();
        self.without(&path)
    }

    fn without(mut self, path: &str) -> Self {
        self.backups.retain(|it| it.0 != path);
        self.names.retain(|it| Some(it.as_str()) != path.strip_prefix(SEGMENT_FOLDER));
        self
    }

    fn segment(&self, time_ms: u64) -> SegmentName {
        *self.segments.iter().rfind(|it| it.id.time_ms == time_ms).unwrap()
    }

    fn index(&self) -> PlaceIndex {
        let backups = self.backups.iter().map(|(name, timeline, taken_ms)| {
            FullBackup::new(
                name.clone(),
                &format!("{timeline:x}"),
                *taken_ms,
                !self.incomplete.contains(name),
            )
        });
        PlaceIndex::new(backups.collect(), &self.names)
    }

    fn spans(&self) -> Vec<(u64, u64)> {
        self.index().spans().iter().map(|it| (it.from_ms, it.to_ms)).collect()
    }

    /// `TIME = BASE SEGMENTS | LATER`
    fn point(&self, at_ms: Option<u64>) -> Result<String, NoPoint> {
        let RestorePoint { time_ms, base, segments, later, .. } = self.index().point(at_ms)?;
        Ok(format!("{time_ms} = {}{} |{}", short(&[base]).trim(), short(&segments), short(&later)))
    }
}

fn short(paths: &[String]) -> String {
    let one = |path: &String| match path.strip_prefix(SEGMENT_FOLDER) {
        Some(name) => {
            SegmentName::parse(name).map_or(" marker".to_owned(), |it| format!(" {}", it.id.time_ms))
        }
        None => format!(" b{}", path.split('.').nth(1).unwrap()),
    };
    paths.iter().map(one).collect()
}

/// The segment at 40 was cut while the second base was taken.
fn two_bases() -> Files {
    Files::default().chain(1, 0, &[10, 20, 30, 40, 50, 60]).base(10, 15).base(30, 45)
}

#[test]
fn a_point_has_no_write_after_its_time() {
    let files = two_bases();
    assert_eq!(files.spans(), [(15, 60)]);
    assert_eq!(files.point(Some(14)), Err(NoPoint::TooEarly { first_ms: 15 }));
    for (at_ms, expected) in [
        (Some(19), "15 = b15 | b45 40 50 60"),
        (Some(47), "40 = b15 20 30 40 | b45 50 60"),
        (Some(50), "50 = b45 40 50 | 60"),
        (Some(99), "60 = b45 40 50 60 |"),
        (None, "60 = b45 40 50 60 |"),
    ] {
        assert_eq!(files.point(at_ms).unwrap(), expected);
    }
    let pruned = files.without("n.15.backup");
    assert_eq!(pruned.point(Some(47)).unwrap(), "45 = b45 40 | 50 60");
    assert_eq!(pruned.point(Some(44)), Err(NoPoint::TooEarly { first_ms: 45 }));
}

#[test]
fn a_complete_base_is_preferred() {
    let files = Files { incomplete: vec!["n.45.backup".to_owned()], ..two_bases() };
    assert_eq!(files.point(None).unwrap(), "60 = b15 20 30 40 50 60 |");
}

#[test]
fn a_missing_segment_is_an_error_and_no_earlier_point() {
    let files = two_bases().without_segment(50);
    let name = format!("{SEGMENT_FOLDER}{}.*", files.segment(50).id);
    for at_ms in [None, Some(55)] {
        assert_eq!(files.point(at_ms), Err(NoPoint::Missing { name: name.clone(), last_ms: Some(40) }));
    }
    assert_eq!(files.index().point(Some(30)).unwrap().missing_later, Some(name));
    assert!(PlaceIndex::new(Vec::new(), &files.names).markers_behind(files.segment(60).id).is_empty());

    let files = two_bases().without_segment(30);
    assert_eq!(files.spans(), [(15, 20), (45, 60)]);
    assert_eq!(files.point(Some(35)), Err(NoPoint::Hole { from_ms: 20, to_ms: 45 }));
    assert_eq!(files.index().point(Some(20)).unwrap().missing_later, None, "the second base has it");
}

#[test]
fn a_missing_base_is_named_in_place_of_the_pruned_segment_before_it() {
    let files = two_bases().chain(2, 0, &[100, 110]).base(100, 105).without_segment(100);
    let (files, name) = (files.without("n.105.backup"), "n.105.backup".to_owned());
    assert_eq!(files.point(None), Err(NoPoint::Missing { name: name.clone(), last_ms: Some(60) }));
    assert_eq!(files.index().point(Some(60)).unwrap().missing_later, Some(name));
}

#[test]
fn the_time_before_a_segment_is_a_point() {
    let files = two_bases();
    let before = |time_ms| files.index().time_before(&files.segment(time_ms).path());
    assert_eq!([10, 20, 60].map(before), [None, Some(15), Some(50)]);
}

#[test]
fn a_new_chain_gives_points_once_it_has_a_base() {
    let files = two_bases().chain(1, 0, &[100, 110]);
    let point = files.index().point(None).unwrap();
    assert_eq!((point.time_ms, point.unusable_ms), (60, Some(110)));
    let files = files.base(100, 105);
    assert_eq!(files.spans(), [(15, 60), (105, 110)]);
    assert_eq!(files.point(Some(70)), Err(NoPoint::Hole { from_ms: 60, to_ms: 105 }));
    assert_eq!(files.point(Some(60)).unwrap(), "60 = b45 40 50 60 | b105 110");
}

#[test]
fn a_restored_cluster_has_the_latest_point_and_later_erasures() {
    let files = two_bases().chain(0xa, 0, &[100, 110, 120]).base(100, 105).base(110, 115);
    assert_eq!(files.point(None).unwrap(), "120 = b115 120 |");
    assert_eq!(files.point(Some(50)).unwrap(), "50 = b45 40 50 | b115 60 120");
    assert_eq!(short(&files.without("n.15.backup").index().obsolete("a")), " 100");
}

#[test]
fn a_backup_without_segments_is_a_point_only_outside_the_spans() {
    let files = two_bases().unmarked(1, 5).unmarked(1, 52).unmarked(1, 200);
    for (at_ms, expected) in [(Some(9), 5), (Some(55), 50), (None, 200)] {
        assert_eq!(files.index().point(at_ms).unwrap().time_ms, expected);
    }
    let files = files.without("n.5.backup").without("n.15.backup").without("n.45.backup");
    assert_eq!(short(&files.index().obsolete("1")), " 10 20 30 40 50 marker marker");
}

#[test]
fn the_segments_of_two_writers_are_all_points() {
    let files = two_bases().chain(1, 40, &[55]);
    assert_eq!(files.spans(), [(15, 60)]);
    assert_eq!(files.point(Some(56)).unwrap(), "55 = b45 40 55 | 60");
    assert_eq!(files.point(None).unwrap(), "60 = b45 40 50 60 |");
}

#[test]
fn the_latest_point_is_the_last_one_after_the_clock_was_set_back() {
    let files = two_bases().chain(1, 60, &[11, 21]).unmarked(1, 25);
    assert_eq!(files.spans(), [(11, 21), (15, 60)]);
    assert_eq!(files.point(None).unwrap().split(" |").next(), Some("21 = b15 20 30 40 50 60 11 21"));
    assert!(files.point(Some(50)).unwrap().ends_with("| 60 11 21"));
    let pruned = files.without("n.15.backup").without_segment(30).index().point(None).unwrap();
    assert_eq!((pruned.time_ms, pruned.missing_later), (21, None));
    let ahead = Files::default().chain(1, 0, &[10, 20, 9000, 40, 50]).base(10, 15);
    assert_eq!(ahead.index().point(Some(45)).unwrap().time_ms, 40);
    assert_eq!(ahead.index().point(None).unwrap().time_ms, 50);
}

#[test]
fn a_backup_with_a_wrong_date_is_not_the_latest_once_another_has_followed_it() {
    let backup = |time_ms: u64| FullBackup::new(format!("n.{time_ms}.backup"), "1", time_ms, true);
    let index = PlaceIndex::new(vec![backup(10), backup(9000).written_before(20), backup(20)], &[]);
    let point = index.point(None).unwrap();
    assert_eq!((point.time_ms, point.later), (20, Vec::new()));
}

#[test]
fn an_incomplete_base_is_not_the_latest_point_if_a_segment_has_the_same_writes() {
    let files = two_bases().base(60, 65);
    assert_eq!(files.point(None).unwrap(), "65 = b65 |");
    let files = Files { incomplete: vec!["n.65.backup".to_owned()], ..files };
    assert_eq!(files.point(None).unwrap(), "60 = b45 40 50 60 | b65");
}

#[test]
fn the_last_segment_goes_only_if_it_has_entries_and_the_cluster_is_idle() {
    let idle = |mut files: Files| {
        files.backups[0].2 += 600_000;
        files
    };
    assert!(idle(Files::default().chain(1, 0, &[10]).base(10, 15)).index().obsolete("1").is_empty());
    let files = Files::default().chain(1, 0, &[10, 20]).base(20, 35);
    assert_eq!(short(&files.index().obsolete("1")), " 10");
    let files = idle(files);
    assert_eq!(short(&files.index().obsolete("1")), " 10 20");
    let files = files.without_segment(10).without_segment(20);
    assert_eq!(files.index().head(1), Some(files.segment(20).id));
    assert_eq!(files.chain(1, 20, &[40]).point(None).unwrap(), "40 = b35 40 |");
}

#[test]
fn a_backup_without_a_marker_is_told_from_a_base() {
    let index = two_bases().unmarked(1, 70).unmarked(2, 80).index();
    assert!(index.lacks_marker("1", 70) && !index.lacks_marker("1", 30) && !index.lacks_marker("2", 80));
}

#[test]
fn a_late_segment_is_a_point_and_shows_an_outage() {
    let mut files = two_bases();
    let last = files.names.iter_mut().rfind(|it| it.ends_with(".segment")).unwrap();
    *last = last.replace(".segment", ".late.segment");
    assert_eq!((files.spans(), files.index().outages()), (vec![(15, 60)], vec![(50, 60)]));
    assert!(files.index().point(None).unwrap().segments[2].ends_with(".late.segment"));
}

#[test]
fn a_partial_file_goes_once_its_number_is_taken() {
    let mut files = two_bases();
    let partial = |files: &Files, time_ms| format!("{}.x7.part", files.segment(time_ms).path());
    let (left, open) = (partial(&files, 60), partial(&files.clone().chain(1, 60, &[70]), 70));
    files.names.extend([&left, &open].map(|it| it.replace(SEGMENT_FOLDER, "")));
    assert_eq!(files.index().obsolete("1"), [files.segment(10).path(), left]);
}

#[test]
fn pruning_takes_no_point_at_any_step_and_the_last_segment_stays_known() {
    for seed in 0..100 {
        let (mut rng, mut files) = (Prng::fork(seed, 0), Files::default().chain(1, 0, &[10]).base(10, 15));
        let mut head = 10;
        for time in (20..200).step_by(10) {
            (files, head) = match rng.next_u64() % 8 {
                0 => (files.chain(1, 0, &[time]), time),
                1 => (files.chain(1, head, &[time - 1]).chain(1, head, &[time]), time),
                2 | 3 => (files.base(head, time + rng.next_u64() % 2 * 11), head),
                _ => (files.chain(1, head, &[time]), time),
            };
            if files.backups.len() > 2 {
                files.backups.remove(0);
            }
            let points = |files: &Files| [None, Some(time - 10)].map(|at_ms| files.point(at_ms));
            let before = (files.spans(), points(&files));
            for name in files.index().obsolete("1") {
                files = files.without(&name);
                assert_eq!(files.spans(), before.0, "seed {seed}");
            }
            let own_files = |it: Result<String, NoPoint>| it.map(|it| it[..it.find('|').unwrap()].to_owned());
            assert_eq!(points(&files).map(own_files), before.1.map(own_files), "seed {seed}");
            assert_eq!(files.index().head(1), Some(files.segment(head).id), "seed {seed}");
        }
    }
}

#[test]
fn an_earlier_base_is_no_later_file_after_the_clock_was_set_back() {
    let files = Files::default().chain(1, 0, &[100]).base(100, 110).chain(1, 0, &[200]).base(200, 210);
    let point = files.chain(1, 200, &[220, 50]).index().point(None).unwrap();
    assert_eq!((point.base.as_str(), point.later), ("n.210.backup", Vec::new()));
}
