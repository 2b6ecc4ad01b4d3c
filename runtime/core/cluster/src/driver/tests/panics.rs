//! An application that panics ends its own machine; a driver that ends is noticed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt;
use synod_protocols::LogIndex;
use synod_protocols::log::Entries;
use synod_wire::address::MachineId;
use tokio::time::sleep;

use super::toy::{Command, Reply, Toy, ToyConfig};
use super::world::{JOB, Node, found, run};
use crate::driver::{CommandError, CreateError, Effected, Frozen, Host, Limits, Thaw, Thawed};

/// When an application panics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum At {
    Apply,
    Snapshot,
    Thaw,
    Put,
    PutAndEnd,
    Event,
    End,
}

struct Faulty(At);

impl Faulty {
    fn come_to(&self, at: At) {
        let twice = self.0 == At::PutAndEnd && matches!(at, At::Put | At::End);
        assert!(self.0 != at && !twice, "meant to panic at {at:?}");
    }
}

impl Host<Toy> for Faulty {
    fn apply(&mut self, _entries: Entries) -> Effected {
        self.come_to(At::Apply);
        Effected::default()
    }

    fn snapshot(&mut self) -> Frozen {
        self.come_to(At::Snapshot);
        Frozen::new(|_| Ok(()))
    }

    fn thaw(&self) -> Thaw {
        self.come_to(At::Thaw);
        let at = self.0;
        Thaw::new(move |_, _| Ok(Thawed::new(move || Faulty(at).come_to(At::Put))))
    }

    fn event(&mut self, _event: &u64) {
        self.come_to(At::Event);
    }

    fn failed(&mut self) {
        self.come_to(At::End);
    }
}

impl Drop for Faulty {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.come_to(At::End);
        }
    }
}

async fn host(node: &Node, at: At) -> Result<MachineId, CreateError> {
    node.driver.create("faulty", ToyConfig { peers: vec![] }, move || Box::new(Faulty(at))).await
}

#[test]
fn an_application_that_panics_ends_its_own_machine_only() {
    let cases = [
        (At::Apply, vec![Command::Append(1), Command::Apply]),
        (At::Snapshot, vec![Command::Append(1), Command::Apply, Command::Take]),
        (At::Event, vec![Command::Append(1)]),
    ];
    for (at, mut commands) in cases {
        run(async {
            let node = Node::new().await;
            let (other, sum) = node.machine("other").await;
            let faulty = host(&node, at).await.expect("it is created");
            let last = commands.pop().expect("there is one");
            for command in commands {
                assert!(node.driver.command(faulty, command, 8).await.is_ok());
            }
            let expected = match at {
                // It took effect before anybody heard of it.
                At::Event => Ok(Reply::Done),
                _ => Err(CommandError::Lost),
            };
            assert_eq!(node.driver.command(faulty, last, 8).await, expected, "{at:?}");
            assert_eq!(node.driver.command(faulty, Command::Append(2), 8).await, Ok(Reply::Failed), "{at:?}");
            assert_eq!(node.driver.command(other, Command::Append(3), 8).await, Ok(Reply::Done), "{at:?}");
            assert!(node.driver.command(other, Command::Apply, 0).await.is_ok());
            assert_eq!(sum.0.lock().unwrap().0, 3, "others go on");
            assert!(node.store.failed().now_or_never().is_none(), "a new start would not help");
        });
    }
}

