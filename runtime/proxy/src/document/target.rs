//! The targets of a route, as the document names them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use serde_json::Value;
use synod::internal::entities::Aggregate;
use toml::Spanned;

use crate::document::addresses::{addresses, is_plain};
use crate::document::answer::FixedAnswer;
use crate::document::error::{Checked, Mistake, absent, read};
use crate::document::file_target::FileTarget;
use crate::document::live_keys::{LiveMode, carries_reads};
use crate::document::mesh_names::check_service_name;
use crate::document::run_scope::RunScope;
use crate::document::syntax::{Key, TargetSyntax, Text, TlsSyntax};
use crate::document::template::{Template, TemplateScope};
use crate::upstream::outbound::UpstreamProtocol;
use crate::upstream::tls::InstanceTls;

const NAME_BYTES_MAX: usize = 128;

#[derive(Debug)]
pub(crate) enum RouteTarget {
    Http(HttpTarget),
    /// With the title of the document.
    OpenApi(String),
    Actor(ActorTarget),
    Entity(EntityTarget),
    /// Carries the live reads of other routes.
    LiveReads,
    Index(IndexTarget),
    Answer(FixedAnswer),
    File(FileTarget),
    SignIn,
}

#[derive(Debug)]
pub(crate) struct HttpTarget {
    /// `None` for fixed addresses.
    pub(crate) service: Option<String>,
    pub(crate) tags: Vec<String>,
    pub(crate) addresses: Vec<(String, u16)>,
    pub(crate) protocol: UpstreamProtocol,
    pub(crate) tls: Option<Arc<InstanceTls>>,
    /// Its instances are sidecars.
    pub(crate) is_mesh: bool,
}

#[derive(Debug)]
pub(crate) struct ActorTarget {
    pub(crate) name: String,
    pub(crate) interface: String,
    pub(crate) message: MessageRule,
}

#[derive(Debug)]
pub(crate) struct EntityTarget {
    pub(crate) kind: String,
    pub(crate) id: Template,
    /// For a workflow, the message that starts it.
    pub(crate) message: MessageRule,
    pub(crate) workflow: Option<WorkflowRule>,
    pub(crate) live: Option<LiveMode>,
}

#[derive(Debug)]
pub(crate) struct IndexTarget {
    pub(crate) kind: String,
    pub(crate) name: String,
    /// The first parts of each key.
    pub(crate) prefix: Vec<Template>,
    /// The placement key, for a placed index.
    pub(crate) within: Option<Template>,
    pub(crate) columns: Option<MessageRule>,
    pub(crate) aggregate: Option<Aggregate>,
    pub(crate) is_live: bool,
}

/// How a request becomes a message, and its answer a response.
#[derive(Debug)]
pub(crate) struct MessageRule {
    pub(crate) id: String,
    pub(crate) arguments: Vec<(String, Argument)>,
    pub(crate) error_status: StatusCode,
}

#[derive(Debug)]
pub(crate) struct WorkflowRule {
    pub(crate) run: Template,
    pub(crate) wait: Duration,
    pub(crate) signal: Option<String>,
    pub(crate) scope: RunScope,
}

#[derive(Debug)]
pub(crate) enum Argument {
    Constant(Value),
    Text(Template),
    Integer(Template),
    Number(Template),
    Boolean(Template),
}

impl RouteTarget {
    pub(crate) const fn is_live(&self) -> bool {
        matches!(
            self,
            Self::Entity(EntityTarget { live: Some(_), .. }) | Self::Index(IndexTarget { is_live: true, .. })
        )
    }

