//! The binary form of a round's changes. It stands in logs, so a tag never changes its meaning.
//!
//! A change is a tag and its fields. Numbers are LEB128, and bytes and texts follow their length.
//! The tag [`NAME`] gives the record of the actions after it.

use bytes::{Buf, Bytes};
use synod_cluster::decode_command;
use synod_protocols::shard::MessageId;

use crate::persistence::change::{EntityAction, RowUpdate, ShardChange, ShardCommand, size_of_all};
use crate::persistence::outbox::OutboxMessage;

const NAME: u64 = 0;
const ANSWERED: u64 = 1;
const ARRIVED: u64 = 2;
const EVENT: u64 = 3;
const STATE: u64 = 4;
const DELETE: u64 = 5;
const SEND: u64 = 6;
const REMIND: u64 = 7;
const FORGET: u64 = 8;
const KEEP: u64 = 9;
const PUT_ROW: u64 = 10;
const REMOVE_ROW: u64 = 11;
const CLEAR_ROWS: u64 = 12;

/// A change that borrows the name of its record.
pub(super) enum PackedChange<'a> {
    Entity(&'a str, EntityAction),
    Other(ShardChange),
}

pub(crate) fn pack_changes(changes: &[ShardChange]) -> Bytes {
    let (mut out, mut last) = (Vec::with_capacity(size_of_all(changes)), "");
    for change in changes {
        match change {
            ShardChange::Entity { name, deed: action } => {
                if std::mem::replace(&mut last, name) != name {
                    put(&mut out, &[NAME], &[name.as_bytes()]);
                }
                put_action(&mut out, action);
            }
            ShardChange::Answered { letter, first, answer } => {
                put(&mut out, &[ANSWERED, letter.sender, letter.number, *first], &[answer]);
            }
            ShardChange::Arrived(number) => put(&mut out, &[ARRIVED, *number], &[]),
            ShardChange::Row(RowUpdate::Put { key, value }) => put(&mut out, &[PUT_ROW], &[key, value]),
            ShardChange::Row(RowUpdate::Remove(key)) => put(&mut out, &[REMOVE_ROW], &[key]),
            ShardChange::Row(RowUpdate::Clear(prefix)) => put(&mut out, &[CLEAR_ROWS], &[prefix]),
        }
    }
    debug_assert!(out.len() <= size_of_all(changes), "a round fits into an entry");
    out.into()
}

/// Reads a command, and a packed one as a `Write`. `None` if this version cannot read all of it.
pub(crate) fn read_command(command: &[u8]) -> Option<ShardCommand> {
    match decode_command(command)? {
        ShardCommand::Packed { tenure, round, changes } => {
            Some(ShardCommand::Write { tenure, round, changes: unpack_changes(&changes)? })
        }
        plain @ (ShardCommand::Claim { .. } | ShardCommand::Write { .. }) => Some(plain),
    }
}

pub(crate) fn unpack_changes(packed: &Bytes) -> Option<Vec<ShardChange>> {
    let owned = |change| match change {
        PackedChange::Entity(name, deed) => ShardChange::Entity { name: name.to_owned(), deed },
        PackedChange::Other(change) => change,
    };
    Some(read_changes(packed)?.into_iter().map(owned).collect())
}

/// Names, events and states share the memory of `packed`, because the table copies them. `None` if one change cannot be read.
pub(super) fn read_changes(packed: &Bytes) -> Option<Vec<PackedChange<'_>>> {
    let (rest, mut changes, mut name) =
        (&mut &packed[..], Vec::with_capacity(packed.len().min(8 << 10) / 32), "");
    while !rest.is_empty() {
        let other = match take_number(rest)? {
            NAME => {
                name = take_text(rest)?;
                continue;
            }
            ANSWERED => ShardChange::Answered {
                letter: MessageId { sender: take_number(rest)?, number: take_number(rest)? },
                first: take_number(rest)?,
                answer: take_copy(rest)?,
            },
            ARRIVED => ShardChange::Arrived(take_number(rest)?),
            PUT_ROW => RowUpdate::Put { key: take_copy(rest)?, value: take_copy(rest)? }.into(),
            REMOVE_ROW => RowUpdate::Remove(take_copy(rest)?).into(),
            CLEAR_ROWS => RowUpdate::Clear(take_copy(rest)?).into(),
            tag => {
                changes.push(PackedChange::Entity(name, take_action(tag, rest, packed)?));
                continue;
            }
        };
        changes.push(PackedChange::Other(other));
    }
    Some(changes)
}

fn put_action(out: &mut Vec<u8>, action: &EntityAction) {
    match action {
        EntityAction::Event(event) => put(out, &[EVENT], &[event]),
        EntityAction::State(state) => put(out, &[STATE], &[state]),
        EntityAction::Delete => put(out, &[DELETE], &[]),
        EntityAction::Send(posted) => {
            put(out, &[SEND, posted.message.into()], &[posted.to.as_bytes(), &posted.body])
        }
        EntityAction::Remind { name, after_ms, posted, date_ms: _ } => {
            put(
                out,
                &[REMIND, *after_ms, posted.message.into()],
                &[posted.to.as_bytes(), &posted.body, name.as_bytes()],
            );
        }
        EntityAction::Forget(name) => put(out, &[FORGET], &[name.as_bytes()]),
        EntityAction::Keep { value, for_ms } => put(out, &[KEEP, *for_ms], &[value]),
    }
}

pub(super) fn put(out: &mut Vec<u8>, numbers: &[u64], parts: &[&[u8]]) {
    numbers.iter().for_each(|number| put_number(out, *number));
    for part in parts {
        put_number(out, part.len() as u64);
        out.extend_from_slice(part);
    }
}

fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn take_action(tag: u64, rest: &mut &[u8], packed: &Bytes) -> Option<EntityAction> {
    Some(match tag {
        EVENT => EntityAction::Event(packed.slice_ref(take_bytes(rest)?)),
        STATE => EntityAction::State(packed.slice_ref(take_bytes(rest)?)),
        DELETE => EntityAction::Delete,
        SEND => EntityAction::Send(take_message(rest)?),
        REMIND => EntityAction::Remind {
            after_ms: take_number(rest)?,
            posted: take_message(rest)?,
            name: take_text(rest)?.to_owned(),
            date_ms: None,
        },
        FORGET => EntityAction::Forget(take_text(rest)?.to_owned()),
        KEEP => EntityAction::Keep { for_ms: take_number(rest)?, value: packed.slice_ref(take_bytes(rest)?) },
        _ => return None,
    })
}

fn take_message(rest: &mut &[u8]) -> Option<OutboxMessage> {
    let (message, to) = (take_number(rest)?.try_into().ok()?, take_text(rest)?.to_owned());
    Some(OutboxMessage { to, message, body: take_copy(rest)? })
}

fn take_copy(rest: &mut &[u8]) -> Option<Bytes> {
    take_bytes(rest).map(Bytes::copy_from_slice)
}

fn take_text<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    std::str::from_utf8(take_bytes(rest)?).ok()
}

pub(super) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(rest)?).ok()?;
    rest.split_off(..length)
}

pub(super) fn take_number(rest: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = rest.try_get_u8().ok()?;
        number |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}
