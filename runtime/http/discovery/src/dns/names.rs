//! The meaning of a name below the domain.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Names may end with Consul's default datacenter, as in `web.service.dc1`.
const DATACENTER: &str = "dc1";
pub(super) const ADDRESSES: &str = "addr";

/// What a query asks about.
pub(super) enum Subject<'a> {
    /// The domain itself.
    Apex,
    /// A name that has no records, but others below it. NXDOMAIN would deny those too (RFC 8020).
    Parent,
    /// `[TAG.]NAME.service`, `_NAME._tcp.service` or `_NAME._TAG.service`.
    Service { name: &'a str, tag: Option<String> },
    /// `HEX.addr`, the target of an SRV record.
    Address(IpAddr),
}

impl<'a> Subject<'a> {
    /// `labels` are those before the domain, in lower case. `None` if no such name can exist.
    pub(super) fn of(labels: &[&'a str]) -> Option<Self> {
        if labels.is_empty() {
            return Some(Self::Apex);
        }
        match *labels.strip_suffix(&[DATACENTER]).unwrap_or(labels) {
            [] | ["service" | ADDRESSES] => Some(Self::Parent),
            [hex, ADDRESSES] => address(hex).map(Self::Address),
            [tag, "service"] if tag.starts_with('_') => Some(Self::Parent),
            [name, tag, "service"] if name.starts_with('_') && tag.starts_with('_') => {
                Some(Self::Service { name: &name[1..], tag: (tag != "_tcp").then(|| tag[1..].to_owned()) })
            }
            [ref tag @ .., name, "service"] => {
                Some(Self::Service { name, tag: (!tag.is_empty()).then(|| tag.join(".")) })
            }
            _ => None,
        }
    }
}

/// The label that stands for an address below `addr`.
pub(super) fn hex(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => format!("{:08x}", address.to_bits()),
        IpAddr::V6(address) => format!("{:032x}", address.to_bits()),
    }
}

fn address(hex: &str) -> Option<IpAddr> {
    match hex.len() {
        _ if hex.starts_with('+') => None,
        8 => u32::from_str_radix(hex, 16).ok().map(|bits| Ipv4Addr::from_bits(bits).into()),
        32 => u128::from_str_radix(hex, 16).ok().map(|bits| Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}
