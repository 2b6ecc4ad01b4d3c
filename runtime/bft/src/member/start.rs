//! Starts a member. The protocol's machine is hosted only once the key may vote from this disk.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join;
use parking_lot::Mutex;
use synod::prelude::*;
use synod::protocols::LogTime;
use tokio::time::{Instant, sleep};

use crate::client::peers::Peers;
use crate::error::SetupError;
use crate::member::claims::{Claims, KeyUsed};
use crate::member::executor::Executor;
use crate::member::host::MemberHost;
use crate::member::local::LocalMember;
use crate::member::server::MemberServer;
use crate::messages::{MemberApi, server_name};
use crate::protocol::{BftCommand, Config, Faulty, Genesis};
use crate::setup::roster::Participant;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A member whose machine is not hosted yet.
struct MemberStart<S: StateMachine> {
    node: Node,
    participant: Participant,
    host: MemberHost<S>,
}

/// Returns without waiting for other nodes. A first start goes on in a task.
pub(crate) async fn start<S: StateMachine>(
    node: &Node,
    (genesis, participant): (Genesis, Participant),
    peers: Arc<Peers>,
    executor: Arc<Mutex<Executor<S>>>,
) -> Result<Arc<LocalMember>, SetupError> {
    if let Some(other) = genesis.committee.member(&peers.key.public_key()).filter(|it| it.node != node.id()) {
        return Err(SetupError::Invalid(format!(
            "the roster lists the key of {} for {}",
            node.name(),
            other.name
        )));
    }
    let (state, name) = (executor.clone(), genesis.name.clone());
    let member = Arc::new(LocalMember {
        claims: Claims::open(&peers, node.log_identity()?).await?,
        peers,
        genesis,
        machine: OnceLock::new(),
        stopped: OnceLock::new(),
        has_ended: AtomicBool::new(false),
        survey: Mutex::default(),
        progress: Mutex::new((0, Instant::now())),
        restored: OnceLock::new(),
        snapshot: Box::new(move || state.lock().snapshot(&name)),
    });
    let served = member.clone();
    let spawned = node.spawn(server_name(&member.peers.name), move || MemberServer(served.clone())).await;
    let server = spawned.map_err(ServiceError::from)?.reference::<MemberApi>();
    let start = MemberStart {
        node: node.clone(),
        participant,
        host: MemberHost { member: member.clone(), executor },
    };
    let mut first_start = None;
    if member.claims.is_confirmed().await {
        start.host().await.inspect_err(|_| _ = node.system().stop(&server))?;
    } else {
        first_start = Some(start);
    }
    let running = member.clone();
    node.env().spawner.start_at(0, Box::new(move || drop(actix_rt::spawn(run(running, first_start)))));
    Ok(member)
}

async fn run<S: StateMachine>(member: Arc<LocalMember>, first_start: Option<MemberStart<S>>) {
    let running = async {
        if let Some(start) = first_start
            && let Err(reason) = start.claim_and_host().await
        {
            return member.stop(reason);
        }
        // Members that were down or come later have to store the claim too.
        let mut receipts = BTreeSet::new();
        loop {
            let _confirmed_anyway = member.claims.spread(&member.peers, &mut receipts).await;
            sleep(POLL_INTERVAL).await;
        }
    };
    let watching = async {
        while member.stopped.get().is_none() {
            let wall = LogTime::ZERO.after(member.peers.system.env().clock.wall());
            // Fails while the machine is not hosted.
            let _ = member.command(BftCommand::SetClock(wall)).await;
            member.observe().await;
            sleep(POLL_INTERVAL).await;
        }
    };
    let until_stopped = async {
        tokio::select! {
            biased;
            () = running => {}
            () = watching => {}
        }
    };
    let surveying = async {
        while !member.has_ended.load(Ordering::Relaxed) {
            member.survey_others().await;
            sleep(if member.has_caught_up() { POLL_INTERVAL } else { POLL_INTERVAL / 4 }).await;
        }
    };
    join(until_stopped, surveying).await;
}

impl<S: StateMachine> MemberStart<S> {
    async fn claim_and_host(self) -> Result<(), String> {
        let member = self.host.member.clone();
        let key_used = |KeyUsed { witness }| {
            format!(
                "its key was used with another disk or log, as {witness} has proved. It could contradict its own votes. \
                 Make a new key with `synod bft keygen`, restart this node with it, and let the others run `synod bft approve`"
            )
        };
        member.claims.check_own_file().await.map_err(key_used)?;
        member.store_backup(&self.node).await?;
        member.claims.acquire(&member.peers, self.participant.history).await.map_err(key_used)?;
        member
            .claims
            .confirm(&member.peers)
            .await
            .map_err(|error| format!("it cannot write to its disk: {error}"))?;
        self.host().await.map_err(|error| error.to_string())
    }

    async fn host(self) -> Result<(), SetupError> {
        let Self { node, participant, host } = self;
        let (member, clock) = (host.member.clone(), &node.env().clock);
        let name = &member.peers.name;
        let loaded = member.load_backup(&host.executor).await;
        loaded.map_err(|error| {
            SetupError::Invalid(format!("the backup that {name} began with cannot be read: {error}"))
        })?;
        let wall_at_zero = LogTime(LogTime::ZERO.after(clock.wall()).0.saturating_sub(clock.now().0));
        let mut config =
            Config::new(node.id(), member.genesis.clone(), Arc::new(participant.key), wall_at_zero);
        config.timeout = participant.timeout.unwrap_or(config.timeout);
        config.is_key_bound_to_log = true;
        let machine = node.host::<Faulty>(name, (config, participant.lie), move || Box::new(host)).await?;
        let _only_here = member.machine.set(machine);
        member.observe().await;
        Ok(())
    }
}
