//! The rows of members in the first map: one a node, written by compare-and-set.

use bytes::{Bytes, BytesMut};
use synod_protocols::LogIndex;
use synod_protocols::raft::Restoration;
use synod_transport::PeerName;
use synod_wire::{Form, decode, encode};

use crate::kv::{
    Call, Compare, Consistency, Expect, KeyValue, Kv, KvError, MEMBER_KEYS, Operation, Range, Read, Txn,
};
use crate::members::view::{ClusterMember, View};
use crate::replicated::DEADLINE;
use crate::row_requests::compare_and_set;

/// The key of a row with a member's parts of a backup goes on with the member's name.
pub const PARTS_KEYS: &str = "synod/names/cluster/parts/";
/// Maximum size of a member, in bytes.
const ROW_LIMIT: usize = 480;
/// Maximum number of members, so that one read has all of them and shows one moment.
pub(crate) const MEMBERS_MAX: usize = 2_000;

/// Reads the view.
pub(crate) async fn read(map: &Kv, consistency: Consistency) -> Result<View, KvError> {
    let range = Range { prefix: MEMBER_KEYS.to_owned(), after: None, limit: usize::MAX };
    let Read { value: rows, index } = map.range(range, consistency).await?;
    Ok(view(&rows, index))
}

/// The view of a map that is at `index`. Rows from before a restore are about another cluster.
fn view(rows: &[KeyValue], index: LogIndex) -> View {
    let rows: Vec<&KeyValue> = rows.iter().filter(|row| !Restoration::parts(row.index, index)).collect();
    let number = rows.iter().map(|row| row.index.0).max().unwrap_or_default();
    let member = |row: &&KeyValue| {
        let name = PeerName::new(row.key.strip_prefix(MEMBER_KEYS)?)?;
        Some((name, decode(&row.value, ROW_LIMIT).ok()?))
    };
    View { number, members: rows.iter().filter_map(member).collect() }
}

/// One member as it is now, with the index of its row.
pub(crate) async fn find(map: &Kv, name: &PeerName) -> Result<Option<(ClusterMember, LogIndex)>, KvError> {
    let row = map.get(&key(name), Consistency::Linearizable).await?.value;
    Ok(row.and_then(|row| Some((decode(&row.value, ROW_LIMIT).ok()?, row.index))))
}

/// Writes one member whose row was last written at `before`. Says whether it was.
pub(crate) async fn write(
    map: &Kv,
    name: &PeerName,
    member: &ClusterMember,
    before: Option<LogIndex>,
) -> Result<bool, KvError> {
    compare_and_set(map, &key(name), before, Some(written(member)), DEADLINE).await
}

/// Writes several members in one view if none of them has changed since they were read. Says whether it did.
pub(crate) async fn write_all(
    map: &Kv,
    members: &[(PeerName, ClusterMember, LogIndex)],
) -> Result<bool, KvError> {
    let compare =
        members.iter().map(|(name, _, before)| Compare { key: key(name), expect: Expect::Index(*before) });
    let then = members.iter().map(|(name, member, _)| Operation::Put {
        key: key(name),
        value: written(member),
        lease: None,
    });
    let txn = Txn { compare: compare.collect(), then: then.collect(), otherwise: Vec::new() };
    Ok(map.txn(txn, Call::default()).await?.succeeded)
}

/// Deletes a member whose row was last written at `before`.
pub(crate) async fn delete(map: &Kv, name: &PeerName, before: LogIndex) -> Result<(), KvError> {
    map.delete(&parts_key(name), Expect::Any, Call::default()).await?;
    map.delete(&key(name), Expect::Index(before), Call::default()).await.map(drop)
}

/// The key of the row that lists a member's parts of a backup.
pub(crate) fn parts_key(name: &PeerName) -> String {
    format!("{PARTS_KEYS}{name}")
}

fn key(name: &PeerName) -> String {
    format!("{MEMBER_KEYS}{name}")
}

fn written(member: &ClusterMember) -> Bytes {
    let mut value = BytesMut::new();
    encode(member, Form::Named, &mut value).expect("a member is texts and numbers");
    value.freeze()
}

#[cfg(test)]
mod tests {
    use synod_protocols::log::Position;
    use synod_protocols::{LogTime, Term};

    use super::*;
    use crate::members::view::MemberState;

    #[test]
    fn members_from_before_a_restore_are_of_another_cluster() {
        let member = ClusterMember {
            incarnation: 1,
            state: MemberState::Up,
            since_ms: 0,
            endpoint: "10.0.0.1:7400".into(),
            version: String::new(),
            zone: String::new(),
            roles: Vec::new(),
            http: String::new(),
            falls: 0,
        };
        let row = |name: &str, index| KeyValue {
            key: format!("{MEMBER_KEYS}{name}"),
            value: written(&member),
            index,
        };
        let position = Position { term: Term(3), index: LogIndex(70) };
        let restored =
            Restoration::new([synod_protocols::NodeId(1)].into(), position, LogTime::ZERO).meta.index;
        let rows = [row("old", LogIndex(60)), row("new", restored.next())];
        let names =
            |index| view(&rows, index).members.into_keys().map(|name| name.to_string()).collect::<Vec<_>>();
        assert_eq!(
            (names(LogIndex(70)), names(restored.next())),
            (vec!["old".to_owned()], vec!["new".to_owned()])
        );
    }
}
