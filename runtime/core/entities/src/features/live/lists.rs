//! Makes the query of an index a live read.

use std::sync::Arc;

use serde::de::DeserializeOwned;

use crate::features::indexes::list_query::ListQuery;
use crate::features::indexes::page::IndexPage;
use crate::features::indexes::query::IndexQuery;
use crate::features::indexes::raw_query::RawIndexQuery;
use crate::features::indexes::result::QueryResult;
use crate::features::live::error::LiveReadError;
use crate::features::live::questions::QuestionKey;
use crate::features::live::raw_read::{BODY_BYTES_MAX, RawLiveRead};
use crate::features::live::typed_read::{AnswerReader, LiveRead};
use crate::messages::index_error::IndexError;

impl<K: DeserializeOwned, Rest> IndexQuery<K, Rest> {
    /// The page now, and again whenever it differs. Each answer is a query of its own, and has only committed writes.
    pub fn live(self) -> LiveRead<IndexPage<K>> {
        ListQuery::new(self.raw, QueryResult::page).live()
    }
}

impl<T> ListQuery<T> {
    /// The result now, and again whenever it differs. Each answer is a query of its own, and has only committed writes.
    pub fn live(self) -> LiveRead<T> {
        let mut read = self.raw.live();
        read.key.is_fallible = self.has_results;
        LiveRead::new(read, AnswerReader::List(self.read))
    }
}

impl RawIndexQuery {
    /// Call [`RawLiveRead::with_json`] on the result.
    pub fn live(self) -> RawLiveRead {
        let Self { system, spec, mistake } = self;
        let is_too_large = spec.columns.as_ref().is_some_and(|it| it.body.len() > BODY_BYTES_MAX);
        let too_large =
            is_too_large.then(|| IndexError::invalid("the message of live columns has at most 16 KiB"));
        let mistake = mistake.or(spec.selection.check_limits().err()).or(too_large);
        let entity = format!("{}/{}", spec.selection.kind, spec.selection.index).into();
        let key =
            QuestionKey { entity, list: Some(Arc::new(spec)), is_fallible: true, ..QuestionKey::default() };
        RawLiveRead::of_key(mistake.map(LiveReadError::Query).map_or(Ok(system), Err), key)
    }
}
