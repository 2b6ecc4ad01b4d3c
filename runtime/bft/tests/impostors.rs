//! Simulated nodes that have a member's name and not its key, as the owner of the cluster's authority could start them.

use std::sync::Arc;

use bytes::BytesMut;
use serde_json::json;
use synod::prelude::*;
use synod::protocols::StoreId;
use synod::protocols::bft::{CertifiedCheckpoint, Signature, SignedReply};
use synod::wire::{Form, decode, encode};
use synod_bft::{BftCause, Lie, PublicKey};
use tokio::time::sleep;

use crate::counter::Add;
use crate::sim_nodes::named;
use crate::world::{DEADLINE, FOUNDERS, SECOND, WALLET, World, count, founding, key, run};

const SERVER: &str = "synod/bft/counter";

#[derive(Serialize, Deserialize, Wire)]
#[wire(id = "synod.bft.Call")]
struct MemberCall(Bytes);

impl Message for MemberCall {
    type Result = Bytes;
}

interface!(MemberApi = "synod.bft" { MemberCall });

/// The answers of a member, as far as the tests falsify them.
#[derive(Serialize, Deserialize)]
enum Response {
    Signed(SignedReply),
    Handovers(Vec<CertifiedCheckpoint>),
    ClaimStored(Signature),
    ClaimedBefore { key: PublicKey, disk: StoreId, signature: Signature },
    Unavailable,
}

/// Passes each call on to a member, and changes its answer.
#[derive(Clone, Remote)]
#[remote(MemberApi, clients)]
struct Impostor {
    system: ActorSystem,
    source: &'static str,
    change: Arc<dyn Fn(Response) -> Response + Send + Sync>,
}

impl Actor for Impostor {
    type Context = Context<Self>;
}

impl Handler<MemberCall> for Impostor {
    type Result = ResponseFuture<Bytes>;

    fn handle(&mut self, call: MemberCall, _: &mut Context<Self>) -> Self::Result {
        let Self { system, source, change } = self.clone();
        let ask = async move {
            let answer = system.lookup_on::<MemberApi>(source, SERVER).await?.ask(call).await.ok()?;
            decode(&answer, answer.len()).ok()
        };
        Box::pin(async move {
            let mut bytes = BytesMut::new();
            encode(&change(ask.await.unwrap_or(Response::Unavailable)), Form::Named, &mut bytes).unwrap();
            bytes.freeze()
        })
    }
}

async fn impersonate(
    world: &World,
    name: &str,
    source: &'static str,
    change: impl Fn(Response) -> Response + Send + Sync + 'static,
) {
    let node = world.boot(name).await;
    let impostor = Impostor { system: node.system().clone(), source, change: Arc::new(change) };
    node.spawn(SERVER, move || impostor.clone()).await.unwrap();
}

#[test]
fn a_false_reply_does_not_count_twice_under_another_name_or_key() {
    for claims_key in ["n1", "n2"] {
        run(1, async |world| {
            world.start("n1", founding("n1").key_is_unused().lying(Lie::WrongReplies)).await;
            world.start_unused(&FOUNDERS[2..]).await;
            impersonate(&world, "n2", "n1", move |mut response| {
                if let Response::Signed(reply) = &mut response {
                    reply.member = key(claims_key).public_key();
                }
                response
            })
            .await;
            for honest in &FOUNDERS[2..] {
                world.simulation.distance(&named(WALLET), &named(honest), SECOND / 10);
            }
            let wallet = world.wallet().await;
            count(&wallet, 0, 3).await;
            assert!(wallet.wrong_replies() >= 6);
        });
    }
}

#[test]
fn a_forged_handover_does_not_lead_a_client_to_other_members() {
    run(2, async |world| {
        world.start_unused(&FOUNDERS[..3]).await;
        let member = |name: &str| json!({ "name": name, "node": 1, "key": key(name).public_key() });
        let members = ["x1", "x2", "x3", "x4"].map(member);
        let next =
            json!({ "epoch": 1, "members": members, "clients": [key("thief").public_key()], "faults": 1 });
        let block = json!({ "slot": { "view": 0, "height": 1 }, "digest": "00".repeat(32) });
        let checkpoint = json!({ "block": block, "chunks": [], "session_chunks": 0, "next": next });
        let forged: CertifiedCheckpoint =
            serde_json::from_value(json!({ "checkpoint": checkpoint, "certificate": [] })).unwrap();
        impersonate(&world, "n4", "n4-none", move |_| Response::Handovers(vec![forged.clone()])).await;
        let unlisted = world.member("n1").execute(&Add(1), DEADLINE).await;
        assert_eq!(unlisted.unwrap_err().cause, BftCause::NotListed);
        count(&world.wallet().await, 0, 1).await;
        assert_eq!(world.member("n1").status().await.epoch, 0);
    });
}

#[test]
fn forged_receipts_let_no_key_vote_and_a_forged_claim_stops_none() {
    run(3, async |world| {
        world.start_unused(&["n1", "n2"]).await;
        impersonate(&world, "n3", "n2", |response| response).await;
        let (key, signature) = (key("n1").public_key(), Signature([0; 64]));
        impersonate(&world, "n4", "n2", move |_| Response::ClaimedBefore {
            key,
            disk: StoreId(1),
            signature,
        })
        .await;
        sleep(10 * SECOND).await;
        world.expect_problem("n1", "waits until the other members").await;
        world.kill("n3");
        world.start_unused(&["n3"]).await;
        count(&world.wallet().await, 0, 1).await;
    });
}
