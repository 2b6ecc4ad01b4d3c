//! A member that has a credential, is in no group, and sends random frames to every node throughout a study.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::env::{Env, Open};
use synod_actors::links::LinkHolder;
use synod_protocols::Incarnation;
use synod_protocols::prng::Prng;
use synod_transport::{Address, Lane, Link, PeerName, Role};
use tokio::time::sleep;

use crate::sim::noise::{gossip, noise, unreachable_term};
use crate::sim::study::cluster::{GROUP, PORT, StudyCluster};

/// How many frames it sends at once at most.
const BURST_MAX: u64 = 20;

/// Lets a liar loose on every second seed's nodes.
pub(crate) fn start_faulty_member(cluster: &StudyCluster) {
    let mut rng = Prng::fork(cluster.simulation.seed(), 0x11A2);
    if rng.chance(0.5) {
        let name = PeerName::new("liar").expect("a name");
        let cluster = cluster.clone();
        let simulation = cluster.simulation.clone();
        simulation.start(&name.clone(), move |env| lie(cluster, name, env, rng));
    }
}

async fn lie(cluster: StudyCluster, name: PeerName, env: Env, mut rng: Prng) {
    let (simulation, deaf) = (&cluster.simulation, Arc::new(LinkHolder::default()));
    let open = Open {
        role: Role::Member,
        cluster: "study".to_owned(),
        incarnation: Incarnation(1),
        bind: simulation.endpoint(&name, PORT).parse().expect("an address of the simulation"),
        seed: env.seed,
        receiver: deaf.clone(),
        name,
    };
    let transport = match env.network.open(open) {
        Ok(transport) => transport,
        Err(error) => {
            return cluster.history.borrow_mut().complain(format!("the liar does not start: {error}"));
        }
    };
    for peer in simulation.names() {
        transport.connect(Address { endpoint: simulation.endpoint(peer, PORT), name: Some(peer.clone()) });
    }
    loop {
        sleep(rng.duration(Duration::from_millis(1), Duration::from_millis(400))).await;
        for link in deaf.links() {
            let told = speak(&*link, &mut rng).await;
            cluster.history.borrow_mut().lies += told;
        }
    }
}

/// Says a few things; gives how many frames the link took.
async fn speak(link: &dyn Link, rng: &mut Prng) -> u64 {
    let mut told = 0;
    for _ in 0..rng.between(1, BURST_MAX) {
        let slot = rng.below(30);
        let frame = match rng.below(8) {
            0 => unreachable_term(rng, GROUP),
            1 => gossip(rng, GROUP),
            _ => noise(rng, slot << 32 | 1),
        };
        let lane = Lane::from_number(rng.below(6) as u8).expect("a link has six lanes");
        told += u64::from(link.send(lane, &mut |out| out.extend_from_slice(&frame)).is_ok());
        if rng.chance(0.01)
            && let Ok(mut stream) = link.open_bulk(frame.freeze()).await
        {
            // Whoever hears nonsense may end the stream at any time.
            told += u64::from(stream.write(Bytes::from_static(b"noise")).await.is_ok());
        }
    }
    told
}
