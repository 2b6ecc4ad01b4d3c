//! A program whose entities have the bugs that their messages name.

use std::hint::black_box;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use synod::services::entities::{FeedBatch, FeedChange, FeedOffset, Projection};
use synod::services::kv::{Call, Consistency, Put};
use synod_app::prelude::*;

/// Whether this process has handled the message `wake`, whose event it then applies without harm.
static HAS_WRITTEN: AtomicBool = AtomicBool::new(false);

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Item(u64);

fn depth(level: u64) -> u64 {
    if level == 0 { 0 } else { black_box(depth(black_box(level))) + 1 }
}

/// The variable stands for a deploy that mends the bug.
fn overflow() {
    depth(u64::from(std::env::var_os("IS_MENDED").is_none()));
}

/// Blocks until the test writes a line.
fn block() {
    std::io::stderr().write_all(b"the handler blocks\n").unwrap();
    std::io::stdin().read_line(&mut String::new()).unwrap();
}

#[entity("item")]
impl Item {
    fn apply(&mut self, what: String) {
        if what == "wake" && !HAS_WRITTEN.load(Ordering::Relaxed) {
            overflow();
        }
        self.0 += 1;
    }

    pub(crate) fn act(item: &mut Live<Self>, what: String) -> u64 {
        match what.as_str() {
            "count" => return item.0,
            "block" => block(),
            "spin" => while black_box(true) {},
            "remind" => item.remind("act", Duration::from_millis(100), ItemAct { what: "overflow".into() }),
            "later" => item.remind("act", Duration::from_secs(10), ItemAct { what: "add".into() }),
            "import" => item.this().import().send("import", item),
            "relay" => item.this().relay().send("relay", item),
            "wake" => HAS_WRITTEN.store(true, Ordering::Relaxed),
            other if other.starts_with("overflow") => overflow(),
            _ => {}
        }
        item.persist(what);
        item.0
    }

    pub(crate) async fn import(flow: Workflow<Self>) -> Result<(), StepError> {
        let parse = async |_| {
            overflow();
            Ok(())
        };
        flow.call("parse", parse).await?;
        flow.change("note", |item| item.persist("imported".to_owned())).await
    }

    pub(crate) async fn relay(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.sleep("wait", Duration::from_secs(10)).await?;
        let target = Self::at("held");
        flow.with_retry(RetryPolicy::fail_after(1)).ask("add", target.act("add")).await.map(drop)
    }
}

/// Writes the key `seen/ID/NUMBER` for each item. It refuses a batch with the event `refuse`, or with the state of that id.
pub(super) struct Seen(pub(super) Node);

impl Projection for Seen {
    type Entity = Item;

    async fn apply(&self, batch: FeedBatch<Item>) -> Result<(), Box<dyn std::error::Error>> {
        for item in &batch.items {
            match if let FeedChange::Event(what) = &item.change { what.as_str() } else { &item.id } {
                "refuse" => return Err("a bad item".into()),
                "project" => overflow(),
                _ => {}
            }
        }
        for item in batch.items {
            let put = Put::new(format!("seen/{}/{}", item.id, item.number), "");
            self.0.cluster()?.map().put(put, Call::default()).await?;
        }
        self.0.cluster()?.map().put(Put::new("offset", batch.offset.to_string()), Call::default()).await?;
        Ok(())
    }

    async fn offset(
        &self,
        _: u32,
        _: Option<FeedOffset>,
    ) -> Result<Option<FeedOffset>, Box<dyn std::error::Error>> {
        let stored = self.0.cluster()?.map().get("offset", Consistency::Linearizable).await?.value;
        Ok(stored.map(|row| String::from_utf8_lossy(&row.value).parse()).transpose()?)
    }
}

async fn act(node: Data<Node>, path: Path<(String, String)>) -> HttpResult<Json<u64>> {
    Ok(Json(node.entities_of::<Item>()?.get(&path.0).act(&path.1).await?))
}

pub(super) fn app() -> App {
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    let app = App::new("buggy").entity::<Item>().kinds(|kinds| kinds.with_feed("item"));
    app.entity_options(options).post("/{item}/{what}", act)
}
