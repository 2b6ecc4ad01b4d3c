//! Tests of which node a request goes to, and when.

use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::raft::Role;
use synod_protocols::{LogIndex, NodeId, Term};
use tokio::time::{Instant, sleep};

use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::request::{LeaderReply, LeaderRequest};
use crate::replicated::routing::forward::{Forward, LeaderAnswer};
use crate::replicated::routing::leader_cache::LeaderCache;
use crate::replicated::routing::leader_search::{LeaderInquiry, LeaderSearch};
use crate::replicated::watched::Watched;

const ME: NodeId = NodeId(1);
const FIRST: NodeId = NodeId(2);
const SECOND: NodeId = NodeId(3);

/// A group that the second one leads. The first one is dead, and nobody has noticed: who asks it hears nothing.
struct Led;

impl Forward for Led {
    fn ask(&self, to: NodeId, request: LeaderRequest, _: Duration) -> LeaderAnswer {
        assert!(matches!(request, LeaderRequest::ReadIndex(_)), "a search only reads");
        if to == SECOND { Box::pin(ready(Ok(LeaderReply::Index(LogIndex(1))))) } else { Box::pin(pending()) }
    }
}

fn unreached() -> ReplicaError {
    ReplicaError::not_executed(ReplicaCause::Link("it is away".to_owned()))
}

fn led_by(leader: NodeId, term: u64) -> LeaderStatus {
    LeaderStatus { role: Role::Follower, term: Term(term), leader: Some(leader), has_stopped: false }
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(5)
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_replica_still_believes_in_a_dead_leader_asks_others() {
    let standing = Watched::new(led_by(FIRST, 1));
    let cache = Arc::new(LeaderCache::new(vec![FIRST, SECOND]));
    let search = || {
        let others = LeaderInquiry::new(Arc::new(Led), Arc::clone(&cache));
        LeaderSearch::at_member(ME, soon(), standing.watch(), Some(others), 1)
    };
    let mut first = search();
    assert_eq!(first.target(), Some(FIRST));
    let began = Instant::now();
    assert!(first.goes_on(Some(FIRST), &unreached()).await);
    assert_eq!(first.target(), Some(SECOND), "the dead one is not asked again");
    assert!(began.elapsed() < Duration::from_millis(100), "{:?}", began.elapsed());
    assert_eq!(search().target(), Some(SECOND), "the next request knows");
    standing.set(led_by(FIRST, 3));
    assert_eq!(search().target(), Some(FIRST), "the replica has heard of a later term");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_hears_nothing_of_a_leader_asks_others_before_its_link_breaks() {
    for time_limit in [Duration::from_secs(5), Duration::from_millis(400)] {
        let standing = Watched::new(led_by(FIRST, 1));
        let others = LeaderInquiry::new(Arc::new(Led), Arc::new(LeaderCache::new(vec![FIRST, SECOND])));
        let until = Instant::now() + time_limit;
        let mut search = LeaderSearch::at_member(ME, until, standing.watch(), Some(others), 1);
        let target = search.target();
        assert_eq!(target, Some(FIRST));
        let failure = search.attempt(target, pending::<Result<(), _>>()).await.unwrap_err();
        assert_eq!(failure, ReplicaError::unknown(ReplicaCause::LeadershipMoves));
        assert!(search.goes_on(target, &failure).await, "there is time left");
        assert_eq!(search.target(), Some(SECOND));
        assert!(search.time_limit() * 3 > time_limit, "{:?}", search.time_limit());
    }
}

#[tokio::test(start_paused = true)]
async fn only_another_leader_ends_the_wait_before_the_next_attempt() {
    let pause = Duration::from_millis(10);
    let cache = Arc::new(LeaderCache::new(vec![ME, FIRST, SECOND]));
    cache.learn(FIRST);
    let mut search = LeaderSearch::at_client(Arc::clone(&cache), soon(), 1);
    for failure in [ReplicaError::not_executed(ReplicaCause::Busy), unreached()] {
        cache.learn(FIRST);
        let began = Instant::now();
        let others = async {
            for _ in 0..3 {
                sleep(Duration::from_millis(1)).await;
                cache.doubt(FIRST);
                sleep(Duration::from_millis(1)).await;
                cache.learn(FIRST);
            }
        };
        let (goes_on, ()) = tokio::join!(search.goes_on(Some(FIRST), &failure), others);
        assert!(goes_on && began.elapsed() >= pause, "{failure}: {:?}", began.elapsed());
    }
    let (began, failure) = (Instant::now(), unreached());
    let other = async {
        sleep(Duration::from_millis(1)).await;
        cache.learn(SECOND);
    };
    tokio::join!(search.goes_on(Some(FIRST), &failure), other);
    assert!(began.elapsed() < pause, "{:?}", began.elapsed());
    assert_eq!(search.target(), Some(SECOND));
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_replaced_before_it_is_waited_for_is_waited_for_no_longer() {
    let standing = Watched::new(led_by(FIRST, 1));
    let mut search = LeaderSearch::at_member(ME, soon(), standing.watch(), None, 1);
    let target = search.target();
    assert_eq!(target, Some(FIRST));
    standing.set(led_by(SECOND, 2));
    let began = Instant::now();
    let failure = search.attempt(target, pending::<Result<(), _>>()).await.unwrap_err();
    assert_eq!((failure.cause, began.elapsed()), (ReplicaCause::LeadershipMoves, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn a_client_waits_for_a_slow_leader_as_long_as_that_answers_other_requests() {
    let cache = Arc::new(LeaderCache::new(vec![FIRST, SECOND]));
    let search = || LeaderSearch::at_client(Arc::clone(&cache), soon(), 1);
    let began = Instant::now();
    let returned = async {
        for _ in 0..10 {
            sleep(Duration::from_millis(200)).await;
            let busy = ready(Err::<(), _>(ReplicaError::not_executed(ReplicaCause::Busy)));
            assert!(search().attempt(Some(FIRST), busy).await.is_err());
        }
    };
    let slow = async {
        let failure = search().attempt(Some(FIRST), pending::<Result<(), _>>()).await;
        (failure, began.elapsed())
    };
    let ((), (failure, waited)) = tokio::join!(returned, slow);
    assert_eq!(failure, Err(ReplicaError::unknown(ReplicaCause::LeadershipMoves)));
    assert_eq!(waited, Duration::from_millis(2_500), "half a second of simulated time after the last answer");
}
