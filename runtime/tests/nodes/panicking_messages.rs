//! Messages whose own code panics: they are lost on topics and kept in queues like others that cannot be read, and what comes after them
//! arrives.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Deserializer;
use synod::prelude::*;
use synod::sim::simulate;
use tokio::time::{sleep, timeout};

use crate::setup::start;

#[derive(Debug, PartialEq, Serialize)]
struct Fragile(u8);

const SOUND: Fragile = Fragile(0);
const CANNOT_BE_READ: Fragile = Fragile(1);
const CANNOT_BE_CLONED: Fragile = Fragile(2);

impl Clone for Fragile {
    fn clone(&self) -> Self {
        assert_ne!(*self, CANNOT_BE_CLONED, "on purpose");
        Self(self.0)
    }
}

impl<'de> Deserialize<'de> for Fragile {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let read = Self(u8::deserialize(deserializer)?);
        assert_ne!(read, CANNOT_BE_READ, "on purpose");
        Ok(read)
    }
}

#[test]
fn a_topic_outlives_a_publication_that_panics() {
    simulate(1, &["a", "b"], |simulation| async move {
        let names = simulation.names();
        let here = start(&simulation, &names[0], simulation.boot(&names[0])).await;
        let there = start(&simulation, &names[1], simulation.boot(&names[1])).await;
        let topic = there.topic::<Fragile>("fragile").expect("a proper name");
        let room = NonZeroUsize::new(9).expect("not zero");
        let (mut one, mut other) = (topic.listen(room), topic.listen(room));
        sleep(Duration::from_secs(1)).await;
        let topic = here.topic::<Fragile>("fragile").expect("a proper name");
        for message in [CANNOT_BE_READ, CANNOT_BE_CLONED, SOUND] {
            assert_eq!(topic.publish(message).expect("published").nodes, 1);
        }
        for subscription in [&mut one, &mut other] {
            let next = timeout(Duration::from_secs(1), subscription.next_ignoring_missed()).await;
            assert_eq!(next.expect("the topic goes on"), Some(SOUND));
        }
        let metrics = there.metrics().render();
        assert!(metrics.contains("synod_topic_dropped_total{at=\"unreadable\"} 2\n"), "{metrics}");
    });
}

/// Panics when it is dropped while the fuse is lit, once.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Brittle {
    #[serde(skip)]
    fuse: Arc<AtomicBool>,
}

impl Drop for Brittle {
    fn drop(&mut self) {
        assert!(!self.fuse.swap(false, Ordering::Relaxed), "on purpose");
    }
}

#[test]
fn a_publication_that_panics_when_it_is_dropped_costs_no_other() {
    simulate(3, &["a"], |simulation| async move {
        let name = simulation.names()[0].clone();
        let node = start(&simulation, &name, simulation.boot(&name)).await;
        let topic = node.topic::<Brittle>("brittle").expect("a proper name");
        let mut listening = topic.listen(NonZeroUsize::new(9).expect("not zero"));
        let fuse = Arc::<AtomicBool>::default();
        for _ in 0..3 {
            topic.publish(Brittle { fuse: fuse.clone() }).expect("published");
        }
        fuse.store(true, Ordering::Relaxed);
        sleep(Duration::from_secs(1)).await;
        assert!(!fuse.load(Ordering::Relaxed), "it went off");
        topic.publish(Brittle::default()).expect("published");
        for _ in 0..4 {
            let heard = timeout(Duration::from_secs(1), listening.next_ignoring_missed()).await;
            assert!(heard.is_ok_and(|heard| heard.is_some()), "the topic goes on");
        }
    });
}

#[test]
fn a_queue_keeps_a_message_that_panics_and_goes_on_once_it_is_confirmed() {
    simulate(2, &["a"], |simulation| async move {
        let name = simulation.names()[0].clone();
        let node = start(&simulation, &name, simulation.boot(&name)).await;
        let sender = node.reliable_sender::<Fragile>("fragile", SenderOptions::in_order()).await;
        let sender = sender.expect("opened");
        for message in [CANNOT_BE_READ, SOUND] {
            sender.send(message).await.expect("accepted");
        }
        let receiver = node.reliable_receiver::<Fragile>("fragile", ReceiverOptions::one_at_a_time()).await;
        let mut receiver = receiver.expect("opened");
        receiver.next_or_unreadable().await.expect("delivered").expect_err("it panics").raw.confirm();
        assert_eq!(*receiver.next().await.expect("delivered"), SOUND);
    });
}
