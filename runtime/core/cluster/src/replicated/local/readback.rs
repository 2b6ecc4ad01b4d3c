//! Keeps a snapshot of a program's state from replacing the log if it does not read back, or lacks what an earlier one held.

use std::io::{self, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use serde_json::Value;
use synod_wire::{Form, decode, encode, unknown_name};

use crate::driver::Frozen;
use crate::state_machine::StateMachine;

/// A snapshot of `machine` that fails unless it may replace the log. `unknown` is what [`restore`] found.
pub(crate) fn snapshot<S: StateMachine>(machine: &S, service: &str, unknown: Option<Arc<String>>) -> Frozen {
    if !S::VERIFIES_SNAPSHOTS {
        return machine.snapshot();
    }
    let refusal = format!("the log of {service} is kept and grows, because");
    if let Some(unknown) = unknown {
        let reason = format!("{refusal} {}", unknown_part_reason(&unknown));
        return Frozen::new(move |_| Err(io::Error::new(io::ErrorKind::InvalidData, reason)));
    }
    let frozen = machine.snapshot();
    Frozen::new(move |writer| {
        let mut bytes = Vec::new();
        frozen.write_to(&mut bytes)?;
        read::<S>(&bytes).map_err(|error| {
            let reason =
                format!("{refusal} StateMachine::restore cannot read what `snapshot` wrote: {error}");
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })?;
        writer.write_all(&bytes)
    })
}

pub(crate) fn unknown_part_reason(unknown: &str) -> String {
    format!(
        "its last snapshot has {unknown}, which this version does not know: run the version that wrote it, or see StateMachine::REMOVED"
    )
}

/// The state in a snapshot, and a part of it that this version would lose, in words.
pub(crate) fn restore<S: StateMachine>(reader: &mut dyn Read) -> io::Result<(S, Option<Arc<String>>)> {
    if !S::VERIFIES_SNAPSHOTS {
        return Ok((S::restore(reader)?, None));
    }
    let mut stored = Vec::new();
    reader.read_to_end(&mut stored)?;
    let machine = S::restore(&mut &stored[..])?;
    let unknown = written(&machine).and_then(|rewritten| unknown_part::<S>(&stored, &rewritten));
    Ok((machine, unknown.map(Arc::new)))
}

/// The format is the program's own. MessagePack and JSON have names; of any other, only a lost end can be seen.
fn unknown_part<S: StateMachine>(stored: &[u8], rewritten: &[u8]) -> Option<String> {
    if let Some(end) = stored.strip_prefix(rewritten) {
        let is_lost = !end.is_empty() && end != b"\n" && S::REMOVED.is_empty();
        return is_lost.then(|| format!("{} more bytes at its end", end.len()));
    }
    let rewrite = |bytes: &[u8]| written(&read::<S>(bytes).ok()?);
    let name = match from_json(stored) {
        Some(stored) => unknown_name(&stored, S::REMOVED, &from_json(rewritten)?, |bytes| {
            let json = serde_json::to_vec(&decode::<Value>(bytes, usize::MAX).ok()?).ok()?;
            from_json(&rewrite(&json)?)
        }),
        None => unknown_name(stored, S::REMOVED, rewritten, rewrite),
    };
    name.map(|name| format!("the field or variant {name:?}"))
}

fn read<S: StateMachine>(mut bytes: &[u8]) -> io::Result<S> {
    let restored = catch_unwind(AssertUnwindSafe(|| S::restore(&mut bytes)));
    restored.unwrap_or_else(|_| Err(io::Error::other("it panicked")))
}

fn written<S: StateMachine>(machine: &S) -> Option<Bytes> {
    let mut bytes = Vec::new();
    catch_unwind(AssertUnwindSafe(|| machine.snapshot().write_to(&mut bytes))).ok()?.ok()?;
    Some(bytes.into())
}

/// The same value as MessagePack.
fn from_json(json: &[u8]) -> Option<Bytes> {
    let mut bytes = BytesMut::new();
    encode(&serde_json::from_slice::<Value>(json).ok()?, Form::Named, &mut bytes).ok()?;
    Some(bytes.freeze())
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::state_machine::Applied;

    const PACKED: u8 = 0;
    const JSON: u8 = 1;
    const RAW: u8 = 2;

    #[derive(Serialize, Deserialize)]
    struct Tree<const FORMAT: u8> {
        root: Value,
    }

    impl<const FORMAT: u8> StateMachine for Tree<FORMAT> {
        type Command = ();
        type Reply = ();
        type Query = ();
        type Answer = ();
        const VERIFIES_SNAPSHOTS: bool = true;
        const REMOVED: &'static [&'static str] = if FORMAT == RAW { &[] } else { &["old"] };

        fn apply(&mut self, _: Applied, (): ()) {}

        fn query(&self, (): ()) {}

        fn snapshot(&self) -> Frozen {
            let json = serde_json::to_vec(self).unwrap();
            let bytes = match FORMAT {
                PACKED => from_json(&json).unwrap().to_vec(),
                JSON => json,
                _ => vec![self.root.as_u64().unwrap() as u8],
            };
            Frozen::new(move |writer| writer.write_all(&bytes))
        }

        fn restore(reader: &mut dyn Read) -> io::Result<Self> {
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes)?;
            match FORMAT {
                PACKED => decode(&bytes, usize::MAX).map_err(io::Error::other),
                JSON => Ok(serde_json::from_slice(&bytes)?),
                _ => Ok(Self { root: bytes[0].into() }),
            }
        }
    }

    /// Why the state in `stored` gets no new snapshot.
    fn refusal<const FORMAT: u8>(mut stored: &[u8]) -> Option<String> {
        let (tree, unknown) = restore::<Tree<FORMAT>>(&mut stored).unwrap();
        snapshot(&tree, "trees", unknown).write_to(&mut Vec::new()).err().map(|error| error.to_string())
    }

    #[test]
    fn a_version_that_does_not_know_all_of_a_snapshot_writes_none() {
        for (json, is_refused) in
            [(r#"{"root": 1}"#, false), (r#"{"root":1,"old":2}"#, false), (r#"{"root":1,"new":2}"#, true)]
        {
            let packed = from_json(json.as_bytes()).unwrap();
            for refusal in [refusal::<JSON>(json.as_bytes()), refusal::<PACKED>(&packed)] {
                assert_eq!(refusal.map(|it| it.contains("\"new\"")), is_refused.then_some(true), "{json}");
            }
        }
        assert_eq!(refusal::<RAW>(&[7]), None);
        assert!(refusal::<RAW>(&[7, 8, 9]).unwrap().contains("2 more bytes"));
    }

    #[test]
    fn a_snapshot_that_does_not_read_back_is_not_written() {
        let tree = Tree::<PACKED> { root: (0..70).fold(Value::Null, |inner, _| vec![inner].into()) };
        let mut bytes = Vec::new();
        let error = snapshot(&tree, "trees", None).write_to(&mut bytes).unwrap_err().to_string();
        assert!(bytes.is_empty() && error.contains("trees") && error.contains("nested deeper"), "{error}");
    }
}
