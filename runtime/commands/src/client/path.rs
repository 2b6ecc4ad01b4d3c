//! Paths with queries, percent-encoded from plain text.

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'/');
const QUERY: &AsciiSet = &SEGMENT.add(b'/');

/// A path and query of the gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    text: String,
    queried: bool,
}

impl Path {
    /// A path that stands as it is.
    pub fn new(path: &'static str) -> Self {
        Self { text: path.to_owned(), queried: false }
    }

    /// The path of a key.
    pub fn of_key(key: &str) -> Self {
        Self { text: format!("/kv/{}", segments(key)), queried: false }
    }

    /// The path of a store of registers.
    pub fn of_store(store: &str) -> Self {
        Self { text: format!("/registers/{}", utf8_percent_encode(store, QUERY)), queried: false }
    }

    /// The path of a register.
    pub fn of_register(store: &str, key: &str) -> Self {
        let store = utf8_percent_encode(store, QUERY);
        Self { text: format!("/registers/{store}/{}", segments(key)), queried: false }
    }

    /// The path of a store with a level of consistency, or of one of its keys.
    pub fn below_stores(store: &str, key: Option<&str>) -> Self {
        let key = key.map(|key| format!("/{}", segments(key))).unwrap_or_default();
        Self { text: format!("/stores/{}{key}", utf8_percent_encode(store, QUERY)), queried: false }
    }

    /// The path of a Byzantine group.
    pub fn of_bft(group: &str) -> Self {
        Self { text: format!("/bft/{}", utf8_percent_encode(group, QUERY)), queried: false }
    }

    /// The path of a document of the configuration centre.
    pub fn of_document(name: &str) -> Self {
        Self { text: format!("/config/{}", utf8_percent_encode(name, QUERY)), queried: false }
    }

    /// The path of a service of the registry.
    pub fn of_service(service: &str) -> Self {
        Self { text: format!("/services/{}", segments(service).replace('/', "%2F")), queried: false }
    }

    /// The path of an instance of a service.
    pub fn of_instance(service: &str, id: &str) -> Self {
        let (service, id) = (Self::of_service(service).text, segments(id).replace('/', "%2F"));
        Self { text: format!("{service}/{id}"), queried: false }
    }

    /// The path of a lease.
    pub fn of_lease(lease: u64) -> Self {
        Self { text: format!("/leases/{lease}"), queried: false }
    }

    /// The path of a group, below which everything is that speaks of its map.
    pub fn of_group(name: &str) -> Self {
        Self { text: format!("/groups/{}", utf8_percent_encode(name, QUERY)), queried: false }
    }

    /// The path of a node of the cluster.
    pub fn of_node(name: &str) -> Self {
        Self { text: format!("/nodes/{}", utf8_percent_encode(name, QUERY)), queried: false }
    }

    /// The path of a send that fails.
    pub fn of_send(shard: u32, number: u64) -> Self {
        Self { text: format!("/shards/sends/{shard}/{number}"), queried: false }
    }

    /// The path that repeats such a send.
    pub fn of_retry(shard: u32, number: u64) -> Self {
        Self { text: format!("/admin/entities/sends/{shard}/{number}/retry"), queried: false }
    }

    /// The path that says whether a node is drained of shards.
    pub fn of_drained(name: &str) -> Self {
        Self { text: format!("/shards/drained/{}", utf8_percent_encode(name, QUERY)), queried: false }
    }

    /// The path of a message to an entity.
    pub fn of_entity(kind: &'static str, id: &str, message: &'static str) -> Self {
        Self {
            text: format!("/entities/{kind}/{}/{message}", utf8_percent_encode(id, QUERY)),
            queried: false,
        }
    }

    /// What stands below a path without a query.
    #[must_use]
    pub fn below(mut self, segment: &'static str) -> Self {
        self.text = format!("{}/{segment}", self.text);
        self
    }

    /// The same with one more parameter.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl fmt::Display) -> Self {
        self.text.push(if self.queried { '&' } else { '?' });
        self.queried = true;
        self.text.push_str(name);
        self.text.push('=');
        self.text.push_str(&utf8_percent_encode(&value.to_string(), QUERY).to_string());
        self
    }

    /// The text after the host.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

/// A key as the segments of a path.
fn segments(key: &str) -> String {
    // A segment of only dots would be taken for a relative path by what stands between us and the node.
    let encoded = utf8_percent_encode(key, SEGMENT).to_string();
    let dotted = |segment: &str| segment == "." || segment == "..";
    let safe = |segment: &str| if dotted(segment) { segment.replace('.', "%2E") } else { segment.to_owned() };
    encoded.split('/').map(safe).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_values_are_encoded() {
        assert_eq!(Path::of_key("0041").as_str(), "/kv/0041");
        assert_eq!(Path::of_key("a/b c?ä").as_str(), "/kv/a/b%20c%3F%C3%A4");
        assert_eq!(Path::of_key("a/../b").as_str(), "/kv/a/%2E%2E/b");
        let range = Path::new("/kv").with("prefix", "a/&b").with("limit", 10);
        assert_eq!(range.as_str(), "/kv?prefix=a%2F%26b&limit=10");
    }
}
