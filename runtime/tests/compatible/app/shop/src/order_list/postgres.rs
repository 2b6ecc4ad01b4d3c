//! The lists in PostgreSQL. A batch and its offset are one transaction, so each event counts exactly once.

use std::error::Error;

use synod_app::synod::services::entities::{FeedBatch, FeedChange, FeedItem, FeedOffset};
use tokio_postgres::Client;

use crate::entities::{Order, OrderEvent, Phase};
use crate::order_list::row::{PAGE, Row};

pub async fn page(client: &Client, user: &str, after: &str) -> Result<Vec<Row>, Box<dyn Error>> {
    let sql = "SELECT id, paid, total_cost::text FROM shop_orders WHERE user_id = $1 AND id > $2 ORDER BY id LIMIT $3";
    let mut rows = Vec::new();
    for row in client.query(sql, &[&user, &after, &i64::from(PAGE)]).await? {
        let total_cost = row.get::<_, &str>(2).parse()?;
        rows.push(Row { order_id: row.get(0), user_id: user.to_owned(), paid: row.get(1), total_cost });
    }
    Ok(rows)
}

pub async fn offset(client: &Client, shard: u32) -> Result<Option<FeedOffset>, Box<dyn Error>> {
    let row =
        client.query_opt("SELECT position FROM shop_offsets WHERE shard = $1", &[&i64::from(shard)]).await?;
    Ok(row.map(|row| row.get::<_, &str>(0).parse()).transpose()?)
}

pub async fn apply(client: &mut Client, batch: FeedBatch<Order>) -> Result<(), Box<dyn Error>> {
    let (txn, shard, offset) =
        (client.transaction().await?, i64::from(batch.shard), batch.offset.to_string());
    let moved = if let Some(previous) = batch.previous {
        let sql = "UPDATE shop_offsets SET position = $2 WHERE shard = $1 AND position = $3";
        txn.execute(sql, &[&shard, &offset, &previous.to_string()]).await?
    } else {
        txn.execute("INSERT INTO shop_offsets VALUES ($1, $2) ON CONFLICT DO NOTHING", &[&shard, &offset])
            .await?
    };
    if moved == 0 {
        return Err("the shard's offset has changed".into());
    }
    if batch.reset.is_some() {
        txn.execute("DELETE FROM shop_orders WHERE shard = $1", &[&shard]).await?;
    }
    // Amounts travel as text, because `bigint` has only 63 bits.
    let replace = "INSERT INTO shop_orders VALUES ($1, $2, $3, $4, $5::text::numeric) ON CONFLICT (id)
                   DO UPDATE SET shard = $2, user_id = $3, paid = $4, total_cost = excluded.total_cost";
    for FeedItem { id, change, .. } in batch.items {
        match change {
            FeedChange::State(Order { user, phase, total_cost, .. }) => {
                txn.execute(replace, &[&id, &shard, &user, &(phase == Phase::Paid), &total_cost.to_string()])
                    .await?
            }
            FeedChange::Event(OrderEvent::Created { user }) => {
                txn.execute(replace, &[&id, &shard, &user, &false, &"0"]).await?
            }
            FeedChange::Event(OrderEvent::ItemAdded { cost, .. }) => {
                let sql = "UPDATE shop_orders SET total_cost = total_cost + $2::text::numeric WHERE id = $1";
                txn.execute(sql, &[&id, &cost.to_string()]).await?
            }
            FeedChange::Event(OrderEvent::Entered(Phase::Paid)) => {
                txn.execute("UPDATE shop_orders SET paid = true WHERE id = $1", &[&id]).await?
            }
            _ => continue,
        };
    }
    Ok(txn.commit().await?)
}
