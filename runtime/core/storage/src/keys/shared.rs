//! The state that the handles of a store share, and the jobs that they submit.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::{io, mem};

use parking_lot::Mutex;
use synod_protocols::StoreId;
use tokio::sync::watch;

use crate::keys::appender::{AppendKind, Appender};
use crate::keys::maintenance::scheduler::KeysMaintenance;
use crate::keys::memory::index::{RecordSummary, sort_out};
use crate::keys::memory::view::KeysView;
use crate::keys::options::Change;
use crate::keys::record::{KeyRecord, RecordAction, RecordPlace};
use crate::keys::segment::{directory, segment_path};
use crate::keys::submission::{Submission, Work, WriteCallback};
use crate::keys::watermark::Flush;
use crate::log::{LogFailure, WriteFault};
use crate::worker::Worker;

/// The insides of a store. Where two of the locks are held, they were taken in the order in which they stand here.
pub(crate) struct SharedKeys {
    pub(crate) store: StoreId,
    writer: Arc<dyn Worker>,
    pub(crate) reader: Arc<dyn Worker>,
    /// Locked by jobs of the writer only, hence never waited for.
    appender: Mutex<Appender>,
    maintenance: Mutex<KeysMaintenance>,
    queue: Mutex<SubmissionQueue>,
    /// Never locked while the disk works.
    pub(crate) view: Mutex<KeysView>,
    /// What ended the store, once it has ended.
    failure: watch::Sender<Option<LogFailure>>,
}

#[derive(Default)]
struct SubmissionQueue {
    submissions: Vec<Submission>,
    /// The number of the last submission.
    last: u64,
    committing: bool,
    tending: bool,
    marking: bool,
    /// Nothing is written any more: the store has failed, or was closed.
    ended: bool,
}

/// Where the records of a submission are. A deletion that has nothing to delete has none.
type RecordPlaces = Vec<Option<RecordPlace>>;

impl SharedKeys {
    pub(crate) fn new(
        writer: Arc<dyn Worker>,
        reader: Arc<dyn Worker>,
        appender: Appender,
        view: Mutex<KeysView>,
    ) -> Self {
        Self {
            store: appender.store,
            writer,
            reader,
            appender: Mutex::new(appender),
            maintenance: Mutex::default(),
            queue: Mutex::default(),
            view,
            failure: watch::Sender::default(),
        }
    }

    /// Queues a write, and the job that commits it unless one is queued.
    pub(crate) fn submit(self: &Arc<Self>, work: Work, answer: WriteCallback) {
        if let Err(fault) = work.check() {
            return answer(Err(fault));
        }
        let mut queue = self.queue.lock();
        if queue.ended {
            drop(queue);
            return answer(Err(WriteFault::Failed));
        }
        queue.last += 1;
        self.view.lock().pending.add(queue.last, &work);
        let submission = Submission::new(queue.last, work, answer);
        queue.submissions.push(submission);
        let is_first = !mem::replace(&mut queue.committing, true);
        drop(queue);
        if is_first {
            self.run_on_writer(Self::commit);
        }
    }

    /// Whether nothing is written any more.
    pub(crate) fn has_ended(&self) -> bool {
        self.queue.lock().ended
    }

