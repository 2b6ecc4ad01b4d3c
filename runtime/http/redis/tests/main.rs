//! Redis clients at a real node, alone in its cluster: what they send and, byte for byte, what they get.

mod channels;
mod expiry;
mod limits;
#[expect(dead_code, reason = "these nodes have no HTTP API")]
#[path = "../../../app/tests/app/real_node.rs"]
mod real_node;
#[cfg(feature = "scripts")]
mod scripts;

use std::path::Path;
use std::time::Duration;

use synod::node::{Groups, Node, RedisConfig};
use synod::services::caches::CacheOptions;
use synod::services::kv::{Call, Consistency, Kv, KvLimits, Put};
use synod::services::members::Cluster;
use synod_http::internal::token_hash;
use synod_redis::{RedisError, RedisListener};
use synod_testkit::silent_address;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::real_node::certified;

const PATIENCE: Duration = Duration::from_secs(30);

struct Served {
    node: Node,
    kv: Kv,
    groups: Groups,
    redis: RedisListener,
}

fn config() -> RedisConfig {
    RedisConfig {
        address: "127.0.0.1:0".parse().unwrap(),
        tls: None,
        tokens: None,
        groups: vec!["orders".to_owned()],
        caches: [].into(),
        cache_bytes: 64 << 20,
        cache_staleness: Duration::ZERO,
        cache_splits_transactions: false,
        connections_max: 100,
    }
}

impl Served {
    async fn start(directory: &Path, members: &[&str], config: &RedisConfig) -> Self {
        let builder = certified("only").directory(directory);
        let others = members.iter().filter(|member| **member != "only");
        let builder = others.fold(builder, |builder, other| builder.peer(other, silent_address()).unwrap());
        let node = builder.start().await.unwrap();
        Self::on(node, members, config).await
    }

    async fn on(node: Node, members: &[&str], config: &RedisConfig) -> Self {
        let kv = node.kv("kv", members).await.unwrap();
        if let Some(name) = config.caches.values().next() {
            Cluster::start(&node, kv.clone()).await.unwrap();
            let options = CacheOptions { staleness: Duration::ZERO, ..CacheOptions::default() };
            node.byte_cache(name, options).unwrap().ready().await.unwrap();
        }
        let groups = Groups::start(&node, kv.clone(), [], KvLimits::default());
        let redis = RedisListener::start(config, &node, kv.clone(), groups.clone()).await.unwrap();
        Self { node, kv, groups, redis }
    }

    async fn connect(&self) -> Client {
        Client(TcpStream::connect(self.redis.address()).await.unwrap())
    }

    async fn stop(self) {
        self.redis.stop().await;
        self.node.shutdown(Duration::from_secs(5)).await;
    }
}

struct Client(TcpStream);

impl Client {
    /// Sends lines as a person would type them, all at once, and takes as many bytes as are expected.
    async fn ask(&mut self, lines: &str, expected: &str) {
        self.0.write_all(format!("{lines}\r\n").as_bytes()).await.unwrap();
        let mut answer = vec![0; expected.len()];
        let mut length = 0;
        while length < answer.len() {
            let read = timeout(PATIENCE, self.0.read(&mut answer[length..])).await;
            let got = String::from_utf8_lossy(&answer[..length]).into_owned();
            let read = read.unwrap_or_else(|_late| panic!("{lines:?} is answered by {got:?} only"));
            length += read.unwrap();
            assert!(length > got.len(), "{lines:?} ends with {got:?}");
        }
        assert_eq!(String::from_utf8_lossy(&answer), expected, "{lines}");
    }

    /// Sends a command of any words.
    async fn send(&mut self, words: &[&str]) {
        self.0.write_all(encoded(words).as_bytes()).await.unwrap();
    }

    /// Everything up to the end of the connection.
    async fn rest(&mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        // A reset is an end too.
        let _ = timeout(PATIENCE, self.0.read_to_end(&mut rest)).await.expect("an end");
        rest
    }

