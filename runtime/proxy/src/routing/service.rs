//! [`Routing`]: keeps a node's routes in step with their document, and checks each new version before it is stored.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix_web::http::StatusCode;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod::Node;
use synod::internal::actors::actor::ShareCounter;
use synod::node::{Problem, Service, Serving};
use synod::services::entities::ClusterEntities;
use synod::services::members::Cluster;
use synod_discovery::config::{ConfigCentre, Document, DocumentError, LiveConfig};
use synod_discovery::registry::Registry;
use synod_http::internal::{ConnectionLimit, TokenFile};
use synod_http::{HttpError, HttpResult};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::auth::identity::Authentication;
use crate::auth::node_login::NodeLogin;
use crate::document::error::RoutesError;
use crate::document::stored::{StoredRoutes, with_mark};
use crate::document::table::{ROUTES_DOCUMENT, RouteTable};
use crate::login::key_sets::KeySets;
use crate::rate_limit::limiter::ClientLimiter;
use crate::routing::live_table::{LiveTable, RouteSource, UNMARKED_TEXT, UNMARKED_VERSION};
use crate::routing::metrics::RouteFamilies;
use crate::routing::program_check::{self, CHECK_INTERVAL};
use crate::routing::strict_mark::{StrictMark, UnmarkedRoutes};

/// How often a node without a version looks whether a document exists.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum time that a start waits to learn whether the cluster needs `strict = true`.
const MARK_TIMEOUT: Duration = Duration::from_secs(3);

/// The routes of a node that serves the gateway.
pub(crate) struct Routing {
    pub(super) tables: watch::Sender<Arc<LiveTable>>,
    pub(super) limiter: ClientLimiter,
    pub(super) tokens: Option<TokenFile>,
    /// The open streams of live reads. Each may hold one of `connections_max` for ever.
    pub(super) streams: ShareCounter,
    pub(super) connections_max: usize,
    pub(super) connection_limit: Arc<ConnectionLimit>,
    inputs: Mutex<TableInputs>,
    registry: Registry,
    cluster: Cluster,
    has_login: AtomicBool,
    /// Where the routes in force do not fit the program.
    mismatches: Mutex<Vec<String>>,
}

/// The lock around it also orders changes of the table.
struct TableInputs {
    source: RouteSource,
    /// The routes of the version in `source`.
    stored: Arc<RouteTable>,
    defaults: Arc<RouteTable>,
    /// `None` until the node has read it.
    unmarked: Option<UnmarkedRoutes>,
    families: RouteFamilies,
    key_sets: KeySets,
}

/// Gives the gateway routes that hold while the cluster has no document of routes. Call it in `App::on_start`.
///
/// A node without `proxy.listen` only checks them. They have to fit the kinds that the node hosts.
/// If a cluster from release 0.4.0 still needs `strict = true` and they lack it, the node serves no route and is not ready.
///
/// # Errors
/// [`RoutesError`]. The routes stay as they were.
pub fn set_default_routes(node: &Node, toml: &str) -> Result<(), RoutesError> {
    let table = Arc::new(RouteTable::parse_text(toml)?);
    program_check::at_start(node, &table).map_err(|mistake| mistake.in_text(toml))?;
    if let Some(routing) = node.service::<Routing>() {
        routing.change(|inputs| inputs.defaults = table);
    }
    Ok(())
}

/// As [`set_default_routes`], but fails at once if the cluster needs `strict = true`. Without a majority, the gateway waits for that answer.
pub(crate) async fn start_default_routes(node: &Node, toml: &str) -> Result<(), Box<dyn Error>> {
    set_default_routes(node, toml)?;
    if RouteTable::parse_text(toml)?.is_marked() {
        return Ok(());
    }
    let mark = StrictMark::of(node)?;
    match timeout(MARK_TIMEOUT, mark.read()).await {
        Ok(Ok(UnmarkedRoutes::Refused)) => Err(UNMARKED_TEXT.into()),
        Ok(Ok(UnmarkedRoutes::Accepted) | Err(_)) | Err(_) => Ok(()),
    }
}

