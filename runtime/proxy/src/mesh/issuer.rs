//! [`MeshIssuer`]: the authority of a node, which follows its files, and the certificate of that node's API gateway.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use hyper::StatusCode;
use parking_lot::Mutex;
use rcgen::KeyPair;
use serde_json::{Value, json};
use synod::Node;
use synod::node::{Problem, Service};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::document::mesh_names::GATEWAY;
use crate::mesh::authority::MeshAuthority;
use crate::mesh::certificate::unix_seconds;
use crate::mesh::identity::MeshIdentity;
use crate::message::error::ProxyError;
use crate::settings::SettingFault;
use crate::upstream::tls::InstanceTls;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Only a node with `mesh.key` has this service.
pub(super) struct MeshIssuer {
    pub(super) loaded: watch::Sender<Arc<LoadedAuthority>>,
    pub(super) files: AuthorityFiles,
    /// Why the present files are not in force.
    fault: Mutex<Option<SettingFault>>,
}

pub(super) struct AuthorityFiles {
    pub(super) roots: PathBuf,
    pub(super) key: PathBuf,
    /// Of the certificates that it issues.
    pub(super) lifetime: Duration,
}

/// It is replaced when the files change, and when the gateway's certificate is due.
pub(super) struct LoadedAuthority {
    pub(super) authority: MeshAuthority,
    texts: [String; 2],
    gateway: MeshIdentity,
    renewal_time: u64,
    by_service: Mutex<BTreeMap<String, Arc<InstanceTls>>>,
}

/// The TLS with which this node's API gateway calls a service of the mesh.
pub(crate) fn gateway_tls(node: &Node, service: &str) -> Result<Arc<InstanceTls>, ProxyError> {
    let issuer = node.service::<MeshIssuer>().ok_or_else(|| {
        let message = "this node cannot call into the mesh: set mesh.authority and mesh.key";
        ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_certificate", message)
    })?;
    let loaded = issuer.loaded.borrow();
    let mut by_service = loaded.by_service.lock();
    if let Some(tls) = by_service.get(service) {
        return Ok(tls.clone());
    }
    Ok(by_service.entry(service.to_owned()).or_insert(loaded.gateway.tls_to(service)).clone())
}

impl MeshIssuer {
    pub(super) fn load(files: AuthorityFiles) -> Result<Arc<Self>, SettingFault> {
        let loaded = watch::Sender::new(LoadedAuthority::new(files.read()?, files.lifetime)?);
        Ok(Arc::new(Self { loaded, files, fault: Mutex::default() }))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the files are outside the node's disk, and a simulated node has none"
    )]
    pub(super) async fn follow_files(self: Arc<Self>) {
        loop {
            sleep(RELOAD_INTERVAL).await;
            let issuer = self.clone();
            let Ok(read) = spawn_blocking(move || issuer.files.read()).await else { return };
            let fault = read.and_then(|texts| self.update(texts)).err();
            if fault.is_some() {
                let last_good = self.loaded.borrow().texts.clone();
                // The gateway needs its renewals meanwhile. The next round repeats one that fails.
                let _ = self.update(last_good);
            }
            *self.fault.lock() = fault;
        }
    }

    fn update(&self, texts: [String; 2]) -> Result<(), SettingFault> {
        let before = self.loaded.borrow().clone();
        let is_changed = texts != before.texts;
        if is_changed || unix_seconds() >= before.renewal_time {
            self.loaded.send_replace(LoadedAuthority::new(texts, self.files.lifetime)?);
        }
        if is_changed {
            tracing::info!("the changed authority of the mesh is in force");
        }
        Ok(())
    }
}

impl AuthorityFiles {
    fn read(&self) -> Result<[String; 2], SettingFault> {
        let read = |key, path: &PathBuf| {
            fs::read_to_string(path)
                .map_err(|error| (key, format!("cannot read {}: {error}", path.display())))
        };
        Ok([read("mesh.authority", &self.roots)?, read("mesh.key", &self.key)?])
    }
}

impl LoadedAuthority {
    fn new(texts: [String; 2], lifetime: Duration) -> Result<Arc<Self>, SettingFault> {
        let authority = MeshAuthority::new(&texts[0], &texts[1])?;
        let issue = || -> Result<_, Box<dyn Error>> {
            let key = KeyPair::generate()?;
            MeshIdentity::new(
                &authority.roots,
                &authority.issue(GATEWAY, &key, lifetime)?,
                &key.serialize_pem(),
            )
        };
        let gateway =
            issue().map_err(|error| ("mesh.key", format!("cannot issue a certificate: {error}")))?;
        let renewal_time = gateway.certificate.renewal_time();
        Ok(Arc::new(Self { authority, texts, gateway, renewal_time, by_service: Mutex::default() }))
    }
}

impl Service for MeshIssuer {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |(key, reason): &SettingFault| {
            Problem::new("mesh", format!("the mesh keeps its earlier authority, because of {key}: {reason}"))
        };
        Box::pin(ready(self.fault.lock().iter().map(problem).collect()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(ready(Some(("mesh", json!({ "domain": self.loaded.borrow().authority.domain })))))
    }
}
