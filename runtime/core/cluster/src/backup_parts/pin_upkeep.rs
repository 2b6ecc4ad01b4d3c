//! Keeps a node's pins: moves them, ends their leases, and stores their names so that they hold from the next start.

use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::BytesMut;
use synod_actors::actor::ActorSystem;
use synod_protocols::LogIndex;
use synod_storage::{Disk, read_page, write_page};
use synod_wire::{Form, decode, encode};
use tokio::time::{Instant, sleep};

use crate::backup_parts::messages::{GroupProgress, PinLogs, PinSettings};
use crate::node::Node;
use crate::replicated::{PinnedPlace, Replicas};

/// How long a pin lasts without a word from a node that has the setting.
pub const PIN_LEASE: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// It exists only while the node has pins. Earlier releases ignore it.
const FILE: &str = "pins";
const FILE_BYTES_MAX: usize = 1 << 16;
/// Once the pinned logs take this part of their bound, all entries count as writes. Otherwise ticks would fill it in an idle cluster.
const FILLING_PARTS: u64 = 4;

/// Pins the logs for the places that the last process had. Call it before a replica starts.
pub fn resume_pins(node: &Node) {
    let Some(stored) = node.env().disk.as_deref().and_then(read_file) else { return };
    for settings in stored {
        pin_logs(node, PinLogs { settings, saved: None });
    }
}

/// Sets or renews the pin of a place. Gives the progress of the replicas here.
pub fn pin_logs(node: &Node, PinLogs { settings, saved }: PinLogs) -> Vec<GroupProgress> {
    let (replicas, lease_end) = (node.replicas(), Instant::now() + PIN_LEASE);
    let PinSettings { place, bytes_max, purge_wait_ms } = settings;
    let purge_wait = Duration::from_millis(purge_wait_ms);
    let (has_moved, had_task) = {
        let mut table = replicas.pins.table.lock();
        let new = || PinnedPlace {
            marks: None,
            taken_ms: 0,
            unsaved_since_ms: None,
            bytes_max,
            purge_wait,
            lease_end,
        };
        let pinned = table.places.entry(place, new);
        pinned.bytes_max = bytes_max;
        pinned.purge_wait = purge_wait;
        pinned.lease_end = lease_end;
        let moved = saved.filter(|saved| pinned.marks.is_none() || saved.taken_ms != pinned.taken_ms);
        let has_moved = moved.is_some();
        if let Some(saved) = moved {
            pinned.taken_ms = saved.taken_ms;
            pinned.marks = Some(saved.groups.into_iter().map(|(name, at)| (name, LogIndex(at))).collect());
        }
        (has_moved, std::mem::replace(&mut table.has_task, true))
    };
    if has_moved {
        replicas.move_pins();
    }
    if !had_task {
        node.system().core.run(0, run(node.system().clone()));
    }
    let mut groups = note_unsaved(node, &replicas);
    if replicas.pins.bytes() > bytes_max / FILLING_PARTS {
        groups.iter_mut().for_each(|group| group.written = group.applied);
    }
    groups
}

/// The time of the oldest write in this node's replicas that a place lacks.
pub fn unsaved_since_ms(node: &Node, place: &str) -> Option<u64> {
    let replicas = node.replicas();
    note_unsaved(node, &replicas);
    let table = replicas.pins.table.lock();
    table.places.lookup(place)?.unsaved_since_ms
}

/// Compares the replicas with each place, and gives their progress.
fn note_unsaved(node: &Node, replicas: &Replicas) -> Vec<GroupProgress> {
    let mut groups = Vec::new();
    for (service, written, applied) in replicas.written() {
        groups.push(GroupProgress { service, written: written.0, applied: applied.0 });
    }
    let now = node.env().clock.wall().as_millis() as u64;
    let mut table = replicas.pins.table.lock();
    for place in table.places.values_mut() {
        let lacks = |it: &GroupProgress| place.mark_of(&it.service).is_some_and(|mark| it.written > mark.0);
        // The marks have all that was written before their time.
        let since = place.unsaved_since_ms.unwrap_or(now).max(place.taken_ms).min(now);
        place.unsaved_since_ms = groups.iter().any(lacks).then_some(since);
    }
    groups
}

/// Runs while the node has pins.
async fn run(system: ActorSystem) {
    let mut stored = None;
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(node) = Node::around(&system) else { return };
        let replicas = node.replicas();
        let places = leased_places(&replicas);
        note_unsaved(&node, &replicas);
        if stored.as_ref() != Some(&places) {
            replicas.move_pins();
            let written = places.clone();
            // A full disk overrides the pins anyway. The next round tries again.
            if node.env().on_disk("pins", move |disk| write_file(disk, &written)).await.is_err() {
                continue;
            }
            stored = Some(places);
        }
        let mut table = replicas.pins.table.lock();
        if table.places.is_empty() {
            table.has_task = false;
            return;
        }
    }
}

/// Drops the pins whose lease has ended, and gives the others.
fn leased_places(replicas: &Replicas) -> Vec<PinSettings> {
    let (mut table, now) = (replicas.pins.table.lock(), Instant::now());
    table.places.retain(|_, place| place.lease_end > now);
    let settings = |(name, place): (&String, &PinnedPlace)| PinSettings {
        place: name.clone(),
        bytes_max: place.bytes_max,
        purge_wait_ms: place.purge_wait.as_millis() as u64,
    };
    table.places.iter().map(settings).collect()
}

/// `None` if there is none, or it is damaged. The next message then pins the logs.
fn read_file(disk: &dyn Disk) -> Option<Vec<PinSettings>> {
    decode(&read_page(disk, Path::new(FILE), FILE_BYTES_MAX).ok()??, FILE_BYTES_MAX).ok()
}

fn write_file(disk: &dyn Disk, places: &[PinSettings]) -> io::Result<()> {
    if places.is_empty() {
        return match disk.remove(Path::new(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
    }
    let mut bytes = BytesMut::new();
    encode(places, Form::Named, &mut bytes).map_err(io::Error::other)?;
    write_page(disk, Path::new(FILE), &bytes)
}
