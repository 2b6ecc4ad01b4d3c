//! The size of one piece of work, and the loop that runs it.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use serde::Deserialize;

/// Long enough for a call behind thousands of others.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
pub(crate) const TEXT: &str = "a text of about forty bytes, like a post";

/// Counts the sends, reminders, messages and live answers that this process has received. The benchmark waits for this count.
#[derive(Clone, Default)]
pub(crate) struct Deliveries(Arc<AtomicU64>);

pub(crate) type WorkResult<T = ()> = Result<T, Box<dyn Error>>;

#[derive(Clone, Copy, Deserialize)]
pub(crate) struct Load {
    /// The number of the first call.
    pub(crate) first: u64,
    pub(crate) calls: u64,
    /// The size of the data that the calls choose from.
    pub(crate) size: u64,
    /// Maximum number of calls under way.
    pub(crate) window: usize,
}

impl Deliveries {
    pub(crate) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Load {
    /// Makes each call, with its number.
    pub(crate) async fn each<T, E: Into<Box<dyn Error>>>(
        self,
        call: impl AsyncFn(u64) -> Result<T, E>,
    ) -> WorkResult {
        let boxed = |number| call(number).map(|result| result.map(drop).map_err(Into::into)).boxed_local();
        self.each_boxed(&boxed).await
    }

    /// A number below the size, in an order without a pattern.
    pub(crate) const fn pick(self, number: u64) -> u64 {
        mixed(number) % self.size
    }

    async fn each_boxed<'a>(self, call: &dyn Fn(u64) -> LocalBoxFuture<'a, WorkResult>) -> WorkResult {
        stream::iter(self.first..self.first + self.calls)
            .map(call)
            .buffer_unordered(self.window)
            .try_collect()
            .await
    }
}

/// An id as a program would make it up: 16 digits without an order.
pub(crate) fn id_of(number: u64) -> String {
    format!("{:016x}", mixed(number))
}

/// The last step of SplitMix64, which gives each number another one.
const fn mixed(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}
