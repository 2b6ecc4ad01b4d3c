//! The mesh as a feature of a node, and the section `[mesh]`.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use synod::Node;
use synod_app::Feature;
use synod_discovery::config::ConfigCentre;
use synod_discovery::registry::Registry;
use synod_http::Route;
use synod_macros::boxed;

use crate::mesh::issuer::{AuthorityFiles, MeshIssuer};
use crate::mesh::routes;
use crate::mesh::rules::{MeshRules, RULES_DOCUMENT};
use crate::mesh::traffic::TrafficLog;
use crate::settings::SettingFault;

const DAY_MS: u64 = 86_400_000;

/// The service mesh. Add it with `App::feature::<Mesh>()`. A node with `mesh.key` serves sidecars, and its API gateway can call them.
#[non_exhaustive]
pub struct Mesh;

/// The section `[mesh]`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MeshSettings {
    authority: Option<PathBuf>,
    key: Option<PathBuf>,
    lifetime_ms: Option<u64>,
    #[serde(skip)]
    issuer: Option<Arc<MeshIssuer>>,
}

impl Feature for Mesh {
    const NAME: &'static str = "mesh";
    type Settings = MeshSettings;

    /// A simulated node has no files.
    fn prepare(settings: &mut MeshSettings, folder: Option<&Path>) -> Result<(), SettingFault> {
        let (lifetime_ms, range) = (settings.lifetime_ms.unwrap_or(DAY_MS), 5_000..=30 * DAY_MS);
        if !range.contains(&lifetime_ms) {
            return Err(("mesh.lifetime_ms", format!("has to be {} to {}", range.start(), range.end())));
        }
        match (&settings.authority, &settings.key, folder) {
            (Some(_), None, _) => Err(("mesh.authority", "needs mesh.key".to_owned())),
            (None, Some(_), _) => Err(("mesh.key", "needs mesh.authority".to_owned())),
            (Some(roots), Some(key), Some(folder)) => {
                let lifetime = Duration::from_millis(lifetime_ms);
                let files = AuthorityFiles { roots: folder.join(roots), key: folder.join(key), lifetime };
                settings.issuer = Some(MeshIssuer::load(files)?);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    async fn start(node: Node, settings: MeshSettings) -> Result<(), Box<dyn Error>> {
        start(node, settings).await
    }

    fn routes() -> Vec<Route> {
        routes::all()
    }
}

#[boxed]
async fn start(node: Node, settings: MeshSettings) -> Result<(), Box<dyn Error>> {
    ConfigCentre::start(&node).await?.check_writes(RULES_DOCUMENT, |document| {
        MeshRules::parse(document).map(drop).map_err(|error| error.to_string())
    });
    let Some(issuer) = settings.issuer else { return Ok(()) };
    Registry::start(&node).await?;
    TrafficLog::start(&node).await?;
    node.cluster()?.spawn_task(issuer.clone().follow_files());
    node.add_service(issuer);
    Ok(())
}
