//! [`LiveRead`]: the answers of a reading method as a stream.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures_util::stream::{BoxStream, Stream, StreamExt, empty};
use synod_actors::actor::{Accepts, Invocation, RemoteMessage};
use synod_wire::error::Cause;
use synod_wire::{DecodeError, Decoder, Form, Wire, decode, encode};

use crate::features::indexes::result::ResultReader;
use crate::features::live::answer::LiveAnswer;
use crate::features::live::error::LiveReadError;
use crate::features::live::raw_read::RawLiveRead;
use crate::features::live::update::LiveUpdate;
use crate::model::collections::page::RowCursor;

/// The answer of an entity's method or of a query, now and whenever it differs.
/// [`Invocation::live`](crate::EntityCall::live), [`Invocation::follow`](crate::EntityCall::follow) and [`IndexQuery::live`](crate::IndexQuery::live) give it.
///
/// Each answer is committed, and not older than the one before. The stream waits while the entity has no host.
/// It ends after an error, and after an `Err` of the method.
#[must_use = "it reads nothing until you call `next`"]
pub struct LiveRead<T> {
    read: RawLiveRead,
    answers: Option<BoxStream<'static, Result<LiveUpdate, LiveReadError>>>,
    is_live: bool,
    reader: AnswerReader<T>,
}

/// Gives an answer its type.
pub(super) enum AnswerReader<T> {
    Entity(fn(&mut Decoder, &Bytes, usize) -> Result<T, DecodeError>),
    List(ResultReader<T>),
}

/// Watches a method that only reads.
pub(crate) fn live_read<I: Accepts<M>, M: RemoteMessage>(call: Invocation<I, M>) -> LiveRead<M::Result> {
    let mut body = BytesMut::new();
    let encoded = encode(&call.message, Form::Named, &mut body).map_err(|_| Cause::Encode);
    let entity = encoded.and(call.to.entity_target().ok_or(Cause::Unsupported));
    let mut read = RawLiveRead::new(entity, M::ID, body.freeze());
    read.key.is_fallible = <M::Result as Wire>::IS_STD_RESULT;
    LiveRead::new(read, AnswerReader::Entity(|decoder, encoded, limit| decoder.decode(encoded, limit)))
}

/// Watches a method that reads one ascending [page](crate::model::collections::range::RowRange::page) of a collection.
pub(crate) fn following_read<I: Accepts<M>, M: RemoteMessage>(call: Invocation<I, M>) -> LiveRead<M::Result> {
    let live = live_read(call);
    LiveRead { read: live.read.following(), ..live }
}

impl<T> LiveRead<T> {
    /// The next answer, or `None` after the end. Dropping the future loses no answer.
    pub async fn next(&mut self) -> Option<Result<T, LiveReadError>> {
        StreamExt::next(self).await
    }

    /// Whether the last answer is current, as far as [`next`](Self::next) has seen. Await that with a timeout, and then call this.
    ///
    /// It is false before the first answer, after the end, and once the entity has not answered for five seconds.
    #[must_use]
    pub const fn is_live(&self) -> bool {
        self.is_live
    }

    /// The place after the last row that a follower has received. Before its first page, that is the start, also with a [`tail`](Self::tail).
    #[must_use]
    pub fn cursor(&self) -> RowCursor {
        let RawLiveRead { key, era, revision, .. } = &self.read;
        RowCursor { last: key.after.as_deref().map(<[u8]>::to_vec), era: *era, revision: era.and(*revision) }
    }

    /// Lets a follower begin after the [`cursor`](Self::cursor) of an earlier one, from any node.
    pub fn after(self, cursor: RowCursor) -> Self {
        Self::new(self.read.after(cursor), self.reader)
    }

    /// Lets a follower begin with the last `rows` rows of the range that its method reads. With 0 it gets only new rows.
    ///
    /// A cursor takes precedence, so a follower that resumes misses nothing.
    pub fn tail(self, rows: usize) -> Self {
        Self::new(self.read.tail(rows), self.reader)
    }

    pub(super) const fn new(read: RawLiveRead, reader: AnswerReader<T>) -> Self {
        Self { read, answers: None, is_live: false, reader }
    }

    fn decoded(&mut self, answer: &LiveAnswer) -> Result<T, LiveReadError> {
        let system = self.read.system.clone()?;
        let limit = system.core.settings.limits.message_bytes_max;
        let value = match self.reader {
            AnswerReader::Entity(read) => {
                read(&mut Decoder::new(system.core.clone()), &answer.encoded, limit).ok()
            }
            AnswerReader::List(read) => {
                decode(&answer.encoded, usize::MAX).ok().and_then(|it| read(it, &system).ok())
            }
        };
        let Some(value) = value else {
            (self.answers, self.is_live) = (Some(empty().boxed()), false);
            return Err(LiveReadError::of(Cause::Decode));
        };
        self.read.advance(answer);
        Ok(value)
    }
}

impl<T> Stream for LiveRead<T> {
    type Item = Result<T, LiveReadError>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let answers = this.answers.get_or_insert_with(|| this.read.clone().into_updates());
        loop {
            let update = ready!(answers.poll_next_unpin(context));
            this.is_live = matches!(update, Some(Ok(LiveUpdate::Answer(_) | LiveUpdate::Current)));
            match update.transpose()? {
                Some(LiveUpdate::Answer(answer)) => return Poll::Ready(Some(this.decoded(&answer))),
                Some(LiveUpdate::Stale | LiveUpdate::Unreachable | LiveUpdate::Current) => {}
                None => return Poll::Ready(None),
            }
        }
    }
}

impl<T> From<LiveRead<T>> for RawLiveRead {
    fn from(mut typed: LiveRead<T>) -> Self {
        typed.read.key.is_shown = true;
        typed.read
    }
}
