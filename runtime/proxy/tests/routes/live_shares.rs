//! Generated clients hog a node's memory for live reads, beside a modest one.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use serde_json::json;
use synod::internal::entities::RawLiveRead;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::LiveReadError;
use synod::sim::{SimCluster, for_each_seed};
use synod_app::App;
use synod_testkit::eventually;

use super::gateway::{Gateway, run, run_with};
use super::identity::{SECRET, with_secret};
use super::live::Source;

/// That of the smallest budget.
const LIVE_BYTES_MAX: u64 = 4 << 20;
const CONNECTIONS: u64 = 20;
const READS: u64 = 6;

#[derive(Default, Serialize, Deserialize)]
struct Sheet(usize);

#[entity("sheet", clients)]
impl Sheet {
    fn apply(&mut self, bytes: usize) {
        self.0 = bytes;
    }

    pub(crate) fn resize(sheet: &mut Live<Self>, bytes: usize) {
        sheet.persist(bytes);
    }

    pub(crate) fn text(&self, tag: String) -> String {
        tag[..1].repeat(self.0)
    }
}

#[derive(Clone, Copy, Debug)]
enum Hog {
    /// It has the modest client's address.
    Neighbour,
    Anonymous,
    ManyAccounts,
    ManyAddresses,
    LongMessages,
    /// It opens its reads while their answers are empty.
    Growing,
}

fn routes() -> String {
    let read = |name: &str, auth: &str, padding: usize| {
        format!(
            "[[route]]\nname = '{name}'\npath = '/{name}/{{id}}/{{tag}}'\nauth = '{auth}'\n\
             to = {{ entity = 'sheet', id = '{{id}}', message = 'sheet.Text', arguments.tag = 'x{{tag}}{}', live = true }}\n",
            "x".repeat(padding)
        )
    };
    format!(
        "jwt.a = {{ issuer = 'login', audience = 'shop', secret = '{SECRET}' }}\n{}{}{}\
         [[route]]\nname = 'live'\npath = '/live'\nto.live_reads = true",
        read("text", "jwt.a", 0),
        read("open", "none", 0),
        read("long", "jwt.a", 15_000),
    )
}

fn headers(user: &str, address: u64) -> String {
    let token = with_secret(SECRET.as_bytes(), &json!({ "sub": user }));
    format!("authorization: Bearer {token}\r\nx-forwarded-for: 192.0.2.{address}")
}

async fn resize(gateway: &Gateway, id: &str, bytes: u64) {
    let sheet = gateway.node.entities_of::<Sheet>().unwrap().get(id);
    eventually("the sheet has a host", async || sheet.resize(bytes as usize).await.is_ok()).await;
}

