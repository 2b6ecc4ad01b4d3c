//! Turns the body of `PUT /v1/agent/service/register` into an instance. The registry checks names and limits.

use serde_json::Value;
use synod_http::HttpResult;

use crate::consul::fields::Fields;
use crate::registry::{Check, CheckKind, CheckTls, IdSource, Instance};

/// The fields that select a kind of check which the registry does not run.
const OTHER_CHECKS: [&str; 8] =
    ["Args", "Script", "ScriptArgs", "DockerContainerID", "H2PING", "UDP", "OSService", "AliasService"];

/// The instance that `body` describes, and who chose its id.
pub(super) fn instance(body: &[u8], default_address: Option<String>) -> HttpResult<(Instance, IdSource)> {
    let mut fields = Fields::of_body(body)?;
    let service: String = fields.take("Name")?.ok_or_else(|| fields.refusal("Name", "it is missing"))?;
    let (id, source) = match fields.take::<String>("ID")? {
        Some(id) => (id, IdSource::Client),
        None => (service.clone(), IdSource::ServiceName),
    };
    let address = fields.take("Address")?.or(default_address);
    let port = fields.take("Port")?.unwrap_or(0);
    let mut instance = Instance::new(service, id).at(address.unwrap_or_default(), port);
    instance.tags = fields.take("Tags")?.unwrap_or_default();
    instance.metadata = fields.take("Meta")?.unwrap_or_default();

    let mut weights = fields.take_object("Weights")?;
    instance.weight = weights.take("Passing")?.unwrap_or(1);
    weights.finish(&["Warning"])?;
    let mut locality = fields.take_object("Locality")?;
    instance.zone = locality.take("Zone")?.unwrap_or_default();
    locality.finish(&["Region"])?;

    let checks = [fields.take_object("Check")?].into_iter().chain(fields.take_objects("Checks")?);
    instance.checks = checks.filter(|it| !it.is_empty()).map(check).collect::<HttpResult<_>>()?;
    fields.expect("Namespace", "default")?;
    fields.expect("Partition", "default")?;
    // Only `catalog/register` could override tags.
    fields.finish(&["EnableTagOverride"])?;
    Ok((instance, source))
}

fn check(mut fields: Fields) -> HttpResult<Check> {
    let mut check = kind(&mut fields)?;
    check.id = fields.take("CheckID")?.unwrap_or_default();
    check.name = fields.take("Name")?.unwrap_or_default();
    check.timeout = fields.take_duration("Timeout")?.unwrap_or(check.timeout);
    check.deregister_after = fields.take_duration("DeregisterCriticalServiceAfter")?;
    check.initial = fields.take("Status")?.unwrap_or(check.initial);
    if check.is_active() {
        check.successes = fields.take("SuccessBeforePassing")?.unwrap_or(1);
        check.failures = fields.take("FailuresBeforeCritical")?.unwrap_or(1);
    }
    fields.expect("Method", "GET")?;
    let (name, skip_verify) = (fields.take("TLSServerName")?, fields.take("TLSSkipVerify")? == Some(true));
    let is_grpc_with_tls =
        fields.take("GRPCUseTLS")? == Some(true) && matches!(check.kind, CheckKind::Grpc(_));
    check.tls =
        (is_grpc_with_tls || check.is_https()).then_some(CheckTls { name, authority: None, skip_verify });
    // The registry follows no redirect.
    fields.finish(&["Notes", "FailuresBeforeWarning", "DisableRedirects"])?;
    Ok(check)
}

fn kind(fields: &mut Fields) -> HttpResult<Check> {
    for name in OTHER_CHECKS {
        if fields.take::<Value>(name)?.is_some_and(|value| value != Value::Array(Vec::new())) {
            return Err(fields.refusal(name, "such checks are not supported, so use TTL, HTTP, GRPC or TCP"));
        }
    }
    let (ttl, interval) = (fields.take_duration("TTL")?, fields.take_duration("Interval")?);
    let mut target = |name| fields.take::<String>(name);
    match (ttl, target("HTTP")?, target("GRPC")?, target("TCP")?, interval) {
        (Some(ttl), None, None, None, None) => Ok(Check::ttl(ttl)),
        (None, Some(url), None, None, Some(interval)) => Ok(Check::http(url, interval)),
        (None, None, Some(target), None, Some(interval)) => Ok(Check::grpc(target, interval)),
        (None, None, None, Some(address), Some(interval)) => Ok(Check::tcp(address, interval)),
        _ => {
            Err(fields
                .refusal("TTL", "a check has either a TTL, or an Interval and one of HTTP, GRPC and TCP"))
        }
    }
}
