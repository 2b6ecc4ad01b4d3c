//! The points of a place, from the names of its files: which times it covers, which files give a time, and which files are obsolete.
//!
//! It reads no file, so a damaged one shows only in a fold.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use synod_protocols::small_code::SortCold;

use super::names::{BaseMarker, SEGMENT_FOLDER, SegmentId, SegmentName, parse_partial, timeline_of};
use super::point::{CoveredSpan, NoPoint, RestorePoint};

/// A cluster is idle if its last segment is so much older than its oldest backup.
const IDLE_MS: u64 = 600_000;

/// A backup that a schedule has written.
#[derive(Clone)]
pub struct FullBackup {
    pub(super) name: String,
    pub(super) timeline: Option<u64>,
    pub(super) is_complete: bool,
    taken_ms: u64,
    /// It is older than a backup with this date, even if its own date is later.
    successor_ms: u64,
}

/// The points that one listing of a place shows.
pub struct PlaceIndex {
    backups: Vec<FullBackup>,
    /// In the order of their ids.
    segments: Vec<SegmentName>,
    /// The markers whose base exists, in the order of their segments.
    markers: Vec<BaseMarker>,
    /// The markers whose base is gone, or about to get its name.
    unused_markers: Vec<BaseMarker>,
    partial_files: Vec<(SegmentId, String)>,
    points: Vec<IndexedPoint>,
    /// The timelines, from the oldest on.
    line: Vec<u64>,
    /// How many of them give points. The others only give later erasures.
    restorable: usize,
}

struct IndexedPoint {
    timeline: u64,
    time_ms: u64,
    source: PointSource,
    /// The number of the last segment that it has, and the segment at which its span begins. `None` for a backup without a marker.
    position: Option<(u64, SegmentId)>,
}

/// A position in a list of the index.
#[derive(Clone, Copy)]
enum PointSource {
    Backup(usize),
    Segment(usize),
}

/// What a segment inherits from its parent, if its chain has a base.
#[derive(Clone, Copy)]
struct ChainState {
    span: SegmentId,
    /// The end of the first base, until a segment is later. No point is earlier, because the base may have writes up to then.
    earliest_ms: u64,
}

impl FullBackup {
    /// `timeline` is the identity of the cluster, and `taken_ms` the beginning of the backup.
    #[must_use]
    pub fn new(name: String, timeline: &str, taken_ms: u64, is_complete: bool) -> Self {
        Self { name, timeline: timeline_of(timeline), taken_ms, is_complete, successor_ms: u64::MAX }
    }

    /// The same for a backup that was written before the one with this date.
    #[must_use]
    pub fn written_before(self, successor_ms: u64) -> Self {
        Self { successor_ms, ..self }
    }

    /// The key that sorts the backups of one cluster in the order of writing. Its first part is the corrected date.
    #[must_use]
    pub fn order(&self) -> (u64, u64) {
        (self.corrected(self.taken_ms), self.taken_ms)
    }

    fn corrected(&self, time_ms: u64) -> u64 {
        time_ms.min(self.successor_ms.saturating_sub(1))
    }
}

impl PlaceIndex {
    /// `names` are those in [`SEGMENT_FOLDER`]. List them after the backups, because a marker is stored before its base.
    ///
    /// It orders the timelines by their first dates.
    #[must_use]
    pub fn new(backups: Vec<FullBackup>, names: &[String]) -> Self {
        let segments =
            names.iter().filter_map(|it| SegmentName::parse(it)).map(|it| (it.id.timeline, it.id.time_ms));
        let mut firsts = Vec::<(u64, u64)>::new();
        for (timeline, time_ms) in
            segments.chain(backups.iter().filter_map(|it| Some((it.timeline?, it.taken_ms))))
        {
            match firsts.iter_mut().find(|it| it.1 == timeline) {
                Some(first) => first.0 = first.0.min(time_ms),
                None => firsts.push((time_ms, timeline)),
            }
        }
        firsts.sort_cold_by(Ord::cmp);
        let line: Vec<u64> = firsts.into_iter().map(|(_, timeline)| timeline).collect();
        Self::of_line(backups, names, &line, line.len())
    }

