//! The rules that say which service may call which. They only allow, so an unforeseen spelling of a request is denied.

use std::collections::BTreeSet;

use hyper::{HeaderMap, Method};
use serde::{Deserialize, Serialize};
use synod_discovery::config::{Document, DocumentFormat};
use toml::Spanned;

use crate::document::error::{Checked, Mistake, RoutesError, read};
use crate::document::header_edits::is_alike;
use crate::document::matcher::method;
use crate::document::mesh_names::{check_caller_name, check_service_name};
use crate::document::path_pattern::PathPattern;

/// The name of the mesh's rules in the configuration centre.
pub const RULES_DOCUMENT: &str = "synod-mesh";
/// Frameworks take the method or the path from these headers.
const OVERRIDES: [&str; 8] = [
    "x-http-method-override",
    "x-http-method",
    "x-method-override",
    "x-original-url",
    "x-rewrite-url",
    "script-name",
    "x-script-name",
    "path-info",
];
/// Some programs decode these, once or twice, before they resolve a path.
const AMBIGUOUS_ESCAPES: [&str; 6] = ["%2F", "%5C", ".%3B", "%252E", "%252F", "%255C"];

/// The rules of a document that has no mistake. The default denies everything.
#[derive(Debug, Default)]
pub struct MeshRules(pub(super) Vec<MeshRule>);

#[derive(Debug)]
pub(super) struct MeshRule {
    pub(super) written: WrittenRule,
    /// Empty for all.
    methods: Vec<Method>,
    paths: Vec<PathPattern>,
}

/// A rule as the document has it, and as a sidecar gets it. An unknown field could be a condition, so it is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WrittenRule {
    pub(super) name: String,
    from: Vec<String>,
    pub(super) to: String,
    methods: Option<Vec<String>>,
    paths: Option<Vec<String>>,
}

/// A request, as far as rules read it.
#[derive(Clone, Copy)]
pub(crate) struct MeshCall<'a> {
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    pub(crate) method: &'a Method,
    /// Normalised.
    pub(crate) path: &'a str,
    /// See [`has_override`].
    pub(crate) has_override: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RulesSyntax {
    #[serde(default)]
    allow: Vec<Spanned<WrittenRule>>,
}

impl MeshRules {
    /// Checks a document. It does not ask whether the services exist.
    ///
    /// # Errors
    /// The first mistake, with the line of its rule.
    pub fn parse(document: &Document) -> Result<Self, RoutesError> {
        if document.format() != DocumentFormat::Toml {
            return Err(RoutesError { line: 1, reason: "rules are written in TOML, not in JSON".to_owned() });
        }
        let syntax = toml::from_str(document.text()).map_err(|error: toml::de::Error| Mistake {
            offset: error.span().map_or(0, |span| span.start),
            reason: error.message().replace("a sequence", "a list: [\"a\"], or [[allow]] for a rule"),
        });
        syntax.and_then(|syntax| Self::read(&syntax)).map_err(|mistake| mistake.in_text(document.text()))
    }

    /// The number of rules.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn of(written: &[WrittenRule]) -> Result<Self, String> {
        written.iter().map(MeshRule::new).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn allows(&self, call: MeshCall<'_>) -> bool {
        self.0.iter().any(|rule| rule.check(call).is_ok())
    }

    fn read(syntax: &RulesSyntax) -> Checked<Self> {
        let (mut rules, mut names) = (Vec::new(), BTreeSet::new());
        for written in &syntax.allow {
            let name = &written.get_ref().name;
            if !names.insert(name) {
                return Err(Mistake::at(written, format_args!("an earlier rule has the name {name:?}")));
            }
            rules.push(read(written, MeshRule::new)?);
        }
        Ok(Self(rules))
    }
}

impl WrittenRule {
    /// The rule for only these callers. `None` if it is for none of them.
    pub(super) fn limited_to(self, callers: &BTreeSet<String>) -> Option<Self> {
        let is_named = |caller: &&String| self.from.iter().any(|it| it == *caller || it == "*");
        let from: Vec<String> = callers.iter().filter(is_named).cloned().collect();
        (!from.is_empty()).then_some(Self { from, ..self })
    }
}

impl MeshRule {
    /// The error says why the rule does not apply.
    pub(super) fn check(&self, call: MeshCall<'_>) -> Result<(), &'static str> {
        let is_method = |it: &Method| it == call.method || (it == Method::GET && call.method == Method::HEAD);
        if self.written.to != call.to {
            Err("it is for another service")
        } else if !self.written.from.iter().any(|it| it == call.from || it == "*") {
            Err("it is for other callers")
        } else if !self.methods.is_empty() && !self.methods.iter().any(is_method) {
            Err("it is for other methods")
        } else if !self.paths.is_empty() && !self.paths.iter().any(|it| it.matches(call.path)) {
            Err("it is for other paths")
        } else if !self.paths.is_empty() && is_ambiguous(call.path) {
            Err("the path has ; or an escape that programs read in different ways")
        } else if call.has_override && !(self.methods.is_empty() && self.paths.is_empty()) {
            Err("a header or _method overrides the method or the path")
        } else {
            Ok(())
        }
    }

    fn new(written: &WrittenRule) -> Result<Self, String> {
        let WrittenRule { name, from, to, methods, paths } = written;
        if !(1..=64).contains(&name.len()) || name.contains(char::is_control) {
            return Err("the name of a rule has 1 to 64 bytes, without control characters".to_owned());
        }
        for (key, list) in [("from", Some(from)), ("methods", methods.as_ref()), ("paths", paths.as_ref())] {
            if list.is_some_and(Vec::is_empty) {
                return Err(format!(
                    "{key} is empty, so the rule {name:?} allows nothing: fill the list, or remove the rule"
                ));
            }
        }
        check_service_name(to)?;
        from.iter().filter(|it| *it != "*").try_for_each(|it| check_caller_name(it))?;
        let path = |it: &String| PathPattern::parse(it).map_err(|reason| format!("{it:?}: {reason}"));
        Ok(Self {
            methods: methods.iter().flatten().map(|it| method(it)).collect::<Result<_, _>>()?,
            paths: paths.iter().flatten().map(path).collect::<Result<_, _>>()?,
            written: written.clone(),
        })
    }
}

/// Whether a header or the query may make the program use another method or path than the request has.
pub(crate) fn has_override(headers: &HeaderMap, query: &str) -> bool {
    let is_method = |key: &str| {
        // PHP drops leading spaces and reads a dot as `_`, and other parsers read `_method[]`.
        is_alike("_method", key.trim_start_matches([' ', '+']).split(['[', '\0']).next().unwrap_or_default())
    };
    // Some parsers also separate parameters by `;`.
    let mut pairs = query.split(';').flat_map(|part| form_urlencoded::parse(part.as_bytes()));
    headers.keys().any(|name| is_override(name.as_str())) || pairs.any(|(key, _)| is_method(&key))
}

pub(crate) fn is_override(header: &str) -> bool {
    OVERRIDES.iter().any(|it| is_alike(it, header))
}

fn is_ambiguous(path: &str) -> bool {
    let has_escape = |upper: String| AMBIGUOUS_ESCAPES.iter().any(|it| upper.contains(it));
    path.contains(';') || (path.contains('%') && has_escape(path.to_ascii_uppercase()))
}
