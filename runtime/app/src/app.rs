//! The builder of an application. It collects what the program adds, and starts nothing.

use std::cell::RefCell;
use std::error::Error;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;

use actix_web::http::Method;
use actix_web::web::{self, ServiceConfig};
use actix_web::{FromRequest, Handler, Responder};
use serde::de::DeserializeOwned;
use synod::actor::{Remote, Scope};
use synod::node::{ConfigError, Node, NodeBuilder, TrialCopy};
use synod::services::entities::{EntityKind, EntityOptions, HostedEntity, Kinds, NodeEntities, Projection};
use synod::services::locks::Ownership;
use synod::services::singletons::{Schedule, ScheduledRun};
use synod_discovery::config::ConfigCentre;
use synod_http::Route;
use synod_http::internal::LoadShedder;

use crate::backup_schedule;
use crate::built_in::entities::{self, EntitiesSection};
use crate::built_in::{BUILT_IN, BuiltInFeature};
use crate::documents::FollowedDocument;
use crate::feature::{self, Feature, Prepare};
use crate::pool::{POOL_SECTION, ProgramPool};
use crate::server::Server;
use crate::settings::{self, Reader, Settings, Source};
use crate::startup::{Program, Step};

/// A program that runs as a node of a cluster.
///
/// [`run`](App::run) reads the command line and the node's file, enters the cluster, and serves the operator's routes. Each node
/// starts the built-in features and the documents first, then the entities, the program's features, the other parts in the order of these calls,
/// and its HTTP.
///
/// ```
/// use synod_app::prelude::*;
///
/// /// The section `[app]` of the node's file.
/// #[derive(Default, Deserialize)]
/// #[serde(default, deny_unknown_fields)]
/// struct Settings {
///     greeting: String,
/// }
///
/// async fn greet(node: Data<Node>, settings: Data<Settings>) -> String {
///     format!("{} from {}", settings.greeting, node.name())
/// }
///
/// /// `main` returns `app().run()`.
/// fn app() -> App {
///     App::new("greeter").settings::<Settings>().get("/greet", greet)
/// }
/// ```
#[must_use = "call run"]
pub struct App {
    pub(crate) name: &'static str,
    pub(crate) version: Option<&'static str>,
    pub(crate) program: Program,
    pub(crate) settings: Reader,
    /// In the order of the calls, each with the name of its section.
    features: Vec<(&'static str, Prepare)>,
    /// The routes of the features.
    feature_routes: Vec<Route>,
    pub(crate) set_in_development: Vec<&'static str>,
    pub(crate) server: Option<Server>,
    pub(crate) configure: Box<dyn FnOnce(NodeBuilder) -> NodeBuilder>,
    pub(crate) has_gateway: bool,
    /// Whether the program has called [`App::shards`].
    has_chosen_shards: bool,
    /// The first call that contradicts another one.
    pub(crate) mistake: Option<&'static str>,
}

const TWO_SERVERS: &str =
    "listen.app has one server: call App::serve once and add no routes, or add routes only";
const TWO_SHARD_COUNTS: &str =
    "App::entity_options has another number of shards than App::shards: set it only with App::shards";

impl App {
    /// A program that adds nothing to a node yet. `name` appears in messages, and names the cluster during development.
    ///
    /// A node that serves `listen.app` registers that port under `name` in the registry of services.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            version: None,
            program: Program::default(),
            settings: settings::read_none,
            features: Vec::new(),
            feature_routes: Vec::new(),
            set_in_development: Vec::new(),
            server: None,
            configure: Box::new(|builder| builder),
            has_gateway: false,
            has_chosen_shards: false,
            mistake: None,
        }
    }

    /// Sets the program's version, such as `env!("CARGO_PKG_VERSION")`. The registry shows it in the metadata of each instance.
    pub fn version(mut self, version: &'static str) -> Self {
        self.version = Some(version);
        self
    }

    /// Hosts the entities of a type whose `impl` block has the attribute `#[entity]`.
    pub fn entity<E: HostedEntity>(self) -> Self {
        self.kinds(Kinds::entity::<E>)
    }

    /// Hosts entities with hand-written messages: `|kinds| kinds.with::<Cart, CartApi>("cart")`.
    pub fn kinds(mut self, add: impl FnOnce(Kinds) -> Kinds) -> Self {
        let first = || Kinds::default().accept_changes(&self.program.accepted);
        self.program.kinds = Some(add(self.program.kinds.take().unwrap_or_else(first)));
        self
    }

    /// Hosts the program's entities in a named pool of shards instead of the pool `default`, as [`Node::host_pool`] does.
    ///
    /// The key `pool.founders` of the node's file names the pool's first hosts. Without it they are the founders of the cluster.
    pub fn pool(mut self, name: &'static str) -> Self {
        if self.sections().contains(&POOL_SECTION) {
            self.mistake = Some("App::pool: a program has one pool, and no feature with the name pool");
        }
        self.program.pool = Some(ProgramPool { name, founders: Vec::new() });
        self
    }

    /// Sets the number of shards of a new cluster or pool, 1 to 4,096. Each shard is one Raft group. Default 1.
    ///
    /// A small cluster writes faster and starts sooner with few shards. An existing cluster keeps its number,
    /// which `restore --shards` can multiply, but nothing can reduce.
    pub fn shards(mut self, shards: u32) -> Self {
        if !(1..=4096).contains(&shards) {
            self.mistake = Some("App::shards: the number has to be 1 to 4,096");
        }
        self.program.options.shards = shards;
        self.has_chosen_shards = true;
        self
    }

    /// Sets how many entities stay in memory, and how shards are spread. A number from [`shards`](App::shards) stays in force.
    pub fn entity_options(mut self, mut options: EntityOptions) -> Self {
        if self.has_chosen_shards {
            let chosen = self.program.options.shards;
            if ![chosen, EntityOptions::default().shards].contains(&options.shards) {
                self.mistake = Some(TWO_SHARD_COUNTS);
            }
            options.shards = chosen;
        }
        self.program.options = options;
        self
    }

    /// Gives a kind a feed, and runs a projection of it on the owner of each shard, as [`Node::projection`] does. Add the kind first.
    ///
    /// `make` runs on every host at each start. An error ends the process, so connect to a database only when a batch needs it.
    pub fn projection<P: Projection<Entity: EntityKind>>(
        self,
        name: &'static str,
        make: impl AsyncFnOnce(Node) -> Result<P, Box<dyn Error>> + 'static,
    ) -> Self {
        let kind = <P::Entity as EntityKind>::KIND;
        let app = self.kinds(|kinds| kinds.with_feed(kind));
        app.step_unless_copy(format!("start the projection {name}"), async move |node| {
            if !node.cluster()?.founders().witnesses.contains(node.name()) {
                node.projection(name, kind, make(node.clone()).await?)?;
            }
            Ok(())
        })
    }

    /// As [`projection`](App::projection), if `make` gives one for the node's [settings](crate::settings()). Otherwise it adds no feed.
    pub fn optional_projection<P: Projection<Entity: EntityKind>>(
        mut self,
        name: &'static str,
        make: impl FnOnce(&Node) -> Option<P> + 'static,
    ) -> Self {
        let (kind, made) = (<P::Entity as EntityKind>::KIND, Rc::new(RefCell::new(None)));
        let slot = made.clone();
        self.program.late_kinds.push(Box::new(move |node, kinds| {
            slot.replace(make(node));
            if slot.borrow().is_some() { kinds.with_feed(kind) } else { kinds }
        }));
        self.kinds(|kinds| kinds).step(format!("start the projection {name}"), async move |node| {
            let is_host = !node.cluster()?.founders().witnesses.contains(node.name());
            Ok(made.take().filter(|_| is_host).map_or(Ok(()), |it| node.projection(name, kind, it))?)
        })
    }

    /// Runs an actor on one node of the cluster at a time, as [`Node::singleton`] does.
    pub fn singleton<A: Remote>(
        self,
        name: &'static str,
        make: impl FnMut(&Scope, &Ownership) -> A + Send + 'static,
    ) -> Self {
        self.step(format!("start the singleton {name}"), async move |node| Ok(node.singleton(name, make)?))
    }

    /// Runs a task on one node of the cluster at a time, as [`Node::singleton_task`] does.
    pub fn singleton_task<F: Future<Output = ()> + 'static>(
        self,
        name: &'static str,
        mut task: impl FnMut(Node, Ownership) -> F + Send + 'static,
    ) -> Self {
        self.step_unless_copy(format!("start the singleton {name}"), async move |node| {
            let own = node.clone();
            Ok(node.singleton_task(name, move |ownership| task(own.clone(), ownership))?)
        })
    }

    /// Runs a job at each time of a schedule, on one node of the cluster, as [`Node::schedule`] does.
    pub fn schedule<F: Future<Output = ()> + 'static>(
        self,
        name: &'static str,
        schedule: Schedule,
        mut job: impl FnMut(Node, ScheduledRun) -> F + Send + 'static,
    ) -> Self {
        self.step_unless_copy(format!("schedule the job {name}"), async move |node| {
            let own = node.clone();
            Ok(node.schedule(name, schedule, move |run| job(own.clone(), run))?)
        })
    }

    /// As [`schedule`](App::schedule), for a job that can fail. It is repeated with a backoff, as [`Node::try_schedule`] says.
    pub fn try_schedule<F: Future<Output = Result<(), Box<dyn Error>>> + 'static>(
        self,
        name: &'static str,
        schedule: Schedule,
        mut job: impl FnMut(Node, ScheduledRun) -> F + Send + 'static,
    ) -> Self {
        self.step_unless_copy(format!("schedule the job {name}"), async move |node| {
            let own = node.clone();
            Ok(node.try_schedule(name, schedule, move |run| job(own.clone(), run))?)
        })
    }

    /// Runs `hook` on every node at each start, before the node serves HTTP. An error ends the process.
    pub fn on_start(self, hook: impl AsyncFnOnce(Node) -> Result<(), Box<dyn Error>> + 'static) -> Self {
        self.step("run the start hook".to_owned(), hook)
    }

    /// Reads the section `[app]` of the node's file into a `T`, with `--set app.KEY=VALUE` and `SYNOD_APP_KEY`.
    ///
    /// Handlers take it as `Data<T>`, entities call `Live::settings`, and other code calls [`settings()`](crate::settings()).
    pub fn settings<T: DeserializeOwned + Send + Sync + 'static>(mut self) -> Self {
        self.settings = settings::read::<T>;
        self
    }

    /// Follows a document of the configuration centre on every node, as [`ConfigCentre::subscribe`] does.
    ///
    /// Handlers take a [`LiveConfig<T>`](crate::prelude::LiveConfig), entities call `Live::settings::<T>()`,
    /// and other code calls `LiveConfig::<T>::of(&node)`. Use one type for each document.
    pub fn config<T: DeserializeOwned + Default + Send + Sync + 'static>(self, name: &'static str) -> Self {
        self.config_with(name, T::default(), |_| Ok(()))
    }

    /// As [`config`](App::config), with a default and a check. A version that fails the check leaves the last good one in force.
    pub fn config_with<T: DeserializeOwned + Send + Sync + 'static>(
        mut self,
        name: &'static str,
        default: T,
        validate: impl Fn(&T) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        self.program.documents.push(FollowedDocument::of::<T>());
        self.program.first_steps.push(Step::new(format!("follow the document {name}"), async move |node| {
            ConfigCentre::start(&node).await?.subscribe_with(name, default, validate).await?;
            Ok(())
        }));
        self
    }

    /// Adds a feature: reads its section of the node's file, starts it on every node, and serves its routes on `listen.http`.
    ///
    /// It replaces a built-in feature of the same name, such as `backup` or `registry`.
    pub fn feature<F: Feature>(mut self) -> Self {
        if self.has_feature(F::NAME) {
            self.mistake = Some("App::feature: two features have the same name");
        }
        self.features.push((F::NAME, feature::prepare::<F>));
        self.feature_routes.extend(F::routes());
        self.set_in_development.extend(F::SET_IN_DEVELOPMENT);
        self
    }

    /// Changes how the node is built, after the file was applied: limits, threads, the hook for dead letters.
    pub fn configure_node(mut self, change: impl FnOnce(NodeBuilder) -> NodeBuilder + 'static) -> Self {
        let before = self.configure;
        self.configure = Box::new(|builder| change(before(builder)));
        self
    }

    /// Serves `GET` and `HEAD` of a path on `listen.app`. The handler is one of actix-web, and can take the node as `Data<Node>`.
    pub fn get<H, Args>(self, path: &'static str, handler: H) -> Self
    where
        H: Handler<Args, Output: Responder> + Send + Sync,
        Args: FromRequest + 'static,
    {
        self.route(Method::GET, path, handler)
    }

    /// Serves `POST` of a path, as [`get`](App::get) serves `GET`.
    pub fn post<H, Args>(self, path: &'static str, handler: H) -> Self
    where
        H: Handler<Args, Output: Responder> + Send + Sync,
        Args: FromRequest + 'static,
    {
        self.route(Method::POST, path, handler)
    }

    /// Adds anything of actix-web to `listen.app`: other methods, scopes with middleware, data. Each worker thread calls `add`.
    pub fn routes(mut self, add: impl Fn(&mut ServiceConfig) + Send + Sync + 'static) -> Self {
        match self.server.get_or_insert_with(|| Server::Routes(Vec::new())) {
            Server::Routes(routes) => routes.push(Arc::new(add)),
            Server::Own(_) => self.mistake = Some(TWO_SERVERS),
        }
        self
    }

    /// Runs every request at once. By default, an overloaded node refuses some requests to routes, entities and workflows with 503.
    pub fn without_load_shedding(self) -> Self {
        self.step("turn load shedding off".to_owned(), async |node| {
            LoadShedder::of(&node).disable();
            Ok(())
        })
    }

    /// Serves `listen.app` with a server of your own, such as axum, instead of routes. The listener is non-blocking.
    ///
    /// The future runs on the main thread. At a stop, the listener gets no further connections, on Linux. After [`Node::stopping`], the
    /// server should finish its open requests, close its connections, and return. It is dropped five seconds after that moment.
    ///
    /// If it completes while the node runs, the node stops with an error.
    pub fn serve(
        mut self,
        serve: impl AsyncFnOnce(Node, TcpListener) -> Result<(), Box<dyn Error>> + 'static,
    ) -> Self {
        let own = Server::Own(Box::new(|node, listener| Box::pin(serve(node, listener))));
        if self.server.replace(own).is_some() {
            self.mistake = Some(TWO_SERVERS);
        }
        self
    }

    /// The sections of the node's file that features and the pool read.
    pub(crate) fn sections(&self) -> Vec<&'static str> {
        let backup = (!self.has_feature(backup_schedule::SECTION)).then_some(backup_schedule::SECTION);
        let built_in = self.built_in().filter(|it| it.has_section).map(|it| it.name);
        let pool = self.program.pool.as_ref().map(|_| POOL_SECTION);
        self.features.iter().map(|(name, _)| *name).chain(pool).chain(backup).chain(built_in).collect()
    }

    /// The routes of all features. Those of the program come first, and so have precedence.
    pub(crate) fn operator_routes(&self) -> Vec<Route> {
        self.feature_routes.iter().cloned().chain(self.built_in().flat_map(|it| (it.routes)())).collect()
    }

    /// Reads all settings, and puts the starts of the features before the other steps. Gives the program's own settings. Call it once.
    pub(crate) fn read_settings(&mut self, source: Source<'_>) -> Result<Arc<dyn Settings>, ConfigError> {
        let first = self.built_in().filter_map(|it| (it.prepare)(source).transpose());
        let first = first.collect::<Result<Vec<_>, _>>()?;
        self.program.first_steps.splice(..0, first);
        let starts = self.features.iter().map(|(_, prepare)| prepare(source));
        self.program.steps.splice(..0, starts.collect::<Result<Vec<_>, _>>()?);
        if !self.has_feature(backup_schedule::SECTION) {
            // Last, because a backup lacks the services that have not started.
            self.program.steps.extend(backup_schedule::prepare(source)?);
        }
        if !self.has_feature(entities::SECTION) {
            let section = EntitiesSection::read(source)?;
            self.program.late_kinds.push(Box::new(move |_, kinds| section.apply(kinds)));
        }
        if let Some(pool) = &mut self.program.pool {
            pool.read(source)?;
        }
        (self.settings)(source)
    }

    /// The built-in features that the program has not replaced.
    fn built_in(&self) -> impl Iterator<Item = &'static BuiltInFeature> {
        BUILT_IN.iter().filter(|it| !self.has_feature(it.name))
    }

    pub(crate) fn has_feature(&self, name: &str) -> bool {
        self.features.iter().any(|(other, _)| *other == name)
    }

    fn route<H, Args>(self, method: Method, path: &'static str, handler: H) -> Self
    where
        H: Handler<Args, Output: Responder> + Send + Sync,
        Args: FromRequest + 'static,
    {
        self.routes(move |routes| {
            routes.route(path, web::method(method.clone()).to(handler.clone()));
        })
    }

    fn step_unless_copy(
        self,
        action: String,
        run: impl AsyncFnOnce(Node) -> Result<(), Box<dyn Error>> + 'static,
    ) -> Self {
        self.step(
            action,
            async move |node| if node.service::<TrialCopy>().is_some() { Ok(()) } else { run(node).await },
        )
    }

    pub(crate) fn step(
        mut self,
        action: String,
        run: impl AsyncFnOnce(Node) -> Result<(), Box<dyn Error>> + 'static,
    ) -> Self {
        self.program.steps.push(Step::new(action, run));
        self
    }
}
