//! The rules and limits of what can be registered.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::ops::RangeInclusive;
use std::time::Duration;

use rustls::pki_types::ServerName;

use crate::outbound::http::{TlsChoice, parse_url};
use crate::outbound::tls::{client_config, unverified_config};
use crate::registry::check::{Check, CheckKind, CheckTls};
use crate::registry::error::RegistryError;
use crate::registry::grpc_probe::split_target;
use crate::registry::instance::{Binding, Instance};

/// Maximum number of registered instances. Names of actors do not count.
pub(super) const INSTANCES_MAX: usize = 20_000;
/// Maximum size of a check's output, and of a reason for maintenance.
pub(super) const OUTPUT_BYTES: usize = 512;
const SERVICE_BYTES: usize = 128;
const ID_BYTES: usize = 256;
/// Leaves room for `service:` and a number around the id of an instance.
const CHECK_ID_BYTES: usize = 300;
const HOST_BYTES: usize = 253;
/// Maximum size of a zone, a key of metadata and the name of a check.
const WORD_BYTES: usize = 256;
/// Maximum size of a value of metadata and of the target of a check.
const VALUE_BYTES: usize = 1024;
/// Maximum size of an instance as JSON.
const INSTANCE_BYTES: usize = 8192;
/// Maximum number of tags, and of entries of metadata.
const ENTRIES_MAX: usize = 64;
const CHECKS_MAX: usize = 8;
const WEIGHT: RangeInclusive<u32> = 1..=65_535;
const THRESHOLD: RangeInclusive<u32> = 1..=100;
const INTERVAL: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(86_400);
const TIMEOUT: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(60);
const DEREGISTER_AFTER: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(30 * 86_400);

impl Instance {
    /// Checks the rules and limits of its fields, as registering it does.
    ///
    /// # Errors
    /// [`RegistryError::Invalid`], which names the field.
    pub fn validate(&self) -> Result<(), RegistryError> {
        completed(self.clone()).map(drop)
    }
}

/// The instance with an id for each check, if `node` may register it.
pub(super) fn checked(instance: Instance, node: &str) -> Result<Instance, RegistryError> {
    if matches!(&instance.binding, Some(Binding::Actor(home, _)) if home != node) {
        return Err(RegistryError::Invalid(
            "the actor does not live on this node: register it on its own".into(),
        ));
    }
    completed(instance)
}

fn completed(mut instance: Instance) -> Result<Instance, RegistryError> {
    let is_single = instance.checks.len() == 1;
    for (number, check) in (1..).zip(&mut instance.checks).filter(|(_, check)| check.id.is_empty()) {
        let id = &instance.id;
        check.id = if is_single { format!("service:{id}") } else { format!("service:{id}:{number}") };
    }
    fields(&instance).and_then(|()| checks(&instance)).map_err(RegistryError::Invalid)?;
    let bytes = serde_json::to_vec(&instance).map_or(usize::MAX, |json| json.len());
    if bytes > INSTANCE_BYTES {
        let text = format!("the instance has {bytes} bytes as JSON, and the maximum is {INSTANCE_BYTES}");
        return Err(RegistryError::Invalid(text));
    }
    Ok(instance)
}

/// Refuses what cannot be the id of a registered instance.
pub(super) fn registered_id(id: &str) -> Result<(), RegistryError> {
    if id.starts_with("actors/") || id.starts_with("groups/") {
        let text = "this instance is the name of an actor, which only the actor's node can change";
        return Err(RegistryError::Invalid(text.to_owned()));
    }
    identifier("id", id, ID_BYTES).map_err(RegistryError::Invalid)
}

pub(super) fn is_service_name(name: &str) -> bool {
    name.len() <= SERVICE_BYTES && name.starts_with(|c: char| c.is_ascii_alphanumeric()) && is_plain(name)
}

/// The beginning of a text, with spaces for control characters.
pub(super) fn one_line(text: &str) -> String {
    let within = text.char_indices().take_while(|(at, c)| at + c.len_utf8() <= OUTPUT_BYTES);
    within.map(|(_, c)| if c.is_control() { ' ' } else { c }).collect::<String>().trim().to_owned()
}

/// The TLS with which a check connects.
pub(super) fn tls_of(check: &Check) -> Result<TlsChoice, String> {
    let CheckTls { name, authority, skip_verify } = match &check.tls {
        Some(tls) if check.is_https_or_grpc() => tls.clone(),
        Some(_) => return Err("tls applies only to an https:// URL and to gRPC".into()),
        None if check.is_https() => CheckTls::default(),
        None => return Ok(None),
    };
    if name.as_deref().is_some_and(|name| ServerName::try_from(name).is_err()) {
        return Err("tls.name is no host name or IP address".into());
    }
    let config = match (skip_verify, authority) {
        (true, Some(_)) => return Err("tls has authority or skip_verify, not both".into()),
        (true, None) => unverified_config()?,
        (false, authority) => client_config(authority.as_deref())?,
    };
    Ok(Some((config, name)))
}

