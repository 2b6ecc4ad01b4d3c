//! Runs Autobahn's cases against a real port. They echo any text and binary message, so a receiver takes the place of the actor.

use std::future::ready;
use std::process::Command;

use actix_web::web::{self, Data};
use actix_web::{App, HttpServer};
use futures_util::future::LocalBoxFuture;
use synod::node::{Node, NodeOperations};
use synod::transport::{Authority, Identity, PeerName, Role, Validity};
use tokio::sync::SetOnce;

use crate::http::HttpResult;
use crate::sockets::close::{CloseCause, NORMAL};
use crate::sockets::codec::{WholeMessage, encode};
use crate::sockets::config::SocketConfig;
use crate::sockets::frame::TextFrame;
use crate::sockets::queue::SendQueue;
use crate::sockets::receiver::{MessageHandling, MessageReceiver};
use crate::sockets::response::SocketResponse;
use crate::sockets::upgrade::Upgrade;

struct Echo {
    queue: SendQueue,
    stopped: SetOnce<()>,
}

impl MessageReceiver for Echo {
    fn receive(&self, message: WholeMessage) -> MessageHandling {
        self.queue.push(&TextFrame::encoded(encode(message.opcode, &[&message.payload])));
        Box::pin(ready(Ok(())))
    }

    fn ended(&self) -> LocalBoxFuture<'_, CloseCause> {
        Box::pin(async move {
            self.stopped.wait().await;
            CloseCause::new(NORMAL, "")
        })
    }

    fn drain(&self) {
        let _again = self.stopped.set(());
    }

    fn kill(&self) {}
}

async fn echo(upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let queue = upgrade.socket().queue().clone();
    let receiver: Box<dyn MessageReceiver> = Box::new(Echo { queue, stopped: SetOnce::new() });
    upgrade.open(Box::pin(ready(Ok(receiver)))).await
}

async fn start_node() -> Node {
    let authority = Authority::create("test", Validity::days(1)).unwrap();
    let credential = authority.issue(&PeerName::new("n1").unwrap(), Role::Member, Validity::days(1)).unwrap();
    let builder = Node::builder("test", "n1").tls(Identity::from_credential(&credential).unwrap());
    builder.bind(([127, 0, 0, 1], 0).into()).start().await.unwrap()
}

#[test]
#[ignore = "step autobahn: needs kosoku from PyPI"]
fn the_cases_of_autobahn_pass_but_those_of_compression() {
    actix_rt::System::new().block_on(async {
        let node = Data::new(start_node().await);
        let config = SocketConfig::default().message_bytes_max(16 << 20).messages_per_second(u32::MAX);
        let app =
            move || App::new().app_data(node.clone()).app_data(config.clone()).default_service(web::to(echo));
        let server = HttpServer::new(app).workers(1).tcp_nodelay(true).disable_signals();
        let server = server.bind("127.0.0.1:0").unwrap();
        let reports = tempfile::tempdir().unwrap();
        let mut kosoku = Command::new("kosoku");
        kosoku
            .arg(server.addrs()[0].to_string())
            .args(["-x", "12.*", "-x", "13.*", "-o"])
            .arg(reports.path());
        actix_rt::spawn(server.run());
        let status = actix_rt::task::spawn_blocking(move || kosoku.status()).await.unwrap();
        assert!(status.expect("run `pip install kosoku`").success());
    });
}
