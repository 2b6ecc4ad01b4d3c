//! The work beside entities: actors, their streams, the cache, queues and topics.

use std::num::NonZeroUsize;

use futures_util::TryStreamExt;
use synod_app::prelude::*;

use crate::kinds::{Echo, EchoRef};
use crate::load::{Deliveries, Load, TEXT, WorkResult, id_of};

pub(crate) async fn run(node: &Node, work: &str, load: Load, delivered: &Deliveries) -> WorkResult {
    let cache = node.cache::<String, String>("costs", CacheOptions::default())?;
    let (queue, topic) =
        (format!("queue {}", load.size), node.topic::<String>(&format!("topic {}", load.size))?);
    match work {
        "spawn" => {
            load.each(async |it| node.spawn(format!("echo {it}"), |scope: &Scope| Echo(scope.clone())).await)
                .await
        }
        "ask" => {
            let echo = EchoRef::from(node.lookup("echo 0").await?);
            load.each(async |_| echo.echo(TEXT).await).await
        }
        "stream" => {
            let items = EchoRef::from(node.lookup("echo 0").await?).repeat(load.calls).await?;
            Ok(items.map_ok(drop).try_collect().await?)
        }
        "insert" => load.each(async |it| cache.insert(id_of(it), TEXT.to_owned()).await).await,
        "get" => load.each(async |it| cache.get(&id_of(load.pick(it))).await).await,
        "receive" => {
            let mut receiver =
                node.reliable_receiver::<String>(&queue, ReceiverOptions::one_at_a_time()).await?;
            let delivered = delivered.clone();
            synod::actix::spawn(async move {
                while let Ok(message) = receiver.next().await {
                    delivered.add();
                    message.confirm();
                }
            });
            Ok(())
        }
        "enqueue" => {
            let sender = node.reliable_sender::<String>(&queue, SenderOptions::in_order()).await?;
            load.each(async |_| sender.send(TEXT.to_owned()).await).await
        }
        "listen" => {
            let listen = async |_| {
                let mut listener = topic.listen(NonZeroUsize::try_from(1_024)?);
                listener.ready().await;
                let delivered = delivered.clone();
                synod::actix::spawn(async move {
                    while listener.next_ignoring_missed().await.is_some() {
                        delivered.add();
                    }
                });
                WorkResult::Ok(())
            };
            load.each(listen).await
        }
        "publish" => load.each(async |_| topic.publish(TEXT.to_owned())).await,
        _ => Err(format!("there is no work {work}").into()),
    }
}
