//! One client's commands in their order: what it may do, what waits for `EXEC`, and which commands of a pipeline go together.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use synod_http::internal::Need;

use crate::backend::{Backend, Selected};
use crate::client::handshake::Handshake;
use crate::client::multi::Queue;
use crate::client::pipeline::{Pipeline, publish};
use crate::client::socket::Socket;
use crate::client::watched_keys::WatchedKeys;
use crate::commands::command::{Command, Dispatch, Invocation, SessionCommand};
use crate::commands::keyless;
use crate::keyspace::scope::Scope;
use crate::protocol::number::integer;
use crate::protocol::parser::Request;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::{REPLY_BYTES_MAX, Reply, Version};
use crate::pubsub::outbox::Outbox;
use crate::pubsub::subscriptions::Subscriptions;
use crate::scan::Scan;
use crate::storage::cache_database::{CacheDatabase, is_of_whole_step};
use crate::storage::job::{Executed, Job};
use crate::{all_databases, command_table};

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
    pub(crate) client: Handshake,
    database: Selected,
    group: Option<String>,
    transaction: Option<Queue>,
    watch: WatchedKeys,
    pub(crate) subscriptions: Subscriptions,
}

impl Session {
    pub(crate) fn new(backend: Arc<Backend>, client: Handshake, outbox: Arc<Outbox>) -> Self {
        let (database, group) = backend.first();
        let subscriptions = Subscriptions::new(backend.broker.clone(), outbox);
        Self {
            backend,
            client,
            database,
            group,
            transaction: None,
            watch: WatchedKeys::default(),
            subscriptions,
        }
    }

    /// Takes notice of changed rights. Returns whether the client may keep its subscriptions.
    pub(crate) fn renew(&mut self) -> bool {
        !self.client.renew() || self.subscriptions.are_allowed(self.client.caller.as_ref())
    }

