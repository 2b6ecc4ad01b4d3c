//! Large messages on their way out: each travels on a stream of its own, and a frame in its lane keeps its place.
//!
//! The peer says when it has one, or why it does not take it; until then it is sent again over each connection that comes. Knows no
//! streams: who waits for the word is here, who sends is [`crate::links::session`].

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use synod_transport::LinkError;
use synod_wire::error::{AskError, Cause};
use tokio::sync::{Notify, oneshot};

/// What became of a large message: the peer has it, or why it does not.
pub(crate) type ParcelResult = Result<(), AskError>;

/// The table of one link.
#[derive(Default)]
pub(crate) struct OutgoingParcels {
    state: Mutex<State>,
    /// Told when one is settled: there may be room for another.
    pub(crate) settled: Notify,
}

#[derive(Default)]
struct State {
    last: u64,
    open: BTreeMap<u64, OpenParcel>,
    /// Bytes of all bodies in `open`.
    bytes: usize,
    closed: bool,
}

struct OpenParcel {
    told: oneshot::Sender<ParcelResult>,
    /// The correlation of its request, if it is one.
    request: Option<u64>,
    size: usize,
    /// Whether the peer may have all of it.
    whole: bool,
}

/// A large message whose place in its lane is taken.
pub(crate) struct Parcel {
    pub(crate) number: u64,
    /// The header of its stream, which stands in the lane too.
    pub(crate) header: Bytes,
    pub(crate) told: oneshot::Receiver<ParcelResult>,
}

impl OutgoingParcels {
    /// Enters a large message of `size` bytes whose place `take` takes in its lane, under the number that it is given. `request` is its
    /// correlation, if it is one.
    ///
    /// # Errors
    /// [`LinkError::Closed`] when the link is gone, [`LinkError::Full`] when all that are under way would hold more than `limit` bytes,
    /// else those of `take`; the number is the next one's then.
    pub(crate) fn enter(
        &self,
        size: usize,
        limit: usize,
        request: Option<u64>,
        take: impl FnOnce(u64) -> Result<(), LinkError>,
    ) -> Result<oneshot::Receiver<ParcelResult>, LinkError> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.state.lock();
        if state.closed {
            return Err(LinkError::Closed);
        }
        if !state.has_room(size, limit) {
            return Err(LinkError::Full);
        }
        let number = state.last + 1;
        take(number)?;
        state.last = number;
        state.bytes += size;
        state.open.insert(number, OpenParcel { told: sender, request, size, whole: false });
        Ok(receiver)
    }

    /// Whether one more of `size` bytes may be under way.
    pub(crate) fn has_room(&self, size: usize, limit: usize) -> bool {
        self.state.lock().has_room(size, limit)
    }

    /// The whole of it is about to be with the peer. `false` when it was said what became of it, which the rest must not belie.
    pub(crate) fn is_whole(&self, number: u64) -> bool {
        let mut state = self.state.lock();
        let open = state.open.get_mut(&number);
        open.map(|open| open.whole = true).is_some()
    }

    /// Whether none is under way.
    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().open.is_empty()
    }

    /// Completes when those that are under way now are settled.
    pub(crate) async fn until_settled(&self) {
        let last = self.state.lock().last;
        loop {
            let settled = self.settled.notified();
            if self.state.lock().open.range(..=last).next().is_none() {
                return;
            }
            settled.await;
        }
    }

    /// The peer has it, or it will not be taken. Gives the request that fails with it.
    pub(crate) fn settle(&self, number: u64, settled: ParcelResult) -> Option<u64> {
        let found = {
            let mut state = self.state.lock();
            let found = state.open.remove(&number);
            state.bytes -= found.as_ref().map_or(0, |open| open.size);
            found
        };
        let open = found?;
        self.settled.notify_waiters();
        let request = open.request.filter(|_| settled.is_err());
        // Who sends it may have ended with its node.
        let _ = open.told.send(settled);
        request
    }

    /// The link is gone: what the peer cannot have as a whole was not executed. Gives the requests that fail with it, and how.
    pub(crate) fn close(&self) -> Vec<(u64, AskError)> {
        let open = {
            let mut state = self.state.lock();
            state.closed = true;
            state.bytes = 0;
            std::mem::take(&mut state.open)
        };
        self.settled.notify_waiters();
        let mut requests = Vec::new();
        for open in open.into_values() {
            let error = match open.whole {
                true => AskError::unknown(Cause::LinkLost),
                false => AskError::not_executed(Cause::LinkLost),
            };
            requests.extend(open.request.map(|request| (request, error)));
            // As above.
            let _ = open.told.send(Err(error));
        }
        requests
    }
}

impl State {
    /// One alone may be of any size: its own limit was looked at before.
    fn has_room(&self, size: usize, limit: usize) -> bool {
        self.open.is_empty() || self.bytes.saturating_add(size) <= limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_whole_was_not_executed() {
        let parcels = OutgoingParcels::default();
        assert_eq!(parcels.enter(5, 10, None, |_| Err(LinkError::Full)).err(), Some(LinkError::Full));
        let mut numbers = Vec::new();
        let mut enter = || {
            parcels.enter(5, 15, Some(7), |number| {
                numbers.push(number);
                Ok(())
            })
        };
        let (mut first, mut second, mut third) = (enter().unwrap(), enter().unwrap(), enter().unwrap());
        assert_eq!(enter().err(), Some(LinkError::Full), "as much as may be is under way");
        assert_eq!(numbers, [1, 2, 3], "without gaps");
        let (done, whole) = (1, 2);
        assert!(parcels.is_whole(done) && parcels.is_whole(whole));
        assert_eq!(parcels.settle(done, Ok(())), None);
        assert_eq!(parcels.settle(done, Err(AskError::unknown(Cause::TooLarge))), None);
        assert!(parcels.has_room(5, 15) && !parcels.has_room(6, 15));
        let (unknown, unsent) = (AskError::unknown(Cause::LinkLost), AskError::not_executed(Cause::LinkLost));
        assert_eq!(parcels.close(), [(7, unknown), (7, unsent)]);
        assert!(!parcels.is_whole(3), "it was said that the peer cannot have it");
        assert_eq!(first.try_recv().unwrap(), Ok(()));
        assert_eq!(second.try_recv().unwrap(), Err(AskError::unknown(Cause::LinkLost)));
        assert_eq!(third.try_recv().unwrap(), Err(AskError::not_executed(Cause::LinkLost)));
        assert_eq!(parcels.enter(5, 10, None, |_| Ok(())).err(), Some(LinkError::Closed));
    }
}
