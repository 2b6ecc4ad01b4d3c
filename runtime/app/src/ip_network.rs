//! A range of IP addresses, written as `10.0.0.0/8` or as one address.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Network {
    address: IpAddr,
    /// The number of low bits that may differ.
    host_bits: u32,
}

impl Network {
    pub(crate) const LOOPBACK: [Self; 2] = [
        Self { address: IpAddr::V4(Ipv4Addr::LOCALHOST), host_bits: 24 },
        Self { address: IpAddr::V6(Ipv6Addr::LOCALHOST), host_bits: 0 },
    ];

    pub(crate) fn contains(self, address: IpAddr) -> bool {
        let difference = match (self.address, address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => u128::from(own.to_bits() ^ other.to_bits()),
            (IpAddr::V6(own), IpAddr::V6(other)) => own.to_bits() ^ other.to_bits(),
            _ => return false,
        };
        difference.checked_shr(self.host_bits).unwrap_or(0) == 0
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (address, prefix) = text.split_once('/').map_or((text, None), |(it, bits)| (it, Some(bits)));
            let address: IpAddr = address.parse().ok()?;
            let bits = bits_of(address);
            let host_bits = prefix.map_or(Some(0), |prefix| bits.checked_sub(prefix.parse().ok()?))?;
            Some(Self { address, host_bits })
        };
        parse().ok_or_else(|| format!("{text:?} is no IP address, and no network such as \"10.0.0.0/8\""))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host_bits {
            0 => write!(f, "{}", self.address),
            host_bits => write!(f, "{}/{}", self.address, bits_of(self.address) - host_bits),
        }
    }
}

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Network> for String {
    fn from(network: Network) -> Self {
        network.to_string()
    }
}

const fn bits_of(address: IpAddr) -> u32 {
    if address.is_ipv4() { Ipv4Addr::BITS } else { Ipv6Addr::BITS }
}
