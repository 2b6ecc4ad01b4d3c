//! Streams between actors: order, back-pressure, and each way in which one ends.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use synod::prelude::*;
use synod::sim::{Boot, SimCluster, spend};
use synod::wire::{Form, decode, encode};
use tokio::time::{sleep, timeout};

use crate::actors::world::{World, linked, name, run};

const SECOND: Duration = Duration::from_secs(1);
const MOMENT: Duration = Duration::from_millis(50);

/// Counts the items of all sources, each of which holds a clone.
type Produced = Arc<AtomicU64>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum Ending {
    Complete,
    Silence,
    Error,
    Panic,
}

struct Tap {
    scope: Scope,
    produced: Produced,
}

#[actor("tap", clients)]
impl Tap {
    pub(crate) fn numbers(&self, count: u64, ending: Ending) -> Streaming<u64> {
        let produced = self.produced.clone();
        let last = stream::poll_fn(move |_| match ending {
            Ending::Complete => None.into(),
            Ending::Silence => std::task::Poll::Pending,
            Ending::Error => Some(Err("the disk is gone")).into(),
            Ending::Panic => panic!("the source panics"),
        });
        let items = stream::iter(0..count).map(Ok).chain(last);
        self.scope.try_stream(items.inspect(move |_| {
            produced.fetch_add(1, Relaxed);
        }))
    }

    pub(crate) fn seconds(&self, count: u64) -> Streaming<u64> {
        self.scope.stream(stream::iter(0..count).then(async |number| {
            sleep(SECOND).await;
            number
        }))
    }

    pub(crate) async fn sum(&self, numbers: Streaming<u64>) -> Result<u64, StreamError> {
        numbers.try_fold(0, async |sum, number| Ok(sum + number)).await
    }

    pub(crate) fn pass_on(&self, numbers: Streaming<u64>) -> Streaming<u64> {
        numbers
    }
}

/// The interface of a source, as a peer sees it.
#[actor("synod.stream")]
trait RawSource {
    fn pull(&self, secret: u64, number: u64) -> RawBatch;
    fn close(&self, secret: u64);
}

#[derive(Debug, PartialEq, Serialize, Deserialize, Wire)]
struct RawBatch {
    items: Bytes,
    end: Option<Result<(), StreamError>>,
}

struct Taps {
    produced: Produced,
    /// The references to the count while no source lives.
    idle_references: usize,
}

impl Taps {
    async fn on(host: &ActorSystem) -> Self {
        let produced = Produced::default();
        let shared = produced.clone();
        host.spawn("tap", move |scope: &Scope| Tap { scope: scope.clone(), produced: shared.clone() })
            .await
            .unwrap();
        Self { idle_references: Arc::strong_count(&produced), produced }
    }

    fn sources(&self) -> usize {
        Arc::strong_count(&self.produced) - self.idle_references
    }
}

async fn tap(system: &ActorSystem) -> TapRef {
    system.lookup("tap").await.unwrap().into()
}

/// Runs a test with a reader on the source's node, on another member, and on a client.
fn with_each_reader(test: impl AsyncFn(&Taps, TapRef, &ActorSystem)) {
    for reader in 0..3 {
        run(async {
            let world = World::new();
            let (a, b) = world.pair().await;
            let client = world.client("c", &["a"]);
            linked(&client, 1).await;
            let (taps, reader) = (Taps::on(&a).await, [&a, &b, &client][reader]);
            test(&taps, tap(reader).await, reader).await;
        });
    }
}

/// Checks that the items count up from `first`. Gives the number after the last one, and the error.
async fn read_all(mut numbers: Streaming<u64>, first: u64) -> (u64, Option<StreamError>) {
    let mut expected = first;
    loop {
        match numbers.next().await {
            Some(Ok(number)) => assert_eq!(number, expected),
            Some(Err(error)) => {
                assert_eq!(numbers.next().await, None, "nothing follows an error");
                return (expected, Some(error));
            }
            None => return (expected, None),
        }
        expected += 1;
    }
}

const fn broken(cause: Cause) -> Option<StreamError> {
    Some(StreamError::Broken(AskError::unknown(cause)))
}

#[test]
fn all_items_arrive_in_order_before_the_end_or_the_error() {
    with_each_reader(async |taps, tap, _| {
        let failure = Some(StreamError::Source("the disk is gone".to_owned()));
        let endings =
            [(Ending::Complete, None), (Ending::Error, failure), (Ending::Panic, broken(Cause::Panicked))];
        for (ending, error) in endings {
            for count in [0, 1, 1024, 2500] {
                let numbers = tap.numbers(count, ending).await.unwrap();
                assert_eq!(read_all(numbers, 0).await, (count, error.clone()), "{ending:?}");
            }
        }
        assert_eq!(taps.sources(), 0);
    });
}

