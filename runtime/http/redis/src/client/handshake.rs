//! The identity and the name of a connection's client: `HELLO`, `AUTH` and `CLIENT`.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use synod_http::internal::{Authenticator, Caller};
use tokio::time::Instant;

use crate::commands::keyless::{REDIS_VERSION, unknown_part};
use crate::protocol::number::integer;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::{Reply, Version};

/// The user that clients mean who name none.
const DEFAULT_USER: &[u8] = b"default";

const WRONG_PASS: Refusal = Refusal::of("WRONGPASS invalid username-password pair or user is disabled.");
const NOT_YET_KNOWN: Refusal = Refusal::of(
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> \
     option can be used to authenticate the client and select the RESP protocol version at the same time",
);

/// What is known of one client.
pub(crate) struct Handshake {
    pub(crate) id: u64,
    pub(crate) version: Version,
    /// Who it is; `None` until it has proved itself.
    pub(crate) caller: Option<Caller>,
    pub(crate) authenticator: Authenticator,
    name: Bytes,
    library: Bytes,
    library_version: Bytes,
    peer: SocketAddr,
    address: SocketAddr,
    since: Instant,
}

impl Handshake {
    pub(crate) fn new(id: u64, authenticator: Authenticator, peer: SocketAddr, address: SocketAddr) -> Self {
        let caller = authenticator.is_open().then_some(Caller::Anybody);
        let (name, library, library_version) = (Bytes::new(), Bytes::new(), Bytes::new());
        let (version, since) = (Version::default(), Instant::now());
        Self { id, version, caller, authenticator, name, library, library_version, peer, address, since }
    }

    /// Takes notice of a changed file of clients: rights may be others now, or gone. Returns whether they may be.
    pub(crate) fn renew(&mut self) -> bool {
        let Some(Caller::Known(before)) = self.caller.clone() else { return false };
        self.caller = self.authenticator.renew(Caller::Known(before.clone()));
        !matches!(&self.caller, Some(Caller::Known(now)) if Arc::ptr_eq(now, &before))
    }

    /// Forgets what the client said of itself.
    pub(crate) fn reset(&mut self) {
        *self = Self {
            since: self.since,
            ..Self::new(self.id, self.authenticator.clone(), self.peer, self.address)
        };
    }

    /// `AUTH [username] password`
    pub(crate) fn auth(&mut self, words: &[Bytes]) -> CommandResult {
        let (user, password) = match words {
            [password] => (DEFAULT_USER, password),
            [user, password] => (&user[..], password),
            _ => return Err(Refusal::SYNTAX),
        };
        if self.authenticator.is_open() {
            // A user without a password takes any, and there is no other user.
            return match words {
                [_, _] if user == DEFAULT_USER => Ok(Reply::OK),
                [_, _] => Err(WRONG_PASS),
                _ => Err(Refusal::of(
                    "ERR AUTH <password> called without any password configured for the default user. \
                     Are you sure your configuration is correct?",
                )),
            };
        }
        let found = std::str::from_utf8(password).ok().and_then(|token| self.authenticator.find(token));
        let found = found.filter(|client| user == DEFAULT_USER || user == client.name.as_bytes());
        self.caller = Some(Caller::Known(found.ok_or(WRONG_PASS)?));
        Ok(Reply::OK)
    }