    /// The first line of the answer.
    async fn line(&mut self, request: &str) -> String {
        self.0.write_all(format!("{request}\r\n").as_bytes()).await.unwrap();
        let mut line = Vec::new();
        while !line.ends_with(b"\r\n") {
            line.push(timeout(PATIENCE, self.0.read_u8()).await.expect("an answer").unwrap());
        }
        String::from_utf8(line).unwrap()
    }
}

fn encoded(words: &[&str]) -> String {
    let word = |word: &&str| format!("${}\r\n{word}\r\n", word.len());
    format!("*{}\r\n{}", words.len(), words.iter().map(word).collect::<String>())
}

/// A node whose database 0 is the map, and 3 a cache.
async fn with_both(directory: &Path) -> Served {
    Served::start(directory, &["only"], &RedisConfig { groups: Vec::new(), ..with_cache(3) }).await
}

/// What is sent, and what comes back.
const TABLE: &[(&str, &str)] = &[
    ("PING", "+PONG\r\n"),
    ("nosuch a b", "-ERR unknown command 'nosuch', with args beginning with: 'a' 'b' \r\n"),
    ("get", "-ERR wrong number of arguments for 'get' command\r\n"),
    ("SET a 1\r\nGET a\r\nGET b", "+OK\r\n$1\r\n1\r\n$-1\r\n"),
    ("SET a 2 NX\r\nSET b 2 XX\r\nSET a 3 XX GET", "$-1\r\n$-1\r\n$1\r\n1\r\n"),
    ("SET a 1 EX 0\r\nSET a 1 EX", "-ERR invalid expire time in 'set' command\r\n-ERR syntax error\r\n"),
    ("INCR a\r\nINCRBY a -10\r\nGET a", ":4\r\n:-6\r\n$2\r\n-6\r\n"),
    ("SET a x\r\nINCR a", "+OK\r\n-ERR value is not an integer or out of range\r\n"),
    ("INCRBYFLOAT f 0.1\r\nINCRBYFLOAT f 0.2", "$3\r\n0.1\r\n$3\r\n0.3\r\n"),
    ("APPEND s ab\r\nAPPEND s cd\r\nGETRANGE s -3 -2\r\nSTRLEN s", ":2\r\n:4\r\n$2\r\nbc\r\n:4\r\n"),
    ("MSET x 1 y 2\r\nMSETNX y 3 z 3\r\nMGET x y z", "+OK\r\n:0\r\n*3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n"),
    ("SET t 1 EX 100\r\nTTL t\r\nINCR t\r\nTTL t", "+OK\r\n:100\r\n:2\r\n:100\r\n"),
    ("PERSIST t\r\nTTL t\r\nTTL none\r\nEXPIRE t 50\r\nTTL t", ":1\r\n:-1\r\n:-2\r\n:1\r\n:50\r\n"),
    ("EXPIRE t -1\r\nEXISTS t a a", ":1\r\n:2\r\n"),
    (
        "HSET h f 1 g 2\r\nHINCRBY h f 4\r\nHGETALL h",
        ":2\r\n:5\r\n*4\r\n$1\r\nf\r\n$1\r\n5\r\n$1\r\ng\r\n$1\r\n2\r\n",
    ),
    (
        "GET h\r\nHGET a f\r\nTYPE h\r\nTYPE a",
        "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n\
         -WRONGTYPE Operation against a key holding the wrong kind of value\r\n+hash\r\n+string\r\n",
    ),
    ("HDEL h f g none\r\nEXISTS h", ":2\r\n:0\r\n"),
    ("RENAME a a2\r\nRENAME a a3\r\nDEL a a2", "+OK\r\n-ERR no such key\r\n:1\r\n"),
    ("KEYS [xy]\r\nSCAN 0 MATCH x", "*2\r\n$1\r\nx\r\n$1\r\ny\r\n*2\r\n$1\r\n0\r\n*1\r\n$1\r\nx\r\n"),
    ("MULTI\r\nINCR n\r\nGET n\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n$1\r\n1\r\n"),
    (
        "MULTI\r\nGET\r\nGET n\r\nEXEC\r\nEXEC",
        "+OK\r\n-ERR wrong number of arguments for 'get' command\r\n+QUEUED\r\n\
         -EXECABORT Transaction discarded because of previous errors.\r\n-ERR EXEC without MULTI\r\n",
    ),
    (
        "WATCH n\r\nINCR n\r\nMULTI\r\nSET n 9\r\nEXEC\r\nGET n",
        "+OK\r\n:2\r\n+OK\r\n+QUEUED\r\n*-1\r\n$1\r\n2\r\n",
    ),
    ("SET \"\\xff\" 1\r\nSET \"\" 1", "-ERR bad key: it is not UTF-8\r\n-ERR bad key: it is empty\r\n"),
    (
        "SELECT 2\r\nSELECT 1",
        "-ERR DB index is out of range\r\n-ERR database 1 is the group orders, which does not exist\r\n",
    ),
    (
        "SUBSCRIBE c\r\nGET n",
        "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n-ERR Can't execute 'get': only (P|S)SUBSCRIBE",
    ),
];

