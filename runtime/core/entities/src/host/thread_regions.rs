//! The regions of one pool on one thread. The actor of any of them takes bundles for all, and calls them without waking their actors.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use actix::Response;
use bytes::{Buf, Bytes, BytesMut};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use crate::features::indexes::reading::QueriedShard;
use crate::features::live::watches::ThreadWatches;
use crate::host::delivery::CallSource;
use crate::host::guarded_cell::GuardedCell;
use crate::host::receipts::is_keeping;
use crate::host::region::Region;
use crate::host::reply_batch::{FinishedBundles, ReplyBatch};
use crate::messages::delivery::{BundleAnswers, BundleRequest};
use crate::persistence::call_result::CallResult;
use crate::routing::packing::{
    BUNDLES_MAX, ShardBundle, put_bundle_answers, put_call_answer, take_bundle, take_call,
};

/// Bytes of answers after which those of further bundles are dropped. Their sender asks each shard again. Answers to single calls take the next reply.
const ANSWERS_BYTES_MAX: usize = 1 << 20;
/// How long writes that are finished wait for the others of their request. Those usually share a sync, and a later answer costs a round trip.
const STRAGGLER_WAIT: Duration = Duration::from_millis(20);
/// Maximum number of requests whose answers wait to be collected, and for how long. A sender that finds none sends its bundles again.
const UNCOLLECTED_MAX: (usize, Duration) = (4_096, Duration::from_secs(1));

pub(crate) struct ThreadRegions {
    pub(super) watches: ThreadWatches,
    /// By shard.
    regions: RefCell<Vec<Weak<GuardedCell<Region>>>>,
    /// By ticket, so the oldest is first.
    uncollected: RefCell<BTreeMap<u64, (Instant, OpenBundles)>>,
    last_ticket: Cell<u64>,
}

/// The bundles of one request, some of which are not answered.
struct OpenBundles {
    /// The sender of the first one. Nobody else may collect them.
    sender: u64,
    finished: Rc<FinishedBundles>,
    /// Whether one may wait for a lock. The others must not wait for it: the decision may be next in one of their queues.
    meets_lock: bool,
    form: BundleForm,
}

/// How the bundles of a request and their answers are packed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BundleForm {
    Whole,
    Frame,
}

impl BundleForm {
    /// Whether each call is answered when it is finished. No caller waits for the answers to an outbox, so those share replies.
    fn answers_each(self, sender: u64) -> bool {
        self == Self::Frame && !is_keeping(sender)
    }

    /// The next bundle, with its predecessor if it is a frame.
    fn take(self, bundles: &mut Bytes) -> Option<(Option<u64>, ShardBundle)> {
        let predecessor = if self == Self::Frame { Some(bundles.try_get_u64().ok()?) } else { None };
        Some((predecessor, take_bundle(bundles)?))
    }
}

impl ThreadRegions {
    pub(crate) fn new(watches: ThreadWatches) -> Self {
        let (regions, uncollected, last_ticket) = Default::default();
        Self { watches, regions, uncollected, last_ticket }
    }

    pub(crate) fn insert(&self, shard: u32, region: &Rc<GuardedCell<Region>>) {
        let (mut regions, at) = (self.regions.borrow_mut(), shard as usize);
        let length = regions.len().max(at + 1);
        regions.resize(length, Weak::new());
        regions[at] = Rc::downgrade(region);
    }

    /// Answers at once if a bundle or a streamed call is finished, so that no read waits for a write.
    pub(crate) fn serve(
        self: &Rc<Self>,
        request: BundleRequest,
        source: CallSource,
    ) -> Response<BundleAnswers> {
        let open = match request {
            BundleRequest::Deliver { bundles } => Some(self.deliver(bundles, BundleForm::Whole, source)),
            BundleRequest::Stream { frames } => Some(self.deliver(frames, BundleForm::Frame, source)),
            BundleRequest::Collect { sender, ticket } => self.take(ticket, source.name_of(sender)),
        };
        let Some(open) = open else { return Response::reply(BundleAnswers::default()) };
        if open.finished.is_ready() {
            return Response::reply(self.answer(open));
        }
        let thread = self.clone();
        Response::fut(async move {
            open.finished.ready().await;
            let is_partial = !open.finished.is_complete();
            if is_partial && open.form.answers_each(open.sender) {
                // The rounds of other shards may settle in this turn.
                yield_now().await;
            } else if is_partial && !open.meets_lock {
                let _ = timeout(STRAGGLER_WAIT, open.finished.complete()).await;
            }
            thread.answer(open)
        })
    }

