//! A payment provider on loopback, which carries out each idempotency key once, and fails and stalls on demand.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use synod_app::prelude::serde_json::{self, Value};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    /// Answers with this status, and does nothing.
    Reject(u16),
    /// Does nothing, and never answers.
    StallBefore,
    /// Carries the request out, and never answers.
    StallAfter,
    /// Carries the request out, and answers 500.
    FailAfter,
}

#[derive(Default)]
pub struct Books {
    /// For the next requests to each path.
    pub faults: BTreeMap<&'static str, VecDeque<Fault>>,
    /// The path and key of each request.
    pub requests: Vec<(String, String)>,
    /// The payments and amounts.
    pub charges: Vec<(String, u64)>,
    pub refunds: Vec<(String, u64)>,
    /// The status that each key got.
    answers: BTreeMap<String, u16>,
}

pub struct MockProvider {
    /// For `--set`.
    pub setting: String,
    books: Arc<Mutex<Books>>,
}

impl MockProvider {
    pub fn start() -> Self {
        let (listener, books) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::<Mutex<Books>>::default());
        let (setting, shared) =
            (format!("app.provider=http://{}", listener.local_addr().unwrap()), books.clone());
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let books = shared.clone();
                thread::spawn(move || serve(&stream, &books));
            }
        });
        Self { setting, books }
    }

    pub fn books(&self) -> MutexGuard<'_, Books> {
        self.books.lock().unwrap()
    }

    /// Empties the books, and plans the faults of the next charges and refunds.
    pub fn plan(&self, charges: &[Fault], refunds: &[Fault]) {
        let faults =
            [("/charges", charges), ("/refunds", refunds)].map(|(path, it)| (path, it.to_vec().into()));
        let mut books = self.books();
        *books = Books { faults: faults.into(), answers: books.answers.clone(), ..Books::default() };
    }
}

impl Books {
    /// The key of each request to a path.
    pub fn keys(&self, path: &str) -> Vec<&str> {
        self.requests.iter().filter(|it| it.0 == path).map(|it| &*it.1).collect()
    }

    fn handle(&mut self, path: &str, key: String, body: &Value) -> Option<u16> {
        self.requests.push((path.to_owned(), key.clone()));
        let payment = (body["id"].as_str().unwrap().to_owned(), body["amount"].as_u64().unwrap());
        match self.faults.get_mut(path).and_then(VecDeque::pop_front) {
            None => Some(self.carry_out(path, key, payment)),
            Some(Fault::Reject(status)) => Some(status),
            Some(Fault::StallBefore) => None,
            Some(fault) => {
                self.carry_out(path, key, payment);
                (fault == Fault::FailAfter).then_some(500)
            }
        }
    }

    /// Only the key detects a repetition, so that a second key shows as a second charge or refund.
    fn carry_out(&mut self, path: &str, key: String, payment: (String, u64)) -> u16 {
        *self.answers.entry(key).or_insert_with(|| {
            match path {
                "/charges" if self.refunds.contains(&payment) => return 402,
                "/charges" => self.charges.push(payment),
                "/refunds" => self.refunds.push(payment),
                _ => return 404,
            }
            200
        })
    }
}

fn serve(mut stream: &TcpStream, books: &Mutex<Books>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<_> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
    let header = |name| {
        let mut fields = head.iter().filter_map(|line| line.split_once(": "));
        fields.find(|it| it.0.eq_ignore_ascii_case(name)).map(|it| it.1).ok_or(io::ErrorKind::InvalidData)
    };
    let (key, mut body) = (header("idempotency-key")?, vec![0; header("content-length")?.parse().unwrap()]);
    reader.read_exact(&mut body)?;
    let (path, body) = (head[0].split(' ').nth(1).unwrap(), serde_json::from_slice(&body)?);
    let status = books.lock().unwrap().handle(path, key.to_owned(), &body);
    match status {
        Some(status) => {
            write!(stream, "HTTP/1.1 {status} Mock\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        }
        // Until the caller gives up or dies.
        None => reader.read_to_end(&mut Vec::new()).map(drop),
    }
}
