//! [`QueryResult`]: the answer to a query without its types, and its forms for programs and as JSON.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value, json};
use synod_actors::actor::ActorSystem;
use synod_wire::json::answer::{ERR, OK};
use synod_wire::json::untyped::json_of;
use synod_wire::{Decoder, JsonForm};

use crate::features::indexes::page::{
    GroupPage, IndexCount, IndexCursor, IndexEntry, IndexGroup, IndexPage, IndexSum, LoadedEntry, LoadedPage,
};
use crate::messages::gateway::AskJson;
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{GroupTotal, Grouping, IndexSelection};
use crate::naming::keys::decoding::decode_key;
use crate::naming::keys::json::{has_long_float, key_in_form};
use crate::naming::keys::parts::{KeyError, split_key};
use crate::routing::pools::Pools;

/// Gives a result its types. The hosts read each key back, so a failure means that this caller has other types.
pub(crate) type ResultReader<T> = fn(QueryResult, &ActorSystem) -> Result<T, IndexError>;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct QueryResult {
    pub(super) entries: Vec<Bytes>,
    /// For a query with columns, one for each entry.
    pub(super) answers: Vec<Bytes>,
    /// The ids of the entities whose columns have failed.
    pub(super) failed: Vec<String>,
    pub(super) groups: Vec<GroupTotal>,
    /// The number of entries that the hosts have added up.
    pub(crate) count: u64,
    pub(super) next: Option<IndexCursor>,
    pub(crate) is_partial: bool,
}

impl QueryResult {
    /// The number of entities whose columns it has.
    pub(crate) const fn answer_count(&self) -> usize {
        self.answers.len()
    }

    pub(crate) fn page<K: DeserializeOwned>(self, _: &ActorSystem) -> Result<IndexPage<K>, IndexError> {
        self.page_with(decode_key)
    }

    pub(crate) fn page_with<K>(
        self,
        read: fn(&[u8]) -> Result<K, KeyError>,
    ) -> Result<IndexPage<K>, IndexError> {
        let entry = |entry: &Bytes| {
            let (key, id) = split_key(entry)?;
            Some(IndexEntry { key: read(key).ok()?, id: str::from_utf8(id).ok()?.to_owned() })
        };
        let entries =
            self.entries.iter().map(entry).collect::<Option<_>>().ok_or(IndexError::MixedVersions)?;
        Ok(IndexPage { entries, next: self.next, is_partial: self.is_partial })
    }

    pub(super) fn loaded<K: DeserializeOwned, T: DeserializeOwned>(
        mut self,
        system: &ActorSystem,
    ) -> Result<LoadedPage<K, T>, IndexError> {
        let (answers, failed) = (std::mem::take(&mut self.answers), std::mem::take(&mut self.failed));
        let IndexPage { entries, next, is_partial } = self.page(system)?;
        let (mut decoder, limit) =
            (Decoder::new(system.core.clone()), system.core.settings.limits.message_bytes_max);
        let mut page = LoadedPage { entries: Vec::with_capacity(entries.len()), failed, next, is_partial };
        for (IndexEntry { key, id }, answer) in entries.into_iter().zip(answers) {
            let answer = decoder.decode(&answer, limit).map_err(|_| IndexError::MixedVersions)?;
            page.entries.push(LoadedEntry { key, id, answer });
        }
        Ok(page)
    }

    pub(super) const fn as_count(&self) -> IndexCount {
        IndexCount { entries: self.count, is_partial: self.is_partial }
    }

    pub(super) fn as_sum(&self) -> IndexSum {
        IndexSum {
            entries: self.count,
            sum: self.groups.first().map_or(0, |it| it.sum),
            is_partial: self.is_partial,
        }
    }

