//! Checks that a place can restore a writer's last segment: that a base and each segment after it exist, and are not cut off.

use std::cmp::Reverse;
use std::io;

use super::index::PlaceIndex;
use super::names::{BaseMarker, INCOMPLETE_SUFFIX, SEGMENT_FOLDER, SegmentId, SegmentName, number_of};
use super::place::{BackupPlace, NamePage, RootListing};
use super::segment_listing::{PAGE_NAMES, list_from, list_tail};
use super::truncated_files::WholeFiles;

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
    /// A restore of this segment would need the file with this name, which is cut off.
    Truncated(SegmentId, String),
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

pub(super) async fn review(
    root: &RootListing<'_>,
    whole: &WholeFiles,
    plan: ReviewPlan,
) -> io::Result<ChainReview> {
    let (place, head) = (root.place, plan.head);
    // One listing of a folder has all names.
    if let Some(base) = plan.trusted_base
        && place.is_bucket()
        && let Some(size) = root.files(&base).await?.size_of(&base)
        && let Some(mut files) = last_segments(place, head).await?
    {
        files.push((base, size));
        if whole.find_truncated(place, files).await?.is_none() {
            return Ok(ChainReview::Trusted);
        }
    }
    let listing = list_from(place, head.timeline, plan.first).await?;
    let index = PlaceIndex::new(Vec::new(), &listing.names);
    if index.last_named() != Some(head) {
        return Ok(ChainReview::Diverged);
    }
    let (base, mut files) = find_base(root, &index, head).await?;
    whole.retain(&|path| size_of_segment(&listing, path).is_some() || files.iter().any(|it| it.0 == path));
    let Some(base) = base else { return Ok(ChainReview::Baseless) };
    files.extend(segments_after(base.after, head, &index, &listing));
    Ok(match whole.find_truncated(place, files).await? {
        Some(name) => ChainReview::Truncated(head, name),
        None => ChainReview::Based(head, base),
    })
}

/// `head` and its parent with their sizes. `None` unless the place has both, and ends with `head`.
async fn last_segments(place: &dyn BackupPlace, head: SegmentId) -> io::Result<Option<Vec<(String, u64)>>> {
    let listing = list_from(place, head.timeline, head.number.saturating_sub(1)).await?;
    let index = PlaceIndex::new(Vec::new(), &listing.names);
    let parent = index.segment(head).and_then(SegmentName::parent);
    let has_both = index.last_named() == Some(head) && parent.is_none_or(|it| index.segment(it).is_some());
    Ok(has_both.then(|| segments_after(head.number.saturating_sub(2), head, &index, &listing)))
}

/// The base from which a restore reaches `head`. Also gives that base and all later ones with their sizes, because a restore reads them.
async fn find_base(
    root: &RootListing<'_>,
    index: &PlaceIndex,
    head: SegmentId,
) -> io::Result<(Option<ChainBase>, Vec<(String, u64)>)> {
    let (mut best, mut best_rank, mut bases) = (None, None, Vec::new());
    for marker in index.markers_behind(head) {
        let files = root.files(&marker.base).await?;
        let Some(size) = files.size_of(&marker.base) else { continue };
        bases.push((marker.base.clone(), size));
        let is_complete = !files.names.contains(&format!("{}{INCOMPLETE_SUFFIX}", marker.base));
        // A restore avoids a base that ended after the last segment, unless no segment follows that base.
        let excess_ms = if marker.after == head { 0 } else { marker.ended_ms.saturating_sub(head.time_ms) };
        let rank = Some((Reverse(excess_ms), is_complete));
        if rank > best_rank {
            best = Some(ChainBase { name: marker.base.clone(), after: marker.after.number, is_complete });
            best_rank = rank;
        }
        if excess_ms == 0 && is_complete {
            break;
        }
    }
    Ok((best, bases))
}

/// The segments after the number `after` that lead to `head`, with their sizes.
fn segments_after(after: u64, head: SegmentId, index: &PlaceIndex, listing: &NamePage) -> Vec<(String, u64)> {
    let ids = index.ancestors(head).take_while(|it| it.number > after);
    let paths = ids.filter_map(|it| index.segment(it)).map(SegmentName::path);
    paths.filter_map(|path| size_of_segment(listing, &path).map(|size| (path, size))).collect()
}

fn size_of_segment(listing: &NamePage, path: &str) -> Option<u64> {
    listing.size_of(path.strip_prefix(SEGMENT_FOLDER)?)
}