    /// The same for the timelines in `line`, from the oldest on. Only the first `restorable` of them give points.
    pub(super) fn of_line(
        mut backups: Vec<FullBackup>,
        names: &[String],
        line: &[u64],
        restorable: usize,
    ) -> Self {
        backups.retain(|it| it.timeline.is_some_and(|timeline| line.contains(&timeline)));
        let mut segments = Vec::<SegmentName>::new();
        let (mut markers, mut unused_markers) = (Vec::<BaseMarker>::new(), Vec::<BaseMarker>::new());
        for name in names {
            segments.extend(SegmentName::parse(name).filter(|it| line.contains(&it.id.timeline)));
            match BaseMarker::parse(name) {
                Some(marker) if backups.iter().any(|it| it.name == marker.base) => markers.push(marker),
                marker => unused_markers.extend(marker),
            }
        }
        segments.sort_cold_by_key(|it| it.id);
        markers.sort_cold_by_key(|it| (it.after, it.ended_ms));
        let partial_files = names.iter().filter_map(|it| Some((parse_partial(it)?, it.clone()))).collect();
        let (points, line) = (Vec::new(), line.to_vec());
        let mut index =
            Self { backups, segments, markers, unused_markers, partial_files, points, line, restorable };
        let chains = index.add_segment_points();
        index.add_backup_points(&chains);
        index.points.retain(|it| index.line[..restorable].contains(&it.timeline));
        index
    }

    /// Whether a continuous backup has written to the place.
    #[must_use]
    pub fn has_segments(&self) -> bool {
        !self.segments.is_empty()
    }

    /// The covered times, from the oldest on. Spans overlap after a clock was set back.
    #[must_use]
    pub fn spans(&self) -> Vec<CoveredSpan> {
        let (mut ids, mut spans) = (Vec::new(), Vec::<CoveredSpan>::new());
        for &IndexedPoint { timeline, time_ms, position, .. } in &self.points {
            let Some((_, id)) = position else { continue };
            if let Some(at) = ids.iter().rposition(|it| *it == id) {
                let span = &mut spans[at];
                span.from_ms = span.from_ms.min(time_ms);
                span.to_ms = span.to_ms.max(time_ms);
                span.points += 1;
            } else {
                ids.push(id);
                let timeline = format!("{timeline:016x}");
                spans.push(CoveredSpan { timeline, from_ms: time_ms, to_ms: time_ms, points: 1 });
            }
        }
        spans.sort_cold_by_key(|it| it.from_ms);
        spans
    }

    /// The pairs of points between which the cluster took writes for long, while no segment was stored. Only the second has those writes.
    #[must_use]
    pub fn outages(&self) -> Vec<(u64, u64)> {
        self.segments.iter().filter(|it| it.is_late).map(|it| (it.parent_ms, it.id.time_ms)).collect()
    }

    /// The last point at or before a time, or without a time the latest point.
    ///
    /// # Errors
    /// [`NoPoint`] if the result would lack writes from before that time, which the place should have.
    pub fn point(&self, at_ms: Option<u64>) -> Result<RestorePoint, NoPoint> {
        let Some(at_ms) = at_ms else { return self.last_point(self.latest()) };
        let is_covered = self.spans().iter().any(|it| (it.from_ms..=it.to_ms).contains(&at_ms));
        // A backup without a marker may have writes from long after its time.
        let points = self.points.iter().filter(|it| !is_covered || it.position.is_some());
        let found = points.filter(|it| it.time_ms <= at_ms).max_by_key(|it| (it.time_ms, it.position));
        let next_ms = self.points.iter().map(|it| it.time_ms).filter(|it| *it > at_ms).min();
        match (found, next_ms) {
            (Some(point), _) if is_covered => Ok(self.files_of(point)),
            (_, None) => self.last_point(self.latest()),
            (None, Some(first_ms)) => Err(NoPoint::TooEarly { first_ms }),
            (Some(point), Some(_)) if point.position.is_none() => Ok(self.files_of(point)),
            (Some(point), Some(to_ms)) => Err(NoPoint::Hole { from_ms: point.time_ms, to_ms }),
        }
    }

