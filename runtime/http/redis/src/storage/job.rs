//! The commands of one client that run as one step, and their result.

use std::collections::BTreeMap;

use synod::protocols::LogIndex;

use crate::commands::command::Invocation;
use crate::keyspace::scope::Scope;
use crate::keyspace::view::View;
use crate::protocol::reply::Reply;

/// The indexes that watched keys had; `None` for an absent one.
pub(crate) type Watched = BTreeMap<String, Option<LogIndex>>;

/// Commands of one client, on whose behalf they run.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) scope: Scope,
    pub(crate) work: Vec<Invocation>,
    /// The keys that have to be as they were, if the commands are a transaction.
    pub(crate) watched: Option<Watched>,
}

/// What became of a job.
#[derive(Clone, Debug)]
pub(crate) enum Executed {
    /// It took place.
    Done(Vec<Reply>),
    /// A watched key had changed.
    Touched,
}

impl Job {
    /// How many keys the commands name, and at least one for each of them.
    pub(crate) fn keys(&self) -> usize {
        self.work.iter().map(|invocation| invocation.keys().count().max(1)).sum()
    }

    /// Runs the commands on a view, behind those of others. `is_compared` says whether everything that they read has to be unchanged in the end.
    /// It stops once the view has an [excess](View::excess).
    pub(crate) fn run<'a>(&'a self, view: &mut View<'a>, is_compared: bool) -> Executed {
        view.enter(&self.scope, true);
        // All are asked for, so that they are read together.
        let touched =
            self.watched.iter().flatten().filter(|(key, index)| !view.is_unchanged(key, **index)).count();
        if touched > 0 {
            return Executed::Touched;
        }
        let run = |invocation: &'a Invocation| {
            view.enter(&self.scope, is_compared || self.watched.is_some() || invocation.command.writes());
            let reply = view.excess().is_none().then(|| invocation.run(view))?;
            view.charge(reply.size());
            Some(reply)
        };
        Executed::Done(self.work.iter().map_while(run).collect())
    }
}