#[actix_web::test]
async fn commands_are_answered_as_redis_answers_them() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let mut client = served.connect().await;
    for (lines, expected) in TABLE {
        client.ask(lines, expected).await;
    }
    let mut other = served.connect().await;
    other.ask("HELLO 2 AUTH a b", "-WRONGPASS invalid username-password pair or user is disabled.\r\n").await;
    other.ask("*1\r\n$5\r\nhello", "*14\r\n$6\r\nserver\r\n$5\r\nredis\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn strings_are_the_plain_values_of_the_map_and_databases_its_groups() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    served.kv.put(Put::new("a", "plain"), Call { deadline: PATIENCE, ..Call::default() }).await.unwrap();
    let mut client = served.connect().await;
    client.ask("GET a\r\nAPPEND a !", "$5\r\nplain\r\n:6\r\n").await;
    let read = served.kv.get("a", Consistency::Linearizable).await.unwrap();
    assert_eq!(read.value.unwrap().value, "plain!");
    served.groups.add("orders", None, PATIENCE).await.unwrap();
    client
        .ask(
            "SELECT 1\r\nGET a\r\nSET a 2\r\nSELECT 0\r\nGET a",
            "+OK\r\n$-1\r\n+OK\r\n+OK\r\n$6\r\nplain!\r\n",
        )
        .await;
    let orders = served.groups.find("orders", PATIENCE).await.unwrap().unwrap();
    assert_eq!(orders.get("a", Consistency::Linearizable).await.unwrap().value.unwrap().value, "2");
    served.stop().await;
}

#[actix_web::test]
async fn the_systems_keys_are_hidden_and_refused_as_over_http() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    served
        .kv
        .put(Put::new("synod/members/a", "x"), Call { deadline: PATIENCE, ..Call::default() })
        .await
        .unwrap();
    let mut client = served.connect().await;
    client.ask("KEYS *\r\nDBSIZE\r\nFLUSHDB\r\nGET synod/members/a", "*0\r\n:0\r\n+OK\r\n$1\r\nx\r\n").await;
    let refused =
        "-NOPERM keys that begin with synod/members/ are the system's own: only nodes write them\r\n";
    for command in [
        "SET synod/members/a 1",
        "DEL synod/members/b",
        "HSET synod/members/b f 1",
        "EXPIRE synod/members/a 1",
    ] {
        client.ask(command, refused).await;
    }
    served.stop().await;
}