    /// The position in the line of the last timeline that has points of a continuous backup, and when its last point was written.
    ///
    /// That is one date, unless a clock was wrong. A date after `plausible_ms` counts only if it is that of the last point.
    #[must_use]
    pub fn covered_end(&self, plausible_ms: u64) -> Option<(usize, RangeInclusive<u64>)> {
        let points = self.points.iter().filter(|it| it.position.is_some());
        let last =
            points.clone().max_by_key(|it| (self.rank(it.timeline), it.position, self.order_of(it)))?;
        let (last_ms, _) = self.order_of(last);
        let dates = points.filter(|it| it.timeline == last.timeline).map(|it| self.order_of(it).0);
        let highest_ms = dates.filter(|it| *it <= plausible_ms).max().unwrap_or(0);
        Some((self.rank(last.timeline), last_ms.min(highest_ms)..=last_ms.max(highest_ms)))
    }

    /// Whether a marker makes this backup a base.
    #[must_use]
    pub fn is_base(&self, name: &str) -> bool {
        self.markers.iter().any(|it| it.base == name)
    }

    /// The last point that does without the segment at this path.
    #[must_use]
    pub fn time_before(&self, path: &str) -> Option<u64> {
        let segment = SegmentName::parse(path.strip_prefix(SEGMENT_FOLDER)?)?;
        self.points.iter().map(|it| it.time_ms).filter(|it| *it < segment.id.time_ms).max()
    }

    /// The name of a backup that began at this time.
    #[must_use]
    pub fn backup_at(&self, taken_ms: u64) -> Option<&str> {
        self.backups.iter().find(|it| it.taken_ms == taken_ms).map(|it| it.name.as_str())
    }

    /// The segments and markers of one timeline that no point needs, in the order in which to delete them.
    #[must_use]
    pub fn obsolete(&self, timeline: &str) -> Vec<String> {
        let Some(timeline) = timeline_of(timeline) else { return Vec::new() };
        let backups = self.backups.iter().filter(|it| it.timeline == Some(timeline));
        let oldest_ms = backups.map(|it| it.taken_ms).min().unwrap_or(0);
        let first_marker = self.markers.iter().find(|it| it.after.timeline == timeline);
        let head = self.head(timeline).map_or(0, |it| it.number);
        // The next writer needs the marks of the last segment. That goes only if it may have erased data, and the cluster is idle.
        let is_kept = |it: &SegmentName| {
            it.id.number == head && (it.parent_ms == 0 || oldest_ms.saturating_sub(it.id.time_ms) < IDLE_MS)
        };
        let is_obsolete = |it: &SegmentName| match first_marker {
            Some(marker) => it.id.number <= marker.after.number && !is_kept(it),
            None => it.id.time_ms < oldest_ms,
        };
        let segments = self.segments.iter().filter(|it| it.id.timeline == timeline && is_obsolete(it));
        let markers = self.unused_markers.iter();
        let is_old = |it: &BaseMarker| {
            it.ended_ms < oldest_ms || first_marker.is_some_and(|first| it.after < first.after)
        };
        let markers = markers.filter(|it| it.after.timeline == timeline && is_old(it));
        let partial =
            self.partial_files.iter().filter(|(id, _)| id.timeline == timeline && id.number <= head);
        let partial = partial.map(|(_, name)| format!("{SEGMENT_FOLDER}{name}"));
        segments.map(SegmentName::path).chain(markers.map(BaseMarker::path)).chain(partial).collect()
    }

    /// Whether a timeline has bases, and its backup that began at `taken_ms` is none. That backup must not replace them.
    #[must_use]
    pub fn lacks_marker(&self, timeline: &str, taken_ms: u64) -> bool {
        let timeline = timeline_of(timeline);
        let mut bases =
            self.backups.iter().filter(|it| it.timeline == timeline && self.marker_of(it).is_some());
        bases.clone().next().is_some() && !bases.any(|it| it.taken_ms == taken_ms)
    }

