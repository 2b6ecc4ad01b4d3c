//! Runs an application on threads of its own, in a program that keeps its `main`, signals and logging.

use std::net::{Ipv4Addr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use std::{fmt, thread};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use synod::internal::cluster::node::DataCheck;
use synod::node::{Node, Service};
use synod::services::entities::NodeEntities;
use synod_commands::failure::Failure;
use synod_commands::processes::{Place, Root, prepare};
use synod_commands::signals::ReloadSignals;
use tokio::sync::{SetOnce, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::app::App;
use crate::process::identity_reload::IdentityFiles;
use crate::process::listeners::Listeners;
use crate::process::node_plan::{ACTOR_GRACE, GRACE, NodePlan, new_system};
use crate::process::options::NodeFile;
use crate::startup::{Program, is_starting};

/// As much as a main thread has, where `App::run` runs the same hooks.
pub(crate) const STACK_BYTES: usize = 8 << 20;
/// Maximum time for a shutdown that the node begins itself. A step that needs a stuck thread never ends.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time for which a start waits for the comparison with the stored data. That needs a majority, which may start later.
const DATA_CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// The time between two looks at that comparison, during the start and after it.
const STARTING_POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const PANICKED: &str = "the program panicked during its start";
/// Follows a refusal, whose way out can be a request that needs a majority.
const AFTER_REFUSAL: &str = "This node has stopped. If no majority runs without it, start the earlier program before you send a request";

/// Why a node of [`App::start`] did not start, or stopped by itself. It has the sentence with which [`App::run`] would end.
#[derive(Clone, Debug)]
pub struct AppError(String);

impl App {
    /// Starts one node with this configuration file, from any tokio runtime. It completes when the node serves its ports.
    ///
    /// `make` runs on a new thread, because an `App` is not `Send`. The node runs until [`Node::shutdown`], which also closes its ports.
    /// Logging and the signals that stop a process stay with the caller. Dropping this future stops the node in the background.
    ///
    /// # Errors
    /// A mistake in the file or the program, a port or directory in use, or the error of a hook. The node has stopped then.
    ///
    /// It also fails if the program would misread its stored data. The node starts before that comparison if no majority of the cluster
    /// answers within ten seconds, if its pool waits for another node, or if it is one of several founders and has an empty directory.
    /// Then [`ended`](App::ended) gives that error later.
    pub async fn start(
        config: impl Into<PathBuf>,
        make: impl FnOnce() -> Self + Send + 'static,
    ) -> Result<Node, AppError> {
        start_thread(Some(config.into()), Box::new(make)).await
    }

    /// As [`start`](App::start), for tests and trials. The node is a cluster of its own, on free ports of 127.0.0.1.
    ///
    /// Its data and certificates are in a temporary directory, which [`Node::shutdown`] deletes. It has no `listen.app`.
    ///
    /// # Errors
    /// As [`start`](App::start).
    pub async fn start_temporary(make: impl FnOnce() -> Self + Send + 'static) -> Result<Node, AppError> {
        start_thread(None, Box::new(make)).await
    }

    /// Completes when a node of [`start`](App::start) has stopped: after a shutdown, a failure, or its removal from the cluster.
    ///
    /// # Errors
    /// Its disk or a listener failed, it would misread its stored data, or [an entity hangs](Node::stuck). End the process then.
    /// For any other node it fails at once.
    pub async fn ended(node: &Node) -> Result<(), AppError> {
        let guest = node.service::<GuestService>();
        let guest = guest.ok_or_else(|| AppError("App::ended takes only a node of App::start".to_owned()))?;
        guest.ended.wait().await;
        guest.failure.get().cloned().map_or(Ok(()), Err)
    }
}

impl fmt::Display for AppError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for AppError {}

/// Connects the node's shutdown to the thread that owns its listeners.
struct GuestService {
    /// Requests to close the listeners.
    stops: mpsc::UnboundedSender<oneshot::Sender<()>>,
    failure: OnceLock<AppError>,
    ended: SetOnce<()>,
    temporary: Mutex<Option<Root>>,
}

impl Service for GuestService {
    fn stop_serving(&self) -> BoxFuture<'_, ()> {
        let (reply, closed) = oneshot::channel();
        // Either error means that the listeners are closed.
        let _ = self.stops.send(reply);
        closed.map(drop).boxed()
    }

    fn end(&self) {
        drop(self.temporary.lock().unwrap_or_else(PoisonError::into_inner).take());
        let _ = self.ended.set(());
    }
}

/// The thread's end of a call of `start`.
struct StartCaller {
    result: mpsc::UnboundedSender<Result<Node, Failure>>,
    /// Fails if the caller dropped its future, also with the node already on its way.
    received: oneshot::Receiver<()>,
}

async fn start_thread(
    config: Option<PathBuf>,
    make: Box<dyn FnOnce() -> App + Send>,
) -> Result<Node, AppError> {
    let ((result, mut results), (receipt, received)) = (mpsc::unbounded_channel(), oneshot::channel());
    let body = move || {
        let caller = StartCaller { result: result.clone(), received };
        let ended =
            new_system().and_then(|system| system.block_on(async { run(make(), config, caller).await }));
        // The caller reads this only if it got no node.
        let _ = result.send(ended.and(Err(Failure::new("the node stopped during its start"))));
    };
    let spawned = thread::Builder::new().name("synod-app".to_owned()).stack_size(STACK_BYTES).spawn(body);
    spawned.map_err(|error| AppError(format!("cannot start the node: {error}")))?;
    let started = results.recv().await.unwrap_or_else(|| Err(Failure::new(PANICKED)));
    let _ = receipt.send(());
    started.map_err(|failure| AppError(failure.to_string()))
}

async fn run(mut app: App, config: Option<PathBuf>, caller: StartCaller) -> Result<(), Failure> {
    if let Some(mistake) = app.mistake {
        return Err(Failure::new(mistake));
    }
    let (path, temporary) = match config {
        Some(path) => (path, None),
        None => temporary_files(app.name).map(|(path, root)| (path, Some(root)))?,
    };
    let (plan, listeners) = NodePlan::read(&mut app, &NodeFile { path, set: Vec::new() })?;
    let identity = IdentityFiles::read(plan.config.tls.clone());
    let node = (app.configure)(plan.builder()?).start().await.map_err(Failure::of)?;
    actix_rt::spawn(identity.follow(node.clone(), ReloadSignals::NONE).boxed_local());
    serve(&node, plan, app.program, listeners, temporary, caller).await
}

/// Gives the configuration file of a single node, and the directory that holds it.
fn temporary_files(cluster: &'static str) -> Result<(PathBuf, Root), Failure> {
    let root = Root::open(None, cluster)?;
    let (name, free) = ("node-1".to_owned(), SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
    let place =
        Place { cluster, directory: root.path().join(&name), name, http: free, app: None, quic: free };
    let path = place.config();
    prepare(root.path(), &[place])?;
    Ok((path, root))
}

/// Returns when the node has ended, because the tasks of hooks end with this thread.
async fn serve(
    node: &Node,
    plan: NodePlan,
    program: Program,
    mut listeners: Listeners,
    temporary: Option<Root>,
    caller: StartCaller,
) -> Result<(), Failure> {
    let ((stops, mut requests), temporary) = (mpsc::unbounded_channel(), Mutex::new(temporary));
    let guest = Arc::new(GuestService { stops, failure: OnceLock::new(), ended: SetOnce::new(), temporary });
    node.add_service(guest.clone());
    let on_started = async {
        let _no_majority = timeout(DATA_CHECK_TIMEOUT, data_accepted(node)).await;
        drop(caller.result.send(Ok(node.clone())));
    };
    let serving = plan.serve(program, node, &mut listeners, on_started);
    let stop = tokio::select! {
        biased;
        reply = requests.recv() => Ok(reply),
        Err(_) = caller.received => Ok(None),
        _ = guest.ended.wait() => Ok(None),
        failure = node.failed() => Err(Failure::of(failure)),
        reason = node.stuck() => Err(Failure::new(format!("restart this process, because {reason}"))),
        reason = data_refused(node) => Err(Failure::new(reason)),
        served = AssertUnwindSafe(serving).catch_unwind() => {
            served.unwrap_or_else(|_| Err(Failure::new(PANICKED))).map(|()| None)
        }
    };
    let (reply, served) = match stop {
        Ok(reply) => (reply, Ok(())),
        Err(mut failure) => {
            // Also if a hook has met the refusal first.
            if matches!(node.data_check(), DataCheck::Refused(_)) {
                failure = Failure::new(format!("{failure}. {AFTER_REFUSAL}"));
            }
            tracing::error!(node = %node.name(), %failure, "shutting down");
            guest.failure.get_or_init(|| AppError(failure.to_string()));
            (None, Err(failure))
        }
    };
    listeners.stop(node).await;
    drop(requests);
    if let Some(reply) = reply {
        // If the caller of `shutdown` is gone, such as a hook or a route that was dropped above, the node does its work.
        let _ = reply.send(());
        guest.ended.wait().await;
    } else {
        let _late = timeout(SHUTDOWN_TIMEOUT, node.shutdown_with(ACTOR_GRACE, GRACE)).await;
        guest.end();
    }
    served
}

async fn data_accepted(node: &Node) {
    while !matches!(node.data_check(), DataCheck::Passed | DataCheck::Blocked(_)) {
        if node.data_check() == DataCheck::Pending && awaits_founders(node) {
            return;
        }
        sleep(STARTING_POLL_INTERVAL).await;
    }
}

/// The caller may start the other founders only after this one. A node that joins has an empty directory too, but its cluster has data.
fn awaits_founders(node: &Node) -> bool {
    let Ok(cluster) = node.cluster() else { return false };
    let founders = cluster.founders();
    let names = || founders.voters.iter().chain(&founders.witnesses);
    let is_one_of_several = names().count() > 1 && names().any(|name| name == node.name());
    is_one_of_several && node.is_disk_new() && cluster.view().number == 0
}

/// Gives the reason. A node of `App::run` stays unready instead, which a deploy sees. A guest's own server would look healthy.
async fn data_refused(node: &Node) -> String {
    loop {
        match node.data_check() {
            DataCheck::Refused(reason) => return reason,
            DataCheck::Passed | DataCheck::Blocked(_) if !is_starting(node) => sleep(POLL_INTERVAL).await,
            _ => sleep(STARTING_POLL_INTERVAL).await,
        }
    }
}
