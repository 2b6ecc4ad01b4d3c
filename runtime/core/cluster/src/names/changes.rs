//! A stream of the changes of all names and groups, for the registry of services.

use futures_util::StreamExt;
use futures_util::stream::BoxStream;

use crate::members::Cluster;
use crate::names::row::{ACTORS, GROUPS, parse};
use crate::rows::{EncodedRow, follow};

/// An actor got or lost a name, or joined or left a group.
#[derive(Debug)]
#[non_exhaustive]
pub struct NameChange {
    /// `actors/NAME`, or `groups/NAME/MEMBER`.
    pub id: String,
    /// The name of the actor or group.
    pub name: String,
    /// `None` if the row was deleted or is unreadable.
    pub holder: Option<NameHolder>,
    /// The log index of the change.
    pub index: u64,
}

/// The actor of a row.
#[derive(Debug)]
#[non_exhaustive]
pub struct NameHolder {
    /// The actor's node.
    pub node: String,
    /// The process of that node.
    pub incarnation: u64,
    /// The actor's number in that process.
    pub actor: u64,
    /// The interface by which it was named.
    pub interface: String,
}

impl Cluster {
    /// The changes of names, and those of groups. Each stream behaves as [`Rows::follow`](crate::rows::Rows::follow).
    #[doc(hidden)]
    pub fn follow_names(&self) -> [BoxStream<'static, Vec<NameChange>>; 2] {
        let changes = |rows: Vec<EncodedRow>| rows.iter().filter_map(change).collect::<Vec<_>>();
        [ACTORS, GROUPS].map(|prefix| follow(self, prefix.to_owned()).map(changes).boxed())
    }
}

fn change(row: &EncodedRow) -> Option<NameChange> {
    let (id, name) = match row.key.strip_prefix(ACTORS) {
        Some(name) => (format!("actors/{name}"), name),
        None => {
            let member = row.key.strip_prefix(GROUPS)?;
            (format!("groups/{member}"), member.rsplit_once('/')?.0)
        }
    };
    let holder = row.value.as_deref().and_then(parse).map(|(node, incarnation, actor, interface)| {
        NameHolder { node: node.to_owned(), incarnation, actor, interface: interface.to_owned() }
    });
    Some(NameChange { id, name: name.to_owned(), holder, index: row.index })
}