    /// The last segment of a timeline. Once all bases are newer than it, only their markers name it.
    pub(super) fn head(&self, timeline: u64) -> Option<SegmentId> {
        let ids = self.segments.iter().map(|it| it.id).chain(self.markers.iter().map(|it| it.after));
        ids.filter(|it| it.timeline == timeline).max()
    }

    /// `None` if the place lacks it.
    pub(super) fn segment(&self, id: SegmentId) -> Option<&SegmentName> {
        self.segments.get(self.position_of(id)?)
    }

    /// The last segment that exists or that a marker names, in an index without backups and with one timeline.
    pub(super) fn last_named(&self) -> Option<SegmentId> {
        self.segments.iter().map(|it| it.id).chain(self.unused_markers.iter().map(|it| it.after)).max()
    }

    /// The markers from which the segments lead to `head`, from the newest on, in an index without backups.
    pub(super) fn markers_behind(&self, head: SegmentId) -> Vec<&BaseMarker> {
        let chain: Vec<SegmentId> = self.ancestors(head).collect();
        let mut markers: Vec<&BaseMarker> = self.unused_markers.iter().collect();
        markers.retain(|marker| chain.binary_search_by(|it| marker.after.cmp(it)).is_ok());
        markers.sort_cold_by_key(|it| Reverse((it.after, it.ended_ms)));
        markers
    }

    /// Returns the state of each segment's chain.
    fn add_segment_points(&mut self) -> Vec<Option<ChainState>> {
        let mut chains = Vec::with_capacity(self.segments.len());
        for (at, segment) in self.segments.iter().enumerate() {
            let mut chain = segment.parent().and_then(|parent| self.chain_after(parent, &chains));
            if let Some(chain) = &mut chain {
                let SegmentId { timeline, number, time_ms } = segment.id;
                if time_ms < segment.parent_ms {
                    // The clock was set back, so earlier times say nothing about this segment.
                    *chain = ChainState { span: segment.id, earliest_ms: 0 };
                } else if time_ms >= chain.earliest_ms {
                    chain.earliest_ms = 0;
                }
                let (source, position) = (PointSource::Segment(at), Some((number, chain.span)));
                let time_ms = time_ms.max(chain.earliest_ms);
                self.points.push(IndexedPoint { timeline, time_ms, source, position });
            }
            chains.push(chain);
        }
        chains
    }

    fn add_backup_points(&mut self, chains: &[Option<ChainState>]) {
        for (at, backup) in self.backups.iter().enumerate() {
            let Some(timeline) = backup.timeline else { continue };
            let (time_ms, position) = match self.marker_of(backup) {
                Some(&BaseMarker { after, ended_ms, .. }) => {
                    // A segment that was cut while the base was taken may have writes that the base lacks.
                    if self.children(after).any(|it| it.id.time_ms <= ended_ms) {
                        continue;
                    }
                    (ended_ms, self.chain_after(after, chains).map(|it| (after.number, it.span)))
                }
                None if backup.is_complete => (backup.taken_ms, None),
                None => continue,
            };
            self.points.push(IndexedPoint { timeline, time_ms, source: PointSource::Backup(at), position });
        }
    }

    /// What the segments that continue `id` inherit. `None` if they have no base.
    fn chain_after(&self, id: SegmentId, chains: &[Option<ChainState>]) -> Option<ChainState> {
        let inherited = self.position_of(id).and_then(|at| chains[at]);
        let Some(marker) = self.markers_at(id).next() else { return inherited };
        let chain = inherited.unwrap_or(ChainState { span: id, earliest_ms: u64::MAX });
        Some(ChainState { earliest_ms: chain.earliest_ms.min(marker.ended_ms), ..chain })
    }

