//! Saves the cluster's members on the disk, so that a node finds them when its configured addresses are gone.
//!
//! A small file beside the log. A node starts without it too, and asks.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use synod_protocols::small_code::CollectMap;
use synod_storage::{Disk, Worker, read_page, write_page};
use synod_transport::PeerName;
use synod_wire::{Form, decode, encode};
use tokio::sync::oneshot;

use crate::members::local_view::LocalView;
use crate::members::messages::MapMembers;
use crate::members::view::MemberState;
use crate::node::Node;

const FILE: &str = "members";
const LIMIT: usize = 1 << 20;

/// What is remembered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedMembers {
    pub(crate) founders: MapMembers,
    /// Who held the first map.
    pub(crate) core: MapMembers,
    /// Where the members were reached.
    pub(crate) endpoints: BTreeMap<String, String>,
}

/// What this node remembers; `None` if it was never a member, or its disk does not tell.
pub(crate) async fn recall(node: &Node) -> Option<SavedMembers> {
    match node.env().on_disk("members", |disk| read_page(disk, Path::new(FILE), LIMIT)).await {
        Ok(page) => decode(&page??, LIMIT).ok(),
        Err(error) => {
            tracing::warn!(node = %node.name(), %error, "cannot read which members the cluster had");
            None
        }
    }
}

/// The members that a stopped node knew last. Empty if its disk does not tell.
pub fn remembered_members(disk: &dyn Disk) -> Vec<PeerName> {
    let page = read_page(disk, Path::new(FILE), LIMIT).ok().flatten();
    let memory: SavedMembers = page.and_then(|page| decode(&page, LIMIT).ok()).unwrap_or_default();
    memory.endpoints.keys().filter_map(|name| PeerName::new(name)).collect()
}

/// Keeps what is known on the disk, with each change, until the node ends.
pub(crate) async fn remember(local: Arc<LocalView>, worker: Arc<dyn Worker>) {
    let Some(disk) = local.system.env().disk.clone() else { return };
    let (mut views, mut kept) = (local.views(), SavedMembers::default());
    while views.changed().await.is_ok() {
        let reply = local.reply("");
        let present = reply.members.into_iter().filter(|(_, member)| member.state != MemberState::Removed);
        let endpoints = present.map(|(name, member)| (name, member.endpoint)).collect_map();
        let memory = SavedMembers { founders: reply.founders, core: reply.core, endpoints };
        if memory == kept {
            continue;
        }
        let mut page = BytesMut::new();
        encode(&memory, Form::Named, &mut page).expect("names and addresses are texts");
        let (disk, (sender, written)) = (disk.clone(), oneshot::channel::<io::Result<()>>());
        worker.submit(Box::new(move || {
            // It is waited for below.
            let _ = sender.send(write_page(&*disk, Path::new(FILE), &page));
        }));
        match written.await {
            Ok(Ok(())) => kept = memory,
            // The next change is kept if there is room by then.
            Ok(Err(error)) => {
                tracing::warn!(node = %local.system.name(), %error, "cannot keep which members the cluster has")
            }
            Err(_ended) => return,
        }
    }
}
