//! One client's commands in their order: what it may do, what waits for `EXEC`, and which commands of a pipeline go together.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::io::AsyncWrite;
use tokio::time::Instant;

use crate::redis::backend::{Backend, Selected};
use crate::redis::cache_scan::CacheScan;
use crate::redis::cached::Freshness;
use crate::redis::catalogue::{self, REDIS_VERSION};
use crate::redis::channels::{self, Subscriptions};
use crate::redis::command::{Act, Command, Does, Invocation};
use crate::redis::database::DEADLINE;
use crate::redis::frame::Request;
use crate::redis::introduction::Introduction;
use crate::redis::job::{Executed, Job, Watched};
use crate::redis::number::integer;
use crate::redis::outlet::Outlet;
use crate::redis::pipeline;
use crate::redis::queue::{QUEUED_MAX, Queue};
use crate::redis::refusal::{Answered, Refusal};
use crate::redis::reply::{Reply, Version};
use crate::redis::scan::Scan;
use crate::redis::table;
use crate::redis::view::{self, Scope};
use crate::rights::Need;

const NO_AUTH: Refusal = Refusal::of("NOAUTH Authentication required.");

/// Whether a client stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Stays,
    Leaves,
}

/// What a client has going on.
pub(crate) struct Session {
    backend: Arc<Backend>,
    pub(crate) client: Introduction,
    database: Selected,
    group: Option<String>,
    transaction: Option<Queue>,
    watched: Watched,
    pub(crate) subscriptions: Subscriptions,
}

impl Session {
    pub(crate) fn new(backend: Arc<Backend>, client: Introduction) -> Self {
        let ((database, group), subscriptions) = (backend.first(), Subscriptions::new(backend.clone()));
        let (transaction, watched) = (None, Watched::new());
        Self { backend, client, database, group, transaction, watched, subscriptions }
    }

    /// Carries out requests that came together, and sends the answers in their order.
    pub(crate) async fn answer<W: AsyncWrite + Unpin>(
        &mut self,
        requests: Vec<Request>,
        out: &mut Outlet<W>,
    ) -> io::Result<Next> {
        self.client.renew();
        // Neighbours that go together.
        let mut work = Vec::with_capacity(requests.len());
        for request in requests {
            let invocation = match self.understand(request) {
                Ok(invocation) => invocation,
                Err(refusal) => {
                    self.carry_out(&mut work, out).await?;
                    if let Some(transaction) = &mut self.transaction {
                        transaction.spoil();
                    }
                    out.send(&refusal.into(), self.client.version).await?;
                    continue;
                }
            };
            let is_subscriber = self.is_subscriber();
            match (invocation.command.does, self.transaction.as_mut()) {
                (Does::Other(act), transaction) if transaction.is_none() || is_for_now(act) => {
                    self.carry_out(&mut work, out).await?;
                    if self.act(act, &invocation.arguments, out).await? == Next::Leaves {
                        return Ok(Next::Leaves);
                    }
                }
                (_, Some(transaction)) => {
                    let answer = transaction.add(invocation).unwrap_or_else(Reply::from);
                    out.send(&answer, self.client.version).await?;
                }
                // RESP2 has no other way to tell an answer from a publication.
                (_, None) if invocation.command.name == "ping" && is_subscriber => {
                    let word = invocation.arguments.into_iter().next().unwrap_or_default();
                    let pong = Reply::Array(vec![Reply::bulk("pong"), Reply::Bulk(word)]);
                    out.send(&pong, self.client.version).await?;
                }
                (_, None) => work.push(invocation),
            }
        }
        self.carry_out(&mut work, out).await?;
        Ok(Next::Stays)
    }

    /// The command that a request names, if the client may ask for it now.
    fn understand(&self, request: Request) -> Result<Invocation, Refusal> {
        let mut words = match request {
            Request::Whole(words) => words,
            Request::TooLarge(size) => {
                return Err(Refusal::new(format!(
                    "ERR the request has {size} bytes, which is too much: nothing changed"
                )));
            }
        };
        let (name, arguments) = (words.remove(0), words);
        let Some(command) = table::find(&name) else { return Err(unknown(&name, &arguments)) };
        if !command.takes(arguments.len() + 1) {
            return Err(Refusal::arity(command.name));
        }
        let is_greeting =
            matches!(command.does, Does::Other(Act::Hello | Act::Auth | Act::Quit | Act::Reset));
        if self.client.caller.is_none() && !is_greeting {
            return Err(NO_AUTH);
        }
        if self.is_subscriber() && !is_for_subscribers(command) {
            return Err(Refusal::new(format!(
                "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
                command.name
            )));
        }
        Ok(Invocation { command, arguments })
    }

