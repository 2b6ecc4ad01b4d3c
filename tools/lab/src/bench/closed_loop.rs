//! Measures latency with a fixed number of requests under way, each followed by the next. `tools/versus` measures its peers with this
//! very file.

use std::cell::RefCell;
use std::future::Future;
use std::panic::resume_unwind;
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::latency::Latencies;

/// Asks for so long, on this thread, and gives how long that took in the end.
///
/// # Errors
/// The first one of a request.
pub(crate) async fn asks<R, T, E>(
    at_once: usize,
    duration: Duration,
    ask: impl Fn() -> R + Clone + 'static,
) -> Result<(Duration, Latencies), E>
where
    R: Future<Output = Result<T, E>> + 'static,
    E: 'static,
{
    // One for all of them: a thousand such tables take longer to fill with zeros than the asks do.
    let all = Rc::new(RefCell::new(Latencies::of_run(duration)));
    let began = Instant::now();
    let askers: Vec<_> = (0..at_once)
        .map(|_| {
            let (ask, latencies) = (ask.clone(), all.clone());
            actix_rt::spawn(async move {
                let mut asked = Instant::now();
                // On a busy machine, a short run can be over before this task starts.
                let mut goes_on = !duration.is_zero();
                while goes_on {
                    ask().await?;
                    let answered = Instant::now();
                    latencies.borrow_mut().add_at(answered - began, answered - asked);
                    asked = answered;
                    goes_on = asked < began + duration;
                }
                Ok::<_, E>(())
            })
        })
        .collect();
    for asker in askers {
        // Nobody cancels them.
        asker.await.unwrap_or_else(|panicked| resume_unwind(panicked.into_panic()))?;
    }
    let took = began.elapsed();
    Ok((took, all.take()))
}