fn fields(instance: &Instance) -> Result<(), String> {
    if !is_service_name(&instance.service) {
        return Err(format!(
            "service: write 1 to {SERVICE_BYTES} ASCII letters, digits, `-`, `_` and `.`, with a letter or digit first"
        ));
    }
    identifier("id", &instance.id, ID_BYTES)?;
    let address = &instance.address;
    let ip = address.parse::<IpAddr>().ok();
    if ip.is_some_and(|ip| ip.is_unspecified()) {
        return Err(format!("address: callers cannot reach {address}, so write the address of its host"));
    }
    let is_numeric = address.contains('.') && address.bytes().all(|it| it == b'.' || it.is_ascii_digit());
    if ip.is_none() && (is_numeric || address.len() > HOST_BYTES || !is_plain(address)) {
        return Err(
            "address: write a host name or an IP address, without a scheme, brackets or a port".into()
        );
    }
    within("weight", instance.weight, WEIGHT)?;
    text("zone", &instance.zone, WORD_BYTES)?;
    within("the number of tags", instance.tags.len(), 0..=ENTRIES_MAX)?;
    instance.tags.iter().try_for_each(|tag| text("a tag", tag, INSTANCE_BYTES))?;
    within("the number of entries of metadata", instance.metadata.len(), 0..=ENTRIES_MAX)?;
    instance.metadata.iter().try_for_each(|(key, value)| {
        text("a key of metadata", key, WORD_BYTES)?;
        text(&format!("metadata {key:?}"), value, VALUE_BYTES)
    })
}

fn checks(instance: &Instance) -> Result<(), String> {
    within("the number of checks", instance.checks.len(), 0..=CHECKS_MAX)?;
    let mut ids = BTreeSet::new();
    for (number, it) in (1..).zip(&instance.checks) {
        check(it, instance).map_err(|cause| format!("check {number}: {cause}"))?;
        if !ids.insert(&it.id) {
            return Err(format!("check {number}: an earlier check has the id {:?}", it.id));
        }
    }
    Ok(())
}

fn check(check: &Check, instance: &Instance) -> Result<(), String> {
    identifier("id", &check.id, CHECK_ID_BYTES)?;
    text("name", &check.name, WORD_BYTES)?;
    within(if check.is_active() { "interval" } else { "time to live" }, check.interval, INTERVAL)?;
    within("timeout", check.timeout, TIMEOUT)?;
    within("successes", check.successes, THRESHOLD)?;
    within("failures", check.failures, THRESHOLD)?;
    if let Some(time) = check.deregister_after {
        within("the time before deregistration", time, DEREGISTER_AFTER)?;
    }
    tls_of(check)?;
    match &check.kind {
        CheckKind::Ttl => Ok(()),
        CheckKind::Http(url) => {
            text("the URL", url, VALUE_BYTES)?;
            let is_valid = is_socket_address(&parse_url(url)?.0);
            is_valid
                .then_some(())
                .ok_or_else(|| "the URL is not of the form http://HOST[:PORT][/PATH]".into())
        }
        CheckKind::Grpc(target) if is_socket_address(split_target(target).0) => {
            text("the target", target, VALUE_BYTES)
        }
        CheckKind::Grpc(_) => Err("the target is not of the form HOST:PORT[/SERVICE]".into()),
        CheckKind::Tcp(address) if is_socket_address(address) => Ok(()),
        CheckKind::Tcp(_) => Err("the address is not of the form HOST:PORT".into()),
        CheckKind::Actor(name)
            if name.is_empty() && !matches!(instance.binding, Some(Binding::Actor(..))) =>
        {
            Err("the instance is no actor, so the check needs the name of one".into())
        }
        CheckKind::Actor(name) => text("the actor's name", name, VALUE_BYTES),
    }
}

fn identifier(field: &str, id: &str, bytes: usize) -> Result<(), String> {
    text(field, id, bytes)?;
    // An id is one segment of a URL's path.
    if matches!(id, "" | "." | "..") || id.contains('/') {
        return Err(format!("{field} is empty, is `.` or `..`, or contains `/`"));
    }
    Ok(())
}

fn text(field: &str, text: &str, bytes: usize) -> Result<(), String> {
    if text.len() > bytes {
        return Err(format!("{field} has {} bytes, and the maximum is {bytes}", text.len()));
    }
    if text.contains(char::is_control) {
        return Err(format!("{field} contains a control character"));
    }
    Ok(())
}

fn within<T: PartialOrd + std::fmt::Debug>(
    field: &str,
    value: T,
    range: RangeInclusive<T>,
) -> Result<(), String> {
    if range.contains(&value) {
        return Ok(());
    }
    Err(format!("{field} is {value:?}, and must be from {:?} to {:?}", range.start(), range.end()))
}

fn is_socket_address(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => (1..=HOST_BYTES).contains(&host.len()) && is_plain(host),
    };
    is_host && port.parse::<u16>().is_ok_and(|port| port > 0)
}

fn is_plain(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}