    /// Those of these shards that regions of this thread own, each once.
    pub(crate) fn queried(&self, shards: &[u32]) -> Vec<QueriedShard> {
        let regions = self.regions.borrow();
        let mut seen = vec![false; regions.len()];
        let queried = |shard: &u32| {
            let is_repeated = std::mem::replace(seen.get_mut(*shard as usize)?, true);
            regions[*shard as usize].upgrade().filter(|_| !is_repeated)?.with(Region::queried)?
        };
        shards.iter().filter_map(queried).collect()
    }

    pub(crate) fn forget_uncollected(&self) {
        let mut uncollected = self.uncollected.borrow_mut();
        let (count_max, time_max) = UNCOLLECTED_MAX;
        while uncollected.len() > count_max
            || uncollected.first_key_value().is_some_and(|(_, (since, _))| since.elapsed() > time_max)
        {
            uncollected.pop_first();
        }
    }

    fn deliver(&self, mut bundles: Bytes, form: BundleForm, source: CallSource) -> OpenBundles {
        let (finished, mut first_sender, mut meets_lock) = (Rc::<FinishedBundles>::default(), None, false);
        let mut seen = vec![false; self.regions.borrow().len()];
        for (position, bundle) in (0..BUNDLES_MAX).zip(std::iter::from_fn(|| form.take(&mut bundles))) {
            let (predecessor, ShardBundle { shard, sender, first, mut calls }) = bundle;
            first_sender.get_or_insert(source.name_of(sender));
            let batch = if form.answers_each(source.name_of(sender)) {
                ReplyBatch::streamed(&finished, position)
            } else {
                ReplyBatch::new(&finished, position)
            };
            // The limits of a region hold for one bundle, so a client's request has only one for it. A member has many outboxes.
            let is_new = seen
                .get_mut(shard as usize)
                .is_some_and(|seen| !std::mem::replace(seen, source == CallSource::Client));
            let region = is_new.then(|| self.regions.borrow()[shard as usize].upgrade()).flatten();
            match region.filter(|region| region.with(|region| region.accepts_calls()) == Some(true)) {
                Some(region) => {
                    _ = region.with(|region| {
                        region.deliver(source, sender, first, predecessor, calls, batch);
                        meets_lock |= region.tenure.locks.table.holds_back(source.name_of(sender));
                    })
                }
                None => std::iter::from_fn(|| take_call(&mut calls))
                    .for_each(|_| batch.ticket().answer(CallResult::Elsewhere)),
            }
        }
        OpenBundles { sender: first_sender.unwrap_or_default(), finished, meets_lock, form }
    }

    fn take(&self, ticket: u64, sender: u64) -> Option<OpenBundles> {
        let mut uncollected = self.uncollected.borrow_mut();
        uncollected.get(&ticket).filter(|(_, open)| open.sender == sender)?;
        uncollected.remove(&ticket).map(|(_, open)| open)
    }

    fn answer(&self, open: OpenBundles) -> BundleAnswers {
        let mut answers = BytesMut::new();
        while let Some((position, results)) = open.finished.take() {
            match open.form {
                _ if answers.len() >= ANSWERS_BYTES_MAX => {}
                BundleForm::Whole => put_bundle_answers(&mut answers, position, &results),
                BundleForm::Frame => (0..=u16::MAX)
                    .zip(&results)
                    .for_each(|(place, it)| put_call_answer(&mut answers, position, place, it)),
            }
        }
        while answers.len() < ANSWERS_BYTES_MAX
            && let Some((position, place, answer)) = open.finished.take_call()
        {
            put_call_answer(&mut answers, position, place, &answer);
        }
        let ticket = (!open.finished.is_complete() || open.finished.has_answers()).then(|| {
            let ticket = self.last_ticket.get() + 1;
            self.last_ticket.set(ticket);
            self.uncollected.borrow_mut().insert(ticket, (Instant::now(), open));
            self.forget_uncollected();
            ticket
        });
        BundleAnswers { answers: answers.freeze(), ticket }
    }
}