#[actix_web::test]
async fn clients_that_count_together_lose_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let count = async || {
        let mut client = served.connect().await;
        for _ in 0..10 {
            client.line("INCR n\r\nINCR n").await;
            client.line("").await;
        }
    };
    futures_util::future::join_all((0..10).map(|_| count())).await;
    served.connect().await.ask("GET n", "$3\r\n200\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn publications_reach_subscribers_of_channels_and_patterns() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let (mut listener, mut speaker) = (served.connect().await, served.connect().await);
    listener.ask("SUBSCRIBE news", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n").await;
    listener.ask("PSUBSCRIBE n*", "*3\r\n$10\r\npsubscribe\r\n$2\r\nn*\r\n:2\r\n").await;
    speaker.ask("PUBLISH news 1\r\nPUBLISH night 2\r\nPUBLISH day 3", ":2\r\n:1\r\n:0\r\n").await;
    let publications = [
        encoded(&["message", "news", "1"]),
        encoded(&["pmessage", "n*", "news", "1"]),
        encoded(&["pmessage", "n*", "night", "2"]),
    ];
    listener.ask("", &publications.concat()).await;
    served.stop().await;
}

#[actix_web::test]
async fn without_a_leader_a_client_may_try_again() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only", "absent"], &config()).await;
    let refused = async |command| {
        let line = served.connect().await.line(command).await;
        assert!(line.starts_with("-TRYAGAIN nothing changed: "), "{command}: {line}");
    };
    let commands = ["GET a", "SET a 1", "INCR a", "DBSIZE", "WATCH a", "TTL a"];
    futures_util::future::join_all(commands.map(refused)).await;
    served.stop().await;
}

#[actix_web::test]
async fn a_client_proves_itself_and_does_what_it_may() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("clients.toml");
    let text = format!(
        "[[client]]\nname = \"shop\"\ntoken_sha256 = \"{}\"\nread = [\"a\"]\nwrite = [\"ab\"]\n",
        token_hash("secret")
    );
    std::fs::write(&tokens, text).unwrap();
    let config = RedisConfig { tokens: Some(tokens), ..config() };
    let served = Served::start(&directory.path().join("data"), &["only"], &config).await;
    let mut client = served.connect().await;
    let wrong = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
    client.ask("GET a", "-NOAUTH Authentication required.\r\n").await;
    client.ask("AUTH guess\r\nAUTH other secret", &wrong.repeat(2)).await;
    client
        .ask("AUTH secret\r\nAUTH shop secret\r\nSET abc 1\r\nGET abc", "+OK\r\n+OK\r\n+OK\r\n$1\r\n1\r\n")
        .await;
    client
        .ask("SET ac 1", "-NOPERM the client shop lacks the right: write \"ac\" in the first map\r\n")
        .await;
    client.ask("GET b", "-NOPERM the client shop lacks the right: read \"b\" in the first map\r\n").await;
    client
        .ask("KEYS *", "-NOPERM the client shop lacks the right: read every key in the first map\r\n")
        .await;
    let mut stranger = served.connect().await;
    stranger.ask("*11\r\n", "-ERR Protocol error: invalid multibulk length\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn what_is_too_large_is_refused_and_the_client_goes_on() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let mut client = served.connect().await;
    let value = "x".repeat(3 << 20);
    let request = format!("*3\r\n$3\r\nSET\r\n$1\r\na\r\n${}\r\n{value}\r\nPING", value.len());
    client
        .ask(&request, "-ERR the request has 3145732 bytes, which is too much: nothing changed\r\n+PONG\r\n")
        .await;
    let value = "x".repeat((1 << 20) + 1);
    let request = format!("*3\r\n$3\r\nSET\r\n$1\r\na\r\n${}\r\n{value}\r\nEXISTS a", value.len());
    client.ask(&request, "-ERR 1048577 bytes exceed the limit of 1048576\r\n:0\r\n").await;
    client.ask("*1\r\n$600000000\r\n", "-ERR Protocol error: invalid bulk length\r\n").await;
    assert_eq!(timeout(PATIENCE, client.0.read(&mut [0; 1])).await.expect("an end").unwrap(), 0);
    served.stop().await;
}

