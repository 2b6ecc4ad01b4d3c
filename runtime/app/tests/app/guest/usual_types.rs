//! The types of the standard library and of `serde_json`, without a wrapper.

use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZero;
use std::path::PathBuf;
use std::str::FromStr;

use bytes::BytesMut;
use serde::de::DeserializeOwned;
use synod::wire::{self, Form, Schema};
use synod_app::prelude::*;

#[derive(Wire, Serialize, Deserialize)]
struct Plain<T> {
    field: T,
}

#[derive(Wire, Serialize)]
struct Opaque<T> {
    #[wire(opaque)]
    field: T,
}

pub(crate) fn parsed<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

fn encoded(value: &impl Serialize, form: Form) -> BytesMut {
    let mut bytes = BytesMut::new();
    wire::encode(value, form, &mut bytes).unwrap();
    bytes
}

pub(crate) fn assert_travels<T: wire::Wire + Serialize + DeserializeOwned + Debug>(field: T) {
    let plain = Plain { field };
    assert_eq!(encoded(&plain, Form::Named), encoded(&Opaque { field: &plain.field }, Form::Named));
    for form in [Form::Named, Form::Compact] {
        let read: Plain<T> = wire::decode(&encoded(&plain, form), 1_000).unwrap();
        assert_eq!(format!("{:?}", read.field), format!("{:?}", plain.field), "{form:?}");
    }
}

#[test]
fn usual_types_travel_and_keep_the_bytes_of_an_opaque_field() {
    let addresses = (
        Ipv4Addr::LOCALHOST,
        Ipv6Addr::LOCALHOST,
        parsed::<IpAddr>("::1"),
        parsed::<SocketAddr>("127.0.0.1:1"),
    );
    let numbers = (NonZero::<u32>::MAX, NonZero::<i128>::MIN);
    assert_travels((
        addresses,
        numbers,
        PathBuf::from("a/b"),
        json!({ "a": [null, -1, 0.5, "b", u64::MAX, {}] }),
    ));
}

#[test]
fn a_number_that_cannot_be_zero_is_another_type() {
    assert_ne!(Schema::of::<NonZero<u32>>(), Schema::of::<u32>());
    assert!(matches!(
        <NonZero<u8> as wire::Wire>::wire_json_type(),
        synod::internal::wire::JsonType::Integer(1, 255)
    ));
}
