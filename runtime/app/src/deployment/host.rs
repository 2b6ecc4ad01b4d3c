//! The address of a machine. A checked one needs no escaping in a shell, in TOML or for nginx.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) enum MachineHost {
    Ip(IpAddr),
    Name(String),
}

impl MachineHost {
    pub(super) fn with_port(&self, port: u16) -> String {
        match self {
            Self::Ip(ip) => SocketAddr::new(*ip, port).to_string(),
            Self::Name(name) => format!("{name}:{port}"),
        }
    }

    pub(super) fn is_loopback(&self) -> bool {
        matches!(self, Self::Ip(ip) if ip.is_loopback())
    }

    /// A name counts as IPv4, because its node listens on `0.0.0.0`.
    pub(super) fn is_ipv6(&self) -> bool {
        matches!(self, Self::Ip(IpAddr::V6(_)))
    }

    /// Where its node listens. The address behind a name may change.
    pub(super) fn listener(&self, port: u16) -> SocketAddr {
        match self {
            Self::Ip(ip) => SocketAddr::new(*ip, port),
            Self::Name(_) => (Ipv4Addr::UNSPECIFIED, port).into(),
        }
    }
}

impl TryFrom<String> for MachineHost {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        let bare = text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(&text);
        if let Ok(ip) = bare.parse::<IpAddr>() {
            let ip = ip.to_canonical();
            return is_unicast(ip).then_some(Self::Ip(ip)).ok_or("other nodes cannot dial this address");
        }
        let name = text.strip_suffix('.').unwrap_or(&text).to_ascii_lowercase();
        if name == "localhost" {
            return Ok(Self::Ip(Ipv4Addr::LOCALHOST.into()));
        }
        if name.contains([':', '/']) {
            return Err(
                "write an IP address or a DNS name, without scheme, port or mask; --help lists the options for ports",
            );
        }
        if name.ends_with(".synod") {
            return Err("names that end in .synod identify nodes in certificates, so give another address");
        }
        is_dns_name(&name)
            .then_some(Self::Name(name))
            .ok_or("the address is neither an IP address nor a DNS name")
    }
}

impl From<MachineHost> for String {
    fn from(host: MachineHost) -> Self {
        host.to_string()
    }
}

impl fmt::Display for MachineHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip) => write!(f, "{ip}"),
            Self::Name(name) => f.write_str(name),
        }
    }
}

fn is_unicast(ip: IpAddr) -> bool {
    let is_special = match ip {
        IpAddr::V4(ip) => ip.is_broadcast(),
        // It would need the name of an interface.
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !is_special && !ip.is_unspecified() && !ip.is_multicast()
}

/// As certificates need it. A number at the end is a mistyped IP address, such as `10.0.0.256`.
fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        let is_plain = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        is_plain && (1..=63).contains(&label.len()) && !label.starts_with('-') && !label.ends_with('-')
    };
    let last = name.rsplit('.').next().unwrap_or(name);
    name.len() <= 253 && name.split('.').all(is_label) && !last.bytes().all(|byte| byte.is_ascii_digit())
}
