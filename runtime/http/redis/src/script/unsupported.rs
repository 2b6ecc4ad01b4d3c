//! Refuses scripts in a build without the feature `scripts`.

use bytes::Bytes;

use crate::interpreters::Interpreters;
use crate::keyspace::view::View;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::script::access::Access;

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
) -> CommandResult {
    Err(UNSUPPORTED)
}