#[test]
fn an_application_that_panics_when_it_is_made_is_not_hosted() {
    run(async {
        let node = Node::new().await;
        let (other, _) = node.machine("other").await;
        let config = ToyConfig { peers: vec![] };
        let made = node.driver.create("unmade", config, || panic!("meant to panic")).await;
        assert!(matches!(made, Err(CreateError::Panicked)), "{made:?}");
        let faulty = host(&node, At::End).await.expect("it is created");
        node.driver.command(faulty, Command::Append(1), 8).await.unwrap();
        node.driver.command(faulty, Command::Take, 0).await.unwrap();
        assert!(node.driver.remove(faulty).await);
        assert_eq!(node.driver.command(other, Command::Append(3), 8).await, Ok(Reply::Done));
        let disk = node.disk.crash(1);
        drop(node);
        for at in [At::Thaw, At::Put, At::PutAndEnd] {
            let node = Node::on(disk.crash(1), Limits::default()).await;
            let (other, _) = node.machine("other").await;
            let made = host(&node, at).await;
            assert!(matches!(made, Err(CreateError::Panicked)), "{made:?}");
            assert_eq!(node.driver.command(other, Command::Append(3), 8).await, Ok(Reply::Done));
        }
    });
}

#[test]
fn who_runs_the_node_hears_of_a_driver_that_has_ended_unasked() {
    run(async {
        let node = Node::new().await;
        let machine = host(&node, At::Put).await.expect("it is created");
        // The machine itself panics: it has no peer.
        assert_eq!(node.driver.command(machine, Command::Send, 0).await, Err(CommandError::Lost));
        let failure = node.store.failed().await;
        assert!(failure.to_string().starts_with("the driver of all toy machines has ended"), "{failure}");
        assert_eq!(node.driver.command(machine, Command::Tell, 0).await, Err(CommandError::Stopped));

        let node = Node::new().await;
        node.driver.shutdown().await;
        sleep(JOB).await;
        assert!(node.store.failed().now_or_never().is_none(), "as it was asked to");
    });
}

#[test]
fn who_ends_the_thread_of_a_driver_is_not_told_of_a_fault() {
    let mut store = None;
    run(async {
        let node = Node::new().await;
        node.machine("a").await;
        store = Some(node.store.clone());
    });
    let store = store.expect("it was open");
    assert!(store.failed().now_or_never().is_none());
}

#[test]
fn what_waits_for_the_disk_when_its_machine_stops_is_not_written() {
    run(async {
        let node = Node::new().await;
        let faulty = host(&node, At::Apply).await.expect("it is created");
        let (first, waiting, apply) = tokio::join!(
            node.driver.command(faulty, Command::Append(1), 8),
            async {
                sleep(JOB / 4).await;
                node.driver.command(faulty, Command::Append(2), 8).await
            },
            async {
                sleep(JOB / 2).await;
                node.driver.command(faulty, Command::Apply, 0).await
            },
        );
        assert_eq!([first, waiting, apply], [(); 3].map(|()| Err(CommandError::Lost)));
        sleep(JOB * 4).await;
        assert_eq!(found(&node.disk.restart(), faulty).await, (None, vec![LogIndex(1)]));
    });
}

/// Panics whenever something is to take effect, and counts how often.
struct Counting(Arc<AtomicUsize>);

impl Host<Toy> for Counting {
    fn apply(&mut self, _entries: Entries) -> Effected {
        self.0.fetch_add(1, Ordering::Relaxed);
        panic!("on purpose");
    }

    fn snapshot(&mut self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    fn thaw(&self) -> Thaw {
        Thaw::new(|_, _| Ok(Thawed::new(|| ())))
    }
}

#[test]
fn nothing_takes_effect_behind_a_command_that_did_not() {
    run(async {
        let (node, count) = (Node::new().await, Arc::new(AtomicUsize::new(0)));
        let (other, _) = node.machine("other").await;
        let host = Counting(Arc::clone(&count));
        let made = node.driver.create("counting", ToyConfig { peers: vec![] }, || Box::new(host)).await;
        let counting = made.expect("it is created");
        for machine in [counting, other] {
            assert_eq!(node.driver.command(machine, Command::Append(1), 8).await, Ok(Reply::Done));
        }
        // All in one turn, the other machine's between the two.
        let apply = |machine| node.driver.command(machine, Command::Apply, 0);
        let (first, between, second) = tokio::join!(apply(counting), apply(other), apply(counting));
        assert!(first.is_err() && between.is_ok() && second.is_err());
        assert_eq!(count.load(Ordering::Relaxed), 1);
    });
}
