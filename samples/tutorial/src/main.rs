//! A bank on three nodes.

mod account;

use account::Account;
use synod_app::prelude::*;

fn main() -> std::process::ExitCode {
    app().run()
}

fn app() -> App {
    App::new("bank")
        .entity::<Account>()
        .kinds(|kinds| kinds.with_history("account"))
        .get("/{id}", balance)
        .post("/{id}/deposits/{key}", deposit)
        .post("/lobbies/{at}", enter)
        .on_start(async |node| {
            node.spawn(format!("lobby/{}", node.name()), Lobby::default).await?;
            Ok(())
        })
        .post("/{id}/transfers/{to}/{key}", transfer)
        .post("/{id}/payouts/{ticket}", payout)
        .post("/{id}/bills/{key}", bill)
        .get("/reports/richest", richest)
        .get("/{id}/live", watch)
        .files(synod_app::embed_files!("src/page"))
        .get("/page/{file:.*}", synod_app::static_file)
}

async fn balance(node: Data<Node>, id: Path<String>) -> HttpResult<Json<u64>> {
    let account = node.entities_of::<Account>()?.get(&*id);
    Ok(Json(account.balance().await?))
}

async fn deposit(
    node: Data<Node>,
    path: Path<(String, String)>,
    amount: Json<u32>,
) -> HttpResult<Json<u64>> {
    let (id, key) = path.into_inner();
    let account = node.entities_of::<Account>()?.get(&id);
    Ok(Json(account.deposit(*amount).idempotent(&key).await?))
}

#[derive(Default)]
struct Lobby(std::collections::BTreeSet<String>);

#[actor("lobby")]
impl Lobby {
    pub fn enter(&mut self, name: String) -> Vec<String> {
        self.0.insert(name);
        self.0.iter().cloned().collect()
    }
}

async fn enter(node: Data<Node>, at: Path<String>, name: String) -> HttpResult<Json<Vec<String>>> {
    let lobby = LobbyRef::from(node.lookup(&format!("lobby/{at}")).await?);
    Ok(Json(lobby.enter(name).await?))
}

async fn transfer(
    node: Data<Node>,
    path: Path<(String, String, String)>,
    amount: Json<u32>,
) -> HttpResult<Json<u64>> {
    let (id, to, key) = path.into_inner();
    let account = node.entities_of::<Account>()?.get(&id);
    let answer = account.transfer(to, *amount).idempotent(&key).await?;
    answer.map(Json).map_err(HttpError::bad_request)
}

async fn payout(
    node: Data<Node>,
    path: Path<(String, String)>,
    amount: Json<u32>,
) -> HttpResult<Json<&'static str>> {
    let (id, ticket) = path.into_inner();
    node.entities_of::<Account>()?.get(&id).payout(*amount).start(&ticket).await?;
    Ok(Json("started"))
}

async fn bill(
    node: Data<Node>,
    path: Path<(String, String)>,
    shares: Json<std::collections::BTreeMap<String, u32>>,
) -> HttpResult<Json<&'static str>> {
    let (id, key) = path.into_inner();
    let mut messages = Vec::new();
    for (payer, &amount) in shares.iter() {
        messages.push((Account::at(&id).deposit(amount), Account::at(payer).charge(amount)));
    }
    node.transact(messages).idempotent(&key).await?;
    Ok(Json("paid"))
}

async fn richest(node: Data<Node>) -> HttpResult<Json<Vec<(String, u64)>>> {
    let accounts = node.entities_of::<Account>()?;
    let page = accounts.index(account::AccountByBalance).descending().limit(2).await?;
    Ok(Json(page.entries.into_iter().map(|entry| (entry.id, entry.key)).collect()))
}

async fn watch(node: Data<Node>, id: Path<String>) -> HttpResult<synod_app::LiveEvents> {
    let account = node.entities_of::<Account>()?.get(&*id);
    Ok(synod_app::LiveEvents::of(account.balance().live()))
}

#[cfg(test)]
mod tests;
