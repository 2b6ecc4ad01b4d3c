//! `synod kv watch`

use std::io::{BufRead, BufReader};
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use synod_http::internal::{WatchEnd, WatchEvent};
use ureq::{Agent, http};

use super::options::shown;
use crate::client::{
    Connection, Endpoint, Parser, Path, Refusals, ServerEvent, TimeLimit, is_for_another_node,
};
use crate::failure::Failure;
use crate::output::{Form, print, print_json, warn};

const PAUSE: Duration = Duration::from_millis(200);

/// Prints changes of keys as they happen, one per line.
///
/// If a node fails, the command continues at the next one in --addr without a gap.
#[derive(Args, Debug)]
pub(crate) struct Watch {
    /// Prefix of the keys. Without it, all keys.
    #[arg(default_value = "", allow_negative_numbers = true)]
    prefix: String,
    /// Start with the changes of this log index. Default: the next change.
    #[arg(long, value_name = "INDEX")]
    from: Option<u64>,
    /// Stop after this many changes.
    #[arg(long, value_name = "N")]
    count: Option<u64>,
}

/// How a connection to one node ended.
enum Disconnect {
    /// As many changes as wished for were printed.
    Enough,
    /// The connection is gone or another node does better.
    Broken(String),
    /// The node does not hold the map.
    Elsewhere(String),
    /// The cluster is another one than the one that was watched, or has lost its data.
    Replaced {
        /// What the node says.
        error: String,
        /// The first index from which a watch can begin.
        oldest: u64,
    },
}

impl Watch {
    pub(super) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let agent = connection.watcher()?;
        let TimeLimit(time_limit) = TimeLimit::of(connection);
        let mut progress = Progress { printed: 0, from: self.from, last: None, search: Search::default() };
        for endpoint in connection.addr.0.iter().cycle() {
            match self.follow(&agent, endpoint, &mut progress, form)? {
                Disconnect::Enough => break,
                Disconnect::Replaced { error, oldest } => {
                    warn(&format!("{error}; this watch begins anew there"));
                    (progress.from, progress.last) = (Some(oldest), None);
                    thread::sleep(PAUSE);
                }
                Disconnect::Elsewhere(reason) => {
                    progress.search.refusals.add(endpoint, &connection.addr.0, &reason)?
                }
                Disconnect::Broken(reason)
                    if progress.search.is_vain(Instant::now(), connection.addr.0.len(), time_limit) =>
                {
                    return Err(Failure::new(format!(
                        "no node to watch within {time_limit:?}; {endpoint}: {reason}"
                    )));
                }
                Disconnect::Broken(_) => thread::sleep(PAUSE),
            }
        }
        Ok(())
    }

    fn follow(
        &self,
        agent: &Agent,
        endpoint: &Endpoint,
        progress: &mut Progress,
        form: Form,
    ) -> Result<Disconnect, Failure> {
        let path = Path::new("/kv").with("watch", &self.prefix);
        let path = match (progress.from, &progress.last) {
            (Some(from), None) => path.with("from", from),
            _ => path,
        };
        let mut request = http::Request::get(endpoint.url(path.as_str()));
        if let Some(last) = &progress.last {
            request = request.header("Last-Event-ID", last);
        }
        let request =
            request.body(()).map_err(|error| Failure::new(format!("bad address {endpoint}: {error}")))?;
        let mut answer = match agent.run(request) {
            Ok(answer) => answer,
            Err(error) => return Ok(Disconnect::Broken(error.to_string())),
        };
        match answer.status().as_u16() {
            200 => {}
            status => {
                let body = answer.body_mut().read_to_string().unwrap_or_default();
                return refused(status, &body);
            }
        }
        let mut parser = Parser::default();
        for line in BufReader::new(answer.into_body().into_reader()).lines() {
            let line = match line {
                Ok(line) => line,
                Err(error) => return Ok(Disconnect::Broken(error.to_string())),
            };
            // A node that only says that it cannot serve the watch is none that was found.
            if line.starts_with(':') || line.starts_with("id:") {
                progress.search = Search::default();
            }
            let Some(sent) = parser.line(&line) else { continue };
            if sent.data.is_empty() {
                // The node tells where the watch begins: whoever comes back from there misses nothing, also before the first event.
                progress.last = sent.id;
                continue;
            }
            if sent.name.as_deref() == Some("end") {
                return ended(&sent);
            }
            progress.print(sent, form)?;
            if self.count.is_some_and(|count| progress.printed >= count) {
                return Ok(Disconnect::Enough);
            }
        }
        Ok(Disconnect::Broken("the node closed the connection".to_owned()))
    }
}

/// What has been printed, and whether somebody is there to tell more.
struct Progress {
    printed: u64,
    /// Where the watch begins, until an id says where it goes on.
    from: Option<u64>,
    last: Option<String>,
    search: Search,
}

/// The search for a node to watch, since the last one was heard.
#[derive(Default)]
struct Search {
    /// When the first connection broke or was refused.
    since: Option<Instant>,
    /// How many did.
    failed: usize,
    refusals: Refusals,
}

