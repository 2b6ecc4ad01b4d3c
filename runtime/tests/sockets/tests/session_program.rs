//! A program whose sockets do what their clients order.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use synod::internal::actors::actor::CallRules;
use synod::services::entities::Principal;
use synod_app::actix_web::{HttpMessage, HttpRequest};
use synod_app::internal::TokenEnd;
use synod_app::prelude::*;
use synod_app::sockets::{Socket, SocketConfig, SocketResponse, Upgrade};
use tokio::time::sleep;

use crate::harness::SECOND;

pub(crate) const TOKEN_LIFETIME: Duration = Duration::from_secs(3);

#[derive(Wire, Serialize, Deserialize)]
pub(crate) enum Order {
    Echo(String),
    /// Sends texts of this length at once.
    Flood {
        count: u32,
        bytes: u32,
    },
    /// The same, each when the socket is ready.
    Pace {
        count: u32,
        bytes: u32,
    },
    Sleep {
        seconds: u32,
    },
    Fail(AskError),
    Panic,
    Close(u16),
    /// Calls an entity with this idempotency key, and says whether that was allowed.
    Print(String),
}

/// Each instance of a session holds a clone.
#[derive(Clone, Default)]
struct InstanceCount(Arc<()>);

impl synod::node::Service for InstanceCount {}

#[derive(Clone)]
struct Session {
    socket: Socket,
    node: Node,
    _counted: InstanceCount,
}

#[actor("session")]
impl Session {
    pub(crate) async fn receive(&mut self, order: Order) -> Result<(), AskError> {
        match order {
            Order::Echo(text) => self.socket.send(&text),
            Order::Flood { count, bytes } => {
                (0..count).for_each(|_| self.socket.send(&"x".repeat(bytes as usize)));
            }
            Order::Pace { count, bytes } => {
                for _ in 0..count {
                    self.socket.ready().await;
                    self.socket.send(&"x".repeat(bytes as usize));
                }
            }
            Order::Sleep { seconds } => sleep(seconds * SECOND).await,
            Order::Fail(error) => return Err(error),
            Order::Panic => panic!("as ordered"),
            Order::Close(code) => self.socket.close(code, &"é".repeat(100)),
            Order::Print(key) => {
                let printer = self.node.entities_of::<Printer>().unwrap().get("1");
                let printed = printer.print().idempotent(&key).await;
                self.socket.send(&printed.is_ok());
            }
        }
        Ok(())
    }

    fn stopping(&mut self, _: &mut Context<Self>) -> Running {
        self.socket.send("bye");
        Running::Stop
    }
}

/// It has no `async fn`, and stops at its first message.
#[derive(Clone)]
struct OneAnswer(Socket);

#[actor("one-answer")]
impl OneAnswer {
    pub(crate) fn double(&mut self, number: u32, context: &mut Context<Self>) {
        self.0.send(&(2 * number));
        context.stop();
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Printer;

#[entity("printer", strict)]
impl Printer {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn print(printer: &mut Live<Self>) -> String {
        printer.persist(());
        "x".repeat(60_000)
    }
}

pub(crate) fn app() -> App {
    let small = SocketConfig::default().message_bytes_max(100).queue_bytes_max(10_000);
    let small = small.allow_origin("https://Friend.test/");
    let tight = SocketConfig::default().node_queue_bytes_max(200_000);
    App::new("sessions")
        .on_start(async |node| {
            node.add_service(Arc::<InstanceCount>::default());
            Ok(())
        })
        .get("/session", session)
        .get("/one-answer", one_answer)
        .get("/user/{name}", signed_in)
        .get("/mishap/{name}", mishap)
        .routes(move |routes| {
            routes.service(web::resource("/small").app_data(small.clone()).route(web::get().to(session)));
            routes.service(web::resource("/tight").app_data(tight.clone()).route(web::get().to(session)));
        })
}

/// Each caller may keep only one answer.
pub(crate) fn app_with_printer() -> App {
    app().shards(1).entity::<Printer>().kinds(|kinds| kinds.with_kept_answers_budget(0))
}

/// Whether an actor or a factory of a session is left on the node.
pub(crate) fn has_sessions(node: &Node) -> bool {
    Arc::strong_count(&node.service::<InstanceCount>().unwrap().0) > 1
}

pub(crate) async fn session(node: Data<Node>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let count = InstanceCount::clone(&node.service::<InstanceCount>().unwrap());
    let session = Session { socket: upgrade.socket(), node: node.get_ref().clone(), _counted: count };
    upgrade.accept(session, SessionRef::receive).await
}

async fn one_answer(upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let socket = upgrade.socket();
    socket.send("hello");
    upgrade.accept(OneAnswer(socket), OneAnswerRef::double).await
}

/// Leaves in the request what `SignedIn` does.
async fn signed_in(
    node: Data<Node>,
    name: Path<String>,
    request: HttpRequest,
    upgrade: Upgrade,
) -> HttpResult<SocketResponse> {
    request.extensions_mut().insert(Principal::new("test", name.as_str()));
    request.extensions_mut().insert(TokenEnd(sleep(TOKEN_LIFETIME).boxed_local().shared()));
    if name.as_str() == "reader" {
        CallRules::forbid_writes();
    }
    session(node, upgrade).await
}

async fn mishap(node: Data<Node>, name: Path<String>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    upgrade.socket().send("never read");
    match name.as_str() {
        "slow" => {
            sleep(SECOND).await;
            return session(node, upgrade).await;
        }
        "during-accept" => assert!(session(node, upgrade).now_or_never().is_none()),
        "after-accept" => drop(session(node, upgrade).await?),
        _ => {}
    }
    Err(HttpError::bad_request("the handler has failed"))
}
