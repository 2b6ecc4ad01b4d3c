//! The five measurements. Each gets new servers.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use rustix::process::Signal;
use tokio::time::sleep;

use crate::Failure;
use crate::client::{Clients, Layout, Protocol};
use crate::servers::{Servers, System};

/// Load before each measurement, in which Node.js compiles its hot code.
const WARM_UP_SECONDS: u32 = 2;
const POSTS_PER_SECOND: u32 = 300;
/// How long the client waits for deliveries, reconnects and presence.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The figure of deliveries that have arrived.
pub(crate) const DELIVERED: &str = "delivered";
/// The figures that have to be zero.
pub(crate) const FAULTS: [&str; 2] = ["lost", "doubled"];

pub(crate) type Figures = Vec<(&'static str, f64)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Case {
    /// 9,000 idle sockets in one channel.
    Idle,
    /// One channel of 3,000, with 5 messages a second.
    OneChannel,
    /// 300 channels of 10, with 1,000 messages a second.
    ManyChannels,
    /// SIGTERM of a node with 1,000 of 3,000 sockets, which post 300 times a second to rooms of 10 and follow them. Only synod.
    Sigterm,
    /// The presence of 30 channels of 100 after kill -9 of a node. Only synod.
    Presence,
}

impl Case {
    /// The others neither store posts nor have a presence.
    pub(crate) fn applies_to(self, system: System) -> bool {
        system == System::Synod || !matches!(self, Self::Sigterm | Self::Presence)
    }

    /// Each run stops another node.
    pub(crate) async fn measure(
        self,
        servers: &Servers,
        seconds: u32,
        run: usize,
    ) -> Result<Figures, Failure> {
        let victim = run % servers.addresses.len();
        match self {
            Self::Idle => idle(servers).await,
            Self::OneChannel => broadcast(servers, Layout { channels: 1, members: 3000 }, 5, seconds).await,
            Self::ManyChannels => {
                broadcast(servers, Layout { channels: 300, members: 10 }, 1000, seconds).await
            }
            Self::Sigterm => sigterm(servers, victim, seconds).await,
            Self::Presence => presence(servers, victim).await,
        }
    }
}

async fn idle(servers: &Servers) -> Result<Figures, Failure> {
    let layout = Layout { channels: 1, members: 9000 };
    let before = servers.resident_bytes()?;
    let clients = open_channels(servers, layout).await?;
    sleep(Duration::from_secs(2)).await;
    let growth = servers.resident_bytes()? - before;
    // One message shows that all sockets were open.
    clients.send(1, 1).await;
    wait_until(|| clients.missing() == 0).await;
    Ok([vec![("kB a socket", growth / 1e3 / layout.sockets() as f64)], counts(&clients, 0)].concat())
}

async fn broadcast(
    servers: &Servers,
    layout: Layout,
    per_second: u32,
    seconds: u32,
) -> Result<Figures, Failure> {
    let clients = open_channels(servers, layout).await?;
    let skipped = warm_up(&clients, per_second).await?;
    let before = servers.processor_time()?;
    clients.send(per_second, seconds).await;
    wait_until(|| clients.missing() == 0).await;
    let time = servers.processor_time()? - before;
    let deliveries = clients.record.borrow().latencies.len() - skipped;
    let cost = ("processor µs a delivery", time.as_secs_f64() * 1e6 / deliveries as f64);
    Ok([vec![cost], percentiles(&clients, skipped), counts(&clients, skipped)].concat())
}

async fn sigterm(servers: &Servers, victim: usize, seconds: u32) -> Result<Figures, Failure> {
    let layout = Layout { channels: 300, members: 10 };
    let clients = Clients::open(&servers.addresses, Protocol::Room, layout).await?;
    let skipped = warm_up(&clients, POSTS_PER_SECOND).await?;
    clients.record.borrow_mut().reopened.clear();
    let stop = async {
        sleep(Duration::from_millis(500)).await;
        servers.signal(victim, Signal::TERM);
        Instant::now()
    };
    let ((), stopped) = tokio::join!(clients.send(POSTS_PER_SECOND, seconds), stop);
    let are_back = || {
        let record = clients.record.borrow();
        let mut moved = (victim..layout.sockets()).step_by(servers.addresses.len());
        record.closed.is_empty() && moved.all(|index| record.reopened.contains(&index))
    };
    if !wait_until(are_back).await {
        return Err("the sockets of the stopped node have not come back".into());
    }
    wait_until(|| clients.missing() == 0).await;
    // A doubled post would come after the last one that was missing.
    sleep(Duration::from_secs(1)).await;
    let record = clients.record.borrow();
    let back = record.last_reopening.unwrap_or(stopped) - stopped;
    let figures = vec![
        ("s until all are back", back.as_secs_f64()),
        ("sockets reopened", record.reopened.len() as f64),
    ];
    Ok([figures, percentiles(&clients, skipped), counts(&clients, skipped)].concat())
}

async fn presence(servers: &Servers, victim: usize) -> Result<Figures, Failure> {
    let layout = Layout { channels: 30, members: 100 };
    let clients = Clients::open(&servers.addresses, Protocol::Presence, layout).await?;
    let is_right = |dead: Option<usize>| {
        let is_alive = |index: &usize| Some(index % servers.addresses.len()) != dead;
        let record = clients.record.borrow();
        (0..layout.sockets()).step_by(layout.members).all(|first| {
            let alive: BTreeSet<usize> = (first..first + layout.members).filter(is_alive).collect();
            alive.iter().all(|index| record.presences[*index] == alive)
        })
    };
    if !wait_until(|| is_right(None)).await {
        return Err("the presence is incomplete before the kill".into());
    }
    servers.signal(victim, Signal::KILL);
    let killed = Instant::now();
    if !wait_until(|| is_right(Some(victim))).await {
        return Err("the presence stays wrong after the kill".into());
    }
    Ok(vec![("s until right at all sockets", killed.elapsed().as_secs_f64())])
}

async fn open_channels(servers: &Servers, layout: Layout) -> Result<Clients, Failure> {
    let protocol = if servers.system == System::SocketIo { Protocol::SocketIo } else { Protocol::Channel };
    Clients::open(&servers.addresses, protocol, layout).await
}

/// Gives the number of its deliveries.
async fn warm_up(clients: &Clients, per_second: u32) -> Result<usize, Failure> {
    clients.send(per_second, WARM_UP_SECONDS).await;
    if !wait_until(|| clients.missing() == 0).await {
        return Err(format!("{} deliveries of the warm-up are lost", clients.missing()).into());
    }
    Ok(clients.record.borrow().latencies.len())
}

/// Gives `false` after the timeout.
async fn wait_until(holds: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }
    holds()
}

fn percentiles(clients: &Clients, skipped: usize) -> Figures {
    let mut latencies = clients.record.borrow().latencies[skipped..].to_vec();
    latencies.sort_unstable();
    let at = |percent: usize| {
        latencies.get(latencies.len() * percent / 100).map_or(f64::NAN, |it| it.as_secs_f64() * 1e3)
    };
    vec![("p50 ms", at(50)), ("p99 ms", at(99))]
}

fn counts(clients: &Clients, skipped: usize) -> Figures {
    let (record, [lost, doubled]) = (clients.record.borrow(), FAULTS);
    let delivered = record.latencies.len() - skipped;
    vec![(DELIVERED, delivered as f64), (lost, clients.missing() as f64), (doubled, record.surplus as f64)]
}
