//! `GET /http_sd`: the instances as targets for Prometheus's `http_sd_configs`.

use std::collections::BTreeMap;

use actix_web::HttpResponse;
use serde::Serialize;
use synod::protocols::small_code::CollectMap;
use synod_http::{HttpResult, RouteRequest};

use crate::consul::parameters::Parameters;
use crate::consul::visibility::{addressed, key_of, readable, synced_registry};
use crate::registry::RegisteredInstance;

#[derive(Serialize)]
struct TargetGroup {
    targets: [String; 1],
    labels: BTreeMap<String, String>,
}

/// Critical instances are listed too: Prometheus should see them fail.
pub(super) async fn targets(request: RouteRequest) -> HttpResult<HttpResponse> {
    let parameters = Parameters::of(&request)?;
    let services: Vec<&str> = parameters.all("service").collect();
    services.iter().try_for_each(|service| request.check_read(&key_of(service)))?;
    let mut lists = readable(&request, &*synced_registry(&request).await?);
    lists.retain(|list| services.is_empty() || services.contains(&list.service.as_str()));
    let instances = lists.iter().flat_map(addressed).filter(|it| it.port != 0 && parameters.matches_tags(it));
    Ok(HttpResponse::Ok().json(instances.map(target_group).collect::<Vec<_>>()))
}

fn target_group(instance: &RegisteredInstance) -> TargetGroup {
    let (address, port) = (&instance.address, instance.port);
    let target =
        if address.contains(':') { format!("[{address}]:{port}") } else { format!("{address}:{port}") };
    let fixed = [
        ("service", instance.service.clone()),
        ("id", instance.id.clone()),
        ("zone", instance.zone.clone()),
        ("health", instance.health.to_string()),
        // With commas at both ends, `.*,NAME,.*` matches a tag at any position.
        ("tags", format!(",{},", instance.tags.join(","))),
    ];
    let fixed = fixed.map(|(name, value)| (format!("__meta_synod_{name}"), value));
    // Prometheus drops the whole answer for one invalid name.
    let label = |key: &str| key.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    let metadata = instance.metadata.iter();
    let metadata =
        metadata.map(|(key, value)| (format!("__meta_synod_metadata_{}", label(key)), value.clone()));
    TargetGroup { targets: [target], labels: fixed.into_iter().chain(metadata).collect_map() }
}
