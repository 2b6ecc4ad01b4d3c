//! A `join_all` for futures that compiles to little code. It has nothing to do with joining a cluster.

use futures_util::future::{self, BoxFuture};

/// Like [`future::join_all`], but it boxes each future.
///
/// That function compiles about 20 KB of machine code for each type of future. Boxed futures share one copy.
pub fn join_all<'a, T: Send + 'a>(
    futures: impl IntoIterator<Item: Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, Vec<T>> {
    let mut slots = Vec::new();
    for future in futures {
        slots.push(future::maybe_done(Box::pin(future) as BoxFuture<'a, T>));
    }
    outputs(slots)
}

fn outputs<'a, T: Send + 'a>(mut slots: Vec<future::MaybeDone<BoxFuture<'a, T>>>) -> BoxFuture<'a, Vec<T>> {
    Box::pin(async move {
        let mut running: Vec<&mut (dyn Future<Output = ()> + Send + Unpin)> = Vec::new();
        for slot in &mut slots {
            running.push(slot);
        }
        future::join_all(running).await;
        let mut outputs = Vec::with_capacity(slots.len());
        for slot in slots {
            let future::MaybeDone::Done(output) = slot else { unreachable!("all futures have ended") };
            outputs.push(output);
        }
        outputs
    })
}
