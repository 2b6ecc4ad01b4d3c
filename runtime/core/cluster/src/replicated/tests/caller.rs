//! Tests of requests whose answers are lost.

use std::io::Read;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::ready;
use synod_protocols::log::{Body, Entry, SessionTag};
use synod_protocols::session::SessionLimits;
use synod_protocols::{ClientId, LogIndex, LogTime, NodeId, Term};

use crate::driver::{Frozen, Host};
use crate::replicated::caller::Caller;
use crate::replicated::client_state::ClientState;
use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::local::host::ReplicaHost;
use crate::replicated::local::shared::SharedReplica;
use crate::replicated::payload::pack;
use crate::replicated::request::{Execute, Executed, LeaderReply, LeaderRequest};
use crate::replicated::routing::forward::{Forward, LeaderAnswer};
use crate::state_machine::{Applied, StateMachine};

/// Adds up. With `BLANK` it names a command that changes nothing.
#[derive(Default)]
struct Sum<const BLANK: bool>(u64);

impl<const BLANK: bool> StateMachine for Sum<BLANK> {
    type Command = u64;
    type Reply = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: Applied, number: u64) -> u64 {
        self.0 += number;
        self.0
    }

    fn blank() -> Option<Self::Command> {
        BLANK.then_some(0)
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }

    fn snapshot(&self) -> Frozen {
        unreachable!("none is taken")
    }

    fn restore(_: &mut dyn Read) -> std::io::Result<Self> {
        unreachable!("none is taken")
    }
}

/// A leader that remembers two clients. The answer to the first addition is lost, and two other clients come before the next request.
struct Forgetful<const BLANK: bool> {
    state: Mutex<(ReplicaHost<Sum<BLANK>>, u64)>,
    shared: Arc<SharedReplica<Sum<BLANK>>>,
}

impl<const BLANK: bool> Forgetful<BLANK> {
    fn new() -> Self {
        let limits = SessionLimits { max_sessions: 2, ..SessionLimits::default() };
        let shared = Arc::new(SharedReplica::new(Sum::default(), limits));
        Self { state: Mutex::new((ReplicaHost::new(Arc::clone(&shared), Arc::default()), 0)), shared }
    }

    fn apply(&self, request: Execute) -> Executed {
        let (host, last) = &mut *self.state.lock().unwrap();
        *last += 1;
        let index = LogIndex(*last);
        let body = Body::Command { session: request.session, payload: request.payload };
        let entry = Entry { term: Term(1), index, time: LogTime(*last), body };
        let (_, result) = host.apply(entry.into()).results.remove(0);
        Executed { index, result, is_overloaded: false }
    }

    fn sum(&self) -> u64 {
        self.shared.state().application.machine.0
    }
}

impl<const BLANK: bool> Forward for Forgetful<BLANK> {
    fn ask(&self, _: NodeId, request: LeaderRequest, _: Duration) -> LeaderAnswer {
        let LeaderRequest::Execute(request) = request else { unreachable!("nobody asks") };
        let before = self.sum();
        let executed = self.apply(request);
        if before > 0 || self.sum() == 0 {
            return Box::pin(ready(Ok(LeaderReply::Executed(executed))));
        }
        for other in [1, 2] {
            let session = Some(SessionTag { client: ClientId(other), sequence: 1 });
            self.apply(Execute { session, payload: pack(&0_u64).unwrap(), is_shedding: false });
        }
        Box::pin(ready(Err(ReplicaError::unknown(ReplicaCause::Link("it broke".to_owned())))))
    }
}

/// Adds one, and gives what the caller is told and the sum.
async fn add<const BLANK: bool>() -> (Result<u64, ReplicaError>, u64) {
    let leader = Arc::new(Forgetful::<BLANK>::new());
    let caller = Caller::<Sum<BLANK>>::client(ClientState::new(vec![NodeId(1)], leader.clone(), 7));
    (caller.execute(&1, Duration::from_secs(5)).await, leader.sum())
}

#[tokio::test(start_paused = true)]
async fn a_retry_whose_session_was_forgotten_is_refused_and_does_not_take_effect_again() {
    let told = Err(ReplicaError::unknown(ReplicaCause::SessionExpired));
    assert_eq!(add::<true>().await, (told, 1));
    assert_eq!(add::<false>().await, (Ok(2), 2), "the bound where there is no command that changes nothing");
}
