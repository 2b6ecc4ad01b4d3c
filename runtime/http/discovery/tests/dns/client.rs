//! Sends queries over UDP and TCP, and writes responses as text.

use std::io;
use std::net::SocketAddr;

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, Record};
use synod_discovery::dns::DnsServer;
use synod_testkit::soon;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

use crate::consul::served::Served;

pub(super) struct DnsClient {
    pub(super) server: SocketAddr,
    pub(super) socket: UdpSocket,
}

impl DnsClient {
    /// Starts a server for `test.example` on the node.
    pub(super) async fn of(served: &Served) -> Self {
        let server = DnsServer::bind("127.0.0.1:0".parse().unwrap(), "Test.example.").unwrap();
        let client = Self { server: server.address(), socket: UdpSocket::bind("127.0.0.1:0").await.unwrap() };
        server.start(&served.node).await.unwrap();
        client.socket.connect(client.server).await.unwrap();
        client
    }

    pub(super) async fn receive(&self) -> Vec<u8> {
        let mut bytes = vec![0; 65_536];
        let size = soon(self.socket.recv(&mut bytes)).await.unwrap();
        bytes.truncate(size);
        bytes
    }

    /// The response and its size.
    pub(super) async fn exchange(&self, query: &Message) -> (Message, usize) {
        self.socket.send(&query.to_vec().unwrap()).await.unwrap();
        let bytes = self.receive().await;
        let response = Message::from_vec(&bytes).unwrap();
        assert!(response.id == query.id && !response.recursion_available, "{response}");
        (response, bytes.len())
    }

    pub(super) async fn ask(&self, line: &str) -> Message {
        self.exchange(&query(line)).await.0
    }
}

/// `TYPE NAME`. A name without a last dot is below the domain.
pub(super) fn query(line: &str) -> Message {
    let (kind, name) = line.split_once(' ').unwrap();
    let name = if name.ends_with('.') { name.to_owned() } else { format!("{name}.test.example.") };
    let mut message = Message::query();
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind.parse().unwrap()));
    message
}

pub(super) async fn over_tcp(stream: &mut TcpStream, line: &str) -> io::Result<Message> {
    let bytes = query(line).to_vec().unwrap();
    stream.write_u16(bytes.len().try_into().unwrap()).await?;
    stream.write_all(&bytes).await?;
    let mut bytes = vec![0; soon(stream.read_u16()).await?.into()];
    stream.read_exact(&mut bytes).await?;
    Ok(Message::from_vec(&bytes).unwrap())
}

/// The data of the records, sorted and in lower case.
pub(super) fn data(records: &[Record]) -> String {
    let mut data: Vec<_> = records.iter().map(|record| record.data.to_string().to_lowercase()).collect();
    data.sort();
    data.join(", ")
}
