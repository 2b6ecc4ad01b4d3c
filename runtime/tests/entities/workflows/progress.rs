//! An attempt of a call stores its progress in its entity, and only while it is the current one.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use synod::prelude::*;
use synod::services::entities::{CallAttempt, Collection, WorkflowStatus};
use synod::sim::for_each_seed;
use tokio::time::sleep;

use crate::entities::sweep::trouble;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, World, run_with};

const PIECES: Collection<u64, String> = Collection::new("pieces");
const PAUSE: Duration = Duration::from_millis(100);

/// The results of the updates that have returned, in all attempts.
type Confirmed = Mutex<Vec<u64>>;

#[derive(Default, Serialize, Deserialize)]
struct Answer {
    pieces: u64,
}

#[entity("answer")]
impl Answer {
    fn apply(&mut self, pieces: u64) {
        self.pieces = pieces;
    }

    /// It reads the row before the new one, which may be on the disk.
    pub(crate) fn append(answer: &mut Live<Self>, piece: String) -> u64 {
        let number = answer.pieces + 1;
        assert_eq!(PIECES.get(answer, number - 1).is_some(), number > 1);
        PIECES.put(answer, number, piece);
        answer.persist(number);
        number
    }

    pub(crate) fn pieces(answer: &Live<Self>) -> Vec<String> {
        PIECES.range(..).iter(answer).map(|(_, piece)| piece).collect()
    }

    pub(crate) fn erase(answer: &mut Live<Self>) {
        answer.erase_entity();
    }

    /// Each attempt stores the numbers from 0 on. Its timeout is shorter than that takes.
    pub(crate) async fn write(flow: Workflow<Self>, count: u32) -> Result<(), StepError> {
        let confirmed = flow.settings::<Confirmed>();
        let write = async |attempt: CallAttempt| {
            for n in 0..count {
                let number = flow.progress(&attempt, move |it| Self::append(it, n.to_string())).await?;
                confirmed.lock().push(number);
                sleep(PAUSE).await;
            }
            Ok(())
        };
        let policy = RetryPolicy::default().timeout(10 * PAUSE);
        let result = flow.with_retry(policy).interruptible().call_with("write", write).await;
        flow.without_cancel().change("end", |it| Self::append(it, "end".into())).await?;
        result
    }

    /// Gives the outcomes of updates that must not change anything, and then the number of pieces.
    pub(crate) async fn misuse(flow: Workflow<Self>) -> Result<Vec<String>, StepError> {
        let (kept, add) = (RefCell::new(None), |it: &mut Live<Self>| Self::append(it, "late".into()));
        let first = async |attempt: CallAttempt| {
            assert!(flow.progress(&attempt, add).now_or_never().is_none());
            sleep(PAUSE).await;
            kept.replace(Some(attempt));
            Ok(())
        };
        flow.call_with("first", first).await?;
        let second = async |attempt: CallAttempt| {
            let late = flow.progress(&kept.take().unwrap(), add).await;
            let panicked = flow.progress(&attempt, move |it| assert_eq!(add(it), 0, "on purpose")).await;
            let refused = flow.progress(&attempt, move |it| Err::<(), _>(add(it))).await?;
            let read = flow.progress(&attempt, |it| it.pieces).await?;
            Ok(vec![
                late.unwrap_err().to_string(),
                panicked.is_err().to_string(),
                format!("{refused:?} {read}"),
            ])
        };
        flow.with_retry(RetryPolicy::fail_after(1)).call_with("second", second).await
    }
}

fn with_answer(seed: u64, test: impl AsyncFnOnce(&World, AnswerRef, &Confirmed)) {
    let confirmed = std::sync::Arc::<Confirmed>::default();
    run_with(
        Kinds::default().entity::<Answer>().with_settings(confirmed.clone()),
        1 << 20,
        seed,
        async |world| {
            test(&world, world.node("writer").entities_of::<Answer>().unwrap().get("one"), &confirmed).await;
        },
    );
}

/// Checks that each attempt has left a start of its numbers, and that only the end follows. Gives the lengths.
async fn attempts(answer: &AnswerRef) -> Vec<usize> {
    let mut pieces = answer.pieces().deadline(TIMEOUT).await.unwrap();
    assert_eq!(pieces.pop().as_deref(), Some("end"));
    let attempts: Vec<_> = pieces.chunk_by(|_, next| next != "0").collect();
    for attempt in &attempts {
        assert!(attempt.iter().enumerate().all(|(n, piece)| *piece == n.to_string()), "{pieces:?}");
    }
    attempts.iter().map(|attempt| attempt.len()).collect()
}

#[test]
fn progress_starts_the_timeout_again() {
    with_answer(1, async |_, answer, _| {
        seconds(8).await;
        answer.write(30).run("w").await.unwrap();
        assert_eq!(attempts(&answer).await, [30]);
    });
}

#[test]
fn nothing_follows_a_cancel_or_an_erasure() {
    with_answer(1, async |_, answer, _| {
        let workflow = answer.write(1_000).start("w").await.unwrap();
        seconds(1).await;
        workflow.cancel().await.unwrap();
        seconds(2).await;
        assert!(matches!(attempts(&answer).await[..], [2..20]));

        answer.write(1_000).start("again").await.unwrap();
        seconds(1).await;
        answer.erase().await.unwrap();
        seconds(2).await;
        assert_eq!(answer.pieces().await, Ok(Vec::new()));
    });
}

#[test]
fn an_update_that_is_dropped_late_or_refused_changes_nothing() {
    with_answer(1, async |_, answer, _| {
        seconds(8).await;
        let outcomes = answer.misuse().run("w").await.unwrap();
        assert_eq!(outcomes, ["its progress names an attempt that has ended", "true", "Err(1) 0"]);
    });
}

#[test]
#[ignore = "slow"]
fn no_seed_loses_or_doubles_a_confirmed_update() {
    let mut repeated = 0;
    for_each_seed(1..4, |seed| {
        with_answer(seed, async |world, answer, confirmed| {
            let workflow = answer.write(150).start("w").await.unwrap();
            // The random faults may spare the workflow's host.
            sleep(Duration::from_millis(1_000 + seed % 100)).await;
            world.restart(None).await;
            trouble(world, seed).await;
            world.simulation.weather(synod::protocols::sim::NetworkConfig::calm());
            assert_eq!(workflow.status(6 * TIMEOUT).await, Ok(WorkflowStatus::Done(())));
            let lengths = attempts(&answer).await;
            assert_eq!(lengths.last(), Some(&150));
            repeated += lengths.len() - 1;
            let mut confirmed = confirmed.lock().clone();
            confirmed.sort_unstable();
            assert!(
                confirmed.is_sorted_by(|one, next| one < next),
                "a lost update was confirmed: {confirmed:?}"
            );
        });
    });
    assert!(repeated > 0, "no fault has ended an attempt");
}
