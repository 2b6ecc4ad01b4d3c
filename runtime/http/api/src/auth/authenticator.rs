//! Finds the client of each request in the file of `http.tokens`, and reloads that file when it changes.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix_web::dev::ServiceRequest;
use actix_web::http::Method;
use actix_web::http::header::{AUTHORIZATION, HeaderValue};
use actix_web::{HttpMessage, HttpRequest, rt};
use futures_util::future::BoxFuture;
use synod::node::{Node, Problem, Service};
use tokio::sync::watch;

use crate::auth::clients::{Client, Clients, Need, Proof, token_hash};
use crate::boxed_spawn::spawn_boxed;
use crate::fault::Fault;
use crate::request::group_path;
use crate::request::query::idempotency_key;

/// How often the file is looked at, unless a test is in a hurry. What has changed is taken once it was the same twice, so not while it is being written.
pub const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Who may do what; without a file, everybody everything.
#[derive(Clone, Debug, Default)]
pub struct Authenticator {
    clients: Option<watch::Receiver<Arc<Clients>>>,
    health: Arc<FileHealth>,
}

/// What is wrong with the file, as a problem of the node.
#[derive(Debug, Default)]
struct FileHealth {
    problem: Mutex<Option<Problem>>,
    is_unusable: AtomicBool,
}

/// The file at the start cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct TokensError {
    path: PathBuf,
    reason: String,
}

/// The DNS names in the certificate that a connection's client has shown.
pub(crate) struct CertificateNames(pub(crate) Vec<String>);

/// Who makes a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// There is no file.
    Anybody,
    /// A client of the file, and how it was known.
    Known(Arc<Client>),
}

impl Authenticator {
    /// Reads the file, and follows it for as long as the authenticator lives. `interval` is how often it is looked at.
    ///
    /// # Errors
    /// [`TokensError`] when it cannot be read or is wrong.
    pub fn start(path: PathBuf, interval: Duration) -> Result<Self, TokensError> {
        let (text, clients) = read(&path)?;
        let health = Arc::<FileHealth>::default();
        health.judge(&path, Ok(&clients));
        let (sender, receiver) = watch::channel(Arc::new(clients));
        spawn_boxed(follow(path, text, sender, health.clone(), interval));
        Ok(Self { clients: Some(receiver), health })
    }

    /// Shows a file that is empty or invalid among the node's problems.
    pub fn report_to(&self, node: &Node) {
        if !self.is_open() {
            node.add_service(self.health.clone());
        }
    }

    /// Finds out who asks, and keeps it with the request. Unknown clients reach only the `open` paths.
    pub(crate) fn admit(&self, request: &ServiceRequest, open: &[String]) -> Result<(), Fault> {
        let caller = match &self.clients {
            None => Caller::Anybody,
            Some(_) if request.method() == Method::OPTIONS => return Ok(()),
            Some(clients) => match find(&clients.borrow(), request) {
                Err(_) if open.iter().any(|path| path == request.path()) => return Ok(()),
                found => Caller::Known(found?),
            },
        };
        request.extensions_mut().insert(caller);
        Ok(())
    }

    /// Whether everybody may do everything.
    pub const fn is_open(&self) -> bool {
        self.clients.is_none()
    }

    /// The client whose token it is.
    pub fn find(&self, token: &str) -> Option<Arc<Client>> {
        self.clients.as_ref()?.borrow().find(Proof::Token(token)).cloned().map(Arc::new)
    }

    pub(crate) fn has_name(&self, test: &dyn Fn(&str) -> bool) -> bool {
        self.clients.as_ref().is_some_and(|all| all.borrow().clients.iter().any(|it| test(&it.name)))
    }

    /// The file's clients, and their later changes. `None` without a file.
    pub(crate) fn follow_clients(&self) -> Option<watch::Receiver<Arc<Clients>>> {
        let mut clients = self.clients.clone()?;
        clients.mark_unchanged();
        Some(clients)
    }

    /// The same caller with its present rights; `None` if the file does not name it any more.
    pub fn renew(&mut self, caller: Caller) -> Option<Caller> {
        let (Some(clients), Caller::Known(client)) = (&mut self.clients, &caller) else {
            return Some(caller);
        };
        if !clients.has_changed().unwrap_or(false) {
            return Some(caller);
        }
        let clients = clients.borrow_and_update();
        let now = clients.clients.iter().find(|now| now.is_proved_as(client));
        now.cloned().map(|now| Caller::Known(Arc::new(now)))
    }

    /// Completes when [`Authenticator::renew`] has a new file to look at.
    pub async fn changed(&self) {
        if let Some(mut clients) = self.clients.clone()
            && clients.changed().await.is_ok()
        {
            return;
        }
        std::future::pending().await
    }

