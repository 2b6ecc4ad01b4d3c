//! Carries out the commands on keys that a client sent together, and sends the replies in their order.

use std::io;

use futures_util::future::join_all;
use tokio::io::AsyncWrite;

use crate::redis::cached::CacheDatabase;
use crate::redis::command::Invocation;
use crate::redis::database::Database;
use crate::redis::job::Job;
use crate::redis::outlet::Outlet;
use crate::redis::reply::{Reply, Version};
use crate::redis::view::Scope;
use crate::redis::{batch, direct};

pub(crate) async fn on_map<W: AsyncWrite + Unpin>(
    database: &Database,
    scope: &Scope,
    work: Vec<Invocation>,
    version: Version,
    out: &mut Outlet<W>,
) -> io::Result<()> {
    let rounds = batch::rounds(&work);
    let mut replies: Vec<Reply> = vec![Reply::Null; work.len()];
    let mut work: Vec<Option<Invocation>> = work.into_iter().map(Some).collect();
    let mut sent = 0;
    for round in rounds {
        let jobs = round.iter().map(|positions| Job {
            scope: scope.clone(),
            work: positions.iter().filter_map(|&position| work[position].take()).collect(),
            watched: None,
        });
        let jobs: Vec<Job> = jobs.collect();
        let done = join_all(jobs.into_iter().map(|job| database.run(job))).await;
        for (position, reply) in round.iter().flatten().zip(done.into_iter().flatten()) {
            replies[*position] = reply;
        }
        // Each round covers consecutive commands, so its replies can leave now.
        let until = sent + round.iter().map(Vec::len).sum::<usize>();
        for reply in &mut replies[sent..until] {
            out.send(&std::mem::replace(reply, Reply::Null), version).await?;
        }
        sent = until;
    }
    Ok(())
}

pub(crate) async fn on_cache<W: AsyncWrite + Unpin>(
    database: &CacheDatabase,
    scope: &Scope,
    mut work: &[Invocation],
    version: Version,
    out: &mut Outlet<W>,
) -> io::Result<()> {
    while !work.is_empty() {
        let mut done = direct::answer(&database.cache, scope, work, version, out.buffer());
        out.make_room().await?;
        if done == 0 {
            for reply in database.run(scope, work).await {
                out.send(&reply, version).await?;
                done += 1;
            }
        }
        work = &work[done..];
    }
    Ok(())
}