    pub(super) fn read(target: &Spanned<TargetSyntax>, scope: TemplateScope<'_>) -> Checked<Self> {
        let syntax = target.get_ref();
        if syntax.service.is_none() {
            absent(syntax.tags.as_ref(), "tags apply only to a service")?;
            absent(syntax.mesh.as_ref(), "mesh applies only to a service")?;
        }
        if syntax.actor.is_none() {
            absent(syntax.interface.as_ref(), "interface applies only to an actor")?;
        }
        if syntax.entity.is_none() {
            absent(syntax.workflow.as_ref().or(syntax.id.as_ref()), "id and workflow need an entity")?;
            absent(syntax.index.as_ref(), "index needs an entity")?;
        }
        if syntax.index.is_none() {
            absent(syntax.prefix.as_ref(), "prefix needs an index")?;
            absent(syntax.within.as_ref().or(syntax.columns.as_ref()), "within and columns need an index")?;
            absent(syntax.aggregate.as_ref(), "aggregate needs an index")?;
        }
        if syntax.workflow.is_none() {
            absent(syntax.run.as_ref().or(syntax.signal.as_ref()), "run and signal need a workflow")?;
            absent(syntax.wait.as_ref(), "wait needs a workflow")?;
            absent(syntax.per_caller.as_ref().or(syntax.exact_run.as_ref()), "this key needs a workflow")?;
        }
        absent(syntax.fallback.as_ref().filter(|_| syntax.file.is_none()), "fallback needs file")?;
        if carries_reads(syntax)? {
            return refuse_call_keys(syntax, "this key does not apply to live_reads")
                .map(|()| Self::LiveReads);
        }
        let is_answer = syntax.redirect.is_some() || syntax.status.is_some();
        if !is_answer {
            absent(
                syntax.body.as_ref().or(syntax.content_type.as_ref()),
                "body and content_type need status",
            )?;
        }
        let rule = "a target has exactly one of service, addresses, actor, entity, file, sign_in, openapi, and redirect or status";
        let is_call = syntax.addresses.is_some()
            || [&syntax.service, &syntax.actor, &syntax.entity].iter().any(|it| it.is_some());
        if syntax.file.is_some() || syntax.sign_in.is_some() || syntax.openapi.is_some() {
            refuse_call_keys(syntax, "this key does not apply to a file, the sign-in or OpenAPI")?;
            return match (
                &syntax.file,
                syntax.sign_in.as_ref().map(Spanned::get_ref),
                &syntax.openapi,
                is_call || is_answer,
            ) {
                (Some(name), None, None, false) => FileTarget::read(name, syntax, scope).map(Self::File),
                (None, Some(true), None, false) => Ok(Self::SignIn),
                (None, None, Some(title), false) => label(title).map(Self::OpenApi),
                _ => Err(Mistake::at(target, rule)),
            };
        }
        match (&syntax.service, &syntax.addresses, &syntax.actor, &syntax.entity) {
            (None, None, None, None) if is_answer => answer(syntax, scope).map(Self::Answer),
            _ if is_answer => Err(Mistake::at(target, rule)),
            (Some(_), None, None, None) | (None, Some(_), None, None) => http(syntax).map(Self::Http),
            (None, None, Some(name), None) => actor(target, name, scope).map(Self::Actor),
            (None, None, None, Some(kind)) => match &syntax.index {
                Some(name) => index(syntax, kind, name, scope).map(Self::Index),
                None => entity(target, kind, scope).map(Self::Entity),
            },
            _ => Err(Mistake::at(target, rule)),
        }
    }
}

impl EntityTarget {
    /// How long a request waits for the end of a workflow.
    pub(crate) fn wait(&self) -> Duration {
        self.workflow.as_ref().map_or(Duration::ZERO, |workflow| workflow.wait)
    }
}

impl fmt::Display for RouteTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(HttpTarget { service: Some(name), tags, .. }) if tags.is_empty() => {
                write!(f, "service {name}")
            }
            Self::Http(HttpTarget { service: Some(name), tags, .. }) => {
                write!(f, "service {name} [{}]", tags.join(", "))
            }
            Self::Http(HttpTarget { service: None, addresses, .. }) => {
                f.write_str("addresses")?;
                addresses.iter().try_for_each(|(host, port)| {
                    if host.contains(':') {
                        write!(f, " [{host}]:{port}")
                    } else {
                        write!(f, " {host}:{port}")
                    }
                })
            }
            Self::LiveReads => f.write_str("live reads"),
            Self::OpenApi(_) => f.write_str("openapi"),
            Self::Index(index) => write!(f, "index {} of {}", index.name, index.kind),
            Self::Answer(answer) => answer.fmt(f),
            Self::File(_) => f.write_str("static files"),
            Self::SignIn => f.write_str("trial sign-in"),
            Self::Actor(actor) => write!(f, "actor {} ({})", actor.name, actor.message.id),
            Self::Entity(EntityTarget { kind, message, workflow: None, .. }) => {
                write!(f, "entity {kind} ({})", message.id)
            }
            Self::Entity(EntityTarget { kind, message, .. }) => {
                write!(f, "workflow {} of {kind}", message.id)
            }
        }
    }
}

fn answer(syntax: &TargetSyntax, scope: TemplateScope<'_>) -> Checked<FixedAnswer> {
    refuse_call_keys(syntax, "this key does not apply to a redirect or a fixed answer")?;
    FixedAnswer::read(syntax, scope)
}

