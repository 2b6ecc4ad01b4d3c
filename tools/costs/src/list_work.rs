//! The work on the index of orders: pages, columns, totals, live lists and jobs.

use std::time::{Duration, Instant};

use futures_util::future::{try_join, try_join_all};
use synod::services::entities::{IndexPage, LiveRead};
use synod_app::actix_web::rt::time::sleep;
use synod_app::prelude::*;

use crate::entity_work::count_answers;
use crate::kinds::{Order, OrderByCustomer};
use crate::load::{DEADLINE, Deliveries, Load, WorkResult, id_of};

/// The imported orders have this many for each customer.
const ORDERS_PER_CUSTOMER: u64 = 100;

/// Gives the figure that the work has measured itself, or zero.
pub(crate) async fn run(node: &Node, work: &str, load: Load, delivered: &Deliveries) -> WorkResult<f64> {
    let orders = node.entities_of::<Order>()?;
    let all = || orders.index(OrderByCustomer).deadline(DEADLINE);
    let page = |number| all().prefix(customer(load.pick(number) / ORDERS_PER_CUSTOMER)).limit(50);
    match work {
        "place" => {
            let place =
                |number| orders.get(id_of(number)).place(format!("new {}", load.pick(number)), number);
            load.each(async |it| place(it).deadline(DEADLINE).await).await?;
        }
        "page" => load.each(async |it| page(it).await).await?,
        "columns" => load.each(async |it| page(it).columns(&orders, |order| order.view()).await).await?,
        "load" => load.each(async |it| page(it).load(&orders, |order| order.view()).await).await?,
        "count" => load.each(async |_| all().count().await).await?,
        "sum" => {
            load.each(async |_| {
                all().first_element().range(..customer(load.size / ORDERS_PER_CUSTOMER)).sum().await
            })
            .await?
        }
        "watch" => {
            load.each(async |it| {
                count_answers(all().prefix(customer(it)).limit(20).live(), delivered.clone()).await
            })
            .await?
        }
        "job" => {
            let job = orders.job("visit").per_second(1_000_000);
            job.start(|order| order.visit()).await?;
            return Ok(job.wait().await?.visited as f64);
        }
        "delay" => return delay_ms(&orders, load).await,
        _ => return Err(format!("there is no work {work}").into()),
    }
    Ok(0.0)
}

fn customer(number: u64) -> String {
    format!("customer {number:06}")
}

/// The time from the answer to a write until 99 % of `size` readers have it in their list of 20, over all writes.
async fn delay_ms(orders: &EntitiesOf<Order>, load: Load) -> WorkResult<f64> {
    let list = || orders.index(OrderByCustomer).prefix("watched").descending().limit(20).live();
    let mut reads = Vec::from_iter((0..load.size).map(|_| list()));
    let mut delays = Vec::new();
    for cents in load.first..load.first + load.calls {
        let write = async {
            sleep(Duration::from_millis(100)).await;
            orders.get(id_of(cents)).place("watched", cents).await?;
            Ok(Instant::now())
        };
        let (written, arrivals) =
            try_join(write, try_join_all(reads.iter_mut().map(|it| arrival(it, cents)))).await?;
        delays.extend(arrivals.into_iter().map(|it| it.saturating_duration_since(written)));
    }
    delays.sort_unstable();
    Ok(delays[delays.len() * 99 / 100].as_secs_f64() * 1e3)
}

async fn arrival(read: &mut LiveRead<IndexPage<(String, u64)>>, cents: u64) -> WorkResult<Instant> {
    while read.next().await.ok_or("the read has ended")??.entries.first().is_none_or(|it| it.key.1 != cents) {
    }
    Ok(Instant::now())
}
