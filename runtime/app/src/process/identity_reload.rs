//! Renews a node's identity when the files of `[tls]` change, or at a signal.
//!
//! It compares contents, so it also notices a swapped symbolic link.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use synod::node::{Node, NodeOperations, Problem, ProblemKind, Service, TlsConfig, TlsFiles};
use synod::telemetry::Certificates;
use synod_commands::failure::Failure;
use synod_commands::signals::ReloadSignals;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Refused files are tried again, because the peers and the time change too.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct IdentityFiles {
    files: TlsConfig,
    /// The hash of the files in use.
    applied: u64,
}

/// Why the present files are not in use, and the certificates that are.
struct RefusedIdentity(watch::Receiver<Option<String>>, Option<Certificates>);

impl IdentityFiles {
    /// Call it before the node reads the files, so that no change is missed.
    pub(super) fn read(files: TlsConfig) -> Self {
        Self { applied: hash_of(&files), files }
    }

    pub(super) async fn follow(mut self, node: Node, mut signals: ReloadSignals) {
        let (refusal, reported) = watch::channel(None);
        node.add_service(Arc::new(RefusedIdentity(reported, node.metrics().certificates().cloned())));
        let (mut seen, mut due) = (self.applied, Instant::now());
        loop {
            let is_asked = timeout(POLL_INTERVAL, signals.next()).await.is_ok();
            let hash = hash_of(&self.files);
            if hash != seen {
                // The other files may follow.
                (seen, due) = (hash, Instant::now() + POLL_INTERVAL);
            }
            if is_asked || (hash != self.applied && Instant::now() >= due) {
                match self.renew(&node).await {
                    Ok(()) => self.applied = hash,
                    Err(failure) => {
                        let text = Some(failure.to_string());
                        if refusal.send_replace(text.clone()) != text || is_asked {
                            tracing::error!(node = %node.name(), %failure, "the identity was not renewed");
                        }
                    }
                }
                due = Instant::now() + RETRY_INTERVAL;
            }
            if hash == self.applied {
                refusal.send_replace(None);
            }
        }
    }

    async fn renew(&self, node: &Node) -> Result<(), Failure> {
        let identity = self.files.read().map_err(Failure::of)?;
        node.system().transport().try_identity(&identity).await.map_err(Failure::of)?;
        node.renew_identity(&identity).map_err(Failure::of)?;
        let serial = &identity.certificate().serial;
        tracing::info!(node = %node.name(), %serial, "the identity was renewed");
        Ok(())
    }
}

impl Service for RefusedIdentity {
    fn start_obstacle(&self) -> Option<String> {
        let refusal =
            self.0.borrow().as_ref().map(|reason| format!("it has refused the files of [tls] ({reason})"));
        refusal.or_else(|| self.1.as_ref()?.expired_identity())
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |reason: &String| {
            let text =
                format!("the new files of [tls] are not in use: {reason}. Correct them before a restart");
            Problem::new("certificates", text).of_kind(ProblemKind::Certificate)
        };
        Box::pin(ready(self.0.borrow().iter().map(problem).collect()))
    }
}

fn hash_of(TlsConfig { authority, certificate, key, revoked }: &TlsConfig) -> u64 {
    let mut hasher = DefaultHasher::new();
    for file in [authority, certificate, key].into_iter().chain(revoked) {
        std::fs::read(file).ok().hash(&mut hasher);
    }
    hasher.finish()
}