fn index(syntax: &TargetSyntax, kind: &Text, name: &Text, scope: TemplateScope<'_>) -> Checked<IndexTarget> {
    let reason = "this key does not apply to an index";
    if syntax.columns.is_none() {
        refuse_call_keys(syntax, reason)?;
    } else {
        absent(syntax.aggregate.as_ref(), "a target has columns or aggregate, not both")?;
        absent(syntax.message.as_ref(), reason)?;
        absent(syntax.error_status.as_ref(), reason)?;
    }
    absent(syntax.id.as_ref().or(syntax.workflow.as_ref()), reason)?;
    let parts = syntax.prefix.iter().flat_map(Spanned::get_ref);
    let prefix: Vec<_> =
        parts.map(|part| read(part, |text| Template::parse(text, scope))).collect::<Checked<_>>()?;
    let has_gap = prefix.iter().rev().skip(1).any(|it| it.optional_parameter().is_some());
    absent(syntax.prefix.as_ref().filter(|_| has_gap), "only the last part of a prefix can be optional")?;
    Ok(IndexTarget {
        kind: label(kind)?,
        name: label(name)?,
        prefix,
        within: syntax.within.as_ref().map(|it| read(it, |text| Template::parse(text, scope))).transpose()?,
        columns: syntax.columns.as_ref().map(|id| message(syntax, id, scope)).transpose()?,
        aggregate: syntax.aggregate.as_ref().map(|it| *it.get_ref()),
        is_live: LiveMode::of(syntax).is_some(),
    })
}

fn refuse_call_keys(syntax: &TargetSyntax, reason: &str) -> Checked<()> {
    absent(syntax.message.as_ref(), reason)?;
    absent(syntax.arguments.as_ref(), reason)?;
    absent(syntax.error_status.as_ref(), reason)?;
    absent(syntax.http2.as_ref(), reason)?;
    absent(syntax.tls.as_ref(), reason)
}

fn http(syntax: &TargetSyntax) -> Checked<HttpTarget> {
    let reason = "message, arguments and error_status do not apply to an HTTP target";
    absent(syntax.message.as_ref(), reason)?;
    absent(syntax.arguments.as_ref(), reason)?;
    absent(syntax.error_status.as_ref(), reason)?;
    let is_http2 = syntax.http2.as_ref().is_some_and(|it| *it.get_ref());
    let is_mesh = syntax.mesh.as_ref().is_some_and(|it| *it.get_ref());
    if let Some(name) = syntax.service.as_ref().filter(|_| is_mesh) {
        absent(syntax.tls.as_ref(), "the mesh has its own TLS: remove tls")?;
        read(name, |name| check_service_name(name))?;
    }
    Ok(HttpTarget {
        is_mesh,
        service: syntax.service.as_ref().map(|name| read(name, |name| service_name(name))).transpose()?,
        tags: syntax.tags.clone().map(Spanned::into_inner).unwrap_or_default(),
        addresses: syntax.addresses.as_ref().map(addresses).transpose()?.unwrap_or_default(),
        protocol: if is_http2 { UpstreamProtocol::Http2 } else { UpstreamProtocol::Http1 },
        tls: syntax.tls.as_ref().map(tls).transpose()?.map(Arc::new),
    })
}

fn tls(written: &Spanned<TlsSyntax>) -> Checked<InstanceTls> {
    let TlsSyntax { name, authority } = written.get_ref();
    let server_name = |name: &String| {
        name.clone().try_into().map_err(|_| format!("{name:?} is no host name or IP address"))
    };
    let name = name.as_ref().map(|name| read(name, server_name)).transpose()?;
    InstanceTls::new(name, authority.as_ref().map(|pem| pem.get_ref().as_str()))
        .map_err(|reason| Mistake::at(written, reason))
}

fn actor(target: &Spanned<TargetSyntax>, name: &Text, scope: TemplateScope<'_>) -> Checked<ActorTarget> {
    let syntax = target.get_ref();
    let id = required(target, &syntax.message, "an actor needs message, such as \"greeter.Greet\"")?;
    let interface = match &syntax.interface {
        Some(interface) => label(interface)?,
        None => {
            let parts = id.get_ref().rsplit_once('.');
            parts.ok_or_else(|| Mistake::at(id, "this message has no dot, so set interface"))?.0.to_owned()
        }
    };
    if interface.starts_with("synod.") {
        return Err(Mistake::at(id, "a route cannot reach the node's own actors"));
    }
    Ok(ActorTarget { name: label(name)?, interface, message: message(syntax, id, scope)? })
}