    /// Completes once the caller has no right any more to read what begins so.
    pub(crate) async fn right_revoked(&mut self, caller: &Caller, group: Option<&str>, prefix: &str) {
        if let (Some(clients), Caller::Known(client)) = (&mut self.clients, caller) {
            let may = |now: &Client| now.is_proved_as(client) && now.may(group, Need::Read(prefix));
            let is_out = |clients: &Arc<Clients>| !clients.clients.iter().any(may);
            if clients.wait_for(is_out).await.is_ok() {
                return;
            }
        }
        std::future::pending().await
    }
}

impl FileHealth {
    /// Records and logs what is wrong with a new content of the file.
    fn judge(&self, path: &Path, content: Result<&Clients, &String>) {
        let path = path.display();
        let problem = match content {
            Ok(clients) if clients.clients.is_empty() => {
                let text = format!(
                    "{path} lists no client, so all clients are refused: add one with `synod token create`"
                );
                tracing::warn!("{text}");
                Some(text)
            }
            Ok(_) => None,
            Err(reason) => {
                let text = format!(
                    "{path} cannot be used ({reason}): repair it. Until then the earlier rights apply"
                );
                tracing::error!("{text}");
                Some(text)
            }
        };
        self.is_unusable.store(content.is_err(), Ordering::Relaxed);
        self.set(problem.map(|text| Problem::new("tokens", text)));
    }

    fn set(&self, problem: Option<Problem>) {
        *self.problem.lock().unwrap_or_else(PoisonError::into_inner) = problem;
    }
}

impl Service for FileHealth {
    fn start_obstacle(&self) -> Option<String> {
        let problem = self.problem.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        self.is_unusable.load(Ordering::Relaxed).then_some(problem.text)
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = self.problem.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Box::pin(std::future::ready(problem.into_iter().collect()))
    }
}

impl Caller {
    /// Who makes this request.
    pub(crate) fn of(request: &HttpRequest) -> Result<Self, Fault> {
        request.extensions().get::<Self>().cloned().ok_or(Fault::Unauthenticated(NO_TOKEN))
    }

    /// Whether problems and statuses may name all kinds, documents and stores to it.
    pub(crate) fn may_see_all_names(&self) -> bool {
        [Need::Read(""), Need::Administer].into_iter().any(|need| self.check(None, need).is_ok())
    }

    /// Refuses what the caller has no right to. `group` is the one whose map is meant.
    pub fn check(&self, group: Option<&str>, need: Need<'_>) -> Result<(), Fault> {
        match self {
            Self::Known(client) if !client.may(group, need) => {
                let map = group.map_or("the first map".to_owned(), |group| format!("the group {group}"));
                let right = match need {
                    Need::Read("") => "read every key".to_owned(),
                    Need::Read(text) => format!("read {text:?}"),
                    Need::Write("") => "write every key".to_owned(),
                    Need::Write(text) => format!("write {text:?}"),
                    Need::WriteSome => "write any key".to_owned(),
                    Need::Administer => "administer".to_owned(),
                };
                Err(Fault::Forbidden(format!("the client {} lacks the right: {right} in {map}", client.name)))
            }
            Self::Known(_) | Self::Anybody => Ok(()),
        }
    }
}

/// Checks that who makes the request may do all that with the map that it is about.
pub(crate) fn check<'a>(
    request: &HttpRequest,
    needs: impl IntoIterator<Item = Need<'a>>,
) -> Result<(), Fault> {
    let (caller, group) = (Caller::of(request)?, group_path::group(request));
    needs.into_iter().try_for_each(|need| caller.check(group.as_deref(), need))
}

/// The request's idempotency key. Each client has its own keys, so that none gets the answer of another.
pub(crate) fn key_of_client(request: &HttpRequest) -> Result<Option<String>, Fault> {
    let Some(key) = idempotency_key(request)? else { return Ok(None) };
    Ok(Some(match Caller::of(request)? {
        Caller::Known(client) => token_hash(&format!("{key}\n{}", client.name)),
        Caller::Anybody => key,
    }))
}

/// The header in which Consul's clients send their token.
const CONSUL_TOKEN: &str = "X-Consul-Token";

const NO_TOKEN: &str =
    "this needs a token: `Authorization: Bearer TOKEN`, or --token-file of synod's commands";

/// No client can read the problems of such a node, so each refusal tells it.
const NO_CLIENTS: &str =
    "the token file of this node lists no client, so all are refused: add one with `synod token create`";

/// A token goes before a certificate: who sends one wants to be judged by it.
fn find(clients: &Clients, request: &ServiceRequest) -> Result<Arc<Client>, Fault> {
    let unless_empty = |reason| if clients.clients.is_empty() { NO_CLIENTS } else { reason };
    let no_token = || Fault::Unauthenticated(unless_empty(NO_TOKEN));
    let authorization = request.headers().get_all(AUTHORIZATION).find(|it| !is_other_scheme(it.as_bytes()));
    let consul_token = request.headers().get(CONSUL_TOKEN).and_then(|value| value.to_str().ok());
    let token = authorization.and_then(bearer_token).or(consul_token.filter(|token| !token.is_empty()));
    let found = match token {
        Some(token) => {
            let unknown = Fault::InvalidToken(unless_empty("the token is not known here"));
            clients.find(Proof::Token(token.trim())).ok_or(unknown)?
        }
        None if authorization.is_some() => return Err(no_token()),
        None => match request.conn_data::<CertificateNames>() {
            Some(CertificateNames(names)) => {
                let unknown = Fault::Unauthenticated(unless_empty(
                    "the names in the client's certificate are not known here",
                ));
                clients.find(Proof::Certificate(names)).ok_or(unknown)?
            }
            None => return Err(no_token()),
        },
    };
    Ok(Arc::new(found.clone()))
}