/// Lets the routes be written through this node, and refuses a version with a mistake.
pub(crate) async fn check_writes(node: &Node) -> Result<(), Box<dyn Error>> {
    let cluster = node.cluster()?;
    let check = move |document: &Document| check_version(cluster.clone(), document.clone()).boxed();
    ConfigCentre::start(node).await?.await_check_of_writes(ROUTES_DOCUMENT, Arc::new(check));
    Ok(())
}

/// Gives the text to store.
async fn check_version(cluster: Cluster, document: Document) -> Result<Document, String> {
    let table = RouteTable::parse(&document).map_err(|error| error.to_string())?;
    let node = cluster.node().ok_or("the node has ended")?;
    program_check::before_storing(&node, &table, document.text()).await?;
    if table.is_marked() {
        return Ok(document);
    }
    let mark = StrictMark::of(&node).map_err(|error| error.to_string())?;
    match mark.read().await {
        Ok(UnmarkedRoutes::Accepted) => with_mark(&document).map_err(|error| error.to_string()),
        Ok(UnmarkedRoutes::Refused) => Err(UNMARKED_TEXT.to_owned()),
        Err(error) => {
            Err(format!("cannot read whether the routes need `strict = true`, so try again: {error}"))
        }
    }
}

/// The version in force and its routes. A node that does not serve the gateway reads the released one.
pub(super) async fn in_force(node: &Node) -> HttpResult<(Option<u64>, Arc<RouteTable>)> {
    if let Some(routing) = node.service::<Routing>() {
        let live = routing.tables.borrow();
        return match live.source.obstacle() {
            None => Ok((live.source.version(), live.table.clone())),
            Some(text) => Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, text)),
        };
    }
    let Some(centre) = ConfigCentre::of(node) else { return Ok(Default::default()) };
    match centre.version(ROUTES_DOCUMENT, None).await {
        Ok(version) => match version.document.parse()? {
            StoredRoutes::Marked(table) => Ok((Some(version.info.number), table)),
            StoredRoutes::Absent | StoredRoutes::Unmarked => {
                Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, UNMARKED_VERSION))
            }
        },
        Err(DocumentError::NotFound(_)) => Ok(Default::default()),
        Err(error) => Err(error.into()),
    }
}

impl Routing {
    pub(crate) async fn start(
        node: &Node,
        tokens: Option<PathBuf>,
        connections_max: usize,
        connection_limit: Arc<ConnectionLimit>,
    ) -> Result<Arc<Self>, Box<dyn Error>> {
        let tokens = tokens.map(|path| TokenFile::start(path, node)).transpose()?;
        let limiter = ClientLimiter::start(node).await?;
        let registry = Registry::start(node).await?;
        registry.keep_on_disk().await;
        let centre = ConfigCentre::start(node).await?;
        let mut stored = centre.subscribe(ROUTES_DOCUMENT).await?;
        let (source, mut families) = (RouteSource::Unknown, RouteFamilies::register(node));
        let tables = watch::Sender::new(Arc::new(LiveTable::new(source, Arc::default(), &mut families)));
        let key_sets = KeySets::new(node.cluster()?, node.env().clone());
        let inputs = TableInputs {
            source,
            stored: Arc::default(),
            defaults: Arc::default(),
            unmarked: None,
            families,
            key_sets,
        };
        let routing = Arc::new(Self {
            tables,
            limiter,
            tokens,
            streams: ShareCounter::default(),
            connections_max,
            connection_limit,
            registry,
            cluster: node.cluster()?,
            inputs: Mutex::new(inputs),
            has_login: false.into(),
            mismatches: Mutex::default(),
        });
        routing.follow(&centre, &stored).now_or_never();
        let follower = routing.clone();
        node.cluster()?.spawn_task(async move {
            loop {
                follower.follow(&centre, &stored).await;
                let has_version = stored.version().is_some();
                tokio::select! {
                    biased;
                    changed = stored.changed_or_lost() => if changed.is_none() { return },
                    () = sleep(POLL_INTERVAL), if !has_version => {}
                }
            }
        });
        node.cluster()?.spawn_task(routing.clone().check_program(node.cluster()?));
        node.cluster()?.spawn_task(routing.clone().follow_mark(StrictMark::of(node)?));
        node.add_service(routing.clone());
        Self::find_login(node);
        Ok(routing)
    }

