//! The clients in the file of `http.tokens` and their rights. Reads no file and no request.
//!
//! A client proves itself by a token, of which the file has the SHA-256, or by a certificate. Tokens are long and random, so a plain hash gives
//! nothing away that could be guessed.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256;
use serde::{Deserialize, Serialize};

/// What every token begins with, so that people and scanners know one when they see it.
pub const TOKEN_PREFIX: &str = "synod_";
/// The name under which a client's rights in all groups stand that are not named themselves.
const EVERY_GROUP: &str = "*";

/// Everybody who may do something.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Clients {
    /// In the order of the file.
    #[serde(default, rename = "client")]
    pub clients: Vec<Client>,
}

/// One client, how it proves itself, and what it may do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    /// What it is called in errors and logs.
    pub name: String,
    /// The SHA-256 of its token in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_sha256: Option<String>,
    /// A DNS name in its certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Prefixes of the keys that it may read; the empty one is that of all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<String>,
    /// Prefixes of the keys that it may write.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write: Vec<String>,
    /// Whether it may change members and leader, take backups and snapshots.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub administer: bool,
    /// The one service of the mesh whose sidecar it may be. No other right includes this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Its rights in groups, by name. `read`, `write` and `administer` are about the first map.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, Rights>,
}

/// What a client may do with one map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Rights {
    /// Prefixes of the keys that it may read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<String>,
    /// Prefixes of the keys that it may write.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub write: Vec<String>,
    /// Whether it may make and remove the group, change its members and leader, take backups and snapshots.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub administer: bool,
}