    /// Whether the client may do little but listen.
    fn is_subscriber(&self) -> bool {
        self.subscriptions.len() > 0 && self.client.version == Version::Two
    }

    /// Carries out commands on keys.
    async fn carry_out<W: AsyncWrite + Unpin>(
        &mut self,
        work: &mut Vec<Invocation>,
        out: &mut Outlet<W>,
    ) -> io::Result<()> {
        if work.is_empty() {
            return Ok(());
        }
        let (work, version) = (std::mem::take(work), self.client.version);
        let scope = match self.scope() {
            Ok(scope) => scope,
            Err(refusal) => {
                let reply = refusal.into();
                for _ in &work {
                    out.send(&reply, version).await?;
                }
                return Ok(());
            }
        };
        match &self.database {
            Selected::Map(database) => pipeline::on_map(database, &scope, work, version, out).await,
            Selected::Cache(database) => pipeline::on_cache(database, &scope, &work, version, out).await,
        }
    }

    /// On whose behalf commands run, and where.
    fn scope(&self) -> Result<Scope, Refusal> {
        let caller = self.client.caller.clone().ok_or(NO_AUTH)?;
        Ok(Scope { caller, group: self.group.clone() })
    }

    /// Does what a connection does itself.
    async fn act<W: AsyncWrite + Unpin>(
        &mut self,
        act: Act,
        words: &[Bytes],
        out: &mut Outlet<W>,
    ) -> io::Result<Next> {
        let replies = match (act, self.scope()) {
            (Act::Quit, _) => {
                out.send(&Reply::OK, self.client.version).await?;
                return Ok(Next::Leaves);
            }
            (
                Act::Subscribe | Act::SubscribePattern | Act::Unsubscribe | Act::UnsubscribePattern,
                Ok(scope),
            ) => self.subscriptions.change(&scope, act, words),
            _ => vec![self.answer_one(act, words).await.unwrap_or_else(Reply::from)],
        };
        for reply in replies {
            out.send(&reply, self.client.version).await?;
        }
        Ok(Next::Stays)
    }

    async fn answer_one(&mut self, act: Act, words: &[Bytes]) -> Answered {
        match act {
            Act::Hello => self.client.hello(words),
            Act::Auth => self.client.auth(words),
            Act::Client => self.client.client(words, self.database.number()),
            Act::Reset => {
                self.reset();
                Ok(Reply::Word("RESET"))
            }
            Act::Select => self.select(words).await,
            Act::Catalogue => catalogue::command(words, table::all()),
            Act::Config => catalogue::config(words),
            Act::Info => {
                let keys = match self.scan(Act::Count, words).await {
                    Ok(Reply::Integer(keys)) => Some(keys),
                    _ => None,
                };
                Ok(Reply::Text(info(&self.backend, self.database.number(), keys)))
            }
            Act::Multi => self.multi(),
            Act::Exec => self.exec().await,
            Act::Discard => self.discard(),
            Act::Watch => self.watch(words).await,
            Act::Unwatch => {
                self.watched.clear();
                Ok(Reply::OK)
            }
            Act::Publish => channels::publish(&self.backend, &self.scope()?, words),
            Act::Count | Act::Keys | Act::Scan | Act::RandomKey | Act::Flush => self.scan(act, words).await,
            Act::Quit
            | Act::Subscribe
            | Act::SubscribePattern
            | Act::Unsubscribe
            | Act::UnsubscribePattern => Err(NO_AUTH),
        }
    }

    async fn scan(&self, act: Act, words: &[Bytes]) -> Answered {
        let scope = self.scope()?;
        let scan = match &self.database {
            Selected::Map(database) => Scan { scope: &scope, database },
            Selected::Cache(database) => {
                let scan = CacheScan { scope: &scope, cache: &database.cache };
                return match act {
                    Act::Count => scan.count().await,
                    Act::Keys => scan.keys(words).await,
                    Act::Scan => scan.scan(words, &self.backend.cache_cursors).await,
                    Act::RandomKey => scan.random().await,
                    _ => scan.flush(words).await,
                };
            }
        };
        match act {
            Act::Count => scan.count().await,
            Act::Keys => scan.keys(words).await,
            Act::Scan => scan.scan(words, &self.backend.cursors).await,
            Act::RandomKey => scan.random().await,
            _ => scan.flush(words).await,
        }
    }

    fn reset(&mut self) {
        self.client.reset();
        self.subscriptions.clear();
        self.watched.clear();
        ((self.database, self.group), self.transaction) = (self.backend.first(), None);
    }