fn entity(target: &Spanned<TargetSyntax>, kind: &Text, scope: TemplateScope<'_>) -> Checked<EntityTarget> {
    let syntax = target.get_ref();
    let template = |text: &Text| read(text, |text| Template::parse(text, scope));
    let id = template(required(target, &syntax.id, "an entity needs id, such as \"{id}\"")?)?;
    let Some(start) = &syntax.workflow else {
        let written = required(target, &syntax.message, "an entity needs message or workflow")?;
        return Ok(EntityTarget {
            kind: label(kind)?,
            id,
            message: message(syntax, written, scope)?,
            workflow: None,
            live: LiveMode::of(syntax),
        });
    };
    absent(syntax.message.as_ref(), "a target has message or workflow, not both")?;
    absent(syntax.error_status.as_ref(), "error_status does not apply to a workflow")?;
    let workflow = Some(WorkflowRule {
        scope: RunScope::read(syntax, scope)?,
        run: template(required(target, &syntax.run, "a workflow needs run, its id, such as \"{key}\"")?)?,
        wait: syntax.wait.as_ref().map_or(Duration::ZERO, |wait| wait.get_ref().0),
        signal: syntax.signal.as_ref().map(label).transpose()?,
    });
    Ok(EntityTarget { kind: label(kind)?, id, message: message(syntax, start, scope)?, workflow, live: None })
}

fn message(syntax: &TargetSyntax, id: &Text, scope: TemplateScope<'_>) -> Checked<MessageRule> {
    absent(syntax.http2.as_ref(), "http2 applies only to an HTTP target")?;
    absent(syntax.tls.as_ref(), "tls applies only to an HTTP target")?;
    let arguments = syntax.arguments.iter().flat_map(|arguments| arguments.get_ref());
    let arguments = arguments.map(|(name, value)| Ok((name.clone(), read(value, |it| argument(it, scope))?)));
    let status = |code: &u16| {
        let status =
            StatusCode::from_u16(*code).ok().filter(|it| it.is_client_error() || it.is_server_error());
        status.ok_or_else(|| "error_status is from 400 to 599".to_owned())
    };
    Ok(MessageRule {
        id: label(id)?,
        arguments: arguments.collect::<Checked<_>>()?,
        error_status: syntax
            .error_status
            .as_ref()
            .map_or(Ok(StatusCode::BAD_REQUEST), |it| read(it, status))?,
    })
}

fn argument(value: &toml::Value, scope: TemplateScope<'_>) -> Result<Argument, String> {
    let text = match value {
        toml::Value::String(text) => text,
        toml::Value::Integer(number) => return Ok(Argument::Constant((*number).into())),
        toml::Value::Float(number) if number.is_finite() => return Ok(Argument::Constant((*number).into())),
        toml::Value::Boolean(value) => return Ok(Argument::Constant((*value).into())),
        _ => return Err("an argument is a template, a number or a boolean".to_owned()),
    };
    let whole =
        text.strip_prefix('{').and_then(|it| it.strip_suffix('}')).filter(|it| !it.contains(['{', '}']));
    let variable = |name: &str| Template::parse(&format!("{{{name}}}"), scope);
    match whole.and_then(|it| it.rsplit_once(':')) {
        Some((name, "integer")) => variable(name).map(Argument::Integer),
        Some((name, "number")) => variable(name).map(Argument::Number),
        Some((name, "boolean")) => variable(name).map(Argument::Boolean),
        _ => Template::parse(text, scope).map(Argument::Text),
    }
}

fn service_name(name: &str) -> Result<String, String> {
    if name.len() <= NAME_BYTES_MAX && is_plain(name) {
        return Ok(name.to_owned());
    }
    Err(format!("{name:?} is no name of a service: use 1 to {NAME_BYTES_MAX} letters, digits, -, _ and ."))
}

/// A name that may stand in logs and labels. It is no template, so that a client cannot choose it.
fn label(text: &Text) -> Checked<String> {
    let is_refused = |letter: char| letter.is_control() || matches!(letter, '"' | '\\' | '{' | '}');
    let name = text.get_ref();
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(is_refused) {
        let rule = "without variables, quotes, backslashes and control characters";
        return Err(Mistake::at(text, format_args!("this name needs 1 to {NAME_BYTES_MAX} bytes, {rule}")));
    }
    Ok(name.clone())
}

fn required<'a>(target: &Spanned<TargetSyntax>, key: &'a Key<String>, reason: &str) -> Checked<&'a Text> {
    key.as_ref().ok_or_else(|| Mistake::at(target, reason))
}
