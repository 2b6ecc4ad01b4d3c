//! Clients that send at a fixed mean rate whatever the answers, and the check of what they were told.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use actix_rt::time::{Instant, sleep, sleep_until, timeout};
use futures_util::FutureExt;
use synod::protocols::prng::Prng;
use synod::sim::SimCluster;
use synod_app::{SimClient, SimResponse};

use super::program::{AUDIT, NODES, SECOND, expect_entries, ledger};

/// An answer after this time is too late, and a client that retries does not wait for it.
const IN_TIME: Duration = SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Add,
    AddAndCopy,
    AddThenRead,
    ReadThenAdd,
    Transact,
    Read,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) action: Action,
    pub(super) per_second: f64,
    pub(super) cost_us: u64,
    pub(super) ledgers: u64,
    /// The requests go to the first so many nodes.
    pub(super) nodes: u64,
    pub(super) attempts: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reply {
    Served,
    /// Not executed, with `Retry-After`.
    Refused,
    NotExecuted,
    Unknown,
}

struct Attempt {
    action: Action,
    ledger: String,
    reply: Reply,
}

#[derive(Clone)]
pub(super) struct Clients {
    cluster: SimCluster,
    rng: Rc<RefCell<Prng>>,
    /// By the id of the entry.
    attempts: Rc<RefCell<Vec<Attempt>>>,
}

/// What became of the requests that began in some seconds.
#[derive(Default)]
pub(super) struct Figures {
    seconds: u32,
    requests: usize,
    /// Those of the served ones, in ascending order.
    times: Vec<Duration>,
    pub(super) refused: usize,
    unknown: usize,
}

impl Load {
    /// So many times what one thread can do with handlers of 5 ms, all to one ledger.
    pub(super) fn hot(factor: f64) -> Self {
        Self {
            action: Action::Add,
            per_second: 200.0 * factor,
            cost_us: 5_000,
            ledgers: 1,
            nodes: 3,
            attempts: 1,
        }
    }

    pub(super) fn cheap_reads() -> Self {
        Self { action: Action::Read, per_second: 50.0, ledgers: 50, ..Self::hot(1.0) }
    }
}

impl Clients {
    pub(super) fn new(cluster: &SimCluster) -> Self {
        let rng = Prng::fork(cluster.simulation().seed(), 77);
        Self { cluster: cluster.clone(), rng: Rc::new(RefCell::new(rng)), attempts: Rc::default() }
    }

    /// Sends requests at random moments from now until the end of the `measured` seconds.
    pub(super) async fn offer(&self, load: Load, measured: Range<u32>) -> Figures {
        let start = Instant::now();
        let mut offset = Duration::ZERO;
        let mut requests = Vec::new();
        while offset < measured.end * SECOND {
            sleep_until(start + offset).await;
            requests.push((offset, actix_rt::spawn(self.clone().request(load))));
            offset += SECOND.mul_f64(-(1.0 - self.rng.borrow_mut().unit()).ln() / load.per_second);
        }
        let mut figures = Figures { seconds: measured.end - measured.start, ..Figures::default() };
        for (offset, request) in requests {
            let (reply, time) = request.await.unwrap();
            if offset >= measured.start * SECOND {
                figures.requests += 1;
                figures.times.extend((reply == Reply::Served).then_some(time));
                figures.refused += usize::from(reply == Reply::Refused);
                figures.unknown += usize::from(reply == Reply::Unknown);
            }
        }
        figures.times.sort();
        figures
    }

