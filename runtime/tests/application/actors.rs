//! `#[actor]` between two nodes.

use synod::prelude::*;
use synod::sim::{Boot, SimCluster};

#[derive(Default)]
struct Counter {
    sum: u64,
    starts: u8,
}

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u8")]
#[wire(id = "counter.Starts")]
struct Starts;

#[actor("counter", mailbox = 64, messages(Starts), derive(Clone))]
impl Counter {
    fn started(&mut self, _: &mut Context<Self>) {
        self.starts += 1;
    }

    pub(crate) fn add(&mut self, amount: u64) -> u64 {
        self.sum = self.sum.checked_add(amount).expect("it fits");
        self.sum
    }

    pub(crate) fn label(&self, unit: String) -> ResponseFuture<String> {
        let sum = self.sum;
        Box::pin(async move { format!("{sum} {unit}") })
    }

    pub(crate) fn close(&mut self, context: &mut Context<Self>) {
        context.stop();
    }
}

impl Handler<Starts> for Counter {
    type Result = u8;

    fn handle(&mut self, _: Starts, _: &mut Context<Self>) -> u8 {
        self.starts
    }
}

mod api {
    use synod::prelude::*;

    #[actor("greeter")]
    pub(crate) trait Greeter {
        fn greet(&mut self, name: String) -> ResponseActFuture<Self, String>;
    }
}

struct Host(&'static str);

#[actor(clients)]
impl api::Greeter for Host {
    fn greet(&mut self, name: String) -> ResponseActFuture<Self, String> {
        Box::pin(fut::ready(name).map(|name, host: &mut Self, _| format!("{} {name}", host.0)))
    }
}

#[test]
fn methods_are_called_from_another_node() {
    let start = |boot: Boot| boot.builder().start();
    SimCluster::run(1, &["a", "b"], start, async |cluster| {
        let (host, node) = (cluster.node("a").await, cluster.node("b").await);
        host.spawn("counter", Counter::default).await.unwrap();
        host.spawn("greeter", || Host("hello")).await.unwrap();
        cluster.sleep(std::time::Duration::from_secs(1)).await;

        let greeter = api::GreeterRef::from(node.lookup("greeter").await.unwrap());
        assert_eq!(greeter.greet("you").await.unwrap(), "hello you");

        let counter = CounterRef::from(node.lookup("counter").await.unwrap());
        assert_eq!(counter.add(2).await, Ok(2));
        assert_eq!(node.named::<CounterApi>("counter").ask(CounterAdd { amount: 1 }).await, Ok(3));
        assert_eq!(counter.label("apples").await.unwrap(), "3 apples");
        assert_eq!(counter.ask(Starts).await, Ok(1));
        assert_eq!(<Counter as synod::actor::Remote>::MAILBOX, 64);

        assert_eq!(counter.add(u64::MAX).await.unwrap_err().cause, Cause::Panicked);
        assert_eq!(counter.add(1).await, Ok(1), "a new actor has replaced it");
        counter.close().await.unwrap();
        assert!(counter.add(1).await.is_err());
    });
}