impl Hog {
    async fn open(self, gateway: &Gateway, rng: &mut Prng) -> Vec<Source> {
        let (id, bytes, mut sources) = (format!("{self:?}"), rng.between(6_000, 7_000), Vec::new());
        let mut events = String::new();
        resize(gateway, &id, if matches!(self, Self::Growing | Self::LongMessages) { 0 } else { bytes })
            .await;
        for connection in 0..CONNECTIONS {
            let (route, headers) = match self {
                Self::Neighbour => ("text", headers(&id, 1)),
                Self::Anonymous => ("open", headers(&id, 2)),
                Self::ManyAccounts => ("text", headers(&format!("eve-{connection}"), 3)),
                Self::ManyAddresses => ("text", headers(&id, 100 + connection)),
                Self::LongMessages => ("long", headers(&id, 4)),
                Self::Growing => ("text", headers(&id, 5)),
            };
            let reads = (0..READS).map(|read| format!("r{read}=/{route}/{id}/{}", rng.next_u64()));
            let path = format!("/live?{}", Vec::from_iter(reads).join("&"));
            let mut source = Source::open(gateway, &path, &headers).await;
            let taken = source.take(READS as usize).await;
            events.extend(
                taken.as_object().unwrap().values().filter(|it| it.is_array()).map(ToString::to_string),
            );
            sources.push(source);
        }
        if matches!(self, Self::Growing) {
            resize(gateway, &id, 3 * bytes).await;
        } else {
            assert!(events.contains(r#"[429,"overloaded"]"#), "{self:?}: {events}");
        }
        sources
    }
}

/// Changes the modest client's sheet. Gives how many answers its open read and a new one get.
async fn answers(gateway: &Gateway, open: &mut Source, bytes: u64) -> usize {
    resize(gateway, "ann", bytes).await;
    let mut new = Source::open(gateway, "/text/ann/new", &headers("ann", 1)).await;
    let events = [open.take(1).await, new.take(1).await];
    events.iter().filter(|it| it["message"].as_str().is_some_and(|it| it.len() as u64 == bytes)).count()
}

fn hog_beside_a_modest_client(seed: u64) {
    run(async |gateway| {
        let kinds = Kinds::default().entity::<Sheet>().with_memory_budget(0);
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        gateway.node.host_entities(["a"], kinds, options).await.unwrap();
        resize(gateway, "ann", 0).await;
        gateway.force(&routes()).await;
        let mut open = Source::open(gateway, "/text/ann/open", &headers("ann", 1)).await;
        open.take(1).await;
        let mut hogs = [
            Hog::Neighbour,
            Hog::Anonymous,
            Hog::ManyAccounts,
            Hog::ManyAddresses,
            Hog::LongMessages,
            Hog::Growing,
        ];
        // The first one gets half of the memory.
        hogs.rotate_left((seed % 6) as usize);
        let (mut rng, mut sources, mut got, mut wanted) = (Prng::new(seed), Vec::new(), 0, 0);
        for hog in hogs {
            sources.push(hog.open(gateway, &mut rng).await);
            for _ in 0..2 {
                got += answers(gateway, &mut open, 5_000 + wanted as u64).await;
                wanted += 2;
            }
            assert!(gateway.metric("synod_live_bytes").unwrap() < LIVE_BYTES_MAX * 7 / 8, "{hog:?}");
        }
        assert!(100 * got >= 95 * wanted, "{got} of {wanted}");
        drop((sources, open));
        eventually("all memory is free", async || gateway.metric("synod_live_bytes") == Some(0)).await;
    });
}

#[test]
fn a_modest_client_keeps_its_answers_beside_hogs() {
    for_each_seed(0..1, hog_beside_a_modest_client);
}

#[test]
#[ignore = "slow"]
fn whichever_hog_comes_first() {
    for_each_seed(1..6, hog_beside_a_modest_client);
}

#[test]
fn the_streams_of_one_address_leave_connections_to_others() {
    run_with("workers = 1\nconnections_max = 8", &["a"], async |gateway| {
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        gateway.node.host_entities(["a"], Kinds::default().entity::<Sheet>(), options).await.unwrap();
        resize(gateway, "1", 1).await;
        let routes = "[[route]]\nname = 'a'\npath = '/a'\nauth = 'none'\nmethods = ['GET']\n\
                      to = { entity = 'sheet', id = '1', message = 'sheet.Text', arguments.tag = 'x', live = true }";
        gateway.force(routes).await;
        let mut sources = Vec::new();
        for (address, event) in [(1, "message"); 4].into_iter().chain([(1, "end"), (2, "message")]) {
            let mut source = Source::open(gateway, "/a", &headers("", address)).await;
            assert!(source.take(1).await.get(event).is_some(), "{}", sources.len());
            sources.push(source);
        }
        // Many addresses together do not get the last connection either.
        let mut last = json!(null);
        for address in 3..6 {
            let mut source = Source::open(gateway, "/a", &headers("", address)).await;
            last = source.take(1).await;
            sources.push(source);
        }
        assert_eq!(last["end"], json!([503, "too_many_connections"]));
        assert!(gateway.node.problems().await.iter().any(|it| it.text.contains("proxy.connections_max")));
        assert_eq!(gateway.node.recent_load().routes[0].key.name, "a");
    });
}

fn read_of(sheet: &SheetRef, tag: usize, address: u8) -> RawLiveRead {
    let mut read = RawLiveRead::from(sheet.text(tag.to_string()).live());
    read.count_for([192, 0, 2, address].into(), None);
    read
}

#[test]
fn readers_that_have_stalled_hold_no_answers_beyond_their_share() {
    let start = |boot| {
        let app = App::new("sheets").entity::<Sheet>().kinds(|kinds| kinds.with_memory_budget(0));
        app.entity_options(EntityOptions { shards: 1, ..EntityOptions::default() }).start_simulated(boot, "")
    };
    // With a second replica, an ask takes simulated time.
    SimCluster::run(1, &["a", "b"], start, async |cluster: SimCluster| {
        let sheet = cluster.node("a").await.entities_of::<Sheet>().unwrap().get("1");
        sheet.resize(1_usize).await.unwrap();
        let mut stalled = Vec::from_iter((0..60).map(|tag| read_of(&sheet, tag, 1).into_stream()));
        let (node, mut firsts) =
            (cluster.node("a").await, FuturesUnordered::from_iter(stalled.iter_mut().map(StreamExt::next)));
        firsts.next().await;
        assert!(
            !node.metrics().render().contains("synod_live_asks_total 60"),
            "all answers were under way at once"
        );
        firsts.count().await;
        sheet.resize(30_000_usize).await.unwrap();
        cluster.sleep(Duration::from_secs(3)).await;
        // Another client shares each question for a moment.
        for tag in 0..=60 {
            assert_eq!(read_of(&sheet, tag, 2).into_stream().next().await.unwrap().err(), None, "{tag}");
        }
        let lasts = join_all(stalled.iter_mut().map(StreamExt::next)).await;
        assert!(lasts.iter().any(|it| matches!(it, Some(Err(LiveReadError::AboveShare)))));
    });
}

#[test]
#[ignore = "slow"]
fn a_heavy_client_of_a_large_node_leaves_half_of_a_small_host_to_others() {
    run(async |gateway| {
        let kinds = Kinds::default().entity::<Sheet>().with_memory_budget(0);
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        gateway.node.host_entities(["a"], kinds, options).await.unwrap();
        resize(gateway, "1", 0).await;
        let large = gateway.second_node().await;
        large.reach_pools();
        let sheet = large.entities_of::<Sheet>().unwrap().get("1");
        let mut reads = Vec::from_iter((0..5_500).map(|tag| read_of(&sheet, tag, 1).into_stream()));
        let firsts = join_all(reads.iter_mut().map(StreamExt::next)).await;
        assert!(firsts.iter().any(|it| matches!(it, Some(Err(LiveReadError::Overloaded)))));
        assert!(read_of(&sheet, 9_999, 2).into_stream().next().await.unwrap().is_ok());
        let open = firsts.iter().rposition(|it| matches!(it, Some(Ok(_)))).unwrap();
        reads.swap(open, 999);
        reads.truncate(1_000);
        eventually("the host has room", async || gateway.metric("synod_live_watches") <= Some(1_001)).await;
        resize(gateway, "1", 1).await;
        assert!(reads[999].next().await.unwrap().is_ok(), "a heavy client gets changes too");
        drop(reads);
        eventually("the watches end", async || gateway.metric("synod_live_watches") == Some(0)).await;
        large.shutdown(Duration::from_secs(5)).await;
    });
}
