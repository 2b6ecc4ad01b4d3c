//! A range of IP addresses, written as `10.0.0.0/8` or as one address.

use std::net::IpAddr;

use serde::Deserialize;

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Network {
    address: IpAddr,
    /// The number of low bits that may differ.
    host_bits: u32,
}

impl Network {
    pub(crate) fn contains(self, address: IpAddr) -> bool {
        let difference = match (self.address, address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => u128::from(own.to_bits() ^ other.to_bits()),
            (IpAddr::V6(own), IpAddr::V6(other)) => own.to_bits() ^ other.to_bits(),
            _ => return false,
        };
        difference.checked_shr(self.host_bits).unwrap_or(0) == 0
    }
}

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let parse = || {
            let (address, prefix) =
                text.split_once('/').map_or((&*text, None), |(it, bits)| (it, Some(bits)));
            let address: IpAddr = address.parse().ok()?;
            let bits: u32 = if address.is_ipv4() { 32 } else { 128 };
            let host_bits = prefix.map_or(Some(0), |prefix| bits.checked_sub(prefix.parse().ok()?))?;
            Some(Self { address, host_bits })
        };
        parse().ok_or_else(|| format!("{text:?} is no IP address, and no network such as \"10.0.0.0/8\""))
    }
}