/// Whether a value of `Authorization` has the credentials of another scheme than `Bearer`. Those are meant for a proxy in front.
#[must_use]
pub fn is_other_scheme(authorization: &[u8]) -> bool {
    let end = authorization.iter().position(u8::is_ascii_whitespace);
    end.is_some_and(|end| !authorization[..end].eq_ignore_ascii_case(b"bearer"))
}

fn bearer_token(authorization: &HeaderValue) -> Option<&str> {
    let (scheme, token) = authorization.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token)
}

/// The text of the file, and what it says.
pub fn read(path: &Path) -> Result<(String, Clients), TokensError> {
    let wrong = |reason| TokensError { path: path.to_owned(), reason };
    let text = std::fs::read_to_string(path).map_err(|error| wrong(error.to_string()))?;
    let clients = Clients::parse(&text).map_err(wrong)?;
    Ok((text, clients))
}

/// Takes what the file says whenever it says something else.
async fn follow(
    path: PathBuf,
    text: String,
    sender: watch::Sender<Arc<Clients>>,
    health: Arc<FileHealth>,
    interval: Duration,
) {
    let mut debouncer = Debouncer { last: Ok(text.clone()), judged: Ok(text) };
    loop {
        tokio::time::sleep(interval).await;
        if sender.is_closed() {
            return health.set(None);
        }
        let Some(content) = debouncer.next(read_in_background(path.clone()).await) else { continue };
        health.judge(&path, content.as_ref());
        if let Ok(clients) = content {
            tracing::info!(path = %path.display(), clients = clients.clients.len(), "http.tokens was read again");
            sender.send_replace(Arc::new(clients));
        }
    }
}

/// What a file said, or why it said nothing.
type FileContent = Result<String, String>;

/// The last reads of a file that may be changed at any moment.
struct Debouncer {
    last: FileContent,
    /// What was taken or refused last.
    judged: FileContent,
}

impl Debouncer {
    /// Gives a new content once two reads in a row have found it: the file may be half written.
    fn next(&mut self, found: FileContent) -> Option<Result<Clients, String>> {
        let is_settled = found == self.last;
        self.last = found;
        if !is_settled || self.last == self.judged {
            return None;
        }
        self.judged = self.last.clone();
        Some(self.judged.clone().and_then(|text| Clients::parse(&text)))
    }
}

#[expect(clippy::disallowed_methods, reason = "a disk that does not answer must not keep requests waiting")]
async fn read_in_background(path: PathBuf) -> FileContent {
    let read = rt::task::spawn_blocking(move || std::fs::read_to_string(path));
    read.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_web::test]
    async fn an_empty_or_invalid_file_is_a_problem_until_it_is_repaired() {
        let health = FileHealth::default();
        for (text, problem) in
            [("", "lists no client"), ("[", "cannot be used"), ("[[client]]\nname='a'\ncertificate='a'", "")]
        {
            health.judge(Path::new("tokens.toml"), Clients::parse(text).as_ref());
            let told: String = health.problems().await.into_iter().map(|problem| problem.text).collect();
            assert!(told.contains(problem) && told.is_empty() == problem.is_empty(), "{told}");
        }
    }

    #[test]
    fn a_file_counts_once_it_is_whole_and_what_is_wrong_is_told_once() {
        let client = |name: &str| format!("[[client]]\nname = '{name}'\ncertificate = '{name}'\n");
        let mut debouncer = Debouncer { last: Ok(client("a")), judged: Ok(client("a")) };
        let mut poll = |found: FileContent| match debouncer.next(found) {
            None => "-".to_owned(),
            Some(Ok(clients)) => clients.clients.iter().map(|client| &*client.name).collect(),
            Some(Err(_)) => "wrong".to_owned(),
        };
        let gone = || Err("gone".to_owned());
        let half = || Ok("[[client]]\nna".to_owned());
        for (found, said) in [
            (Ok(client("a")), "-"),
            (half(), "-"),
            (Ok(client("b")), "-"),
            (Ok(client("b")), "b"),
            (Ok(client("b")), "-"),
            (half(), "-"),
            (half(), "wrong"),
            (half(), "-"),
            (gone(), "-"),
            (gone(), "wrong"),
            (gone(), "-"),
            (Ok(client("b")), "-"),
            (Ok(client("b")), "b"),
            (Ok(String::new()), "-"),
            (Ok(String::new()), ""),
        ] {
            assert_eq!(poll(found.clone()), said, "{found:?}");
        }
    }
}
