//! Turns the bytes of a query into those of its response: checks of the header, EDNS, and the limit of size. It has no socket.

use hickory_proto::op::{Edns, Header, Message, MessageType, Metadata, OpCode, ResponseCode};
use hickory_proto::serialize::binary::BinDecodable;
use parking_lot::Mutex;
use synod::protocols::prng::Prng;
use synod::telemetry::{CounterFamily, Metrics};

use crate::dns::zone::{Lookup, Zone};

/// Maximum size of a response over UDP, if the client offers that much.
const DATAGRAM_MAX: u16 = 65_507;
/// The size that this server offers for queries.
const OFFERED_BYTES: u16 = 1232;
/// The size of the smallest record, an A record with a compressed name.
const RECORD_MIN: usize = 16;
/// Maximum number of records in an answer.
const RECORDS_MAX: usize = 1000;

/// How a query arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DnsProtocol {
    Udp,
    Tcp,
}

/// Answers the queries of one server.
pub(super) struct Responder {
    zone: Zone,
    rng: Mutex<Prng>,
    responses: CounterFamily,
}

impl Responder {
    pub(super) fn new(zone: Zone, seed: u64, metrics: &Metrics) -> Self {
        let responses = metrics.counters("synod_dns_responses", "DNS responses, by response code");
        Self { zone, rng: Mutex::new(Prng::new(seed)), responses }
    }

    /// `None` for bytes without a header, and for a response: two servers must not answer each other for ever.
    pub(super) fn respond(&self, bytes: &[u8], protocol: DnsProtocol) -> Option<Vec<u8>> {
        let header = Header::from_bytes(bytes).ok().filter(|it| it.message_type == MessageType::Query)?;
        let mut response = Message::response(header.id, header.op_code);
        response.metadata = Metadata::response_from_request(&header);
        // The counts come first, so that a query cannot make the decoder expand thousands of names.
        let counts = header.counts;
        let is_plain =
            counts.queries == 1 && counts.answers == 0 && counts.authorities.max(counts.additionals) <= 2;
        let request = is_plain.then(|| Message::from_vec(bytes).ok()).flatten();
        let size_max = usize::from(match protocol {
            DnsProtocol::Udp => request.as_ref().map_or(512, Message::max_payload).min(DATAGRAM_MAX),
            DnsProtocol::Tcp => u16::MAX,
        });
        let code = match request {
            _ if header.op_code != OpCode::Query => ResponseCode::NotImp,
            None => ResponseCode::FormErr,
            Some(request) => self.answer(&request, size_max, &mut response),
        };
        response.metadata.response_code = code;
        self.responses.get_or_create(&vec![("code", label(code).to_owned())]).inc();
        encode(response, size_max, protocol)
    }

    fn answer(&self, request: &Message, size_max: usize, response: &mut Message) -> ResponseCode {
        let Some(query) = request.queries.first() else { return ResponseCode::FormErr };
        response.add_query(query.clone());
        if let Some(asked) = &request.edns {
            let mut edns = Edns::new();
            edns.set_max_payload(OFFERED_BYTES).set_dnssec_ok(asked.flags().dnssec_ok);
            response.set_edns(edns);
            if asked.version() != 0 {
                return ResponseCode::BADVERS;
            }
        }
        // More than fit into a datagram, so that an incomplete answer is truncated.
        let records_max = (size_max / RECORD_MIN + 1).min(RECORDS_MAX);
        let rng = Prng::new(self.rng.lock().next_u64());
        self.zone.answer(Lookup { query, records_max, rng }, response)
    }
}

/// Drops records until the response fits. Only missing answers set the flag TC, which makes the client ask over TCP (RFC 2181 §9).
fn encode(mut response: Message, size_max: usize, protocol: DnsProtocol) -> Option<Vec<u8>> {
    loop {
        let bytes = response.to_vec().ok()?;
        // The encoder itself truncates at 65,535 bytes.
        let is_cut = Header::from_bytes(&bytes).ok()?.truncation != response.truncation;
        if bytes.len() <= size_max && !is_cut {
            return Some(bytes);
        }
        if !response.additionals.is_empty() {
            response.additionals.clear();
        } else if !response.answers.is_empty() {
            let count = response.answers.len();
            response.answers.truncate((count * size_max / bytes.len()).min(count - count.div_ceil(16)));
            response.metadata.truncation = protocol == DnsProtocol::Udp;
        } else {
            response.authorities.pop()?;
        }
    }
}

const fn label(code: ResponseCode) -> &'static str {
    match code {
        ResponseCode::NoError => "noerror",
        ResponseCode::NXDomain => "nxdomain",
        ResponseCode::ServFail => "servfail",
        ResponseCode::Refused => "refused",
        _ => "malformed",
    }
}
