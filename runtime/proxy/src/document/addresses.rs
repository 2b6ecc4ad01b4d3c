//! The fixed addresses of a target.

use std::net::Ipv6Addr;

use toml::Spanned;

use crate::document::error::{Checked, Mistake, read};
use crate::document::syntax::Text;

const ADDRESSES_MAX: usize = 256;

pub(super) fn addresses(list: &Spanned<Vec<Text>>) -> Checked<Vec<(String, u16)>> {
    if !(1..=ADDRESSES_MAX).contains(&list.get_ref().len()) {
        return Err(Mistake::at(list, format_args!("give 1 to {ADDRESSES_MAX} addresses")));
    }
    let mut addresses = Vec::new();
    for text in list.get_ref() {
        let wrong =
            |text: &String| format!("{text:?} is no address: write host:port, without a scheme or a path");
        let address = read(text, |text| address(text).ok_or_else(|| wrong(text)))?;
        if addresses.contains(&address) {
            return Err(Mistake::at(text, "this address stands twice"));
        }
        addresses.push(address);
    }
    Ok(addresses)
}

fn address(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        Some(bare) => bare.parse::<Ipv6Addr>().ok()?.to_string(),
        None => (host.len() <= 253 && is_plain(host)).then(|| host.to_owned())?,
    };
    Some((host, port.parse().ok().filter(|port| *port != 0)?))
}

pub(super) fn is_plain(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.'))
}