#[actix_web::test]
async fn there_are_no_more_clients_than_may_be() {
    let directory = tempfile::tempdir().unwrap();
    let served =
        Served::start(directory.path(), &["only"], &RedisConfig { connections_max: 1, ..config() }).await;
    let mut first = served.connect().await;
    first.ask("PING", "+PONG\r\n").await;
    served.connect().await.ask("", "-ERR max number of clients reached\r\n").await;
    first.ask("QUIT", "+OK\r\n").await;
    served.stop().await;
}

#[test]
fn beyond_loopback_a_port_is_protected() {
    let open = RedisConfig { address: "0.0.0.0:6379".parse().unwrap(), ..config() };
    let refused = RedisListener::check(&open).unwrap_err();
    assert!(matches!(refused, RedisError::Unprotected(_)));
    assert_eq!(
        refused.to_string(),
        "listen.redis: 0.0.0.0:6379 is reachable from other machines; give redis.certificate, redis.key and \
         redis.tokens, or listen on 127.0.0.1"
    );
    let half = RedisConfig { tokens: Some("clients.toml".into()), ..open };
    assert!(matches!(RedisListener::check(&half), Err(RedisError::Unprotected(_))));
    assert!(RedisListener::check(&config()).is_ok());
}

fn with_cache(number: usize) -> RedisConfig {
    RedisConfig { caches: [(number, "pages".to_owned())].into(), ..config() }
}

#[actix_web::test]
async fn a_cache_answers_commands_as_a_map_does() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &with_cache(0)).await;
    let mut client = served.connect().await;
    // Here the seconds that are left depend on the speed of the machine.
    for (lines, expected) in TABLE.iter().filter(|(lines, _)| !lines.contains("TTL")) {
        if lines.starts_with("EXPIRE") {
            client.ask("SET t 1 EX 1000\r\nINCR t\r\nPERSIST t\r\nTTL t", "+OK\r\n:2\r\n:1\r\n:-1\r\n").await;
        }
        client.ask(lines, expected).await;
    }
    assert_eq!(served.kv.get("x", Consistency::Linearizable).await.unwrap().value, None);
    let mut client = served.connect().await;
    client.ask("FLUSHDB\r\nRANDOMKEY\r\nHSET h f 1\r\nRANDOMKEY", "+OK\r\n$-1\r\n:1\r\n$1\r\nh\r\n").await;
    client
        .ask("SET s 1\r\nDBSIZE\r\nSCAN 0 TYPE hash", "+OK\r\n:2\r\n*2\r\n$1\r\n0\r\n*1\r\n$1\r\nh\r\n")
        .await;
    let large = format!("*3\r\n$3\r\nSET\r\n$1\r\ns\r\n$1000001\r\n{}\r\nGET s", "x".repeat(1_000_001));
    client.ask(&large, "-ERR 1000001 bytes exceed the limit of 1000000\r\n$1\r\n1\r\n").await;
    client.ask("MSET a 1 b\r\nEXISTS a", "-ERR wrong number of arguments for 'mset' command\r\n:0\r\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn rights_for_the_first_map_do_not_open_a_cache() {
    let directory = tempfile::tempdir().unwrap();
    let (tokens, hash) = (directory.path().join("clients.toml"), token_hash("secret"));
    let text =
        format!("[[client]]\nname = \"shop\"\ntoken_sha256 = \"{hash}\"\nread = [\"\"]\nwrite = [\"\"]\n");
    std::fs::write(&tokens, text).unwrap();
    let config = RedisConfig { tokens: Some(tokens), ..with_cache(5) };
    let served = Served::start(&directory.path().join("data"), &["only"], &config).await;
    let mut client = served.connect().await;
    client.ask("AUTH secret\r\nSET a 1\r\nSELECT 5", "+OK\r\n+OK\r\n+OK\r\n").await;
    for command in
        ["GET a", "SET a 1", "MSET a 1 b 2", "DEL a b", "WATCH a", "KEYS *", "SCAN 0", "DBSIZE", "FLUSHDB"]
    {
        let line = client.line(command).await;
        assert!(line.starts_with("-NOPERM"), "{command}: {line}");
    }
    served.stop().await;
}