    /// `HELLO [version [AUTH username password] [SETNAME name]]`
    pub(crate) fn hello(&mut self, words: &[Bytes]) -> CommandResult {
        let mut version = self.version;
        let mut rest = words;
        if let [number, more @ ..] = words {
            version = match integer(number) {
                Ok(2) => Version::Two,
                Ok(3) => Version::Three,
                Ok(_) => return Err(Refusal::of("NOPROTO unsupported protocol version")),
                Err(_) => return Err(Refusal::of("ERR Protocol version is not an integer or out of range")),
            };
            rest = more;
        }
        let mut name = None;
        while let [option, more @ ..] = rest {
            rest = match (&option.to_ascii_uppercase()[..], more) {
                (b"AUTH", [_, _, after @ ..]) => {
                    self.auth(&more[..2])?;
                    after
                }
                (b"SETNAME", [given, after @ ..]) => {
                    name = Some(given);
                    after
                }
                _ => {
                    let option = option.escape_ascii();
                    return Err(Refusal::new(format!("ERR Syntax error in HELLO option '{option}'")));
                }
            };
        }
        if self.caller.is_none() {
            return Err(NOT_YET_KNOWN);
        }
        if let Some(name) = name {
            self.name = checked(name, "Client names")?;
        }
        self.version = version;
        let number = if version == Version::Three { 3 } else { 2 };
        let about = [
            ("server", Reply::bulk("redis")),
            ("version", Reply::bulk(REDIS_VERSION)),
            ("proto", Reply::Integer(number)),
            ("id", Reply::Integer(self.id.cast_signed())),
            ("mode", Reply::bulk("standalone")),
            ("role", Reply::bulk("master")),
            ("modules", Reply::Array(Vec::new())),
        ];
        Ok(Reply::Map(about.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect()))
    }

    /// `CLIENT subcommand ...`. `database` is the number of the selected one.
    pub(crate) fn client(&mut self, words: &[Bytes], database: usize) -> CommandResult {
        let (part, rest) = words.split_first().ok_or(Refusal::SYNTAX)?;
        match (&part.to_ascii_uppercase()[..], rest) {
            (b"ID", []) => Ok(Reply::Integer(self.id.cast_signed())),
            (b"GETNAME", []) => Ok(Reply::maybe(Some(self.name.clone()).filter(|name| !name.is_empty()))),
            (b"SETNAME", [name]) => {
                self.name = checked(name, "Client names")?;
                Ok(Reply::OK)
            }
            (b"SETINFO", [option, value]) => {
                let place = match &option.to_ascii_uppercase()[..] {
                    b"LIB-NAME" => &mut self.library,
                    b"LIB-VER" => &mut self.library_version,
                    _ => {
                        let option = option.escape_ascii();
                        return Err(Refusal::new(format!("ERR Unrecognized option '{option}'")));
                    }
                };
                *place = checked(value, "Library information")?;
                Ok(Reply::OK)
            }
            (b"NO-EVICT" | b"NO-TOUCH", [switch]) => match &switch.to_ascii_uppercase()[..] {
                // Nobody is evicted, and no key is touched by a read.
                b"ON" | b"OFF" => Ok(Reply::OK),
                _ => Err(Refusal::SYNTAX),
            },
            (b"LIST" | b"INFO", _) => Ok(Reply::Text(self.line(database) + "\n")),
            (b"ID" | b"GETNAME" | b"SETNAME" | b"SETINFO" | b"NO-EVICT" | b"NO-TOUCH", _) => {
                Err(Refusal::arity(&format!("client|{}", part.to_ascii_lowercase().escape_ascii())))
            }
            _ => Err(unknown_part("client", part)),
        }
    }

    fn line(&self, database: usize) -> String {
        let Self { id, peer, address, .. } = self;
        let [name, library, version] =
            [&self.name, &self.library, &self.library_version].map(|text| text.escape_ascii());
        let version_spoken = if self.version == Version::Three { 3 } else { 2 };
        let age = self.since.elapsed().as_secs();
        format!(
            "id={id} addr={peer} laddr={address} name={name} age={age} db={database} resp={version_spoken} \
             lib-name={library} lib-ver={version}"
        )
    }
}

/// Text without spaces and control characters.
fn checked(text: &Bytes, what: &str) -> Result<Bytes, Refusal> {
    if text.len() > 256 {
        return Err(Refusal::new(format!("ERR {what} cannot have more than 256 bytes.")));
    }
    if !text.iter().all(u8::is_ascii_graphic) {
        return Err(Refusal::new(format!(
            "ERR {what} cannot contain spaces, newlines or special characters."
        )));
    }
    Ok(text.clone())
}