    /// The gateway and the login start in either order, so both call it.
    pub(crate) fn find_login(node: &Node) {
        if let Some((routing, login)) = node.service::<Self>().zip(node.service::<NodeLogin>()) {
            routing.has_login.store(login.is_configured(), Ordering::Relaxed);
        }
    }

    /// Default routes may lack rules that the document has, so they hold only if it is known that there is none.
    async fn follow(&self, centre: &ConfigCentre, stored: &LiveConfig<StoredRoutes>) {
        match (stored.version(), StoredRoutes::clone(&stored.try_get().unwrap_or_default())) {
            (Some(version), StoredRoutes::Marked(table)) => {
                return self.change(|inputs| {
                    (inputs.source, inputs.stored) = (RouteSource::Version(version), table)
                });
            }
            (_, StoredRoutes::Unmarked) => {
                return self.change(|inputs| inputs.source = RouteSource::UnmarkedVersion);
            }
            (None, StoredRoutes::Marked(_)) | (_, StoredRoutes::Absent) => {}
        }
        let Ok(documents) = centre.list().await else {
            if centre.is_known_absent(ROUTES_DOCUMENT) && self.inputs.lock().source == RouteSource::Unknown {
                self.change(|inputs| inputs.source = RouteSource::Defaults);
            }
            return;
        };
        let source = match documents.get(ROUTES_DOCUMENT).and_then(|state| state.released.as_ref()) {
            None => RouteSource::Defaults,
            Some(version) if version.document.parse::<StoredRoutes>().is_err() => RouteSource::Unreadable,
            // It is about to be in force.
            Some(_) => return,
        };
        if self.inputs.lock().source != source {
            self.change(|inputs| inputs.source = source);
        }
    }

    /// Follows the cluster's mark until it is set. Sets it once marked routes are in force on this node.
    async fn follow_mark(self: Arc<Self>, mark: StrictMark) {
        let mut tables = self.tables.subscribe();
        loop {
            let is_marked = tables.borrow_and_update().table.is_marked();
            let unmarked = match mark.read().await.ok() {
                Some(UnmarkedRoutes::Refused) if is_marked => {
                    mark.set().await.ok().map(|()| UnmarkedRoutes::Accepted)
                }
                read => read,
            };
            let Some(unmarked) = unmarked else {
                sleep(POLL_INTERVAL).await;
                continue;
            };
            self.learn(unmarked);
            if unmarked == UnmarkedRoutes::Accepted {
                return;
            }
            let _due = timeout(CHECK_INTERVAL, tables.changed()).await;
        }
    }

    /// A new table ends all live reads, so there is one only if the answer changes the routes.
    fn learn(&self, unmarked: UnmarkedRoutes) {
        let source = {
            let mut inputs = self.inputs.lock();
            inputs.unmarked = Some(unmarked);
            inputs.source_in_force()
        };
        let shown = self.tables.borrow().source;
        if source != shown {
            self.change(|_| ());
        }
    }