#[test]
fn an_item_does_not_wait_for_its_batch_to_fill() {
    with_each_reader(async |_, tap, _| {
        let mut numbers = tap.numbers(1, Ending::Silence).await.unwrap();
        assert_eq!(timeout(MOMENT, numbers.next()).await, Ok(Some(Ok(0))));
        assert!(timeout(30 * SECOND, numbers.next()).await.is_err(), "a silent source keeps its stream");
    });
}

#[test]
fn a_slow_reader_slows_its_source_and_keeps_its_stream() {
    with_each_reader(async |taps, tap, _| {
        let mut numbers = tap.numbers(5000, Ending::Complete).await.unwrap();
        sleep(30 * SECOND).await;
        assert_eq!(taps.produced.load(Relaxed), 0);
        assert_eq!(numbers.next().await, Some(Ok(0)));
        sleep(30 * SECOND).await;
        let produced = taps.produced.load(Relaxed);
        assert!(produced <= 3 * 1024, "{produced} items are more than three batches");
        assert_eq!(read_all(numbers, 1).await, (5000, None));
    });
}

#[test]
fn dropping_a_stream_stops_its_source_at_once() {
    with_each_reader(async |taps, tap, _| {
        // Unread, during a pull, and while the source waits for the reader.
        for (count, reads) in [(1, 0), (1, 1), (u64::MAX, 1)] {
            let mut numbers = tap.numbers(count, Ending::Silence).await.unwrap();
            for _ in 0..reads {
                numbers.next().await.unwrap().unwrap();
            }
            sleep(MOMENT).await;
            assert_eq!(taps.sources(), 1);
            drop(numbers);
            sleep(MOMENT).await;
            assert_eq!(taps.sources(), 0, "{count} items, {reads} read");
        }
    });
}

#[test]
fn a_method_takes_a_stream_or_passes_it_on() {
    with_each_reader(async |_, tap, system| {
        let numbers = || system.stream(stream::iter(0..2000));
        assert_eq!(tap.sum(numbers()).await, Ok(Ok(1_999_000)));
        assert_eq!(read_all(tap.pass_on(numbers()).await.unwrap(), 0).await, (2000, None));
        let failing = system.try_stream(stream::iter([Ok(1), Err("no more")]));
        assert_eq!(tap.sum(failing).await, Ok(Err(StreamError::Source("no more".to_owned()))));
    });
}

#[test]
fn an_ask_keeps_its_stream_alive_in_a_mailbox() {
    with_each_reader(async |_, tap, system| {
        let slow = tap.sum(tap.seconds(20).await.unwrap()).deadline(60 * SECOND);
        let waiting = tap.sum(system.stream(stream::iter(0..4))).deadline(60 * SECOND);
        assert_eq!(futures_util::future::join(slow, waiting).await, (Ok(Ok(190)), Ok(Ok(6))));
    });
}

#[test]
fn a_stream_travels_neither_as_json_nor_after_a_read() {
    run(async {
        let world = World::new();
        let (a, b) = world.pair().await;
        Taps::on(&a).await;
        let mut numbers = b.stream(stream::iter(0..9));
        assert!(serde_json::to_string(&numbers).is_err());
        numbers.next().await.unwrap().unwrap();
        assert_eq!(tap(&b).await.sum(numbers).await, Err(AskError::not_executed(Cause::Encode)));
    });
}

#[test]
fn a_stream_fails_when_its_actor_stops_and_is_complete_only_with_all_items() {
    run(async {
        let world = World::new();
        let (a, b) = world.pair().await;
        let mut ends = Vec::new();
        for delay in 0..12 {
            let taps = Taps::on(&a).await;
            let numbers = tap(&b).await.numbers(2100, Ending::Complete).await.unwrap();
            let stop = async {
                sleep(Duration::from_millis(delay)).await;
                assert!(a.stop(&*tap(&a).await));
                sleep(MOMENT).await;
            };
            let ((count, error), ()) = tokio::join!(read_all(numbers, 0), stop);
            assert_eq!(error, broken(Cause::Stopped).filter(|_| count < 2100));
            assert!(Arc::strong_count(&taps.produced) < taps.idle_references);
            ends.push(error.is_some());
        }
        assert!(ends.contains(&true) && ends.contains(&false), "{ends:?}");
    });
}

