//! The routes below `/v1/catalog` that list services and their instances, whatever their health.

use std::collections::{BTreeMap, BTreeSet};

use actix_web::HttpResponse;
use serde::Serialize;
use synod_http::{HttpResult, RouteRequest};

use crate::consul::blocking::{self, indexed};
use crate::consul::json::{ConsulNode, ConsulWeights, EmptyObject};
use crate::consul::parameters::Parameters;
use crate::consul::visibility::addressed;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct CatalogEntry<'a> {
    #[serde(flatten)]
    node: ConsulNode<'a>,
    node_meta: EmptyObject,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    service_meta: &'a BTreeMap<String, String>,
    service_address: &'a str,
    service_port: u16,
    service_weights: ConsulWeights,
    service_enable_tag_override: bool,
}

/// Each service with the tags of all its instances.
pub(super) async fn services(request: RouteRequest) -> HttpResult<HttpResponse> {
    let (index, lists) = blocking::catalog(&request, &Parameters::of(&request)?).await?;
    let mut tags = BTreeMap::<&str, BTreeSet<&String>>::new();
    for instance in lists.iter().flat_map(addressed) {
        tags.entry(&instance.service).or_default().extend(&instance.tags);
    }
    Ok(indexed(index, tags))
}

pub(super) async fn service(request: RouteRequest) -> HttpResult<HttpResponse> {
    let parameters = Parameters::of(&request)?;
    let list = blocking::service(&request, &parameters).await?;
    let entries = addressed(&list).filter(|it| parameters.matches_tags(it)).map(|instance| CatalogEntry {
        node: ConsulNode::of(instance),
        node_meta: EmptyObject {},
        service_id: &instance.id,
        service_name: &instance.service,
        service_tags: &instance.tags,
        service_meta: &instance.metadata,
        service_address: &instance.address,
        service_port: instance.port,
        service_weights: ConsulWeights::of(instance),
        service_enable_tag_override: false,
    });
    Ok(indexed(list.index, entries.collect::<Vec<_>>()))
}
