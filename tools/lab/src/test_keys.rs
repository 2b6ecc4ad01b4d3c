//! Keys of Byzantine groups that follow from names, so that the processes of a run share no files. They are not secret.

use synod::internal::wire::address::stable_hash;
use synod_bft::{Roster, SecretKey};

use crate::processes::CLIENT;

pub(crate) fn test_key(name: &str) -> SecretKey {
    let hash = stable_hash(name.as_bytes()).to_le_bytes();
    SecretKey::from_bytes(std::array::from_fn(|place| hash[place % hash.len()]))
}

/// These members, and the client [`CLIENT`].
pub(crate) fn test_roster<'a>(members: impl Iterator<Item = &'a str>) -> Roster {
    let roster = Roster::default().client(CLIENT, test_key(CLIENT).public_key());
    members.fold(roster, |roster, name| roster.member(name, test_key(name).public_key()))
}