    /// Checks that each served write took effect once and in order, that *not executed* left no trace, and that each copy arrived.
    pub(super) async fn check(&self) {
        sleep(10 * SECOND).await;
        let mut ledgers = BTreeMap::new();
        let mut copies = 0;
        for (id, Attempt { action, ledger: name, reply }) in (0..).zip(self.attempts.take()) {
            if !ledgers.contains_key(&name) {
                let stored = ledger(&self.cluster, "n1", &name).await.copy().await.unwrap();
                assert_eq!(stored.misplaced, 0, "entries of {name} came twice or out of order");
                ledgers.insert(name.clone(), stored);
            }
            let has_effect = ledgers[&name].has(id);
            copies += u64::from(has_effect && matches!(action, Action::AddAndCopy | Action::Transact));
            match reply {
                Reply::Served => assert_eq!(has_effect, action != Action::Read, "entry {id} was served"),
                Reply::Refused | Reply::NotExecuted => assert!(!has_effect, "entry {id} was {reply:?}"),
                Reply::Unknown => {}
            }
        }
        expect_entries(&self.cluster, "n1", AUDIT, copies).await;
    }

    /// Checks that each served request took effect once, and that *not executed* left no trace.
    pub(super) fn check_effects(&self, effects: u64) {
        let count = |reply| self.attempts.borrow().iter().filter(|it| it.reply == reply).count() as u64;
        let (served, unknown) = (count(Reply::Served), count(Reply::Unknown));
        assert!(
            (served..=served + unknown).contains(&effects),
            "{effects} effects, {served} served, {unknown} unknown"
        );
    }

    /// Retries at once, as a careless client does.
    async fn request(self, load: Load) -> (Reply, Duration) {
        let start = Instant::now();
        let ledger = format!("{:?}-{}", load.action, self.rng.borrow_mut().below(load.ledgers));
        for _ in 1..load.attempts {
            if timeout(IN_TIME, self.attempt(load, &ledger)).await == Ok(Reply::Served) {
                return (Reply::Served, start.elapsed());
            }
        }
        (self.attempt(load, &ledger).await, start.elapsed())
    }

    async fn attempt(&self, Load { action, cost_us, nodes, .. }: Load, ledger: &str) -> Reply {
        let name = NODES[self.rng.borrow_mut().below(nodes) as usize];
        let Some(node) = self.cluster.node(name).now_or_never() else { return Reply::NotExecuted };
        let client = SimClient::of(&node);
        drop(node);
        let id = self.attempts.borrow().len();
        self.attempts.borrow_mut().push(Attempt { action, ledger: ledger.to_owned(), reply: Reply::Unknown });
        let response = client.get(&format!("/{action:?}/{ledger}/{id}/{cost_us}")).await;
        let reply = response.as_ref().map_or(Reply::Unknown, reply_in);
        self.attempts.borrow_mut()[id].reply = reply;
        reply
    }
}

fn reply_in(response: &SimResponse) -> Reply {
    let is_not_executed = response.text().contains("not_executed");
    match (response.status(), is_not_executed, response.header("retry-after")) {
        (200, ..) => Reply::Served,
        (503, true, Some("1")) => Reply::Refused,
        (503, true, None) => Reply::NotExecuted,
        (503, false, None) => Reply::Unknown,
        _ => panic!("unexpected response {response:?}"),
    }
}

impl Figures {
    pub(super) fn in_time_per_second(&self) -> f64 {
        self.times.partition_point(|time| *time <= IN_TIME) as f64 / f64::from(self.seconds)
    }

    pub(super) fn served_share(&self) -> f64 {
        self.times.len() as f64 / self.requests as f64
    }

    pub(super) fn p99_ms(&self) -> u128 {
        self.times.get(self.times.len() * 99 / 100).map_or(u128::MAX, Duration::as_millis)
    }

    /// The share of the failures that are *not executed*.
    pub(super) fn not_executed_share(&self) -> f64 {
        1.0 - self.unknown as f64 / (self.requests - self.times.len()).max(1) as f64
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0}/s in time, p99 {} ms; ", self.in_time_per_second(), self.p99_ms())?;
        write!(f, "of {} requests, {} served, ", self.requests, self.times.len())?;
        write!(f, "{} refused, {} unknown", self.refused, self.unknown)
    }
}
