//! The rules that keep a queue's order while several of its bundles are under way. Such a bundle is a *frame*. No I/O.
//!
//! 1. **Predecessor.** A frame names the highest call before it. A tenure accepts it only directly after that call. A frame without a
//!    predecessor has all unanswered calls of its queue, and begins a stream.
//! 2. **Rewind.** A refusal or a loss ends the stream. The sender waits for the other answers, and takes the unfinished calls back in order.
//! 3. **Window.** It counts from the oldest unfinished call, whose number each frame carries. The shard drops the receipts before that one.
//! 4. **Answers of one entity finish in order.** A call that changed nothing runs again if its answer is lost, and may then change the entity.
//!
//! [`Receipts`](synod_protocols::shard::Receipts) recognise the copies of a call.

use std::collections::VecDeque;
use std::ops::Range;

use synod_protocols::vec_map::VecMap;

use crate::persistence::call_result::CallResult;

/// After so many calls or bytes from the oldest unfinished call on, no further frame leaves.
pub(crate) const WINDOW_MAX: (u64, u64) = (1_024, 1 << 20);
/// An empty window keeps the memory for so many calls.
const IDLE_CAPACITY: usize = 16;
/// The predecessor of a frame that begins a stream. No call has this number.
pub(crate) const NO_PREDECESSOR: u64 = 0;

/// The sender's side: the calls of one queue that are sent and not finished. Each gets a *sequence*, which is never used again.
pub(super) struct CallWindow<T> {
    slots: VecDeque<WindowSlot<T>>,
    next_sequence: u64,
    sent_bytes: u64,
    /// The highest number in this stream.
    highest: u64,
    is_stopped: bool,
    /// From an answer until [`CallWindow::take_finished`] finds no more.
    is_finishing: bool,
}

/// A call, and the facts that the rules need.
pub(super) struct StreamedCall<T> {
    pub(super) number: u64,
    /// A hash of its entity's name.
    pub(super) entity: u64,
    pub(super) bytes: u64,
    pub(super) content: T,
}

struct WindowSlot<T> {
    sequence: u64,
    bytes_before: u64,
    call: StreamedCall<T>,
    answer: Option<CallResult>,
}

/// The owner's side: the open streams of one tenure, by sender.
#[derive(Default)]
pub(crate) struct AcceptedStreams(VecMap<u64, AcceptedStream>);

#[derive(Default)]
struct AcceptedStream {
    /// Each call up to this one is finished, or accepted by this tenure.
    highest: u64,
    /// The size of the answers to the calls after `counted_after`.
    answer_bytes: usize,
    counted_after: u64,
    is_idle: bool,
}

impl<T> Default for CallWindow<T> {
    fn default() -> Self {
        let slots = VecDeque::new();
        Self { slots, next_sequence: 0, sent_bytes: 0, highest: 0, is_stopped: false, is_finishing: false }
    }
}

impl<T> CallWindow<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Whether a further frame may leave.
    pub(super) fn has_room(&self) -> bool {
        let is_near = |oldest: &WindowSlot<T>| {
            let (calls, bytes) =
                (self.next_sequence - oldest.sequence, self.sent_bytes - oldest.bytes_before);
            calls < WINDOW_MAX.0 && bytes < WINDOW_MAX.1
        };
        !self.is_stopped && self.slots.front().is_none_or(is_near)
    }

    /// The predecessor of the next frame.
    pub(super) fn predecessor(&self) -> u64 {
        if self.is_empty() { NO_PREDECESSOR } else { self.highest }
    }

    /// The queue's lowest unfinished number, if `unsent` is the lowest outside the window.
    pub(super) fn first(&self, unsent: u64) -> u64 {
        self.slots.iter().map(|it| it.call.number).fold(unsent, u64::min)
    }

    /// Adds a frame, and gives the sequences of its calls. The queue must keep back no call with a lower number.
    pub(super) fn send(&mut self, calls: impl Iterator<Item = StreamedCall<T>>) -> Range<u64> {
        let start = self.next_sequence;
        self.highest = self.predecessor();
        for call in calls {
            let (sequence, bytes_before) = (self.next_sequence, self.sent_bytes);
            self.next_sequence += 1;
            self.sent_bytes += call.bytes;
            self.highest = self.highest.max(call.number);
            self.slots.push_back(WindowSlot { sequence, bytes_before, call, answer: None });
        }
        start..self.next_sequence
    }

    /// Gives an answer to those of these calls that have none. Returns whether there was such a call.
    pub(super) fn answer(&mut self, sequences: Range<u64>, answer: &CallResult) -> bool {
        let (start, mut is_new) = (self.slots.partition_point(|it| it.sequence < sequences.start), false);
        let slots = self.slots.range_mut(start..).take_while(|it| it.sequence < sequences.end);
        for slot in slots.filter(|it| it.answer.is_none()) {
            (slot.answer, is_new) = (Some(answer.clone()), true);
        }
        self.is_stopped |= is_new && !answer.is_final();
        self.is_finishing |= is_new;
        is_new
    }

    /// Takes out the next call whose caller may have its answer. After new answers, begin with a `cursor` of 0 and take all.
    pub(super) fn take_finished(&mut self, cursor: &mut usize) -> Option<(T, CallResult)> {
        while let Some(slot) = self.slots.get(*cursor) {
            if slot.answer.as_ref().is_some_and(CallResult::is_final)
                && self.slots.range(..*cursor).all(|earlier| earlier.call.entity != slot.call.entity)
            {
                return self.slots.remove(*cursor).and_then(|it| Some((it.call.content, it.answer?)));
            }
            *cursor += 1;
        }
        self.is_finishing = false;
        if self.is_empty() {
            self.slots.shrink_to(IDLE_CAPACITY);
        }
        None
    }

    /// No frame leaves until the rewind.
    pub(super) fn stop(&mut self) {
        self.is_stopped = true;
    }

    pub(super) const fn is_stopped(&self) -> bool {
        self.is_stopped
    }

    /// Whether each call has an answer, and the finished ones are handed out.
    pub(super) fn is_drained(&self) -> bool {
        !self.is_finishing && self.slots.iter().all(|it| it.answer.is_some())
    }

    /// Ends the stream, and gives its calls with their refusals. A final answer behind a refusal counts as lost.
    pub(super) fn rewind(&mut self) -> Vec<(T, CallResult)> {
        self.is_stopped = false;
        let refused = |slot: WindowSlot<T>| {
            (slot.call.content, slot.answer.filter(|it| !it.is_final()).unwrap_or(CallResult::Unknown))
        };
        std::mem::take(&mut self.slots).into_iter().map(refused).collect()
    }
}

