//! [`RawLiveRead`]: one reader without types. A follower goes on to the question with the next cursor after each page.

use std::future::ready;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt, unfold};
use synod_actors::actor::{ActorSystem, CallerShare, EntityTarget, TRANSIENT, number_of};
use synod_actors::entity_name::{ID_BYTES_MAX, id_of, name_of};
use synod_wire::JsonForm;
use synod_wire::error::Cause;
use tokio::time::{Instant, sleep};

use crate::features::live::answer::LiveAnswer;
use crate::features::live::asking::keep_current;
use crate::features::live::attempt::ASK_INTERVAL;
use crate::features::live::error::LiveReadError;
use crate::features::live::questions::{LiveQuestions, QuestionKey, QuestionNews, QuestionShare};
use crate::features::live::shares::ReaderCharge;
use crate::features::live::update::{LiveUpdate, ReadFreshness};
use crate::messages::index_error::IndexError;
use crate::model::collections::page::RowCursor;
use crate::model::principal::Principal;
use crate::routing::handle::Entities;
use crate::routing::pools::Pools;

/// Maximum size of the encoded message.
pub(super) const BODY_BYTES_MAX: usize = 16 << 10;
/// During a deploy, an entity may move to a host that lacks the method or the index. An open read then asks so often, with this pause.
const UNSUPPORTED_RETRIES: (u32, Duration) = (300, Duration::from_secs(1));

/// A live read that has not begun, for callers without the types of the message and its answer.
#[derive(Clone)]
#[must_use]
pub struct RawLiveRead {
    pub(super) system: Result<ActorSystem, LiveReadError>,
    pub(super) key: QuestionKey,
    /// That of the cursor in `key`, if it has one.
    pub(super) era: Option<u32>,
    /// The revision of the key log at which it had all rows up to that cursor.
    pub(super) revision: Option<u32>,
    /// Whether it has a cursor, which may be the start.
    has_cursor: bool,
    client: Option<CallerShare>,
}

struct LiveReader {
    read: RawLiveRead,
    share: Option<QuestionShare>,
    charge: Option<Arc<ReaderCharge>>,
    last: Option<Arc<LiveAnswer>>,
    /// The time after which its next ask must have begun. The default is when it joins.
    since: Option<u64>,
    /// As it was last reported.
    freshness: ReadFreshness,
    /// Those that are left of [`UNSUPPORTED_RETRIES`].
    retries: u32,
    /// When it last joined a question. Each page leads to a new one, so this paces a follower.
    joined: Option<Instant>,
}

impl Entities {
    /// A live read of an encoded message, as a member. The kind may be in any pool.
    #[doc(hidden)]
    pub fn live(&self, kind: &str, id: &str, message: &str, body: Bytes) -> RawLiveRead {
        let entity =
            name_of(kind, id).map(|name| EntityTarget::new(name.into(), Some(self.system().core.clone())));
        RawLiveRead::new(entity.as_ref().ok_or(Cause::TooLarge), message, body)
    }
}

impl RawLiveRead {
    /// Reaches only the kinds that are open to clients.
    pub const fn for_outsider(mut self) -> Self {
        self.key.is_foreign = true;
        self
    }

    /// For a message that was JSON of this form, and answers that become it.
    pub const fn with_json(mut self, form: JsonForm) -> Self {
        self.key.json = Some(form);
        self
    }

    /// Follows the page that the method reads.
    pub const fn following(mut self) -> Self {
        self.key.follows = true;
        self
    }

    /// Lets a follower begin after this cursor.
    pub fn after(mut self, cursor: RowCursor) -> Self {
        self.key.after = cursor.last.filter(|_| self.key.follows).map(Bytes::from);
        self.era = cursor.era.filter(|_| self.key.follows);
        self.revision = cursor.revision.filter(|_| self.key.follows);
        self.key.tail = None;
        self.has_cursor = true;
        self
    }

    /// Lets a follower without a cursor begin with so many of the last rows.
    pub fn tail(mut self, rows: usize) -> Self {
        self.key.tail = (self.key.follows && !self.has_cursor).then_some(rows);
        self
    }

    /// The kind and id of its entity.
    #[doc(hidden)]
    #[must_use]
    pub fn entity_name(&self) -> &str {
        &self.key.entity
    }

    /// A text that is equal only for the same message to the same entity.
    #[doc(hidden)]
    #[must_use]
    pub fn identity(&self) -> String {
        format!("{} {:?} {}", self.key.message, self.key.body, self.key.entity)
    }

    /// Counts its memory towards the shares of this address and caller.
    pub fn count_for(&mut self, address: IpAddr, caller: Option<&Principal>) {
        self.client = Some(CallerShare::at(address, caller.map(Principal::id).as_deref()));
    }