    async fn check_program(self: Arc<Self>, cluster: Cluster) {
        let mut tables = self.tables.subscribe();
        loop {
            let (live, mut pause) = (tables.borrow_and_update().clone(), POLL_INTERVAL);
            if let Some(node) = cluster.node().filter(|node| !synod_app::internal::is_starting(node)) {
                let found = program_check::problems(&node, &live).await;
                if self.follow_renames() {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                let mut known = self.mismatches.lock();
                found.iter().filter(|it| !known.contains(it)).for_each(|it| tracing::warn!("{it}"));
                (*known, pause) = (found, CHECK_INTERVAL);
            }
            let _due = timeout(pause, tables.changed()).await;
        }
    }

    /// Replaces the routes if this node has learned that they have the new name of a kind. Says whether it did.
    fn follow_renames(&self) -> bool {
        let table = self.tables.borrow().table.clone();
        let is_outdated = self.with_stored_kinds(&table).is_some();
        if is_outdated {
            self.change(|_| ());
        }
        is_outdated
    }

    /// After a mistake, the routes with a new name reach no kind, which is reported as a mismatch.
    fn with_stored_kinds(&self, table: &RouteTable) -> Option<RouteTable> {
        table.with_stored_kinds(self.cluster.pools().as_deref()).ok()?
    }

    fn change(&self, change: impl FnOnce(&mut TableInputs)) {
        let inputs = &mut *self.inputs.lock();
        change(inputs);
        let source = inputs.source_in_force();
        let table = match source {
            RouteSource::Version(_) => inputs.stored.clone(),
            RouteSource::Defaults => inputs.defaults.clone(),
            RouteSource::Unknown | RouteSource::Unreadable => Arc::default(),
            RouteSource::UnmarkedVersion | RouteSource::UnmarkedDefaults => {
                tracing::error!(reason = source.obstacle(), "the gateway serves no route");
                Arc::default()
            }
        };
        let table = self.with_stored_kinds(&table).map_or(table, Arc::new);
        inputs.key_sets.follow_only(&table.issuers);
        self.tables.send_replace(Arc::new(LiveTable::new(source, table, &mut inputs.families)));
    }
}

impl Service for Routing {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        // So that the first requests after a start find their kinds.
        self.follow_renames();
        let obstacle = self.tables.borrow().source.obstacle();
        Box::pin(ready(obstacle.map_or(Ok(()), |text| Err(Problem::new("proxy", text)))))
    }

    fn serving(&self) -> BoxFuture<'_, Result<Serving, Problem>> {
        let serving = if self.registry.has_lists() { Serving::Gateway } else { Serving::Neutral };
        Box::pin(async move { self.readiness().await.map(|()| serving) })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let table = self.tables.borrow().table.clone();
        let needs_tokens = table.routes.iter().any(|it| matches!(it.authentication, Authentication::Token));
        let text = "a route needs tokens, and this node refuses its requests: set proxy.tokens";
        let problem = (needs_tokens && self.tokens.is_none()).then(|| Problem::new("proxy", text));
        let needs_login = table.routes.iter().any(|it| matches!(it.authentication, Authentication::Login));
        let text = "a route needs a login, and this node refuses its requests: set login.issuer, with the feature Login";
        let of_login =
            (needs_login && !self.has_login.load(Ordering::Relaxed)).then(|| Problem::new("proxy", text));
        let of_keys = table.issuers.iter().filter_map(|it| Some(Problem::new("proxy", it.problem()?)));
        let of_routes = self.mismatches.lock().clone().into_iter().map(|it| Problem::new("proxy", it));
        Box::pin(ready(problem.into_iter().chain(of_login).chain(of_keys).chain(of_routes).collect()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let live = self.tables.borrow().clone();
        let status = json!({ "version": live.source.version(), "routes": live.routes.len(), "limits": self.limiter.status() });
        Box::pin(ready(Some(("proxy", status))))
    }
}

impl TableInputs {
    /// The program's routes hold only if they are marked, or the cluster accepts them without the mark.
    fn source_in_force(&self) -> RouteSource {
        let lacks_mark = !self.defaults.is_marked() && !self.defaults.routes.is_empty();
        if self.source != RouteSource::Defaults || !lacks_mark {
            return self.source;
        }
        match self.unmarked {
            Some(UnmarkedRoutes::Accepted) => RouteSource::Defaults,
            Some(UnmarkedRoutes::Refused) => RouteSource::UnmarkedDefaults,
            None => RouteSource::Unknown,
        }
    }
}
