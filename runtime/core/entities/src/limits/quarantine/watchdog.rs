//! The thread that finds the work that hangs, or that aborts the process.
//!
//! Work is charged for its processor time, and for each tick at which its thread sleeps. No clock is read.
//! So a paused process, a thread that waits for a core, and one that waits for swapped memory are not charged.

use std::cmp::Reverse;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak, mpsc};
use std::thread;
use std::time::Duration;

use synod_actors::entity_name::kind_of;

use crate::limits::quarantine::abort_signal::AbortDelay;
use crate::limits::quarantine::list::SetAsideWork;
use crate::limits::quarantine::state::WorkQuarantine;
use crate::limits::quarantine::thread_slot::{ThreadSlot, WorkNote};
use crate::limits::quarantine::work::WorkSort;

const TICK: Duration = Duration::from_millis(200);
/// After so many ticks the log names the work.
const WARNING_TICKS: u32 = 10;
/// The load of the threads is measured over so many ticks.
const LOAD_TICKS: u32 = 300;

/// The work that one thread ran at the last tick.
#[derive(Default)]
struct ObservedWork {
    note: WorkNote,
    ticks: u32,
    charged: Duration,
    processor_time: Option<Duration>,
    is_hung: bool,
}

/// Starts the thread, which ends with the node.
#[expect(
    clippy::disallowed_methods,
    reason = "it runs while the threads of actors are stuck, and never in simulation"
)]
pub(super) fn start(quarantine: &Arc<WorkQuarantine>) {
    let (weak, (sender, receiver)) = (Arc::downgrade(quarantine), mpsc::channel::<AbortDelay>());
    let watch = move || {
        let Ok(delay) = receiver.recv() else { return };
        let (mut observed, mut times) = (Vec::new(), Vec::new());
        for tick in (0..LOAD_TICKS).cycle() {
            thread::park_timeout(TICK);
            let Some(quarantine) = weak.upgrade().filter(|it| !it.has_ended.load(Ordering::Relaxed)) else {
                return;
            };
            let slots: Vec<_> = quarantine.slots.0.lock().iter().map(Weak::upgrade).collect();
            if delay.is_aborting() {
                let aborting = slots.iter().flatten().filter(|slot| slot.is_aborting() != Some(false));
                return aborting.filter_map(|it| it.running()).for_each(|it| record_abort(&quarantine, &it));
            }
            if tick == 0 {
                let now = Vec::from_iter(slots.iter().map(|slot| Some(slot.as_ref()?.usage()?.1)));
                quarantine.has_hot_thread.store(has_hot_thread(&times, &now), Ordering::Relaxed);
                times = now;
            }
            observed.resize_with(slots.len(), ObservedWork::default);
            observed.iter_mut().zip(slots).for_each(|(work, slot)| work.observe(slot.as_deref()));
            judge(&quarantine, &mut observed);
        }
    };
    match thread::Builder::new().name("watchdog".to_owned()).spawn(watch) {
        Ok(watchdog) => sender.send(AbortDelay::new(watchdog.thread().clone())).expect("the thread waits"),
        Err(error) => {
            tracing::error!(%error, "cannot start the watchdog, so work that hangs is not set aside")
        }
    }
}

impl ObservedWork {
    fn observe(&mut self, slot: Option<&ThreadSlot>) {
        let note = slot.and_then(ThreadSlot::running);
        if note.as_ref().is_none_or(|note| note.number != self.note.number) {
            *self = Self { note: note.unwrap_or_default(), ..Self::default() };
            return;
        }
        self.ticks += 1;
        let (is_asleep, time) = slot.and_then(ThreadSlot::usage).unzip();
        let before = std::mem::replace(&mut self.processor_time, time);
        self.charged += match is_asleep {
            Some(false) => time.zip(before).map_or(Duration::ZERO, |(now, then)| now.saturating_sub(then)),
            Some(true) | None => TICK,
        };
    }
}

/// Takes the processor times of the threads at two measurements.
fn has_hot_thread(before: &[Option<Duration>], now: &[Option<Duration>]) -> bool {
    let used = || before.iter().zip(now).filter_map(|(before, now)| (*now)?.checked_sub((*before)?));
    let hot = TICK * LOAD_TICKS * 9 / 10;
    used().any(|time| time >= hot) && used().filter(|time| *time >= hot / 2).count() == 1
}

fn judge(quarantine: &WorkQuarantine, observed: &mut [ObservedWork]) {
    let node = quarantine.system.name();
    for ObservedWork { note, .. } in observed.iter().filter(|it| it.ticks == WARNING_TICKS) {
        let (entity, work, code) = (&note.entity, note.work().to_string(), code_of(quarantine, note));
        tracing::warn!(%node, entity, work, "{code} has blocked its thread for 2 s, and other entities wait");
    }
    if observed.iter().any(|it| it.is_hung) {
        // Later work may only wait for a lock that the first one holds.
        return;
    }
    let limit_of = |it: &ObservedWork| quarantine.limit_of(kind_of(&it.note.entity));
    let passed = observed.iter().filter(|it| it.charged > limit_of(it)).map(limit_of).max();
    // Work that waits for a lock is charged faster than its holder, which competes for a core. So the oldest work is judged first.
    let suspects = observed.iter_mut().filter(|it| Some(limit_of(it)) <= passed);
    let oldest = suspects.max_by_key(|it| (it.ticks, Reverse(it.charged)));
    let Some(first) = oldest.filter(|it| it.charged > limit_of(it)) else {
        quarantine.stuck.send_if_modified(|stuck| stuck.take().is_some());
        return;
    };
    first.is_hung = true;
    let (entity, work) = (&first.note.entity, first.note.work());
    let (code, limit) = (code_of(quarantine, &first.note), quarantine.limit_of(kind_of(entity)));
    let reason = format!("{code} blocked a thread of {node} for more than {limit:?}");
    let entry = SetAsideWork::new(entity, &work.to_string(), &reason);
    quarantine.record(&if entry.is_batch() { entry.suspected(quarantine.now_ms()) } else { entry });
    quarantine.stuck.send_replace(Some(format!("the entity {entity:?} hangs: {reason}")));
}

fn record_abort(quarantine: &WorkQuarantine, note: &WorkNote) {
    let (code, node, now_ms) = (code_of(quarantine, note), quarantine.system.name(), quarantine.now_ms());
    let reason = format!("{code} aborted the process of {node}");
    let entry = SetAsideWork::new(&note.entity, &note.work().to_string(), &reason).suspected(now_ms);
    quarantine.record(&SetAsideWork { aborts_ms: vec![now_ms], ..entry });
}

/// The code in the words of its programmer.
fn code_of(quarantine: &WorkQuarantine, note: &WorkNote) -> String {
    match note.work().sort {
        WorkSort::Wake => "the replay of its events".to_owned(),
        WorkSort::Message(number, _) => {
            format!("the handler of {}", quarantine.message_id(kind_of(&note.entity), number))
        }
        WorkSort::Workflow => "a workflow".to_owned(),
        WorkSort::Item(..) | WorkSort::Batch | WorkSort::Offset => "a projection".to_owned(),
    }
}
