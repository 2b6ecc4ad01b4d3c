//! The methods of `Replica` that release 815b648 had for each kind of request.

use std::time::Duration;

use synod::address::node_id;
use synod::prelude::*;
use synod::services::replicated::{Ask, Change, Execute};
use synod_compatible::counter::{Add, Counter};
use synod_compatible::{Ground, Stage};

#[test]
fn a_replica_takes_each_kind_of_request() {
    simulate(1, &["a"], |simulation| async move {
        let ground = Ground::new("test", Stage::Simulated(simulation)).unwrap();
        let node = ground.start("a").await.unwrap();
        let counter = node.replicated("counter", ["a"], Counter::default()).await.unwrap();
        counter.execute(&Add(2), Duration::from_secs(20)).await.unwrap();
        let (replica, me) = (counter.replica(), node_id(node.name()));

        // The number of the encoding, then `Add(5)` and `Total` as MessagePack.
        let (add, total) = (Bytes::from_static(&[1, 5]), Bytes::from_static(&[1, 0x90]));
        let executed = replica.execute(Execute { session: None, payload: add }).await.unwrap();
        let queried = replica.query(&Ask { payload: total, proof: Proof::Round }).await.unwrap();
        assert_eq!(queried.answer, [7][..]);
        assert!(replica.read_index(Proof::Round).await.unwrap() >= executed.index);
        let twice = Change { voters: [me].into(), learners: [me].into(), ..Change::default() };
        assert!(matches!(replica.change(&twice).await.unwrap_err().cause, ReplicaCause::Members(_)));
        assert!(matches!(replica.transfer(None).await.unwrap_err().cause, ReplicaCause::Successor(_)));
    });
}
