//! The client of all systems: many WebSockets on one thread, which send numbered messages and count each delivery.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures_util::{SinkExt, StreamExt, TryStreamExt, stream};
use synod_app::prelude::serde_json::{self, Value};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{sleep, sleep_until, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use crate::Failure;

/// A message is this mark and its number, in 100 bytes. No system's frames have the mark elsewhere.
const MARK: char = '#';
const DIGITS: usize = 99;
/// Each socket has its own address of the loopback interface, from this one on.
const FIRST_SOURCE: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);
const HANDSHAKES_AT_A_TIME: usize = 64;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The random pause before a new connection, as the first one of `synod.js`.
const RECONNECT_DELAY_MS: Range<u64> = 250..750;

type WebSocket = WebSocketStream<TcpStream>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// Sends JSON texts to a channel.
    Channel,
    /// The same in the packets of Socket.IO 4.
    SocketIo,
    /// Appears in a channel, and keeps its presence.
    Presence,
    /// Posts to a room and follows it. It reconnects with its cursor, and repeats unconfirmed posts.
    Room,
}

/// Neighbouring sockets form a channel or room, and take the servers in turn.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) channels: usize,
    pub(crate) members: usize,
}

/// All sockets. They end with their runtime.
pub(crate) struct Clients {
    layout: Layout,
    senders: Vec<UnboundedSender<usize>>,
    pub(crate) record: Rc<RefCell<Record>>,
}

/// Everything that the sockets have sent and received.
#[derive(Default)]
pub(crate) struct Record {
    /// By the message's number. Latencies begin here, so a late send hides no delay.
    pub(crate) due_times: Vec<Instant>,
    /// One for each first delivery of a message to a member of its channel.
    pub(crate) latencies: Vec<Duration>,
    /// Deliveries that were repeated, or went to another channel.
    pub(crate) surplus: usize,
    /// The users that each socket sees.
    pub(crate) presences: Vec<BTreeSet<usize>>,
    pub(crate) closed: BTreeSet<usize>,
    pub(crate) reopened: BTreeSet<usize>,
    pub(crate) last_reopening: Option<Instant>,
}

/// One socket, across its connections.
struct Member {
    index: usize,
    protocol: Protocol,
    layout: Layout,
    addresses: Rc<[SocketAddr]>,
    record: Rc<RefCell<Record>>,
    outbox: UnboundedReceiver<usize>,
    /// By a message's position in this channel.
    has_received: Vec<bool>,
    cursor: String,
    unconfirmed: VecDeque<usize>,
}

impl Layout {
    pub(crate) fn sockets(self) -> usize {
        self.channels * self.members
    }
}

impl Clients {
    pub(crate) async fn open(
        addresses: &[SocketAddr],
        protocol: Protocol,
        layout: Layout,
    ) -> Result<Self, Failure> {
        let record = Record { presences: vec![BTreeSet::new(); layout.sockets()], ..Record::default() };
        let (record, addresses) = (Rc::new(RefCell::new(record)), Rc::<[_]>::from(addresses));
        let open = async |index| {
            let (sender, outbox) = unbounded_channel();
            let member = Member {
                index,
                protocol,
                layout,
                addresses: addresses.clone(),
                record: record.clone(),
                outbox,
                has_received: Vec::new(),
                cursor: String::new(),
                unconfirmed: VecDeque::new(),
            };
            let socket = member.connect(index % addresses.len()).await;
            let socket = socket.map_err(|error| format!("socket {index} does not open: {error}"))?;
            tokio::task::spawn_local(member.run(socket));
            Ok::<_, Failure>(sender)
        };
        let senders =
            stream::iter(0..layout.sockets()).map(open).buffered(HANDSHAKES_AT_A_TIME).try_collect().await?;
        Ok(Self { layout, senders, record })
    }

    /// Sends at a fixed rate, whatever arrives. The channels take turns, and so do their members, which keeps each below its rate limit.
    pub(crate) async fn send(&self, per_second: u32, seconds: u32) {
        let Layout { channels, members } = self.layout;
        let start = Instant::now();
        for step in 0..per_second * seconds {
            let due = start + Duration::from_secs(step.into()) / per_second;
            sleep_until(due.into()).await;
            let mut record = self.record.borrow_mut();
            let number = record.due_times.len();
            record.due_times.push(due);
            let (channel, position) = (number % channels, number / channels);
            // The message of a closed socket counts as lost.
            let _closed = self.senders[channel * members + position % members].send(number);
        }
        sleep_until((start + Duration::from_secs(seconds.into())).into()).await;
    }

    /// The deliveries that have not arrived so far.
    pub(crate) fn missing(&self) -> usize {
        let record = self.record.borrow();
        record.due_times.len() * self.layout.members - record.latencies.len()
    }
}

