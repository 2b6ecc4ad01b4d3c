//! [`Streaming`]: a stream of typed items, as the answer or the parameter of an actor's method.

use std::convert::Infallible;
use std::fmt::{self, Display};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::{Stream, StreamExt};
use serde::de::DeserializeOwned;
use serde::ser::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use synod_wire::error::Cause;
use synod_wire::scope::{DecodeRefusals, is_storing};
use synod_wire::{Decoder, Schema, Wire};

use super::batch::StreamBatch;
use super::error::StreamError;
use super::reader::{EncodedStream, StreamReader};
use super::source::Producer;
use crate::actor::lifecycle::factory::Scope;
use crate::actor::system::ActorSystem;

/// Maximum number of characters of a source's error that reach the reader.
const ERROR_CHARS_MAX: usize = 1024;

/// A stream of items from a source on this node or another. An actor's method can return one, or take one as a parameter.
///
/// Its reader gets each item once and in order, and then the end or one error. A slow reader slows the source. Dropping the stream stops
/// the source. Open one with [`Scope::stream`] or [`ActorSystem::stream`].
///
/// ```
/// use futures_util::stream;
/// use synod::prelude::*;
///
/// struct Counter(Scope);
///
/// #[actor("counter")]
/// impl Counter {
///     pub fn count(&self, to: u64) -> Streaming<u64> {
///         self.0.stream(stream::iter(1..=to))
///     }
/// }
///
/// async fn sum(counter: CounterRef) -> Result<u64, Box<dyn std::error::Error>> {
///     let mut numbers = counter.count(1_000_000).await?;
///     let mut sum = 0;
///     while let Some(number) = numbers.next().await {
///         sum += number?;
///     }
///     Ok(sum)
/// }
/// ```
///
/// You can send a stream on to another node only before you read from it. It has no JSON form. Entities, queues, rows, caches
/// and the commands of state machines refuse to store it: it is only a reference, and its source is dropped after 10 seconds without a reader.
#[must_use = "dropping a stream stops its source"]
pub struct Streaming<T> {
    /// What is left of the last batch.
    items: std::vec::IntoIter<T>,
    rest: StreamRest,
}

/// What follows the items that have arrived.
enum StreamRest {
    Open(StreamReader),
    /// The stream could not be opened.
    Refused(StreamError),
    Failed(StreamError),
    Ended,
}

impl Scope {
    /// Opens a stream of the items of `source`. A child of this actor polls the source, so this actor goes on handling messages.
    /// The stream fails when this actor stops or restarts.
    ///
    /// The source is first polled when the reader asks for an item. Like a handler, it must not block.
    pub fn stream<T: Serialize + 'static>(
        &self,
        source: impl Stream<Item = T> + Send + 'static,
    ) -> Streaming<T> {
        let producer = producer_of(source, Ok::<T, Infallible>);
        Streaming::of(StreamReader::open(&self.system, Some(self.mailbox.actor), producer))
    }

    /// As [`Scope::stream`], for a source that can fail. Its first `Err` ends the stream with [`StreamError::Source`].
    pub fn try_stream<T: Serialize + 'static, E: Display + 'static>(
        &self,
        source: impl Stream<Item = Result<T, E>> + Send + 'static,
    ) -> Streaming<T> {
        let producer = producer_of(source, |item| item);
        Streaming::of(StreamReader::open(&self.system, Some(self.mailbox.actor), producer))
    }
}

impl ActorSystem {
    /// As [`Scope::stream`], for code outside an actor. The stream fails when this node stops.
    pub fn stream<T: Serialize + 'static>(
        &self,
        source: impl Stream<Item = T> + Send + 'static,
    ) -> Streaming<T> {
        Streaming::of(StreamReader::open(self, None, producer_of(source, Ok::<T, Infallible>)))
    }

    /// As [`Scope::try_stream`], for code outside an actor.
    pub fn try_stream<T: Serialize + 'static, E: Display + 'static>(
        &self,
        source: impl Stream<Item = Result<T, E>> + Send + 'static,
    ) -> Streaming<T> {
        Streaming::of(StreamReader::open(self, None, producer_of(source, |item| item)))
    }
}

impl<T> Streaming<T> {
    /// Why the stream could not be opened. A response turns that into its status.
    #[doc(hidden)]
    #[must_use]
    pub fn refusal(&self) -> Option<StreamError> {
        match &self.rest {
            StreamRest::Refused(error) => Some(error.clone()),
            StreamRest::Open(_) | StreamRest::Failed(_) | StreamRest::Ended => None,
        }
    }

