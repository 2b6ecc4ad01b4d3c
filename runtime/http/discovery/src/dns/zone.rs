//! The records for a query, from the registry. Only available instances have records.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::rdata::{CNAME, SOA, SRV};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use synod::protocols::prng::Prng;

use crate::dns::names::{self, ADDRESSES, Subject};
use crate::registry::{RegisteredInstance, Registry};

/// Resolvers keep neither records nor their absence, so they see each change of health.
const TTL: u32 = 0;

/// The names below one domain.
pub(super) struct Zone {
    registry: Registry,
    domain: Name,
}

/// A query, and what its answer may cost.
pub(super) struct Lookup<'a> {
    pub(super) query: &'a Query,
    /// Maximum number of records that are worth making.
    pub(super) records_max: usize,
    /// Decides the order of the instances.
    pub(super) rng: Prng,
}

impl Zone {
    pub(super) const fn new(registry: Registry, domain: Name) -> Self {
        Self { registry, domain }
    }

    /// Adds the records to `response`, and gives its code.
    pub(super) fn answer(&self, lookup: Lookup<'_>, response: &mut Message) -> ResponseCode {
        let query = lookup.query;
        let is_transfer = matches!(query.query_type, RecordType::AXFR | RecordType::IXFR);
        let is_internet = matches!(query.query_class, DNSClass::IN | DNSClass::ANY);
        if is_transfer || !is_internet || !self.domain.zone_of(&query.name) {
            return ResponseCode::Refused;
        }
        if !self.registry.is_synced() {
            return ResponseCode::ServFail;
        }
        response.metadata.authoritative = true;
        let exists = self.add_records(lookup, response);
        if response.answers.is_empty() {
            response.add_authority(self.start_of_authority());
        }
        if exists { ResponseCode::NoError } else { ResponseCode::NXDomain }
    }

    /// Returns whether the name exists.
    fn add_records(&self, mut lookup: Lookup<'_>, response: &mut Message) -> bool {
        let Query { name, query_type, .. } = lookup.query;
        let labels = name.iter().take(name.iter().len() - self.domain.iter().len());
        let labels: Vec<_> = labels.map(|it| String::from_utf8_lossy(it).to_ascii_lowercase()).collect();
        let labels: Vec<_> = labels.iter().map(String::as_str).collect();
        match Subject::of(&labels) {
            None => return false,
            Some(Subject::Apex) if matches!(query_type, RecordType::SOA | RecordType::ANY) => {
                response.add_answer(self.start_of_authority());
            }
            Some(Subject::Apex | Subject::Parent) => {}
            Some(Subject::Address(address)) => {
                response.add_answers(is_asked(address, *query_type).then(|| address_record(name, address)));
            }
            Some(Subject::Service { name, tag }) => {
                let mut instances = self.available(name, tag.as_deref());
                for last in (1..instances.len()).rev() {
                    instances.swap(last, lookup.rng.between(0, last as u64) as usize);
                }
                match query_type {
                    RecordType::SRV => self.add_services(&lookup, &instances, response),
                    _ => add_addresses(&lookup, &instances, response),
                }
                return !instances.is_empty();
            }
        }
        true
    }

    /// Only services in lower case have names. Otherwise a client with the right to `Stock` could answer for `stock`.
    fn available(&self, service: &str, tag: Option<&str>) -> Vec<Arc<RegisteredInstance>> {
        let list = self.registry.instances(service);
        let has_tag =
            |tags: &[String]| tag.is_none_or(|tag| tags.iter().any(|it| it.eq_ignore_ascii_case(tag)));
        let instances = list.available();
        instances.filter(|it| !it.address.is_empty() && has_tag(&it.tags)).cloned().collect()
    }

    fn add_services(
        &self,
        lookup: &Lookup<'_>,
        instances: &[Arc<RegisteredInstance>],
        response: &mut Message,
    ) {
        let mut seen = BTreeSet::new();
        let distinct = instances.iter().filter(|it| seen.insert((&it.address, it.port)));
        let mut addresses = BTreeSet::new();
        for instance in distinct.take(lookup.records_max) {
            let address = instance.address.parse().ok();
            let target = address.map_or_else(|| host_name(instance), |address| self.name_of(address));
            let Some(target) = target else { continue };
            let address = address.filter(|address| addresses.insert(*address));
            response.add_additionals(address.map(|address| address_record(&target, address)));
            let service =
                SRV::new(1, u16::try_from(instance.weight).unwrap_or(u16::MAX), instance.port, target);
            response.add_answer(Record::from_rdata(lookup.query.name.clone(), TTL, RData::SRV(service)));
        }
    }

    fn name_of(&self, address: IpAddr) -> Option<Name> {
        self.domain.prepend_label(ADDRESSES).ok()?.prepend_label(names::hex(address)).ok()
    }

    /// No server copies the zone, so only the last number matters. It is the time for which resolvers keep a negative answer.
    fn start_of_authority(&self) -> Record {
        let below = |label| self.domain.prepend_label(label).unwrap_or_else(|_| self.domain.clone());
        let start = SOA::new(below("ns"), below("hostmaster"), 1, 3600, 600, 86_400, TTL);
        Record::from_rdata(self.domain.clone(), TTL, RData::SOA(start))
    }
}

/// A name with a CNAME has no other record, so host names count only if no instance has an IP address.
fn add_addresses(lookup: &Lookup<'_>, instances: &[Arc<RegisteredInstance>], response: &mut Message) {
    let Query { name, query_type, .. } = lookup.query;
    let mut addresses = instances.iter().filter_map(|it| it.address.parse::<IpAddr>().ok()).peekable();
    if addresses.peek().is_none() && matches!(query_type, RecordType::A | RecordType::AAAA | RecordType::ANY)
    {
        let alias = instances.iter().find_map(|it| host_name(it)).map(|host| RData::CNAME(CNAME(host)));
        response.add_answers(alias.map(|alias| Record::from_rdata(name.clone(), TTL, alias)));
    }
    let mut seen = BTreeSet::new();
    let asked = addresses.filter(|address| is_asked(*address, *query_type) && seen.insert(*address));
    response.add_answers(asked.take(lookup.records_max).map(|address| address_record(name, address)));
}

fn is_asked(address: IpAddr, asked: RecordType) -> bool {
    asked == RecordType::ANY || asked == if address.is_ipv4() { RecordType::A } else { RecordType::AAAA }
}

fn address_record(name: &Name, address: IpAddr) -> Record {
    Record::from_rdata(name.clone(), TTL, address.into())
}

fn host_name(instance: &RegisteredInstance) -> Option<Name> {
    Name::from_labels(instance.address.trim_end_matches('.').split('.').map(str::as_bytes)).ok()
}
