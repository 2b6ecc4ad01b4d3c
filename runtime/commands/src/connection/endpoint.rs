//! The HTTP address of one node.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Serialize, Serializer};
use synod::transport::{EndpointError, PeerName, Role, Subject, check_endpoint};
use ureq::Agent;
use ureq::config::Config;

use crate::failure::Failure;

/// The characters that are encoded in a segment of a path, or in a parameter.
pub(crate) const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Where one node listens for HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    scheme: &'static str,
    authority: String,
    /// The path of the group that is meant; empty for the first map.
    group: String,
    /// The member that listens there, if another node has named it.
    pub(super) member: Option<Subject>,
}

impl Endpoint {
    /// Plain HTTP at an address.
    pub fn plain(address: SocketAddr) -> Self {
        Self { scheme: "http", authority: address.to_string(), group: String::new(), member: None }
    }

    /// Where another node of the same cluster listens, which is reached in the same way unless its address says how.
    ///
    /// # Errors
    /// When the text is no address.
    pub fn beside(&self, text: &str) -> Result<Self, Failure> {
        let other: Self = text.parse()?;
        let scheme = if text.contains("://") { other.scheme } else { self.scheme };
        Ok(Self { scheme, group: self.group.clone(), ..other })
    }

    /// Also accepts this member's certificate there, which need not have the address.
    #[must_use]
    pub fn of_member(self, node: &str, cluster: &str) -> Self {
        let subject = |name| Subject { name, role: Role::Member, cluster: cluster.to_owned() };
        Self { member: PeerName::new(node).map(subject), ..self }
    }

    /// Whether both are the same address, however it is spoken to.
    pub fn is_at(&self, other: &Self) -> bool {
        self.authority == other.authority
    }

    /// Directs requests to the map of a group, or to the cluster's first map.
    pub fn set_group(&mut self, group: Option<&str>) {
        let path = |name| format!("/groups/{}", utf8_percent_encode(name, RESERVED));
        self.group = group.map(path).unwrap_or_default();
    }

    /// `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        self.scheme
    }

    /// The address as it is given.
    pub fn base(&self) -> String {
        match self.scheme {
            "http" => self.authority.clone(),
            scheme => format!("{scheme}://{}", self.authority),
        }
    }

    /// The whole address of a path with its query.
    pub fn url(&self, path: &str) -> String {
        format!("{}://{}{}{path}", self.scheme, self.authority, self.group)
    }
}

impl FromStr for Endpoint {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let (scheme, authority) = match text.split_once("://") {
            None => ("http", text),
            Some(("http", rest)) => ("http", rest),
            Some(("https", rest)) => ("https", rest),
            Some((other, _)) => {
                return Err(Failure::new(format!("{text:?} has the scheme {other}, use http or https")));
            }
        };
        let authority = authority.strip_suffix('/').unwrap_or(authority);
        if let Err(EndpointError { fault, .. }) = check_endpoint(authority) {
            return Err(Failure::new(format!("{text:?} is no address, write host:port: {fault}")));
        }
        Ok(Self { scheme, authority: authority.to_owned(), group: String::new(), member: None })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.authority)
    }
}

impl Serialize for Endpoint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Connections to nodes of this machine; an attempt takes at most `timeout`.
pub fn local_agent(timeout: Duration) -> Agent {
    let config = Config::builder().http_status_as_error(false).proxy(None).timeout_global(Some(timeout));
    config.build().new_agent()
}