    pub(super) fn group_page<G: DeserializeOwned>(self, _: &ActorSystem) -> Result<GroupPage<G>, IndexError> {
        let group =
            |GroupTotal { key, count, sum }| Some(IndexGroup { key: decode_key(&key).ok()?, count, sum });
        let groups =
            self.groups.into_iter().map(group).collect::<Option<_>>().ok_or(IndexError::MixedVersions)?;
        Ok(GroupPage { groups, next: self.next, is_partial: self.is_partial })
    }

    /// The form that routes and pages get.
    pub(crate) async fn into_json(
        self,
        system: &ActorSystem,
        selection: &IndexSelection,
        shape: JsonShape,
    ) -> Result<Value, IndexError> {
        let mut json = match selection.grouping {
            None if selection.is_count => json!({ "entries": self.count }),
            None => {
                json!({ "entries": self.json_entries(system, selection, shape).await?, "next": self.next })
            }
            Some(Grouping { parts: 0, .. }) => {
                json!({ "entries": self.count, "sum": json_sum(self.as_sum().sum) })
            }
            Some(grouping) => json!({ "groups": self.json_groups(grouping, shape.form)?, "next": self.next }),
        };
        if self.is_partial {
            json["is_partial"] = true.into();
        }
        if !self.failed.is_empty() {
            json["failed"] = self.failed.into();
        }
        Ok(json)
    }

    async fn json_entries(
        &self,
        system: &ActorSystem,
        IndexSelection { kind, index, .. }: &IndexSelection,
        JsonShape { form, has_results }: JsonShape,
    ) -> Result<Vec<Value>, IndexError> {
        let split =
            self.entries.iter().map(|entry| split_key(entry).map(|(key, id)| (entry.slice_ref(key), id)));
        let (mut keys, ids): (Vec<Bytes>, Vec<_>) =
            split.collect::<Option<_>>().ok_or(IndexError::MixedVersions)?;
        if keys.iter().any(|key| has_long_float(key))
            && let Some(pool) = Pools::of(system).and_then(|it| it.known_of_kind(kind))
        {
            let ask = AskJson { kind: kind.clone(), source: index.clone(), form, values: keys.clone() };
            keys = pool.ask_json(0, ask).await.unwrap_or(keys);
        }
        let mut entries = Vec::new();
        for (key, id) in keys.iter().zip(ids) {
            let key = key_in_form(key, form).map_err(|_| IndexError::MixedVersions)?;
            entries.push(json!({ "key": key, "id": String::from_utf8_lossy(id) }));
        }
        for (entry, answer) in entries.iter_mut().zip(&self.answers) {
            let content = |(variant, field)| Some((field, answer.strip_prefix(variant)?));
            let content =
                [(OK, "answer"), (ERR, "error")].into_iter().find_map(content).filter(|_| has_results);
            let (field, value) = content.unwrap_or(("answer", answer));
            entry[field] =
                json_of(value).map_err(|_| IndexError::invalid("the columns have no JSON form"))?;
        }
        Ok(entries)
    }

    fn json_groups(&self, grouping: Grouping, form: JsonForm) -> Result<Vec<Value>, IndexError> {
        let group = |GroupTotal { key, count, sum }: &GroupTotal| {
            let key = key_in_form(key, form).map_err(|_| IndexError::MixedVersions)?;
            let mut group = json!({ "key": key, "count": count });
            if grouping.has_sum {
                group["sum"] = json_sum(*sum);
            }
            Ok(group)
        };
        self.groups.iter().map(group).collect()
    }
}

/// How a result becomes JSON.
#[derive(Clone, Copy)]
pub(crate) struct JsonShape {
    pub(crate) form: JsonForm,
    /// Whether the answers of the columns may be a `Result`. An entry then has either `answer` or `error`.
    pub(crate) has_results: bool,
}

/// A sum beyond 64 bits is a text, as such a key is.
fn json_sum(sum: i128) -> Value {
    let number = u64::try_from(sum).map(Number::from).or_else(|_| i64::try_from(sum).map(Number::from));
    number.map_or_else(|_| sum.to_string().into(), Value::Number)
}
