//! Texts with variables of a request, such as `/v2/{id}`. A value is data wherever it goes, and is never read as a template.

use std::borrow::Cow;
use std::net::IpAddr;

use hyper::header::{HeaderName, HeaderValue};
use hyper::http::request::Parts;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::auth::identity::ClientIdentity;
use crate::document::path_pattern::{PathPart, PathPattern};
use crate::message::error::ProxyError;
use crate::message::path::normalise_path;

/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

#[derive(Debug)]
pub(crate) struct Template(pub(super) Vec<Piece>);

/// The variables that the templates of one route may use.
#[derive(Clone, Copy)]
pub(super) struct TemplateScope<'a> {
    pub(super) path: &'a PathPattern,
    pub(super) has_client: bool,
    pub(super) has_claims: bool,
}

/// The request from which variables take their values.
#[derive(Clone, Copy)]
pub(crate) struct Variables<'a> {
    pub(crate) head: &'a Parts,
    pub(crate) identity: Option<&'a ClientIdentity>,
    pub(crate) address: IpAddr,
}

#[derive(Debug)]
pub(super) enum Piece {
    Text(String),
    /// With its name as written.
    Variable(String, Variable),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Variable {
    Path(PathPart),
    Query(String),
    /// Empty if the request lacks it.
    OptionalQuery(String),
    Header(HeaderName),
    Claim(String),
    /// Empty if the token lacks it.
    OptionalClaim(String),
    Client,
    Caller,
    Address,
}

impl Template {
    pub(super) fn parse(mut text: &str, scope: TemplateScope<'_>) -> Result<Self, String> {
        let mut pieces = Vec::new();
        while let Some(brace) = text.find(['{', '}']) {
            let (before, from) = text.split_at(brace);
            pieces.extend((!before.is_empty()).then(|| Piece::Text(before.to_owned())));
            if from.starts_with("{{") || from.starts_with("}}") {
                pieces.push(Piece::Text(from[..1].to_owned()));
                text = &from[2..];
                continue;
            }
            let closed = from.strip_prefix('{').and_then(|it| it.split_once('}'));
            let (name, after) = closed.ok_or("a brace has no partner: write {{ or }} for a literal one")?;
            pieces.push(Piece::Variable(name.to_owned(), Variable::parse(name, scope)?));
            text = after;
        }
        pieces.extend((!text.is_empty()).then(|| Piece::Text(text.to_owned())));
        Ok(Self(pieces))
    }

    /// As [`Template::parse`], for a path.
    pub(super) fn parse_path(text: &str, scope: TemplateScope<'_>) -> Result<Self, String> {
        let template = Self::parse(text, scope)?;
        let sample = template.sample();
        if sample.contains(['?', '#']) {
            return Err("a rewritten path has no query: the request's query stays".to_owned());
        }
        if text.split('$').skip(1).any(|after| after.starts_with(|it: char| it.is_ascii_digit() || it == '{'))
        {
            return Err("a variable has no $: write a parameter of the path, such as {rest}".to_owned());
        }
        match normalise_path(&sample).map_err(|error| error.message)? {
            normal if normal == sample => Ok(template),
            _ => {
                Err("a rewritten path has no //, . or .., and percent-encodes special characters".to_owned())
            }
        }
    }

    /// The text with `x` for each variable.
    pub(super) fn sample(&self) -> String {
        let texts = self.0.iter().map(|piece| match piece {
            Piece::Text(text) => text.as_str(),
            Piece::Variable(..) => "x",
        });
        texts.collect()
    }

    /// The text, if it has no variable.
    pub(crate) fn constant(&self) -> Option<String> {
        self.0.iter().all(|piece| matches!(piece, Piece::Text(_))).then(|| self.sample())
    }

    /// Whether a value comes from the client's token.
    pub(crate) fn uses_identity(&self) -> bool {
        self.variables().any(Variable::is_of_token)
    }

    /// Whether it is nothing but an optional claim or parameter.
    pub(super) fn is_optional(&self) -> bool {
        matches!(self.0[..], [Piece::Variable(_, Variable::OptionalClaim(_) | Variable::OptionalQuery(_))])
    }