    /// Carries out requests that came together, and sends the answers in their order.
    pub(crate) async fn answer(&mut self, requests: Vec<Request>, out: &mut Socket) -> io::Result<Next> {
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
                (Dispatch::Other(act), transaction) if transaction.is_none() || is_for_now(act) => {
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
        let Some(command) = command_table::find(&name) else { return Err(unknown(&name, &arguments)) };
        if !command.takes(arguments.len() + 1) {
            return Err(Refusal::arity(command.name));
        }
        let is_greeting = matches!(
            command.does,
            Dispatch::Other(
                SessionCommand::Hello | SessionCommand::Auth | SessionCommand::Quit | SessionCommand::Reset
            )
        );
        if self.client.caller.is_none() && !is_greeting {
            return Err(NO_AUTH);
        }
        if self.is_subscriber() && !is_for_subscribers(command) {
            return Err(Refusal::new(format!(
                "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
                command.name
            )));
        }
        Ok(self.backend.scripts.resolve(Invocation { command, arguments }))
    }

    /// Whether the client may do little but listen.
    fn is_subscriber(&self) -> bool {
        self.subscriptions.len() > 0 && self.client.version == Version::Two
    }

    /// Carries out commands on keys.
    async fn carry_out(&mut self, work: &mut Vec<Invocation>, out: &mut Socket) -> io::Result<()> {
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
        let mut pipeline = Pipeline { scope: &scope, broker: &self.backend.broker, version, out };
        match &self.database {
            Selected::Map(database) => pipeline.on_map(database, work).await,
            Selected::Cache(database) => pipeline.on_cache(database, &work).await,
        }
    }

    /// On whose behalf commands run, and where.
    fn scope(&self) -> Result<Scope, Refusal> {
        let caller = self.client.caller.clone().ok_or(NO_AUTH)?;
        Ok(self.backend.scope(caller, self.group.clone()))
    }

    /// Does what a connection does itself.
    async fn act(&mut self, act: SessionCommand, words: &[Bytes], out: &mut Socket) -> io::Result<Next> {
        let replies = match (act, self.scope()) {
            (SessionCommand::Quit, _) => {
                out.send(&Reply::OK, self.client.version).await?;
                return Ok(Next::Leaves);
            }
            (SessionCommand::Subscribe | SessionCommand::SubscribePattern, Ok(scope)) => {
                self.subscriptions.subscribe(&scope.caller, act, words).await
            }
            (SessionCommand::Unsubscribe | SessionCommand::UnsubscribePattern, Ok(_)) => {
                let replies = self.subscriptions.unsubscribe(act, words);
                // No message of a channel follows the confirmation of its end.
                out.send_messages(self.client.version).await?;
                replies
            }
            (SessionCommand::Exec, _) => vec![self.exec().await.unwrap_or_else(Reply::from)],
            _ => vec![self.answer_one(act, words).await.unwrap_or_else(Reply::from)],
        };
        for reply in replies {
            out.send(&reply, self.client.version).await?;
        }
        // The client may have become another one.
        let is_new = matches!(act, SessionCommand::Auth | SessionCommand::Hello);
        let may_stay = !is_new || self.subscriptions.are_allowed(self.client.caller.as_ref());
        Ok(if may_stay { Next::Stays } else { Next::Leaves })
    }

    async fn answer_one(&mut self, act: SessionCommand, words: &[Bytes]) -> CommandResult {
        match act {
            SessionCommand::Hello => self.client.hello(words),
            SessionCommand::Auth => self.client.auth(words),
            SessionCommand::Client => self.client.client(words, self.database.number()),
            SessionCommand::Reset => {
                self.reset();
                Ok(Reply::Word("RESET"))
            }
            SessionCommand::Select => self.select(words).await,
            SessionCommand::Catalogue => keyless::command(words, command_table::all()),
            SessionCommand::Config => {
                // Tools select every number below it.
                let databases =
                    self.backend.numbers().into_iter().zip(0..).take_while(|(a, b)| a == b).count();
                keyless::config(words, databases, self.backend.connections_max)
            }
            SessionCommand::Info => {
                Ok(all_databases::info(&self.backend, &self.scope()?.caller, words).await)
            }
            SessionCommand::FlushAll => {
                all_databases::flush_all(&self.backend, &self.scope()?.caller, words).await
            }
            SessionCommand::Script => {
                // It concerns the scripts of all clients.
                if words[0].eq_ignore_ascii_case(b"flush") {
                    self.scope()?.check(Need::WriteSome)?;
                }
                self.backend.scripts.command(words)
            }
            SessionCommand::Multi => self.multi(),
            SessionCommand::Discard => self.discard(),
            SessionCommand::Watch if self.transaction.is_some() => {
                Err(Refusal::of("ERR WATCH inside MULTI is not allowed"))
            }
            SessionCommand::Watch => {
                let scope = self.scope()?;
                self.watch.add(&self.database, &scope, words).await.map(|()| Reply::OK)
            }
            SessionCommand::Unwatch => {
                self.watch = WatchedKeys::default();
                Ok(Reply::OK)
            }
            SessionCommand::Count
            | SessionCommand::Keys
            | SessionCommand::Scan
            | SessionCommand::RandomKey
            | SessionCommand::Flush => self.scan(act, words).await,
            SessionCommand::Quit
            | SessionCommand::Exec
            | SessionCommand::Subscribe
            | SessionCommand::SubscribePattern
            | SessionCommand::Unsubscribe
            | SessionCommand::UnsubscribePattern => Err(NO_AUTH),
        }
    }

    async fn scan(&self, act: SessionCommand, words: &[Bytes]) -> CommandResult {
        let scan = Scan { scope: &self.scope()?, database: &self.database };
        match act {
            SessionCommand::Count => Ok(Reply::Integer(scan.count().await?.try_into().unwrap_or(i64::MAX))),
            SessionCommand::Keys => scan.keys(words).await,
            SessionCommand::Scan => scan.scan(words, &self.backend.broker).await,
            SessionCommand::RandomKey => scan.random().await,
            _ => {
                keyless::check_flush(words)?;
                scan.flush().await.map(|()| Reply::OK)
            }
        }
    }

    fn reset(&mut self) {
        self.client.reset();
        self.subscriptions.clear();
        self.watch = WatchedKeys::default();
        ((self.database, self.group), self.transaction) = (self.backend.first(), None);
    }

    async fn select(&mut self, words: &[Bytes]) -> CommandResult {
        let number = integer(&words[0])?;
        if !self.watch.is_empty() {
            return Err(Refusal::of("ERR the watched keys are in another database: UNWATCH first"));
        }
        (self.database, self.group) = self.backend.database(number).await?;
        Ok(Reply::OK)
    }

    fn multi(&mut self) -> CommandResult {
        if self.transaction.is_some() {
            return Err(Refusal::of("ERR MULTI calls can not be nested"));
        }
        self.transaction = Some(Queue::default());
        Ok(Reply::OK)
    }

    fn discard(&mut self) -> CommandResult {
        self.transaction.take().ok_or(Refusal::of("ERR DISCARD without MULTI"))?;
        self.watch = WatchedKeys::default();
        Ok(Reply::OK)
    }

    async fn exec(&mut self) -> CommandResult {
        let transaction = self.transaction.take().ok_or(Refusal::of("ERR EXEC without MULTI"))?;
        let (watch, queued) = (std::mem::take(&mut self.watch), transaction.finish()?);
        let may_split = self.backend.splits_transactions && watch.is_empty();
        let Some(watched) = watch.finish(&self.database).await? else { return Ok(Reply::NullArray) };
        let work: Vec<_> =
            queued.iter().filter(|it| !matches!(it.command.does, Dispatch::Other(_))).cloned().collect();
        let job = Job { scope: self.scope()?, work, watched: Some(watched) };
        let executed = match &self.database {
            Selected::Map(database) => database.transact(job).await?,
            Selected::Cache(database) if may_split => match database.transact(job.clone()).await {
                Err(refusal) if is_of_whole_step(&refusal) => {
                    Executed::Done(key_by_key(database, &job).await)
                }
                executed => executed?,
            },
            Selected::Cache(database) => database.transact(job).await?,
        };
        let Executed::Done(mut replies) = executed else { return Ok(Reply::NullArray) };
        publish(&self.backend.broker, &mut replies).await;
        let (mut replies, mut all, mut bytes) = (replies.into_iter(), Vec::with_capacity(queued.len()), 0);
        for Invocation { command, arguments } in queued {
            all.push(match command.does {
                Dispatch::Other(_) if bytes > REPLY_BYTES_MAX => Refusal::REPLY_TOO_LARGE.into(),
                Dispatch::Other(act) => {
                    let reply = self.answer_one(act, &arguments).await.unwrap_or_else(Reply::from);
                    bytes += reply.size();
                    reply
                }
                Dispatch::Read(_) | Dispatch::Write(_) | Dispatch::Echo(_) => {
                    replies.next().unwrap_or(Reply::Null)
                }
            });
        }
        Ok(Reply::Array(all))
    }
}

/// Runs the commands of a transaction like a pipeline. Those behind the limit of a reply are refused.
async fn key_by_key(database: &CacheDatabase, job: &Job) -> Vec<Reply> {
    let (mut replies, mut bytes) = (Vec::with_capacity(job.work.len()), 0);
    while replies.len() < job.work.len() && bytes <= REPLY_BYTES_MAX {
        let more = database.run(&job.scope, &job.work[replies.len()..]).await;
        bytes += more.iter().map(Reply::size).sum::<usize>();
        replies.extend(more);
    }
    replies.resize(job.work.len(), Refusal::REPLY_TOO_LARGE.into());
    replies
}

/// Whether a command is carried out at once, also between `MULTI` and `EXEC`.
const fn is_for_now(act: SessionCommand) -> bool {
    matches!(
        act,
        SessionCommand::Multi
            | SessionCommand::Exec
            | SessionCommand::Discard
            | SessionCommand::Watch
            | SessionCommand::Quit
            | SessionCommand::Reset
    )
}

fn is_for_subscribers(command: &Command) -> bool {
    use SessionCommand::{Quit, Reset, Subscribe, SubscribePattern, Unsubscribe, UnsubscribePattern};
    let allowed = [Quit, Reset, Subscribe, SubscribePattern, Unsubscribe, UnsubscribePattern];
    matches!(command.does, Dispatch::Other(act) if allowed.contains(&act)) || command.name == "ping"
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
