//! A careless client that repeats everything in other forms, a modest one, and one that may only read.

use std::time::Duration;

use futures_util::future::join;
use serde_json::json;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::TransactionError;
use synod_testkit::eventually;

use super::program::{EarlierWalletApi, Visitor, Wallet};

const METHODS: [&str; 8] = ["GET", "HEAD", "OPTIONS", "TRACE", "POST", "PUT", "PATCH", "DELETE"];
const RUNS: [&str; 2] = ["1", "2"];
const DEADLINE: Duration = Duration::from_secs(30);

/// The cents that clients were told have reached each wallet.
pub(super) type Postings = Vec<(&'static str, i64)>;

pub(super) async fn careless(visitor: Visitor<'_>, others: &[&'static str], mut rng: Prng) -> Postings {
    let mut postings = Postings::new();
    for round in 0..2 {
        for step in 0..6 {
            let key = format!("{}-{round}-{step}", visitor.name);
            let (method, run) = (*rng.pick(&METHODS).unwrap(), *rng.pick(&RUNS).unwrap());
            let (first, second) = (body(rng.between(1, 999) as i64, &mut rng), body(7, &mut rng));
            let answers =
                join(visitor.send("PUT", "buy", run, &first), visitor.send(method, "buy", run, &second))
                    .await;
            assert!(
                matches!(answers.0.status, 200 | 202 | 422) && answers.1.status < 500,
                "{method}: {answers:?}"
            );
            postings.extend(deposit(&visitor, &key, &mut rng).await);
            postings.extend(transfer(&visitor, others, &key, &mut rng).await);
        }
        for run in RUNS {
            eventually("the id is free", async || visitor.send("GET", "buy", run, "").await.status == 404)
                .await;
        }
    }
    postings
}

/// Gives whether each request was answered.
pub(super) async fn modest(visitor: &Visitor<'_>, round: u32) -> [bool; 3] {
    let (label, body) = (round.to_string(), r#"{"cents": 1}"#);
    let deposited = visitor.send("POST", "deposit", &label, body).await.status == 200;
    let watched = visitor.watch("show", &label).await.take(1).await["message"].is_object();
    [deposited, watched, visitor.send("PUT", "buy", &label, body).await.json["state"] == "done"]
}

/// Tries each method on the routes that write.
pub(super) async fn read_only(visitor: Visitor<'_>, mut rng: Prng) {
    for method in METHODS {
        let body = body(rng.between(1, 999) as i64, &mut rng);
        assert_eq!(visitor.send(method, "deposit", method, &body).await.status, 403, "{method}");
        // A safe method reads the status of the run.
        let answer = visitor.send(method, "buy", method, &body).await;
        assert!(matches!(answer.status, 403 | 404), "{method}: {answer:?}");
    }
    let wallet = visitor.send("GET", "show", "last", "").await.json;
    assert_eq!(wallet, json!({ "cents": 0, "shipped": 0 }));
}

/// A negative amount may be refused, after its event.
async fn deposit(visitor: &Visitor<'_>, key: &str, rng: &mut Prng) -> Option<(&'static str, i64)> {
    let (cents, method) = (rng.below(150) as i64 - 60, *rng.pick(&METHODS).unwrap());
    let [one, other, last] = [(); 3].map(|()| body(cents, rng));
    let (first, _) =
        join(visitor.send("POST", "deposit", key, &one), visitor.send(method, "deposit", key, &other)).await;
    let again = visitor.send("PUT", "deposit", key, &last).await;
    assert!(matches!(first.status, 200 | 400), "{first:?}");
    assert_eq!((first.status, &first.json), (again.status, &again.json));
    (first.status == 200).then_some((visitor.name, cents))
}

/// Pays the others three times under one key, from two versions of the program.
async fn transfer(visitor: &Visitor<'_>, others: &[&'static str], key: &str, rng: &mut Prng) -> Postings {
    let mut postings: Postings = others.iter().map(|it| (*it, rng.between(1, 20) as i64)).collect();
    postings.push((visitor.name, -postings.iter().map(|(_, cents)| cents).sum::<i64>()));
    let (node, count) = (&visitor.gateway.node, postings.len());
    let attempt = async |choice: u64| {
        let shift = (choice / 2) as usize % count;
        let turned = postings.iter().cycle().skip(shift).take(count);
        let answers = if choice.is_multiple_of(2) {
            let messages = Vec::from_iter(turned.map(|(id, cents)| Wallet::at(id).deposit(*cents, None)));
            node.transact(messages).idempotent(key).deadline(DEADLINE).await
        } else {
            let messages = Vec::from_iter(turned.map(|(id, cents)| EarlierWalletApi::at(id).deposit(*cents)));
            node.transact(messages).idempotent(key).deadline(DEADLINE).await
        };
        let mut answers = answers
            .map_err(|error| {
                assert!(matches!(error, TransactionError::Refused(_)), "{error}");
                assert_eq!(error.position(), Some(count - 1 - shift));
            })
            .ok()?;
        answers.rotate_right(shift);
        Some(answers)
    };
    let (first, second) = join(attempt(rng.next_u64()), attempt(rng.next_u64())).await;
    assert_eq!([&second, &attempt(rng.next_u64()).await], [&first; 2]);
    if first.is_some() { postings } else { Postings::new() }
}

fn body(cents: i64, rng: &mut Prng) -> String {
    let forms = [r#"{"cents":N}"#, r#"{ "memo": null, "cents": N }"#, r#"{"c\u0065nts":N,"memo":null}"#];
    rng.pick(&forms).unwrap().replace('N', &cents.to_string())
}