impl AcceptedStreams {
    /// `None` if the frame has to be refused. Otherwise the bytes of earlier answers that count against its limit.
    pub(crate) fn accept(&mut self, sender: u64, predecessor: u64, first: u64) -> Option<usize> {
        if predecessor == NO_PREDECESSOR {
            self.0.insert(sender, AcceptedStream::default());
        }
        let stream = self.0.get_mut(&sender).filter(|it| it.highest == predecessor)?;
        if first > stream.counted_after {
            (stream.answer_bytes, stream.counted_after) = (0, predecessor);
        }
        Some(stream.answer_bytes)
    }

    /// An accepted frame is handled. `answer_bytes` includes those from [`AcceptedStreams::accept`].
    pub(crate) fn advance(&mut self, sender: u64, highest: u64, answer_bytes: usize) {
        if let Some(stream) = self.0.get_mut(&sender) {
            (stream.highest, stream.answer_bytes, stream.is_idle) = (highest, answer_bytes, false);
        }
    }

    /// Call it with each answer to a sender.
    pub(crate) fn note_answer(&mut self, sender: u64, answer: &CallResult) {
        if !answer.is_final() {
            self.0.remove(&sender);
        }
    }

    pub(crate) fn is_open(&self, sender: u64) -> bool {
        self.0.contains_key(&sender)
    }