    /// Hears what ends the store.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<LogFailure>> {
        self.failure.subscribe()
    }

    /// Lets the writer run a job. One that panics is the end of the store: what it has left undone is unknown.
    pub(crate) fn run_on_writer(self: &Arc<Self>, job: impl FnOnce(&Arc<Self>) + Send + 'static) {
        let shared = Arc::clone(self);
        self.writer.submit(Box::new(move || shared.run(job)));
    }

    fn run(self: &Arc<Self>, job: impl FnOnce(&Arc<Self>)) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| job(self))) {
            self.end(LogFailure::Panic);
            resume_unwind(panic);
        }
    }

    /// Makes durable what has arrived, with one sync, and answers.
    fn commit(self: &Arc<Self>) {
        let (submissions, ended) = {
            let mut queue = self.queue.lock();
            queue.committing = false;
            (VecDeque::from(mem::take(&mut queue.submissions)), queue.ended)
        };
        if !ended {
            let shared = Arc::clone(self);
            self.writer.continue_with_sync(Box::new(move || shared.commit_submissions(submissions)));
        }
    }

    fn commit_submissions(self: &Arc<Self>, mut submissions: VecDeque<Submission>) {
        while !submissions.is_empty() {
            let mut appender = self.appender.lock();
            let outcomes = self.append(&mut appender, &submissions).and_then(|outcomes| {
                appender.sync(&self.view)?;
                Ok(outcomes)
            });
            let outcomes = match outcomes {
                Ok(outcomes) => outcomes,
                Err(error) => return self.fail(&appender, error),
            };
            drop(appender);
            for (submission, places) in submissions.drain(..outcomes.len()).zip(outcomes) {
                self.settle(&submission, places.as_ref());
                submission.tell(places.map(drop).ok_or(WriteFault::NoSpace));
            }
        }
        self.tend_soon();
        self.mark_soon();
    }

    /// Appends submissions, each one whole, up to the first one for which there is no space; that one has no places. Those behind it wait until it
    /// is answered: otherwise a crash could keep a later write without an earlier one that nobody refused.
    fn append(
        &self,
        appender: &mut Appender,
        submissions: &VecDeque<Submission>,
    ) -> io::Result<Vec<Option<RecordPlaces>>> {
        appender.mark()?;
        let mut outcomes = Vec::with_capacity(submissions.len());
        for submission in submissions {
            let work = &submission.work;
            let purpose = if work.only_deletes() { AppendKind::Deletions } else { AppendKind::Values };
            let needed = self.needed(work);
            if needed.contains(&true) && !appender.make_room(&self.view, work.bytes(), purpose)? {
                appender.counters.refusals.inc();
                outcomes.push(None);
                break;
            }
            outcomes.push(Some(append_work(appender, work, &needed)?));
        }
        Ok(outcomes)
    }

    /// Which records of a submission have to be written: all but the deletions that have nothing to delete.
    fn needed(&self, work: &Work) -> Vec<bool> {
        let view = self.view.lock();
        match work {
            Work::Changes(changes) => {
                let is_needed =
                    |change: &Change| change.value.is_some() || view.may_contain(change.machine, &change.key);
                changes.iter().map(is_needed).collect()
            }
            Work::Remove(_) => vec![true],
        }
    }

    /// Moves a submission from the changes under way to the index, or forgets it if it was refused.
    fn settle(&self, submission: &Submission, places: Option<&RecordPlaces>) {
        if let (Work::Remove(machine), Some(places)) = (&submission.work, places)
            && let [Some(place)] = places[..]
        {
            // A machine may have millions of keys: they are counted while others look at the rest.
            let tree = self.view.lock().index.take(*machine);
            let left = tree.as_ref().map(|tree| sort_out(tree, place));
            let mut view = self.view.lock();
            if let Some((rest, freed)) = left {
                view.index.give_back(*machine, rest, &freed);
            }
        }
        let mut view = self.view.lock();
        for trace in places.into_iter().flat_map(|places| traces(&submission.work, places)) {
            view.index.apply(&trace);
        }
        view.pending.settle(submission.number, &submission.work);
    }

    pub(super) fn retire_segments(self: &Arc<Self>) -> Option<u64> {
        self.oldest_segment()?;
        let mut appender = self.appender.lock();
        let Some(last) = appender.newest.as_ref().map(|newest| newest.number) else { return Some(0) };
        appender.begin_segment(&self.view).map_err(|error| self.fail(&appender, error)).ok()?;
        let first = appender.newest.as_ref().map(|newest| newest.number).filter(|first| *first > last)?;
        self.maintenance.lock().retired_before = first;
        self.tend_soon();
        Some(first.into())
    }

    /// `None` once the store has ended.
    pub(crate) fn oldest_segment(&self) -> Option<u64> {
        let oldest = self.view.lock().index.segments.keys().next().copied();
        (!self.has_ended()).then(|| oldest.map_or(0, u64::from))
    }

    /// Queues a step of what is done between writes, unless one is queued.
    pub(crate) fn tend_soon(self: &Arc<Self>) {
        let is_first = {
            let mut queue = self.queue.lock();
            !queue.ended && !mem::replace(&mut queue.tending, true)
        };
        if is_first {
            self.run_on_writer(Self::tend);
        }
    }

    fn tend(self: &Arc<Self>) {
        let ended = {
            let mut queue = self.queue.lock();
            queue.tending = false;
            queue.ended
        };
        if ended {
            return;
        }
        let mut appender = self.appender.lock();
        let again = self.maintenance.lock().tend(&mut appender, &self.view);
        match again {
            Ok(true) => self.tend_soon(),
            Ok(false) => {}
            Err(error) => self.fail(&appender, error),
        }
    }

    /// Says in a mark what is durable once nothing else has come for a while. The mark is not synced by itself.
    fn mark_soon(self: &Arc<Self>) {
        let is_first = {
            let mut queue = self.queue.lock();
            !queue.committing && !queue.ended && !mem::replace(&mut queue.marking, true)
        };
        if is_first {
            // Not for a store that nobody holds any more.
            let shared = Arc::downgrade(self);
            self.writer.submit_idle(Box::new(move || {
                if let Some(shared) = shared.upgrade() {
                    shared.run(|shared| shared.mark());
                }
            }));
        }
    }

    fn mark(&self) {
        let is_idle = {
            let mut queue = self.queue.lock();
            queue.marking = false;
            !queue.committing && !queue.ended
        };
        if !is_idle {
            return;
        }
        let mut appender = self.appender.lock();
        appender.write_watermark(Flush::Eventually);
        if let Err(error) = appender.mark().and_then(|_| appender.flush()) {
            self.fail(&appender, error);
        }
    }

    /// Makes everything durable and accepts nothing any more.
    pub(crate) fn close(&self) -> Result<(), WriteFault> {
        if mem::replace(&mut self.queue.lock().ended, true) {
            return Err(WriteFault::Failed);
        }
        let mut appender = self.appender.lock();
        appender.write_watermark(Flush::Now);
        let closed = appender.mark().and_then(|_| appender.sync(&self.view));
        closed.map_err(|error| {
            self.fail(&appender, error);
            WriteFault::Failed
        })
    }

    fn fail(&self, appender: &Appender, error: io::Error) {
        appender.counters.failures.inc();
        let path = appender.newest.as_ref().map_or(directory().into(), |newest| segment_path(newest.number));
        self.end(LogFailure::Write { path, source: Arc::new(error) });
    }

    /// Ends the store. The first failure is the one that is told.
    fn end(&self, failure: LogFailure) {
        let left = {
            let mut queue = self.queue.lock();
            queue.ended = true;
            mem::take(&mut queue.submissions)
        };
        self.failure.send_if_modified(|first| {
            let is_first = first.is_none();
            first.get_or_insert(failure);
            is_first
        });
        drop(left);
    }
}