    /// It begins at its first poll, and ends after an error or an `Err` of the method.
    pub fn into_stream(self) -> BoxStream<'static, Result<Arc<LiveAnswer>, LiveReadError>> {
        let answer = |update| if let LiveUpdate::Answer(answer) = update { Some(answer) } else { None };
        self.into_updates().filter_map(move |update| ready(update.map(answer).transpose())).boxed()
    }

    /// The same answers, and between them whether the read is live.
    pub fn into_updates(self) -> BoxStream<'static, Result<LiveUpdate, LiveReadError>> {
        let (share, charge, last, since, freshness, retries, joined) = Default::default();
        let reader =
            Box::new(LiveReader { read: self, share, charge, last, since, freshness, retries, joined });
        let answers = unfold(Some(reader), |reader| async move {
            let mut reader = reader?;
            let result = reader.next().await;
            let goes_on = result.is_ok() && reader.last.as_ref().is_none_or(|answer| !answer.is_err());
            Some((result, goes_on.then_some(reader)))
        });
        answers.fuse().boxed()
    }

    pub(super) fn new(entity: Result<&EntityTarget, Cause>, message: &str, body: Bytes) -> Self {
        let system = entity.and_then(|entity| match entity.core() {
            _ if entity.name.starts_with(TRANSIENT) => Err(Cause::Unsupported),
            _ if body.len() > BODY_BYTES_MAX || id_of(&entity.name).len() > ID_BYTES_MAX => {
                Err(Cause::TooLarge)
            }
            core => Ok(ActorSystem::around(core.map_err(|error| error.cause)?.clone())),
        });
        let (entity, is_foreign) = entity.map(|it| (it.name.clone(), it.is_foreign)).unwrap_or_default();
        let key = QuestionKey {
            entity,
            message: number_of(message),
            body,
            is_foreign,
            is_fallible: true,
            ..QuestionKey::default()
        };
        Self::of_key(system.map_err(LiveReadError::of), key)
    }

    pub(super) const fn of_key(system: Result<ActorSystem, LiveReadError>, key: QuestionKey) -> Self {
        Self { system, key, era: None, revision: None, has_cursor: false, client: None }
    }

    /// Moves the cursor behind the rows of an answer.
    pub(super) fn advance(&mut self, answer: &LiveAnswer) {
        if answer.moves_cursor() {
            self.key.tail = None;
            self.has_cursor = true;
        }
        if answer.last.is_some() {
            (self.key.after, self.era) = (answer.last.clone(), Some(answer.era));
        }
        self.revision = answer.revision().or(self.revision);
    }

    /// Whether the rows up to the cursor may differ from those that the follower has got.
    fn is_cursor_void(&self, answer: &LiveAnswer) -> bool {
        let is_restored = self.era.is_some_and(|era| era != answer.era);
        is_restored || answer.revisions.zip(self.revision).is_some_and(|(now, own)| now.has_missed_row(own))
    }
}

impl LiveReader {
    async fn next(&mut self) -> Result<LiveUpdate, LiveReadError> {
        let share = match self.share.take() {
            Some(share) => share,
            None => self.join().await?,
        };
        match self.wait(&share).await {
            Ok(QuestionNews::Answer(answer, ended)) => {
                self.read.advance(&answer);
                self.share = (!answer.moves_cursor()).then_some(share);
                (self.last, self.since) = (Some(answer.clone()), Some(ended));
                (self.freshness, self.retries) = (ReadFreshness::Current, UNSUPPORTED_RETRIES.0);
                Ok(LiveUpdate::Answer(answer))
            }
            Ok(QuestionNews::Freshness(freshness)) => {
                (self.share, self.freshness) = (Some(share), freshness);
                Ok(freshness.update())
            }
            Err(LiveReadError::Unsupported | LiveReadError::Query(IndexError::NoIndex(_)))
                if self.retries > 0 =>
            {
                (self.retries, self.since, self.freshness) = (self.retries - 1, None, ReadFreshness::Stale);
                sleep(UNSUPPORTED_RETRIES.1).await;
                Ok(LiveUpdate::Stale)
            }
            Err(error) => Err(error),
        }
    }

    /// Waits for news. The cursor takes the revision of a page without any, so that it does not grow too old.
    async fn wait(&mut self, share: &QuestionShare) -> Result<QuestionNews, LiveReadError> {
        loop {
            let is_news =
                |answer: &LiveAnswer| self.last.as_ref().is_none_or(|last| answer.is_news_after(last));
            let is_revised =
                |answer: &LiveAnswer| answer.revision().is_some_and(|it| Some(it) != self.read.revision);
            let is_wanted = |answer: &Arc<LiveAnswer>| {
                self.read.is_cursor_void(answer) || is_news(answer) || is_revised(answer)
            };
            let news = share.wait(is_wanted, self.freshness).await?;
            match &news {
                QuestionNews::Answer(answer, _) if self.read.is_cursor_void(answer) => {
                    return Err(LiveReadError::Restored);
                }
                QuestionNews::Answer(answer, _) if !is_news(answer) => self.read.revision = answer.revision(),
                QuestionNews::Answer(..) | QuestionNews::Freshness(_) => return Ok(news),
            }
        }
    }

    async fn join(&mut self) -> Result<QuestionShare, LiveReadError> {
        if let Some(pause) = self.joined.and_then(|joined| ASK_INTERVAL.checked_sub(joined.elapsed())) {
            sleep(pause).await;
        }
        self.joined = Some(Instant::now());
        let RawLiveRead { system, key, client, .. } = &self.read;
        let (system, unreachable) = (system.clone()?, || LiveReadError::of(Cause::Unreachable));
        let pools = Pools::of(&system).ok_or_else(unreachable)?;
        let all = pools.feature::<LiveQuestions>().ok_or_else(unreachable)?;
        self.charge =
            self.charge.take().or_else(|| client.map(|it| all.shares.charge(it, all.budget.clone())));
        let (share, is_new) = all.join(key, self.since.unwrap_or_else(|| all.tick()), self.charge.clone())?;
        if is_new {
            let task = keep_current(pools, all, share.question.clone());
            let place =
                if key.list.is_some() { share.question.id as usize } else { number_of(&key.entity) as usize };
            system.core.run(place, task);
        }
        Ok(share)
    }
}
