//! Checks that a place can restore a writer's last segment: that a base exists, and each segment after it.

use std::io;

use super::index::PlaceIndex;
use super::names::{BaseMarker, INCOMPLETE_SUFFIX, SegmentId, SegmentName, number_of};
use super::place::{BackupPlace, RootListing};
use super::segment_listing::{PAGE_NAMES, list_from, list_tail};

/// How many segments back a writer looks for a base that it does not know. Beyond that, it takes a new one.
pub(super) const SEARCHED_SEGMENTS_MAX: u64 = 16 * PAGE_NAMES;

/// The last segment that a place names.
pub(super) struct PlaceEnd {
    pub(super) head: SegmentId,
    /// `None` if only a marker names it.
    pub(super) path: Option<String>,
    /// The number from which a review lists.
    pub(super) first: u64,
}

pub(super) struct ReviewPlan {
    pub(super) head: SegmentId,
    /// The number from which to list the segments.
    pub(super) first: u64,
    /// While this full backup exists, only the last two segments of a bucket are listed.
    pub(super) trusted_base: Option<String>,
}

pub(super) enum ChainReview {
    /// The trusted base exists, and so do the last two segments.
    Trusted,
    /// The place restores this segment.
    Based(SegmentId, ChainBase),
    /// The place lacks the base, or a segment after it.
    Baseless,
    /// The place ends with another segment.
    Diverged,
}

#[derive(Clone, Debug)]
pub(super) struct ChainBase {
    pub(super) name: String,
    /// The number of the segment that its marker names.
    pub(super) after: u64,
    pub(super) is_complete: bool,
}

/// `None` if the place has no segment of this timeline.
pub(super) async fn find_end(place: &dyn BackupPlace, timeline: u64) -> io::Result<Option<PlaceEnd>> {
    // The last marker may be that of a backup that was never finished.
    let is_enough = |names: &[String]| {
        let markers = names.iter().filter_map(|it| BaseMarker::parse(it));
        markers.count() >= 2 || names.len() as u64 >= SEARCHED_SEGMENTS_MAX / 2
    };
    let names = list_tail(place, timeline, &is_enough).await?;
    let index = PlaceIndex::new(Vec::new(), &names);
    let first = names.iter().find_map(|it| number_of(it)).unwrap_or(0);
    let end = |head| PlaceEnd { head, path: index.segment(head).map(SegmentName::path), first };
    Ok(index.last_named().map(end))
}

pub(super) async fn review(root: &RootListing<'_>, plan: ReviewPlan) -> io::Result<ChainReview> {
    // One listing of a folder has all names.
    if let Some(base) = &plan.trusted_base
        && root.place.is_bucket()
        && root.names(base).await?.contains(base)
        && ends_with(root.place, plan.head).await?
    {
        return Ok(ChainReview::Trusted);
    }
    let names = list_from(root.place, plan.head.timeline, plan.first).await?;
    let index = PlaceIndex::new(Vec::new(), &names);
    if index.last_named() != Some(plan.head) {
        return Ok(ChainReview::Diverged);
    }
    let mut incomplete = None;
    for marker in index.markers_behind(plan.head) {
        let files = root.names(&marker.base).await?;
        if !files.contains(&marker.base) {
            continue;
        }
        let is_complete = !files.contains(&format!("{}{INCOMPLETE_SUFFIX}", marker.base));
        let base = ChainBase { name: marker.base.clone(), after: marker.after.number, is_complete };
        if is_complete {
            return Ok(ChainReview::Based(plan.head, base));
        }
        incomplete.get_or_insert(base);
    }
    Ok(incomplete.map_or(ChainReview::Baseless, |base| ChainReview::Based(plan.head, base)))
}

/// Whether the place ends with `head`, and has its parent.
async fn ends_with(place: &dyn BackupPlace, head: SegmentId) -> io::Result<bool> {
    let names = list_from(place, head.timeline, head.number.saturating_sub(1)).await?;
    let index = PlaceIndex::new(Vec::new(), &names);
    let parent = index.segment(head).and_then(SegmentName::parent);
    Ok(index.last_named() == Some(head) && parent.is_none_or(|it| index.segment(it).is_some()))
}
