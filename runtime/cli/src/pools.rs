//! The option `--pool` of `synod shards`, `entities` and `workflows`: runs a command for one pool of shards, or for each.

use clap::Args;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod::services::entities::ShardPlan;
use ureq::http::Method;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json};

// The pools that a command is about, and the nodes to ask. A doc comment would replace the help of the command.
#[derive(Args, Debug)]
pub(crate) struct PoolTarget {
    /// Only this pool of shards.
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) pool: Option<String>,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

/// Sends requests about one pool.
pub(crate) struct PoolClient<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) form: Form,
    /// `None` in a cluster that has only the default pool.
    pub(crate) name: Option<String>,
}

/// The answer of `GET /shards/pools`.
#[derive(Deserialize)]
struct PoolList {
    pools: Vec<ListedPool>,
}

#[derive(Deserialize)]
struct ListedPool {
    name: String,
}

impl PoolTarget {
    /// Runs `work` for each pool, also after one has failed.
    pub(crate) fn for_each(
        &self,
        form: Form,
        work: impl Fn(&PoolClient<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.for_each_with(&[], form, |pool, _| work(pool))
    }

    /// The same for the pools that one of `nodes` hosts. `work` gets those of them that host its pool.
    pub(crate) fn for_each_with(
        &self,
        nodes: &[&str],
        form: Form,
        work: impl Fn(&PoolClient<'_>, &[&str]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let (pools, mut chosen) = (self.pools(form)?, Vec::new());
        if let [pool] = &pools[..] {
            return work(pool, nodes);
        }
        for pool in &pools {
            let hosts = if nodes.is_empty() { Vec::new() } else { pool.plan(&[], &[])?.nodes };
            let own: Vec<&str> =
                nodes.iter().copied().filter(|node| hosts.iter().any(|host| host.name == *node)).collect();
            if nodes.is_empty() || !own.is_empty() {
                chosen.push((pool, own));
            }
        }
        if let Some(node) = nodes.iter().find(|node| !chosen.iter().any(|(_, own)| own.contains(node))) {
            return Err(Failure::new(format!("no node called {node} hosts entities")));
        }
        let mut failures = Vec::new();
        for (place, (pool, own)) in chosen.into_iter().enumerate() {
            let name = pool.name.as_deref().unwrap_or_default();
            if form == Form::People {
                print(format!("{}Pool {name}\n", if place == 0 { "" } else { "\n" }))?;
            }
            match work(pool, &own) {
                Err(failure) if failure == Failure::reader_gone() => return Err(failure),
                Err(failure) => failures.push(format!("pool {name}: {failure}")),
                Ok(()) => {}
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(Failure::new(failures.join("; "))) }
    }

    /// For a command whose arguments mean something else in each pool.
    pub(crate) fn only(&self, form: Form) -> Result<PoolClient<'_>, Failure> {
        let several = |_| Failure::new("the cluster has several pools of shards: name one with --pool");
        let [pool]: [PoolClient<'_>; 1] = self.pools(form)?.try_into().map_err(several)?;
        Ok(pool)
    }

    /// For requests that name a kind, which selects the pool.
    pub(crate) const fn by_kind(&self, form: Form) -> PoolClient<'_> {
        PoolClient { connection: &self.connection, form, name: None }
    }

    fn pools(&self, form: Form) -> Result<Vec<PoolClient<'_>>, Failure> {
        let connection = &self.connection;
        let client = |name| PoolClient { connection, form, name };
        if self.pool.is_some() {
            return Ok(vec![client(self.pool.clone())]);
        }
        let request = Request::read(Path::new("/shards/pools"));
        let answer = Client::new(connection)?.call(&request, TimeLimit::of(connection))?;
        let pools = read::<PoolList>(&answer)?.pools;
        if pools.iter().all(|pool| pool.name == "default") {
            return Ok(vec![client(None)]);
        }
        Ok(pools.into_iter().map(|pool| client(Some(pool.name))).collect())
    }
}

impl PoolClient<'_> {
    pub(crate) fn read<T: DeserializeOwned>(&self, path: Path) -> Result<T, Failure> {
        self.call(&Request::read(self.scoped(path)))
    }

    pub(crate) fn change<T: DeserializeOwned>(&self, method: Method, path: Path) -> Result<T, Failure> {
        self.call(&Request::change(method, self.scoped(path), Vec::new()))
    }

    pub(crate) fn plan(&self, add: &[String], drain: &[&str]) -> Result<ShardPlan, Failure> {
        self.read(Path::new("/shards/plan").with("add", add.join(",")).with("drain", drain.join(",")))
    }

    /// Prints an object, with the field `pool` if the pool has a name.
    pub(crate) fn print_json<T: Serialize>(&self, value: &T) -> Result<(), Failure> {
        #[derive(Serialize)]
        struct OfPool<'a, V> {
            #[serde(skip_serializing_if = "Option::is_none")]
            pool: Option<&'a str>,
            #[serde(flatten)]
            value: &'a V,
        }
        print_json(&OfPool { pool: self.name.as_deref(), value })
    }

    fn scoped(&self, path: Path) -> Path {
        self.name.iter().fold(path, |path, name| path.with("pool", name))
    }

    fn call<T: DeserializeOwned>(&self, request: &Request) -> Result<T, Failure> {
        read(&Client::new(self.connection)?.call(request, TimeLimit::of(self.connection))?)
    }
}