    /// The line chooses the timeline, and numbers the point in it. Only a backup without a marker has nothing but its date.
    fn latest(&self) -> Option<&IndexedPoint> {
        let timeline = self.points.iter().map(|it| it.timeline).max_by_key(|it| self.rank(*it))?;
        let points = self.points.iter().filter(|it| it.timeline == timeline);
        let newest = points.clone().max_by_key(|it| (self.order_of(it), it.position))?;
        if newest.position.is_none() {
            return Some(newest);
        }
        points.max_by_key(|it| {
            // A base is later than the segment that its marker names.
            let (is_complete, is_base) = match it.source {
                PointSource::Backup(at) => (self.backups[at].is_complete, true),
                PointSource::Segment(_) => (true, false),
            };
            (it.position.map(|(number, _)| number), is_complete, is_base, self.order_of(it))
        })
    }

    /// The corrected date of a point, and the one that it has.
    fn order_of(&self, point: &IndexedPoint) -> (u64, u64) {
        match point.source {
            PointSource::Backup(at) => (self.backups[at].corrected(point.time_ms), point.time_ms),
            PointSource::Segment(_) => (point.time_ms, point.time_ms),
        }
    }

    /// The position of a timeline in the line.
    fn rank(&self, timeline: u64) -> usize {
        self.line.iter().position(|it| *it == timeline).unwrap_or(0)
    }

    /// The files of the latest point, unless newer segments show that one is missing.
    fn last_point(&self, point: Option<&IndexedPoint>) -> Result<RestorePoint, NoPoint> {
        let last_ms = point.map(|it| it.time_ms);
        let is_newer = |id: SegmentId| match point {
            Some(point) if point.timeline != id.timeline => {
                self.rank(id.timeline) > self.rank(point.timeline)
            }
            Some(IndexedPoint { position: Some((number, _)), .. }) => id.number > *number,
            _ => Some(id.time_ms) > last_ms,
        };
        let ids = self.segments.iter().map(|it| it.id).filter(|it| self.rank(it.timeline) < self.restorable);
        let newest = ids.filter(|it| is_newer(*it)).max_by_key(|it| (self.rank(it.timeline), *it));
        let first = newest.and_then(|id| self.ancestors(id).last());
        if let Some(missing) = first.filter(|id| self.position_of(*id).is_none()) {
            return Err(NoPoint::Missing { name: self.missing_file(missing), last_ms });
        }
        let files = self.files_of(point.ok_or(NoPoint::Empty)?);
        Ok(RestorePoint { unusable_ms: newest.map(|it| it.time_ms), ..files })
    }

    fn files_of(&self, point: &IndexedPoint) -> RestorePoint {
        let (base, segments) = match point.source {
            PointSource::Backup(at) => (self.backups[at].name.clone(), Vec::new()),
            PointSource::Segment(at) => self.way_to(self.segments[at].id, point.time_ms),
        };
        let (later, missing) = self.later_than(point, &base);
        let missing_later = missing.map(|id| self.missing_file(id));
        let timeline = format!("{:016x}", point.timeline);
        RestorePoint {
            timeline,
            time_ms: point.time_ms,
            base,
            is_continuous: point.position.is_some(),
            segments,
            later,
            missing_later,
            unusable_ms: None,
        }
    }

    /// The best base of the point `last`, and the segments after that base.
    fn way_to(&self, last: SegmentId, time_ms: u64) -> (String, Vec<String>) {
        let is_complete = |name: &str| self.backups.iter().any(|it| it.name == name && it.is_complete);
        let markers = self.ancestors(last).skip(1).flat_map(|id| self.markers_at(id));
        // A base that ended later has writes from after the point. All bases seem so if the clock was set back.
        let rank = |it: &&BaseMarker| {
            let excess_ms = it.ended_ms.saturating_sub(time_ms);
            (u64::MAX - excess_ms, is_complete(&it.base), it.after)
        };
        let marker = markers.max_by_key(rank).expect("a segment is a point only if its chain has a base");
        let ids = self.ancestors(last).take_while(|id| *id != marker.after);
        let mut segments: Vec<String> =
            ids.filter_map(|id| self.position_of(id)).map(|at| self.segments[at].path()).collect();
        segments.reverse();
        (marker.base.clone(), segments)
    }

