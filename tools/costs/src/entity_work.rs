//! The work on single entities: calls, transactions, rows, messages, histories and workflows.

use synod::services::entities::LiveRead;
use synod_app::prelude::*;

use crate::kinds::{ACCOUNT_ADDRESS, Account, Counter, Ledger, Sheet};
use crate::load::{DEADLINE, Deliveries, Load, TEXT, WorkResult, id_of};

pub(crate) async fn run(node: &Node, work: &str, load: Load, delivered: &Deliveries) -> WorkResult {
    let (counters, sheets, ledgers) =
        (node.entities_of::<Counter>()?, node.entities_of::<Sheet>()?, node.entities_of::<Ledger>()?);
    let own = |number| counters.get(id_of(number));
    let any = |number| own(load.pick(number));
    let (sheet, name) = (sheets.get(load.size.to_string()), load.size.to_string());
    match work {
        "create" => load.each(async |it| own(it).add().deadline(DEADLINE).await).await,
        "event" => load.each(async |it| any(it).add().deadline(DEADLINE).await).await,
        "read" => load.each(async |it| any(it).value().deadline(DEADLINE).await).await,
        "keyed" => load.each(async |it| any(it).add().idempotent(&id_of(it)).await).await,
        "pair" => {
            load.each(async |it| node.transact((any(it).add(), any(!it).add())).deadline(DEADLINE).await)
                .await
        }
        "delete" => load.each(async |it| own(it).delete().deadline(DEADLINE).await).await,
        "erase" => load.each(async |it| own(it).erase().deadline(DEADLINE).await).await,
        "expire" => load.each(async |it| own(it).expire().deadline(DEADLINE).await).await,
        "send" => load.each(async |it| any(it).forward(id_of(load.pick(!it))).deadline(DEADLINE).await).await,
        "remind" => load.each(async |it| own(it).remind().deadline(DEADLINE).await).await,
        "put_row" => {
            load.each(async |it| counters.get(&name).put_row(it, TEXT).deadline(DEADLINE).await).await
        }
        "put_text" => {
            let text = |number| String::from_iter((0..62).map(|part| id_of(64 * number + part)));
            load.each(async |it| own(it % load.size).put_row(it, text(it)).deadline(DEADLINE).await).await
        }
        "rows" => {
            load.each(async |it| counters.get(&name).rows(load.pick(it)).deadline(DEADLINE).await).await
        }
        "grow" => Ok(sheet.grow(load.size).await?),
        "refuse_late" => load.each(async |_| sheet.refuse_late().deadline(DEADLINE).await).await,
        "book" => load.each(async |it| ledgers.get(&name).book(it).deadline(DEADLINE).await).await,
        "history" => {
            let entities = node.entities()?;
            let first = |number| load.pick(number).min(load.size - 1_000);
            load.each(async |it| entities.history("ledger", &name, first(it), DEADLINE).await).await
        }
        "claim" => {
            let claim = async |number| {
                let address = format!("{}@example.org", id_of(number));
                ACCOUNT_ADDRESS.claim(node, &address, Account::at(id_of(number)).set_address(&address)).await
            };
            load.each(claim).await
        }
        "steps" => load.each(async |it| own(it).change_often(load.size).run("steps").await).await,
        "progress" => load.each(async |it| own(it).report_often(load.size).run("progress").await).await,
        "limited" => load.each(async |it| own(it).call_limited().run("limited").await).await,
        "life" => load.each(async |it| own(it).call_and_expire().run("life").await).await,
        "watch" => load.each(async |it| count_answers(own(it).value().live(), delivered.clone()).await).await,
        _ => Err(format!("there is no work {work}").into()),
    }
}

/// Waits for the first answer, and counts the later ones for as long as the process runs.
pub(crate) async fn count_answers<T: 'static>(mut read: LiveRead<T>, delivered: Deliveries) -> WorkResult {
    read.next().await.ok_or("the read has ended")??;
    synod::actix::spawn(async move {
        while let Some(Ok(_)) = read.next().await {
            delivered.add();
        }
    });
    Ok(())
}