/// What a request needs of a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need<'a> {
    /// To read a key, or all that begin so.
    Read(&'a str),
    /// To write a key, or all that begin so.
    Write(&'a str),
    /// To write any key at all.
    WriteSome,
    /// To administer the map.
    Administer,
}

/// What a request proves.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Proof<'a> {
    /// A token.
    Token(&'a str),
    /// The DNS names of a certificate that the client authority issued.
    Certificate(&'a [String]),
}

impl Clients {
    /// Reads the text of a file.
    ///
    /// # Errors
    /// What is wrong and where, without any token that may stand there by mistake.
    pub fn parse(text: &str) -> Result<Self, String> {
        let parsed: Self = toml::from_str(text).map_err(|error| {
            let before = error.span().map_or("", |span| &text[..span.start.min(text.len())]);
            let (line, reason) = (1 + before.matches('\n').count(), error.message().replace('\n', " "));
            // The parser may quote what it does not take.
            let reason = if text.contains(TOKEN_PREFIX) { "it is not as it should be" } else { &reason };
            format!("line {line}: {reason}")
        })?;
        parsed.check()?;
        Ok(parsed)
    }

    fn check(&self) -> Result<(), String> {
        let (mut names, mut proofs) = (BTreeSet::new(), BTreeSet::new());
        for client in &self.clients {
            let Client { name, token_sha256, certificate, groups, .. } = client;
            if name.contains(TOKEN_PREFIX) {
                return Err("a token stands where a client's name belongs".to_owned());
            }
            if name.is_empty() || !names.insert(name) {
                return Err(format!("client {name:?}: every client has a name of its own"));
            }
            if token_sha256.is_some() == certificate.is_some() {
                return Err(format!("client {name:?}: give either token_sha256 or certificate"));
            }
            let is_hash =
                |text: &String| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
            if token_sha256.as_ref().is_some_and(|text| !is_hash(text)) {
                return Err(format!("client {name:?}: token_sha256 is no SHA-256 in hexadecimal"));
            }
            if certificate.as_ref().is_some_and(String::is_empty) {
                return Err(format!("client {name:?}: certificate is empty"));
            }
            for proof in token_sha256.iter().chain(certificate) {
                if !proofs.insert(proof.to_ascii_lowercase()) {
                    return Err(format!("client {name:?}: another client has the same token or certificate"));
                }
            }
            let is_name = |group: &String| {
                group == EVERY_GROUP
                    || group
                        .bytes()
                        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
            };
            if let Some(group) = groups.keys().find(|group| group.is_empty() || !is_name(group)) {
                return Err(format!("client {name:?}: {group:?} is no name of a group"));
            }
        }
        Ok(())
    }

    /// Whose proof it is.
    pub(crate) fn find(&self, proof: Proof<'_>) -> Option<&Client> {
        match proof {
            Proof::Token(token) => {
                let hash = token_hash(token);
                let is_same =
                    |client: &Client| client.token_sha256.as_ref().is_some_and(|known| equal(known, &hash));
                // All are compared, so that the time tells nothing.
                self.clients
                    .iter()
                    .fold(None, |found, client| if is_same(client) { Some(client) } else { found })
            }
            Proof::Certificate(names) => self.clients.iter().find(|client| {
                let known = client.certificate.as_ref();
                known.is_some_and(|known| names.iter().any(|name| name.eq_ignore_ascii_case(known)))
            }),
        }
    }
}

impl Client {
    /// Whether both prove themselves in the same way.
    pub(crate) fn is_proved_as(&self, other: &Self) -> bool {
        (&self.token_sha256, &self.certificate) == (&other.token_sha256, &other.certificate)
    }

    /// Whether it may do that with the map of a group, or with the first one.
    pub(crate) fn may(&self, group: Option<&str>, need: Need<'_>) -> bool {
        let (read, write, administer) = match group {
            None => (&self.read, &self.write, self.administer),
            Some(group) => match self.groups.get(group).or_else(|| self.groups.get(EVERY_GROUP)) {
                Some(rights) => (&rights.read, &rights.write, rights.administer),
                None => return false,
            },
        };
        // Keys that begin with a longer text begin with the shorter one too.
        let covers =
            |prefixes: &[String], text: &str| prefixes.iter().any(|prefix| text.starts_with(&**prefix));
        match need {
            Need::Read(text) => covers(read, text),
            Need::Write(text) => covers(write, text),
            Need::WriteSome => !write.is_empty(),
            Need::Administer => administer,
        }
    }
}

/// The SHA-256 of a token as the file has it.
#[must_use]
pub fn token_hash(token: &str) -> String {
    let suite = TLS13_AES_128_GCM_SHA256.tls13().expect("its name says which TLS it is for");
    let digest = suite.common.hash_provider.hash(token.as_bytes());
    HEXLOWER.encode(digest.as_ref())
}

/// Compares in a time that does not depend on where two hashes differ.
fn equal(known: &str, hash: &str) -> bool {
    let pairs = known.bytes().zip(hash.bytes());
    let difference = pairs.fold(0, |difference, (a, b)| difference | (a.to_ascii_lowercase() ^ b));
    known.len() == hash.len() && std::hint::black_box(difference) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_right_covers_what_begins_with_its_prefix_in_its_map() {
        use Need::{Administer, Read, Write, WriteSome};
        let text = r#"
            [[client]]
            name = "ci"
            certificate = "ci.example"
            read = ["orders/", "stock/"]
            write = ["orders/ci/"]
            [client.groups.billing]
            read = [""]
            [client.groups."*"]
            administer = true
        "#;
        let client = &Clients::parse(text).unwrap().clients[0];
        let (first, billing, other) = (None, Some("billing"), Some("other"));
        for (group, need, may) in [
            (first, Read("orders/1"), true),
            (first, Read("orders/"), true),
            (first, Read("orders"), false),
            (first, Read(""), false),
            (first, Write("orders/ci/1"), true),
            (first, Write("orders/1"), false),
            (first, WriteSome, true),
            (first, Administer, false),
            (billing, Read(""), true),
            (billing, Write("a"), false),
            (billing, WriteSome, false),
            (billing, Administer, false),
            (other, Read("orders/1"), false),
            (other, Administer, true),
        ] {
            assert_eq!(client.may(group, need), may, "{group:?} {need:?}");
        }
    }

    #[test]
    fn a_client_is_found_by_its_token_or_certificate() {
        let hash = token_hash("synod_secret");
        assert_eq!(hash.len(), 64);
        assert_eq!(token_hash("abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
        let text = format!(
            "[[client]]\nname='a'\ntoken_sha256='{}'\n[[client]]\nname='b'\ncertificate='B.example'",
            hash.to_uppercase()
        );
        let clients = Clients::parse(&text).unwrap();
        let found = |proof| clients.find(proof).map(|client| client.name.as_str());
        assert_eq!(found(Proof::Token("synod_secret")), Some("a"));
        assert_eq!(found(Proof::Token("synod_secre")), None);
        assert_eq!(found(Proof::Token("")), None);
        let names = ["x".to_owned(), "b.EXAMPLE".to_owned()];
        assert_eq!(found(Proof::Certificate(&names)), Some("b"));
        assert_eq!(found(Proof::Certificate(&[])), None);
    }

    #[test]
    fn what_is_wrong_is_told_without_the_token_that_stands_there_by_mistake() {
        let hash = "0".repeat(64);
        let client = |rest: &str| format!("[[client]]\nname = \"a\"\n{rest}");
        let twice = client(&format!("token_sha256 = '{hash}'\n")).repeat(2);
        for (text, reason) in [
            (client(""), "either token_sha256 or certificate"),
            (client("token_sha256 = \"synod_abc\""), "is no SHA-256"),
            (client("certificate = \"c\"\nread = \"synod_abc\""), "line 4"),
            (client("certificate = \"c\"\nreads = [\"\"]"), "line 4: unknown field `reads`"),
            (client("").replace("\"a\"", "\"synod_abc\""), "a client's name"),
            (client("certificate = \"\""), "certificate is empty"),
            (client("certificate = \"c\"\ngroups.A.read = [\"\"]"), "\"A\" is no name of a group"),
            (twice.clone(), "a name of its own"),
            (twice.replacen("\"a\"", "\"b\"", 1), "the same token"),
            ("synod_abc".to_owned(), "line 1"),
        ] {
            let refused = Clients::parse(&text).expect_err(&text);
            assert!(refused.contains(reason) && !refused.contains("synod_abc"), "{refused}");
        }
        assert_eq!(Clients::parse(""), Ok(Clients::default()));
    }
}