impl Search {
    /// Counts one more failure: whether each of the `nodes` had its turn and `time_limit` is over. How long the first one was silent does not
    /// count: the others have not been asked meanwhile.
    fn is_vain(&mut self, now: Instant, nodes: usize, time_limit: Duration) -> bool {
        self.failed += 1;
        let since = *self.since.get_or_insert(now);
        self.failed >= nodes && now.duration_since(since) > time_limit
    }
}

impl Progress {
    fn print(&mut self, sent: ServerEvent, form: Form) -> Result<(), Failure> {
        let strange = |error: String| Failure::new(format!("the node sent what is no event: {error}"));
        let event: WatchEvent =
            serde_json::from_str(&sent.data).map_err(|error| strange(error.to_string()))?;
        match form {
            Form::People => print(line(&event).map_err(strange)?)?,
            Form::Programs => print_json(&event)?,
        }
        self.printed += 1;
        self.last = sent.id.or(self.last.take());
        Ok(())
    }
}

/// What a node says that begins no watch; another one may.
fn refused(status: u16, body: &str) -> Result<Disconnect, Failure> {
    let said = serde_json::from_str::<serde_json::Value>(body).unwrap_or_default();
    let error = said["error"].as_str().unwrap_or(body.trim());
    match (status, said["oldest"].as_u64()) {
        (_, Some(oldest)) if said["last"].is_u64() => {
            Ok(Disconnect::Replaced { error: error.to_owned(), oldest })
        }
        (_, Some(oldest)) => Err(begin_later(error, oldest)),
        (_, None) if is_for_another_node(body.as_bytes()) => Ok(Disconnect::Elsewhere(error.to_owned())),
        (500.., None) => Ok(Disconnect::Broken(error.to_owned())),
        (_, None) => Err(Failure::new(format!("refused with status {status}: {error}"))),
    }
}

fn begin_later(error: &str, oldest: u64) -> Failure {
    Failure::new(format!("{error}; begin with --from {oldest} or later"))
}

fn ended(sent: &ServerEvent) -> Result<Disconnect, Failure> {
    let end: WatchEnd = serde_json::from_str(&sent.data)
        .map_err(|error| Failure::new(format!("the node sent what is no event: {error}")))?;
    match end.oldest {
        Some(oldest) if end.reason == "replaced" => Ok(Disconnect::Replaced { error: end.error, oldest }),
        Some(oldest) => Err(begin_later(&end.error, oldest)),
        None => Ok(Disconnect::Broken(end.error)),
    }
}

fn line(event: &WatchEvent) -> Result<String, String> {
    let value = event.bytes().map_err(|error| error.to_string())?;
    let value = value.map_or(String::new(), |value| format!("  {}", shown(&value)));
    Ok(format!("{:>8}  {:<6}  {}{value}\n", event.index, event.kind, event.key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_a_line() {
        let event =
            WatchEvent { kind: "put".into(), key: "a".into(), value: Some("dGV4dA==".into()), index: 12 };
        assert_eq!(line(&event).unwrap(), "      12  put     a  text\n");
        let gone = WatchEvent { kind: "expire".into(), key: "a".into(), value: None, index: 13 };
        assert_eq!(line(&gone).unwrap(), "      13  expire  a\n");
    }

    #[test]
    fn the_next_node_is_asked_however_long_the_last_one_was_silent() {
        let (begin, time_limit) = (Instant::now(), Duration::from_secs(10));
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut search = Search::default();
        assert!(!search.is_vain(at(60), 3, time_limit), "it was silent for a minute, and two are left");
        assert!(!search.is_vain(at(85), 3, time_limit), "the last one has not been asked");
        assert!(search.is_vain(at(86), 3, time_limit));
        let mut search = Search::default();
        assert!(!search.is_vain(at(60), 1, time_limit));
        assert!(!search.is_vain(at(70), 1, time_limit));
        assert!(search.is_vain(at(71), 1, time_limit));
    }

    #[test]
    fn a_lost_history_names_where_to_begin() {
        let end = "{\"reason\":\"compacted\",\"error\":\"gone\",\"oldest\":40}".to_owned();
        let failure = ended(&ServerEvent { id: None, name: Some("end".into()), data: end }).err().unwrap();
        assert_eq!(failure.to_string(), "gone; begin with --from 40 or later");
        let body = r#"{"error":"gone","outcome":"not_executed","oldest":40}"#;
        assert_eq!(refused(410, body).err().unwrap(), failure);
        let replaced =
            |end| matches!(end, Ok(Disconnect::Replaced { error, oldest: 1 }) if error == "another");
        assert!(replaced(refused(
            410,
            r#"{"error":"another","outcome":"not_executed","oldest":1,"last":5}"#
        )));
        let end = r#"{"reason":"replaced","error":"another","oldest":1}"#.to_owned();
        assert!(replaced(ended(&ServerEvent { id: None, name: Some("end".into()), data: end })));
        assert!(
            matches!(refused(503, r#"{"error":"busy"}"#), Ok(Disconnect::Broken(reason)) if reason == "busy")
        );
    }
}