    /// Ends the streams that had no frame since the last tick.
    pub(crate) fn tick(&mut self) {
        self.0.retain(|_, stream| !std::mem::replace(&mut stream.is_idle, true));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use synod_protocols::prng::Prng;

    use super::*;

    const SENDER: u64 = 7;
    /// Calls go to the entities in turn.
    const ENTITIES: u64 = 3;

    fn success() -> CallResult {
        CallResult::Success(Bytes::new())
    }

    fn call(number: u64, entity: u64, bytes: u64) -> StreamedCall<u64> {
        StreamedCall { number, entity, bytes, content: number }
    }

    #[derive(Clone)]
    struct ModelFrame {
        predecessor: u64,
        first: u64,
        numbers: Vec<u64>,
        sequences: Range<u64>,
    }

    #[derive(Default)]
    struct StreamModel {
        last: u64,
        waiting: Vec<u64>,
        window: CallWindow<u64>,
        doubtful: BTreeSet<u64>,
        finished: BTreeSet<u64>,
        frames: Vec<ModelFrame>,
        answers: Vec<(Range<u64>, CallResult)>,
        streams: AcceptedStreams,
        /// The shard takes the calls before this one for answered.
        first: u64,
        executed: BTreeSet<u64>,
        accepted_successors: usize,
    }

    fn add_in_order(all: &mut BTreeSet<u64>, number: u64) {
        assert!(number <= ENTITIES || all.contains(&(number - ENTITIES)), "{number} overtakes");
        assert!(all.insert(number), "{number} comes twice");
    }

    fn take_any<T>(from: &mut Vec<T>, rng: &mut Prng, faults: f64) -> Option<T> {
        let length = from.len() as u64;
        (length > 0)
            .then(|| from.remove(if rng.chance(3.0 * faults) { rng.below(length) as usize } else { 0 }))
    }

    impl StreamModel {
        fn step(&mut self, rng: &mut Prng, faults: f64) {
            match rng.below(8) {
                0 | 1 => self.send(),
                2 | 3 => self.deliver(rng, faults),
                4 if rng.chance(faults) => match rng.below(3) {
                    0 => self.streams = AcceptedStreams::default(),
                    1 => self.streams.tick(),
                    _ => self.receive(0..u64::MAX, &CallResult::Unknown),
                },
                _ => {
                    for _ in 0..3 {
                        let Some((sequences, answer)) = take_any(&mut self.answers, rng, faults) else {
                            break;
                        };
                        self.receive(
                            sequences,
                            &if rng.chance(faults) { CallResult::Unknown } else { answer },
                        );
                    }
                }
            }
        }

        fn send(&mut self) {
            if self.window.is_stopped() && self.window.is_drained() {
                for (number, answer) in self.window.rewind().into_iter().rev() {
                    self.doubtful.extend((answer == CallResult::Unknown).then_some(number));
                    assert!(self.doubtful.contains(&number) || !self.executed.contains(&number));
                    self.waiting.insert(0, number);
                }
            }
            if self.window.has_room() && !self.waiting.is_empty() {
                let numbers = std::mem::take(&mut self.waiting);
                let (predecessor, first) = (self.window.predecessor(), self.window.first(numbers[0]));
                let sequences = self.window.send(numbers.iter().map(|it| call(*it, it % ENTITIES, 100_000)));
                self.frames.push(ModelFrame { predecessor, first, numbers, sequences });
            }
        }

        fn deliver(&mut self, rng: &mut Prng, faults: f64) {
            let Some(frame) = take_any(&mut self.frames, rng, faults) else { return };
            if rng.chance(faults) {
                // Its request fails, and it arrives never, late or twice.
                self.receive(frame.sequences.clone(), &CallResult::Unknown);
                return self.frames.extend(vec![frame; rng.below(3) as usize]);
            }
            if self.streams.accept(SENDER, frame.predecessor, frame.first).is_none() {
                return self.answers.push((frame.sequences, CallResult::Elsewhere));
            }
            self.accepted_successors += usize::from(frame.predecessor != NO_PREDECESSOR);
            self.first = self.first.max(frame.first);
            let mut refused = BTreeSet::new();
            for (sequence, &number) in frame.sequences.zip(&frame.numbers) {
                let answer = if number < self.first {
                    assert!(self.finished.contains(&number), "the receipt of {number} is dropped early");
                    CallResult::Unknown
                } else if self.executed.contains(&number) {
                    success()
                } else if refused.contains(&(number % ENTITIES)) || rng.chance(faults) {
                    refused.insert(number % ENTITIES);
                    CallResult::Locked
                } else {
                    add_in_order(&mut self.executed, number);
                    success()
                };
                self.streams.note_answer(SENDER, &answer);
                self.answers.push((sequence..sequence + 1, answer));
            }
            self.streams.advance(SENDER, *frame.numbers.last().unwrap(), 0);
        }

        fn receive(&mut self, sequences: Range<u64>, answer: &CallResult) {
            self.window.answer(sequences, answer);
            let mut cursor = 0;
            while let Some((number, _)) = self.window.take_finished(&mut cursor) {
                assert!(self.executed.contains(&number));
                add_in_order(&mut self.finished, number);
            }
        }
    }

    #[test]
    fn calls_take_effect_once_and_in_order_under_all_faults() {
        let mut successors = 0;
        for seed in 0..200 {
            println!("seed {seed}");
            let (mut model, mut rng) = (StreamModel::default(), Prng::new(seed));
            while model.last < 60 {
                if rng.chance(0.3) {
                    model.last += 1;
                    model.waiting.push(model.last);
                }
                model.step(&mut rng, 0.04 * (seed % 4) as f64);
            }
            (0..1_000).for_each(|_| model.step(&mut rng, 0.0));
            assert_eq!(model.finished.len(), 60);
            successors += model.accepted_successors;
        }
        assert!(successors > 200, "{successors}");
    }

    #[test]
    fn one_open_call_bounds_the_receipts_of_a_stream_that_never_pauses() {
        for (bytes, most) in [(1, WINDOW_MAX.0), (WINDOW_MAX.1 / 8, 8)] {
            let mut window = CallWindow::default();
            for number in 1..=most {
                assert!(window.has_room());
                let sequences = window.send([call(number, number, bytes)].into_iter());
                if number != 1 && number != most {
                    window.answer(sequences, &success());
                    assert_eq!(window.take_finished(&mut 0), Some((number, success())));
                }
            }
            assert_eq!((window.has_room(), window.first(most + 1)), (false, 1));
            window.answer(0..1, &success());
            assert_eq!(window.take_finished(&mut 0), Some((1, success())));
            assert_eq!((window.has_room(), window.first(most + 1)), (true, most));
        }
    }

    #[test]
    fn answers_count_until_the_sender_confirms_earlier_ones() {
        let mut streams = AcceptedStreams::default();
        for (predecessor, first, counted) in [(0, 1, 0), (1, 1, 0), (2, 1, 10), (3, 1, 20), (4, 2, 0)] {
            assert_eq!(streams.accept(SENDER, predecessor, first), Some(counted));
            streams.advance(SENDER, predecessor + 1, counted + 10);
            streams.tick();
        }
        streams.tick();
        assert_eq!(streams.accept(SENDER, 5, 2), None);
    }
}