impl Member {
    async fn connect(&self, server: usize) -> Result<WebSocket, Failure> {
        let (address, channel) = (self.addresses[server], self.index / self.layout.members);
        let path = match self.protocol {
            Protocol::Channel => format!("channels/{channel}"),
            Protocol::SocketIo => format!("socket.io/?EIO=4&transport=websocket&channel={channel}"),
            Protocol::Presence => format!("presence/{channel}/{}", self.index),
            Protocol::Room => format!("rooms/{channel}?after.posts={}", self.cursor),
        };
        let handshake = async {
            // One address would get only its share of a node's sockets.
            let source = Ipv4Addr::from_bits(FIRST_SOURCE.to_bits() + self.index as u32);
            let unconnected = TcpSocket::new_v4()?;
            unconnected.bind(SocketAddr::from((source, 0)))?;
            let stream = unconnected.connect(address).await?;
            stream.set_nodelay(true)?;
            // Each read clears the whole buffer, which has 128 KiB by default.
            let config = WebSocketConfig::default().read_buffer_size(2048);
            let (mut socket, _) =
                client_async_with_config(format!("ws://{address}/{path}"), stream, Some(config)).await?;
            if self.protocol == Protocol::SocketIo {
                expect_packet(&mut socket, "0{").await?;
                socket.send(Message::text("40")).await?;
                expect_packet(&mut socket, "40{").await?;
            }
            Ok(socket)
        };
        timeout(HANDSHAKE_TIMEOUT, handshake).await?
    }

    async fn run(mut self, mut socket: WebSocket) {
        loop {
            // The record shows the effect of each end, whatever its cause.
            let _end = self.exchange(socket).await;
            self.record.borrow_mut().closed.insert(self.index);
            if self.protocol != Protocol::Room {
                return;
            }
            socket = loop {
                sleep(Duration::from_millis(fastrand::u64(RECONNECT_DELAY_MS))).await;
                if let Some(socket) = self.connect_to_any().await {
                    break socket;
                }
            };
            let mut record = self.record.borrow_mut();
            record.closed.remove(&self.index);
            record.reopened.insert(self.index);
            record.last_reopening = Some(Instant::now());
        }
    }

    /// Tries the servers in turn from a random one, as a load balancer does.
    async fn connect_to_any(&self) -> Option<WebSocket> {
        let servers = self.addresses.len();
        for server in (0..servers).cycle().skip(fastrand::usize(..servers)).take(servers) {
            if let Ok(socket) = self.connect(server).await {
                return Some(socket);
            }
        }
        None
    }

    async fn exchange(&mut self, mut socket: WebSocket) -> Result<(), Failure> {
        for number in &self.unconfirmed {
            socket.send(self.message(*number)).await?;
        }
        loop {
            tokio::select! {
                Some(number) = self.outbox.recv() => {
                    self.unconfirmed.extend((self.protocol == Protocol::Room).then_some(number));
                    socket.send(self.message(number)).await?;
                }
                frame = socket.next() => match frame.ok_or("closed")?? {
                    // The ping and pong of Socket.IO.
                    Message::Text(text) if text == "2" => socket.send(Message::text("3")).await?,
                    Message::Text(text) => self.receive(&text)?,
                    _ => {}
                },
            }
        }
    }

    fn message(&self, number: usize) -> Message {
        let json = format!("\"{MARK}{number:0DIGITS$}\"");
        Message::text(if self.protocol == Protocol::SocketIo {
            format!("42[\"message\",{json}]")
        } else {
            json
        })
    }

    fn receive(&mut self, text: &str) -> Result<(), Failure> {
        for rest in text.split(MARK).skip(1) {
            self.count_delivery(rest.get(..DIGITS).ok_or("a message is cut")?.parse()?);
        }
        match self.protocol {
            Protocol::Channel | Protocol::SocketIo => {}
            Protocol::Presence => self.update_presence(&serde_json::from_str(text)?),
            Protocol::Room => {
                let frame: Value = serde_json::from_str(text)?;
                if let Some(cursor) = frame["cursor"].as_str() {
                    cursor.clone_into(&mut self.cursor);
                } else if frame["confirmed"] == true {
                    // The actor takes a socket's posts in order.
                    self.unconfirmed.pop_front();
                }
            }
        }
        Ok(())
    }

    fn count_delivery(&mut self, number: usize) {
        let Layout { channels, members } = self.layout;
        let (channel, position) = (number % channels, number / channels);
        self.has_received.resize(self.has_received.len().max(position + 1), false);
        let mut record = self.record.borrow_mut();
        if channel != self.index / members || std::mem::replace(&mut self.has_received[position], true) {
            record.surplus += 1;
        } else {
            let latency = record.due_times[number].elapsed();
            record.latencies.push(latency);
        }
    }

    fn update_presence(&self, frame: &Value) {
        let Some(present) = frame["present"].as_object() else { return };
        let users = &mut self.record.borrow_mut().presences[self.index];
        match frame["left"].as_array() {
            Some(left) => users.retain(|user| !left.contains(&user.to_string().into())),
            None => users.clear(),
        }
        users.extend(present.keys().filter_map(|user| user.parse::<usize>().ok()));
    }
}

async fn expect_packet(socket: &mut WebSocket, start: &str) -> Result<(), Failure> {
    let packet = socket.next().await.ok_or("the server has closed the socket")??.into_text()?;
    if packet.starts_with(start) { Ok(()) } else { Err(format!("unexpected packet {packet}").into()) }
}