    fn of(reader: Result<StreamReader, StreamError>) -> Self {
        Self {
            items: Vec::new().into_iter(),
            rest: reader.map_or_else(StreamRest::Refused, StreamRest::Open),
        }
    }
}

impl<T: DeserializeOwned> Streaming<T> {
    /// The next item. Gives `None` after the last item, and after an error. Dropping this future loses no item.
    pub async fn next(&mut self) -> Option<Result<T, StreamError>> {
        StreamExt::next(self).await
    }
}

impl<T: DeserializeOwned> Stream for Streaming<T> {
    type Item = Result<T, StreamError>;

    fn poll_next(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Self { items, rest } = self.get_mut();
        loop {
            if let Some(item) = items.next() {
                return Poll::Ready(Some(Ok(item)));
            }
            let StreamRest::Open(reader) = rest else { return Poll::Ready(rest.take_error().map(Err)) };
            let mut batch = ready!(reader.poll_batch(task));
            match decode(reader, &batch) {
                Ok(decoded) => *items = decoded.into_iter(),
                Err(error) => batch.end = Some(Err(error)),
            }
            if let Some(end) = batch.end {
                *rest = end.map_or_else(StreamRest::Failed, |()| StreamRest::Ended);
            }
        }
    }
}

/// No item is pinned.
impl<T> Unpin for Streaming<T> {}

impl StreamRest {
    fn take_error(&mut self) -> Option<StreamError> {
        match std::mem::replace(self, Self::Ended) {
            Self::Refused(error) | Self::Failed(error) => Some(error),
            Self::Open(_) | Self::Ended => None,
        }
    }

    fn pass_on(&self) -> Option<EncodedStream> {
        match self {
            Self::Open(reader) => reader.pass_on().map(Ok),
            Self::Refused(error) => Some(Err(error.clone())),
            Self::Failed(_) | Self::Ended => None,
        }
    }
}

impl<T> fmt::Debug for Streaming<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Streaming").finish_non_exhaustive()
    }
}

impl<T> Serialize for Streaming<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Err(S::Error::custom(
                "a stream has no JSON form: answer with `StreamEvents` or `StreamDownload`",
            ));
        }
        if is_storing() {
            return Err(S::Error::custom("a stream cannot be stored: read it, and store its items"));
        }
        let refusal = "a stream that was read from cannot travel: open a new one around it with `try_stream`";
        self.rest.pass_on().ok_or_else(|| S::Error::custom(refusal))?.serialize(serializer)
    }
}

impl<'de, T> Deserialize<'de> for Streaming<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::of(StreamReader::decoded(EncodedStream::deserialize(deserializer)?)))
    }
}

/// Items travel with the names of their fields, so their type is no part of the fingerprint.
impl<T> Wire for Streaming<T> {
    fn describe(schema: &mut Schema) {
        schema.word("stream");
    }
}

fn producer_of<S: Stream + Send + 'static, T: Serialize + 'static, E: Display + 'static>(
    source: S,
    as_result: impl Fn(S::Item) -> Result<T, E> + Send + 'static,
) -> Producer {
    let mut source = Box::pin(source);
    Box::new(move |task, buffer| {
        match ready!(source.as_mut().poll_next(task)).map(&as_result) {
            Some(Ok(item)) => buffer.push(&item),
            Some(Err(error)) => buffer.finish(Err(source_error(&error))),
            None => buffer.finish(Ok(())),
        }
        Poll::Ready(())
    })
}

fn source_error(error: &dyn Display) -> StreamError {
    StreamError::Source(error.to_string().chars().take(ERROR_CHARS_MAX).collect())
}

fn decode<T: DeserializeOwned>(reader: &StreamReader, batch: &StreamBatch) -> Result<Vec<T>, StreamError> {
    if batch.items.is_empty() {
        return Ok(Vec::new());
    }
    let core = &reader.core;
    // A client may have written the items.
    let _refusals = DecodeRefusals::CALLERS.enter();
    let limit = core.settings.limits.message_bytes_max;
    Decoder::new(core.clone()).decode_guarded(&batch.items, limit).map_err(|error| {
        core.unreadable_message(std::any::type_name::<Streaming<T>>(), &error);
        StreamError::broken(Cause::Decode)
    })
}