fn append_work(appender: &mut Appender, work: &Work, needed: &[bool]) -> io::Result<RecordPlaces> {
    let last = needed.iter().rposition(|needed| *needed);
    let mut places = RecordPlaces::with_capacity(needed.len());
    for (at, record) in records(work).enumerate() {
        let record = KeyRecord { closes: Some(at) == last, ..record };
        places.push(if needed[at] { Some(appender.append(&record)?) } else { None });
    }
    Ok(places)
}

fn records(work: &Work) -> impl Iterator<Item = KeyRecord<'_>> {
    let (changes, removed) = match work {
        Work::Changes(changes) => (changes.as_slice(), None),
        Work::Remove(machine) => (&[][..], Some(*machine)),
    };
    let changes = changes.iter().map(|change| {
        let action = if change.value.is_some() { RecordAction::Put } else { RecordAction::Delete };
        let value = change.value.as_deref().unwrap_or_default();
        KeyRecord { action, closes: false, machine: change.machine, key: &change.key, value }
    });
    let removed = removed.map(|machine| KeyRecord {
        action: RecordAction::Remove,
        closes: false,
        machine,
        key: &[],
        value: &[],
    });
    changes.chain(removed)
}

fn traces<'a>(work: &'a Work, places: &'a RecordPlaces) -> impl Iterator<Item = RecordSummary<'a>> {
    let written = records(work).zip(places);
    written.filter_map(|(record, place)| place.map(|place| RecordSummary::of(&record, place)))
}