    /// The name in a template that is nothing but `{query.NAME?}`.
    pub(super) fn optional_parameter(&self) -> Option<&str> {
        if let [Piece::Variable(_, Variable::OptionalQuery(name))] = &self.0[..] { Some(name) } else { None }
    }

    /// Whether it is such a template, and the request lacks the parameter.
    pub(crate) fn is_left_out(&self, variables: Variables<'_>) -> bool {
        self.optional_parameter().is_some_and(|name| matches!(variables.parameter(name), Ok(None)))
    }

    pub(super) fn uses_query_or_header(&self) -> bool {
        self.variables()
            .any(|it| matches!(it, Variable::Query(_) | Variable::OptionalQuery(_) | Variable::Header(_)))
    }

    pub(crate) fn uses_address(&self) -> bool {
        self.0.iter().any(|piece| matches!(piece, Piece::Variable(_, Variable::Address)))
    }

    pub(crate) fn variables(&self) -> impl Iterator<Item = &Variable> {
        self.0.iter().filter_map(|piece| if let Piece::Variable(_, it) = piece { Some(it) } else { None })
    }

    pub(crate) fn is_one_variable(&self) -> bool {
        matches!(self.0[..], [Piece::Variable(..)])
    }

    /// The text with decoded values.
    pub(crate) fn text<'a>(&'a self, variables: Variables<'a>) -> Result<Cow<'a, str>, ProxyError> {
        Piece::joined(&self.0, variables)
    }

    /// The path with encoded values. Only `{*rest}` can add segments, and no value can remove one.
    pub(crate) fn path(&self, variables: Variables<'_>) -> Result<String, ProxyError> {
        let mut path = String::with_capacity(64);
        for piece in &self.0 {
            match piece {
                Piece::Text(text) => path.push_str(text),
                Piece::Variable(_, Variable::Path(part)) => path.push_str(part.of(variables.head.uri.path())),
                Piece::Variable(name, variable) => {
                    path.extend(utf8_percent_encode(&variable.value(name, variables)?, ESCAPED));
                }
            }
        }
        if normalise_path(&path)? != path {
            return Err(ProxyError::bad_request(
                "bad_path",
                "a value would give the path an empty segment, . or ..",
            ));
        }
        Ok(path)
    }

    /// The query with encoded values.
    pub(super) fn query(&self, variables: Variables<'_>) -> Result<String, ProxyError> {
        let mut query = String::new();
        for piece in &self.0 {
            match piece {
                Piece::Text(text) => query.push_str(text),
                Piece::Variable(name, variable) => {
                    query.extend(utf8_percent_encode(&variable.value(name, variables)?, ESCAPED));
                }
            }
        }
        Ok(query)
    }

    /// The value of a header. A receiver would trim spaces, and take `"admin "` for `"admin"`.
    pub(crate) fn header(&self, variables: Variables<'_>) -> Result<HeaderValue, ProxyError> {
        let text = self.text(variables)?;
        HeaderValue::from_bytes(text.as_bytes()).ok().filter(|_| text.trim_ascii() == text).ok_or_else(|| {
            ProxyError::bad_request(
                "bad_value",
                "a value for a header has a control character or an outer space",
            )
        })
    }
}

impl Piece {
    pub(super) fn joined<'a>(
        pieces: &'a [Self],
        variables: Variables<'a>,
    ) -> Result<Cow<'a, str>, ProxyError> {
        let mut text = Cow::Borrowed("");
        for piece in pieces {
            text += match piece {
                Self::Text(text) => Cow::Borrowed(text.as_str()),
                Self::Variable(name, variable) => variable.value(name, variables)?,
            };
        }
        Ok(text)
    }
}

impl<'a> Variables<'a> {
    /// A parameter that the request's query may have.
    pub(crate) fn parameter(self, name: &str) -> Result<Option<Cow<'a, str>>, ProxyError> {
        match query_value(self.head.uri.query().unwrap_or_default(), name) {
            Ok(value) => Ok(Some(value)),
            Err(MISSING) => Ok(None),
            Err(reason) => Err(ProxyError::bad_request("bad_value", format_args!("{name} {reason}"))),
        }
    }
}

impl Variable {
    pub(super) const fn is_of_token(&self) -> bool {
        matches!(self, Self::Client | Self::Caller | Self::Claim(_) | Self::OptionalClaim(_))
    }

