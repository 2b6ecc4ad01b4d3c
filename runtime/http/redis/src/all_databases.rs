//! Commands on all databases: `INFO` and `FLUSHALL`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use synod_http::internal::{Caller, Need};
use tokio::time::timeout;

use crate::backend::Backend;
use crate::commands::keyless::{REDIS_VERSION, check_flush};
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;
use crate::scan::Scan;

/// How long `INFO` waits for the size of a database. Libraries send it when they connect.
const TIMEOUT: Duration = Duration::from_secs(2);

/// `INFO [section...]`: what tools look for.
pub(crate) async fn info(backend: &Backend, caller: &Caller, words: &[Bytes]) -> Reply {
    let is_meant = |name: &str| {
        let is_any = |word: &Bytes| {
            [name, "all", "default", "everything"].iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()))
        };
        words.is_empty() || words.iter().any(is_any)
    };
    let server = format!(
        "redis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\nserver_name:synod\r\n\
         synod_version:{}\r\nprocess_id:{}\r\nuptime_in_seconds:{}\r\n",
        env!("CARGO_PKG_VERSION"),
        std::process::id(),
        backend.started.elapsed().as_secs(),
    );
    let connected = backend.connected.load(Ordering::Relaxed);
    let numbers = if is_meant("keyspace") { backend.numbers() } else { Vec::new() };
    let sizes =
        join_all(numbers.into_iter().map(|number| timeout(TIMEOUT, size(backend, caller, number)))).await;
    let sections = [
        ("Server", server),
        ("Clients", format!("connected_clients:{connected}\r\nmaxclients:{}\r\n", backend.connections_max)),
        ("Persistence", "loading:0\r\naof_enabled:1\r\n".to_owned()),
        ("Replication", "role:master\r\nconnected_slaves:0\r\n".to_owned()),
        ("Cluster", "cluster_enabled:0\r\n".to_owned()),
        ("Keyspace", sizes.into_iter().flatten().flatten().collect()),
    ];
    let sections = sections.into_iter().filter(|(name, _)| is_meant(name));
    Reply::Text(sections.map(|(name, lines)| format!("# {name}\r\n{lines}")).collect::<Vec<_>>().join("\r\n"))
}

/// `FLUSHALL [ASYNC | SYNC]`: one database after the other, if the client may empty all.
pub(crate) async fn flush_all(backend: &Backend, caller: &Caller, words: &[Bytes]) -> CommandResult {
    check_flush(words)?;
    let mut databases = Vec::new();
    for number in backend.numbers() {
        let Some((database, group)) = backend.find(number).await? else { continue };
        let scope = backend.scope(caller.clone(), group);
        scope.check(Need::Write("")).and(scope.check(Need::Read("")))?;
        databases.push((database, scope));
    }
    for (done, (database, scope)) in databases.iter().enumerate() {
        Scan { scope, database }.flush().await.map_err(|refusal| match done {
            0 => refusal,
            _ => Refusal::new(format!(
                "UNKNOWN the databases before {} are empty: {}",
                database.number(),
                refusal.0
            )),
        })?;
    }
    Ok(Reply::OK)
}

/// The line of a database. `None` if it is empty or does not answer, or the client may not read all of it.
async fn size(backend: &Backend, caller: &Caller, number: usize) -> Option<String> {
    let (database, group) = backend.find(number).await.ok()??;
    let scan = Scan { scope: &backend.scope(caller.clone(), group), database: &database };
    let keys = scan.count().await.ok().filter(|keys| *keys > 0)?;
    let expires = scan.count_expiring().await.map_or(String::new(), |count| format!(",expires={count}"));
    Some(format!("db{number}:keys={keys}{expires},avg_ttl=0\r\n"))
}
