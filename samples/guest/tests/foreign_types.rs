//! The types of other packages, without a wrapper.

use synod::services::entities::TestEntity;
use synod_app::prelude::*;
use uuid::Uuid;

use crate::guest::usual_types::{assert_travels, parsed};

#[test]
fn foreign_types_travel_and_keep_the_bytes_of_an_opaque_field() {
    assert_travels(Uuid::from_u128(7));
    assert_travels(parsed::<rust_decimal::Decimal>("-79228162514264.337593543950335"));

    let at: chrono::DateTime<chrono::FixedOffset> = parsed("2024-02-29T23:59:58.123456789+02:00");
    assert_travels((
        at,
        at.to_utc(),
        at.naive_utc(),
        at.date_naive(),
        at.time(),
        chrono::TimeDelta::milliseconds(-1),
    ));

    let at = time::OffsetDateTime::from_unix_timestamp_nanos(1_709_251_198_123_456_789).unwrap();
    assert_travels((
        at,
        at.to_utc(),
        at.date().midnight(),
        at.date(),
        at.time(),
        time::Duration::milliseconds(-1),
    ));

    let at: jiff::ZonedDateTime = parsed("2024-02-29T23:59:58.123456789+02:00[+02:00]");
    assert_travels((at.timestamp(), at.datetime(), at.date(), at.time(), at));
    assert_travels((parsed::<jiff::Span>("P1M2D"), jiff::SignedDuration::from_millis(-1)));
}

#[derive(Default, Serialize, Deserialize)]
struct Ticket(Uuid);

#[entity("ticket")]
impl Ticket {
    fn apply(&mut self, owner: Uuid) {
        self.0 = owner;
    }

    pub(crate) fn sell(ticket: &mut Live<Self>, owner: Uuid) -> Uuid {
        ticket.persist(owner);
        ticket.0
    }

    #[index]
    pub(crate) fn by_owner(&self) -> Uuid {
        self.0
    }
}

#[test]
fn a_uuid_is_a_parameter_an_event_an_answer_and_a_key() {
    let (mut ticket, owner) = (TestEntity::<Ticket>::new("7"), Uuid::from_u128(7));
    assert_eq!(ticket.call(|it| it.sell(owner)).unwrap(), owner);
    assert_eq!(ticket.index_keys(TicketByOwner), [owner]);
}
