//! The set-up of each node of `synod chaos --workload byzantine`: a member, a client, and routes to that client.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use synod::node::Service;
use synod::prelude::*;
use synod_app::actix_web::web::Json;
use synod_app::http::{HttpResult, Right, Route, RouteRequest};
use synod_app::{App, Feature};
use synod_bft::{Accusation, BftClient, Byzantine, ByzantineNode, GroupStatus, Lie};

use crate::processes::CLIENT;
use crate::test_keys::{test_key, test_roster};
use crate::workloads::entities::CellAccess;

pub(super) const LIAR: &str = "node-1";
const GROUP: &str = "cells";
/// Short, so that leaders are replaced and snapshots are sent within a run. A shorter one starves a busy machine,
/// because members repeat their messages eight times in each.
const TIMEOUT: Duration = Duration::from_secs(1);
const CHECKPOINT_BYTES: usize = 1 << 20;

/// An access to the cell of a key, with its idempotency key.
pub(super) type CellRequest = (String, CellAccess, String);

/// What one node has seen of the liar.
#[derive(Serialize, Deserialize)]
pub(super) struct Sighting {
    pub(super) status: GroupStatus,
    pub(super) evidence: Vec<Accusation>,
    pub(super) wrong_replies: u64,
}

#[derive(Default)]
struct CellMap(BTreeMap<String, u64>);

struct CellGroup {
    member: Byzantine<CellMap>,
    /// All nodes sign with one key, so that they share their tags.
    client: BftClient<CellMap>,
}

#[derive(Deserialize)]
struct LiarSettings {
    lie: String,
}

pub(super) fn host_group(app: App) -> App {
    app.feature::<CellGroup>()
}

impl StateMachine for CellMap {
    type Command = (String, CellAccess);
    /// The value before.
    type Reply = Option<u64>;
    type Query = String;
    type Answer = Option<u64>;

    fn apply(&mut self, _: Applied, (key, access): Self::Command) -> Option<u64> {
        let before = self.0.get(&key).copied();
        match access {
            CellAccess::Write(Some(new)) => self.0.insert(key, new),
            CellAccess::Write(None) => self.0.remove(&key),
            CellAccess::CompareAndSet { expected, new } if expected == before => self.0.insert(key, new),
            CellAccess::CompareAndSet { .. } | CellAccess::Read => before,
        }
    }

    fn query(&self, key: String) -> Option<u64> {
        self.0.get(&key).copied()
    }

    fn snapshot(&self) -> Frozen {
        let cells = self.0.clone();
        Frozen::new(move |writer| Ok(serde_json::to_writer(writer, &cells)?))
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        Ok(Self(serde_json::from_reader(reader)?))
    }
}

impl Service for CellGroup {}

impl Feature for CellGroup {
    const NAME: &'static str = "liar";
    type Settings = LiarSettings;

    async fn start(node: Node, LiarSettings { lie }: LiarSettings) -> Result<(), Box<dyn Error>> {
        let lie = Lie::ALL.into_iter().find(|it| it.name() == lie).ok_or("liar.lie names no lie")?;
        let cluster = node.cluster()?;
        let roster = test_roster(cluster.founders().voters.iter().map(PeerName::as_str))
            .checkpoint_bytes(CHECKPOINT_BYTES);
        let honest = roster.clone().with_key(test_key(node.name().as_str())).timeout(TIMEOUT);
        let participant = if node.name().as_str() == LIAR { honest.lying(lie) } else { honest };
        let member = node.byzantine(GROUP, participant, CellMap::default()).await?;
        let client = node.byzantine_client(GROUP, roster.with_key(test_key(CLIENT)))?;
        node.add_service(Arc::new(Self { member, client }));
        Ok(())
    }

    fn routes() -> Vec<Route> {
        vec![
            Route::put("/cells", Right::write("cells"), access),
            Route::get("/cells", Right::client(), sighting),
        ]
    }
}

async fn access(request: RouteRequest) -> HttpResult<Json<Option<u64>>> {
    let (group, (key, access, tag)) = (request.service::<CellGroup>()?, request.json::<CellRequest>()?);
    Ok(Json(match access {
        CellAccess::Read => group.client.query(&key, request.time_left()).await?.0,
        access => {
            group.client.execute_once(idempotency_tag(&tag), &(key, access), request.time_left()).await?
        }
    }))
}

async fn sighting(request: RouteRequest) -> HttpResult<Json<Sighting>> {
    let CellGroup { member, client } = &*request.service::<CellGroup>()?;
    let (status, evidence) = (member.status().await, member.evidence().await?);
    Ok(Json(Sighting { status, evidence, wrong_replies: client.wrong_replies() }))
}