#[test]
fn the_death_of_either_node_ends_the_other_side() {
    for victim in ["a", "b"] {
        run(async {
            let world = World::new();
            let (a, b) = world.pair().await;
            let taps = Taps::on(&a).await;
            let mut numbers = tap(&b).await.numbers(1, Ending::Silence).await.unwrap();
            assert_eq!(numbers.next().await, Some(Ok(0)));
            assert!(world.network.kill(&name(victim)));
            sleep(12 * SECOND).await;
            assert_eq!(taps.sources(), 0);
            let last = timeout(MOMENT, numbers.next()).await;
            assert!(matches!(last, Ok(Some(Err(StreamError::Broken(_))))), "{last:?}");
        });
    }
}

#[test]
fn a_stream_outlasts_a_short_partition() {
    for seconds in [1, 5] {
        let start = |boot: Boot| boot.builder().start();
        SimCluster::run(1, &["a", "b"], start, async |cluster| {
            let (a, b) = (cluster.node("a").await, cluster.node("b").await);
            Taps::on(a.system()).await;
            sleep(SECOND).await;
            let numbers = tap(b.system()).await.seconds(10).await.unwrap();
            let partition = async {
                sleep(2 * SECOND).await;
                cluster.partition(&["a"]);
                sleep(seconds * SECOND).await;
                cluster.heal();
            };
            assert_eq!(tokio::join!(read_all(numbers, 0), partition).0, (10, None), "{seconds} s");
        });
    }
}

#[test]
fn sources_that_compute_share_the_turns_of_their_thread() {
    let start = |boot: Boot| boot.builder().start();
    SimCluster::run(1, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        let produced = Produced::default();
        let readers = (0..24).map(|_| {
            let produced = produced.clone();
            let source = stream::iter(0..6_u64).inspect(move |_| {
                spend(Duration::from_millis(5));
                produced.fetch_add(1, Relaxed);
            });
            read_all(node.system().stream(source), 0)
        });
        let largest_burst = async {
            let mut largest = 0;
            for _ in 0..1000 {
                sleep(Duration::from_millis(1)).await;
                largest = produced.swap(0, Relaxed).max(largest);
            }
            largest
        };
        let (ends, largest_burst) = tokio::join!(join_all(readers), largest_burst);
        assert_eq!(ends, vec![(6, None); 24]);
        assert!((1..=12).contains(&largest_burst), "{largest_burst} items came without a look at the timers");
    });
}

#[test]
fn a_source_repeats_its_last_batch_and_needs_its_secret() {
    run(async {
        let world = World::new();
        let (a, b) = world.pair().await;
        let mut encoded = BytesMut::new();
        encode(&a.stream(stream::iter(0..5000)), Form::Compact, &mut encoded).unwrap();
        let address: Result<(ActorRef<RawSourceApi>, u64), StreamError> = decode(&encoded, 1000).unwrap();
        let (source, secret) = address.unwrap();
        let source = RawSourceRef::from(b.bind(&source));
        let denied = Ok(RawBatch { items: Bytes::new(), end: broken(Cause::Denied).map(Err) });

        assert_eq!(source.pull(!secret, 0).await, denied);
        source.close(!secret).await.unwrap();
        let first = source.pull(secret, 0).await.unwrap();
        assert_eq!(decode::<Vec<u64>>(&first.items, 1 << 20), Ok(Vec::from_iter(0..1024)));
        assert_eq!(source.pull(secret, 0).await, Ok(first));
        assert_eq!(source.pull(secret, 2).await, denied);
        let second = source.pull(secret, 1).await.unwrap();
        assert_eq!(decode::<Vec<u64>>(&second.items, 1 << 20), Ok(Vec::from_iter(1024..2048)));
        assert_eq!(source.pull(secret, 0).await, denied);
    });
}

#[test]
fn a_node_bounds_its_streams_and_their_items() {
    run(async {
        let mut settings = World::new().settings("a", &[]);
        settings.limits.streams_max = 2;
        settings.limits.message_bytes_max = 1000;
        let system = ActorSystem::start(settings).unwrap();
        let open = || system.stream(stream::iter(0..900));
        let (first, second) = (open(), open());
        assert_eq!(read_all(second, 0).await, (0, broken(Cause::MailboxFull)));
        assert_eq!(read_all(first, 0).await, (900, None));
        sleep(MOMENT).await;
        let texts: Vec<_> = system.stream(stream::iter([1, 600, 1].map(|n| "x".repeat(n)))).collect().await;
        assert_eq!(texts, [Ok("x".to_owned()), Err(broken(Cause::TooLarge).unwrap())]);
    });
}