    /// For each timeline, its newest backup after the point, and the segments that this backup may lack. Also one of those that is missing.
    fn later_than(&self, point: &IndexedPoint, base: &str) -> (Vec<String>, Option<SegmentId>) {
        let follows = |timeline: u64| self.rank(timeline) > self.rank(point.timeline);
        let is_beyond = |id: SegmentId| match point.position {
            _ if id.timeline != point.timeline => follows(id.timeline),
            Some((number, _)) => (id.number, id.time_ms) > (number, point.time_ms),
            None => id.time_ms > point.time_ms,
        };
        let (point_ms, _) = self.order_of(point);
        let is_later = |backup: &FullBackup| match self.marker_of(backup) {
            _ if backup.timeline != Some(point.timeline) => backup.timeline.is_some_and(follows),
            Some(marker) if is_beyond(marker.after) => true,
            // If the clock was set back after its segment, its end seems later than it was.
            Some(marker) => marker.after.time_ms <= point_ms && backup.corrected(marker.ended_ms) > point_ms,
            None => backup.order() > self.order_of(point),
        };
        let mut backups = Vec::<&FullBackup>::new();
        for backup in self.backups.iter().filter(|it| it.name != base && is_later(it)) {
            match backups.iter_mut().find(|it| it.timeline == backup.timeline) {
                Some(newest) if newest.order() < backup.order() => *newest = backup,
                Some(_) => {}
                None => backups.push(backup),
            }
        }
        let saved: Vec<SegmentId> = backups.iter().filter_map(|it| Some(self.marker_of(it)?.after)).collect();
        let is_saved = |id: SegmentId| saved.iter().any(|it| it.timeline == id.timeline && id <= *it);
        let is_needed = |id: SegmentId| is_beyond(id) && !is_saved(id);
        let segments = self.segments.iter().filter(|it| is_needed(it.id));
        // Pruning also takes the segments before a backup without a marker.
        let is_replaced = |id: SegmentId| {
            backups.iter().any(|it| it.timeline == Some(id.timeline) && it.taken_ms > id.time_ms)
        };
        let mut parents = segments.clone().filter_map(SegmentName::parent);
        let missing =
            parents.find(|id| self.position_of(*id).is_none() && is_needed(*id) && !is_replaced(*id));
        (backups.iter().map(|it| it.name.clone()).chain(segments.map(SegmentName::path)).collect(), missing)
    }

    /// The file that would mend a chain which lacks the segment `id`. Pruning deletes that segment once a base follows it.
    fn missing_file(&self, id: SegmentId) -> String {
        match self.unused_markers.iter().find(|it| it.after == id) {
            Some(marker) => marker.base.clone(),
            // The name of a marker begins in the same way.
            None => format!("{SEGMENT_FOLDER}{id}.*"),
        }
    }

    /// `id` and its parents, up to the beginning of the chain or to the first one that the place lacks.
    pub(super) fn ancestors(&self, id: SegmentId) -> impl Iterator<Item = SegmentId> {
        std::iter::successors(Some(id), move |id| self.segment(*id)?.parent())
    }

    fn children(&self, id: SegmentId) -> impl Iterator<Item = &SegmentName> {
        let first =
            self.segments.partition_point(|it| (it.id.timeline, it.id.number) <= (id.timeline, id.number));
        let next = self.segments[first..].iter().take_while(move |it| it.id.number == id.number + 1);
        next.filter(move |it| it.parent() == Some(id))
    }

    fn position_of(&self, id: SegmentId) -> Option<usize> {
        self.segments.binary_search_by_key(&id, |it| it.id).ok()
    }

    /// From the earliest end on.
    fn markers_at(&self, id: SegmentId) -> impl Iterator<Item = &BaseMarker> {
        let first = self.markers.partition_point(|it| it.after < id);
        self.markers[first..].iter().take_while(move |it| it.after == id)
    }

    fn marker_of(&self, backup: &FullBackup) -> Option<&BaseMarker> {
        self.markers.iter().find(|it| it.base == backup.name)
    }
}
