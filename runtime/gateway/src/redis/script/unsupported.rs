//! Refuses scripts in a build without the feature `scripts`.

use bytes::Bytes;

use crate::redis::interpreters::Interpreters;
use crate::redis::refusal::{Answered, Refusal};
use crate::redis::script::access::Access;
use crate::redis::view::View;

const UNSUPPORTED: Refusal =
    Refusal::of("ERR this program was built without scripts: turn on the feature redis-scripts of synod-app");

pub(super) const fn check(_: &Interpreters, _: &[u8]) -> Result<(), Refusal> {
    Err(UNSUPPORTED)
}

pub(super) const fn run(
    _: &Interpreters,
    _: &mut View<'_>,
    _: &[u8],
    _: [&[Bytes]; 2],
    _: Access,
) -> Answered {
    Err(UNSUPPORTED)
}