    async fn select(&mut self, words: &[Bytes]) -> Answered {
        let number = integer(&words[0])?;
        if !self.watched.is_empty() {
            return Err(Refusal::of("ERR the watched keys are in another database: UNWATCH first"));
        }
        (self.database, self.group) = self.backend.database(number, DEADLINE).await?;
        Ok(Reply::OK)
    }

    fn multi(&mut self) -> Answered {
        if self.transaction.is_some() {
            return Err(Refusal::of("ERR MULTI calls can not be nested"));
        }
        self.transaction = Some(Queue::default());
        Ok(Reply::OK)
    }

    fn discard(&mut self) -> Answered {
        self.transaction.take().ok_or(Refusal::of("ERR DISCARD without MULTI"))?;
        self.watched.clear();
        Ok(Reply::OK)
    }

    async fn exec(&mut self) -> Answered {
        let transaction = self.transaction.take().ok_or(Refusal::of("ERR EXEC without MULTI"))?;
        let watched = std::mem::take(&mut self.watched);
        let job = Job { scope: self.scope()?, work: transaction.finish()?, watched: Some(watched) };
        let executed = match &self.database {
            Selected::Map(database) => database.transact(job).await?,
            Selected::Cache(database) => database.transact(job).await?,
        };
        Ok(match executed {
            Executed::Done(replies) => Reply::Array(replies),
            Executed::Touched => Reply::NullArray,
        })
    }

    async fn watch(&mut self, words: &[Bytes]) -> Answered {
        if self.transaction.is_some() {
            return Err(Refusal::of("ERR WATCH inside MULTI is not allowed"));
        }
        let scope = self.scope()?;
        let mut keys = Vec::new();
        for word in words {
            let key = view::text(word)?;
            scope.caller.check(scope.group.as_deref(), Need::Read(key))?;
            if !self.watched.contains_key(key) {
                keys.push(key.to_owned());
            }
        }
        if self.watched.len() + keys.len() > QUEUED_MAX {
            return Err(Refusal::new(format!("ERR more than {QUEUED_MAX} keys would be watched")));
        }
        let rows = match &self.database {
            Selected::Map(database) => database.read(&keys, Instant::now() + DEADLINE).await?,
            Selected::Cache(database) => database.read(&keys, Freshness::Owner).await?,
        };
        self.watched.extend(rows.into_iter().map(|(key, row)| (key, row.map(|row| row.index))));
        Ok(Reply::OK)
    }
}

/// What `INFO` says: what tools look for, and how many keys the database has. Who may not read all of them is not told that.
fn info(backend: &Backend, database: usize, keys: Option<i64>) -> String {
    let keys = keys.map_or(String::new(), |keys| format!("db{database}:keys={keys},expires=0,avg_ttl=0\r\n"));
    format!(
        "# Server\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\nserver_name:synod\r\n\
         synod_version:{}\r\nprocess_id:{}\r\nuptime_in_seconds:{}\r\n\r\n\
         # Clients\r\nconnected_clients:{}\r\n\r\n# Persistence\r\nloading:0\r\naof_enabled:1\r\n\r\n\
         # Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n# Cluster\r\ncluster_enabled:0\r\n\r\n\
         # Keyspace\r\n{keys}",
        env!("CARGO_PKG_VERSION"),
        std::process::id(),
        backend.started.elapsed().as_secs(),
        backend.connected.load(Ordering::Relaxed),
    )
}

/// Whether a command is carried out at once, also between `MULTI` and `EXEC`.
const fn is_for_now(act: Act) -> bool {
    matches!(act, Act::Multi | Act::Exec | Act::Discard | Act::Watch | Act::Quit | Act::Reset)
}

fn is_for_subscribers(command: &Command) -> bool {
    use Act::{Quit, Reset, Subscribe, SubscribePattern, Unsubscribe, UnsubscribePattern};
    let allowed = [Quit, Reset, Subscribe, SubscribePattern, Unsubscribe, UnsubscribePattern];
    matches!(command.does, Does::Other(act) if allowed.contains(&act)) || command.name == "ping"
}

/// In the words of Redis, which repeats the beginning of what was asked.
fn unknown(name: &Bytes, arguments: &[Bytes]) -> Refusal {
    let name = name.escape_ascii().to_string();
    let mut told = String::new();
    for argument in arguments {
        if told.len() >= 128 {
            break;
        }
        let argument = argument[..argument.len().min(128 - told.len())].escape_ascii();
        told += &format!("'{argument}' ");
    }
    Refusal::new(format!("ERR unknown command '{name:.128}', with args beginning with: {told}"))
}