    fn parse(name: &str, scope: TemplateScope<'_>) -> Result<Self, String> {
        if name.contains(':') && !name.starts_with("claim.") {
            return Err(format!(
                "{{{name}}}: only a whole argument has a type, which is integer, number or boolean"
            ));
        }
        match name.split_once('.').filter(|(_, key)| !key.is_empty()) {
            Some(("query", key)) => Ok(match key.strip_suffix('?') {
                Some(key) => Self::OptionalQuery(key.to_owned()),
                None => Self::Query(key.to_owned()),
            }),
            Some(("header", key)) => {
                key.parse().map(Self::Header).map_err(|_| format!("{key:?} is no header"))
            }
            Some(("claim", key)) if scope.has_claims => Ok(match key.strip_suffix('?') {
                Some(key) => Self::OptionalClaim(key.to_owned()),
                None => Self::Claim(key.to_owned()),
            }),
            Some(("claim", _)) => {
                Err(format!("{{{name}}} needs auth = \"jwt.NAME\" in each route that uses it"))
            }
            None if name == "client" && scope.has_client => Ok(Self::Client),
            None if name == "client" => Err("{client} needs auth in each route that uses it".to_owned()),
            // Version 0.2.0 allows a parameter of this name.
            None if name == "caller" && scope.path.part(name).is_none() => scope
                .has_client
                .then_some(Self::Caller)
                .ok_or_else(|| "{caller} needs auth in each route that uses it".to_owned()),
            None if name == "address" => Ok(Self::Address),
            _ => scope.path.part(name.strip_prefix('*').unwrap_or(name)).map(Self::Path).ok_or_else(|| {
                let others = "caller, client, address, query.NAME, header.NAME or claim.NAME";
                format!("{{{name}}} is no parameter of {}, and not {others}", scope.path.text)
            }),
        }
    }

    pub(super) fn value<'a>(&self, name: &str, variables: Variables<'a>) -> Result<Cow<'a, str>, ProxyError> {
        let Variables { head, identity, address } = variables;
        let value = match self {
            Self::Path(part) => {
                percent_decode_str(part.of(head.uri.path())).decode_utf8().map_err(|_| NO_TEXT)
            }
            Self::Query(key) => query_value(head.uri.query().unwrap_or_default(), key),
            Self::OptionalQuery(key) => Ok(variables.parameter(key)?.unwrap_or_default()),
            Self::Header(header) => only(head.headers.get_all(header).iter())
                .and_then(|value| str::from_utf8(value.as_bytes()).map(Cow::Borrowed).map_err(|_| NO_TEXT)),
            Self::Claim(claim) => identity.and_then(|identity| identity.claims.text(claim)).ok_or(MISSING),
            Self::OptionalClaim(claim) => {
                Ok(identity.and_then(|it| it.claims.text(claim)).unwrap_or_default())
            }
            Self::Client => identity.map(|identity| Cow::Borrowed(identity.name.as_str())).ok_or(MISSING),
            Self::Caller => identity.map(|identity| identity.principal.id().into()).ok_or(MISSING),
            Self::Address => Ok(address.to_canonical().to_string().into()),
        };
        value.map_err(|reason| ProxyError::bad_request("bad_value", format_args!("{{{name}}} {reason}")))
    }
}

const MISSING: &str = "is missing in the request";
const NO_TEXT: &str = "is not UTF-8";

/// Refuses a value that is not UTF-8. `form_urlencoded` would replace its bytes, so two values could name one entity.
fn query_value<'a>(query: &'a str, key: &str) -> Result<Cow<'a, str>, &'static str> {
    let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let (_, value) = only(pairs.filter(|(name, _)| percent_decode_str(name).eq(key.bytes())))?;
    let spaced = value.replace('+', " ");
    percent_decode_str(&spaced).decode_utf8().map(|text| text.into_owned().into()).map_err(|_| NO_TEXT)
}

/// The gateway and an instance could choose different ones of several values.
fn only<T>(mut values: impl Iterator<Item = T>) -> Result<T, &'static str> {
    let first = values.next().ok_or(MISSING)?;
    values.next().map_or(Ok(first), |_| Err("stands twice in the request"))
}
