//! A machine that is removed while its driver is in the midst of something.

use std::sync::{Arc, Mutex};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use synod_protocols::log::Entries;
use synod_storage::{RecoverError, Write, WriteFault};
use synod_wire::address::MachineId;
use tokio::time::{sleep, timeout};

use super::toy::{Command, Reply, Toy, ToyConfig};
use super::world::{JOB, Node, run, store};
use crate::driver::{CommandError, CreateError, Effected, Frozen, Host, Limits, PlainHost, Thaw, Thawed};

/// Goes on with a future in the midst of the turn in which something takes effect.
#[derive(Clone, Default)]
struct Midway(Arc<Mutex<Option<Removal>>>);

struct Removal(BoxFuture<'static, Result<bool, WriteFault>>);

impl Host<Toy> for Midway {
    fn apply(&mut self, _entries: Entries) -> Effected {
        let mut slot = self.0.lock().unwrap();
        assert!(slot.as_mut().is_none_or(|removal| (&mut removal.0).now_or_never().is_none()));
        Effected::default()
    }

    fn snapshot(&mut self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    fn thaw(&self) -> Thaw {
        Thaw::new(|_, _| Ok(Thawed::new(|| ())))
    }
}

#[test]
fn a_machine_removed_for_good_while_its_write_waits_for_frames_to_leave_takes_nobody_along() {
    run(async {
        let node = Node::new().await;
        let (a, _) = node.machine("a").await;
        let (midway, driver) = (Midway::default(), node.driver.clone());
        let (host, config) = (midway.clone(), ToyConfig { peers: vec![] });
        let b = node.driver.create("b", config, move || Box::new(host)).await.expect("it is created");
        for machine in [a, b] {
            assert_eq!(node.driver.command(machine, Command::Append(1), 8).await, Ok(Reply::Done));
        }
        // Asked for in the turn that begins the write, which is given to the log only when the frames of that turn have left.
        *midway.0.lock().unwrap() = Some(Removal(async move { driver.remove_for_good("a").await }.boxed()));
        let (append, apply) = tokio::join!(
            node.driver.command(a, Command::Append(2), 8),
            node.driver.command(b, Command::Apply, 0)
        );
        assert_eq!((append, apply), (Err(CommandError::Lost), Ok(Reply::Results(vec![]))));
        let removal = midway.0.lock().unwrap().take().expect("it has begun");
        assert!(matches!(removal.0.await, Ok(true)));
        assert_eq!(node.driver.command(b, Command::Append(3), 8).await, Ok(Reply::Done), "others go on");
        let next = store(&node.disk.restart()).await;
        assert!(next.has_removed(a) && !next.knows(a));
    });
}

#[test]
fn a_removal_that_found_no_room_is_made_up_for_by_the_next_one() {
    run(async {
        let node = Node::new().await;
        let (a, _) = node.machine("a").await;
        assert_eq!(node.driver.command(a, Command::Append(1), 8).await, Ok(Reply::Done));
        node.disk.set_capacity(Some(node.disk.used()));
        for size in [1 << 10, 0] {
            let mut key = 0;
            loop {
                key += 1;
                let (done, written) = tokio::sync::oneshot::channel();
                let cell = Write::Cell { key: size + key, body: vec![0; size as usize].into() };
                node.store.log().write(vec![(MachineId(7), vec![cell])], |result| drop(done.send(result)));
                if written.await.unwrap().is_err() {
                    break;
                }
            }
        }
        assert_eq!(node.driver.remove_for_good("a").await, Err(WriteFault::NoSpace));
        node.disk.set_capacity(None);
        assert_eq!(node.driver.remove_for_good("a").await, Ok(true));
        let next = store(&node.disk.restart()).await;
        assert!(next.has_removed(a) && !next.knows(a));
    });
}

/// A node that finds a machine on its disk which it has not hosted yet.
async fn with_past() -> Node {
    let node = Node::new().await;
    let (a, _) = node.machine("a").await;
    assert_eq!(node.driver.command(a, Command::Append(1), 8).await, Ok(Reply::Done));
    Node::on(node.disk.crash(1), Limits::default()).await
}

#[test]
fn a_machine_that_is_removed_while_it_is_recovered_is_not_hosted() {
    run(async {
        let node = with_past().await;
        let config = ToyConfig { peers: vec![] };
        let (created, removed) =
            tokio::join!(node.driver.create("a", config, || Box::new(PlainHost)), async {
                sleep(JOB / 2).await;
                node.driver.remove_for_good("a").await
            });
        assert_eq!(removed, Ok(true));
        assert!(
            matches!(created, Err(CreateError::Recover(RecoverError::Removed { .. }))),
            "or it would promise what the next start forgets: {created:?}"
        );
    });
}

#[test]
fn who_asks_for_a_removal_again_hears_how_it_ended() {
    run(async {
        let node = with_past().await;
        let impatient = timeout(JOB / 2, node.driver.remove_for_good("a")).await;
        assert!(impatient.is_err(), "it is not durable yet");
        assert_eq!(node.driver.remove_for_good("a").await, Ok(false));
        let next = store(&node.disk.crash(1)).await;
        assert!(next.has_removed(MachineId::of("toy", "a")));
    });
}
