//! The path of a route, such as `/carts/{id}/{*rest}`. It matches whole segments of a normalised path.

use percent_encoding::percent_decode_str;

use crate::message::path::normalise_path;

#[derive(Debug)]
pub(crate) struct PathPattern {
    pub(crate) text: String,
    segments: Vec<PathSegment>,
    /// The name of a last `{*name}`.
    rest: Option<String>,
}

#[derive(Debug, PartialEq, Eq)]
enum PathSegment {
    /// Decoded, so that `%3A` in a request cannot avoid a route with `:`.
    Literal(Vec<u8>),
    Parameter(String),
}

/// Where a parameter stands in each path that matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathPart {
    Segment(usize),
    From(usize),
}

impl PathPattern {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let below = text.strip_prefix('/').ok_or("a path begins with /")?;
        let mut pattern = Self { text: text.to_owned(), segments: Vec::new(), rest: None };
        if text.contains(['?', '#']) {
            return Err("a path has no query and no fragment".to_owned());
        }
        let count = below.split('/').count();
        for (position, segment) in below.split('/').enumerate() {
            if pattern.rest.is_some() {
                return Err("{*name} has to be the last segment".to_owned());
            }
            match segment.strip_prefix('{').and_then(|it| it.strip_suffix('}')) {
                Some(name) => pattern.add_parameter(name)?,
                None if segment.is_empty() && position + 1 < count => {
                    return Err("a path has no empty segment".to_owned());
                }
                None => pattern.segments.push(PathSegment::Literal(literal(segment)?)),
            }
        }
        Ok(pattern)
    }

    pub(crate) fn matches(&self, path: &str) -> bool {
        let mut segments = path.get(1..).unwrap_or_default().split('/');
        // Servlet containers read `/admin;x` as `/admin`.
        let name = |segment| percent_decode_str(str::split(segment, ';').next().unwrap_or_default());
        let all_match = self.segments.iter().all(|expected| match (expected, segments.next()) {
            (_, None) => false,
            (PathSegment::Parameter(_), Some(segment)) => !segment.is_empty(),
            (PathSegment::Literal(text), Some(segment)) => name(segment).eq(text.iter().copied()),
        });
        all_match && (self.rest.is_some() || segments.next().is_none())
    }

    /// Whether it matches every path that `other` matches.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let has_length = match self.rest {
            Some(_) => other.segments.len() >= self.segments.len(),
            None => other.rest.is_none() && other.segments.len() == self.segments.len(),
        };
        has_length
            && self.segments.iter().zip(&other.segments).all(|pair| match pair {
                (PathSegment::Parameter(_), PathSegment::Literal(text)) => !text.is_empty(),
                (PathSegment::Parameter(_), PathSegment::Parameter(_)) => true,
                (literal @ PathSegment::Literal(_), other) => literal == other,
            })
    }

    pub(super) fn part(&self, name: &str) -> Option<PathPart> {
        let is_named = |segment: &PathSegment| matches!(segment, PathSegment::Parameter(it) if it == name);
        let rest = (self.rest.as_deref() == Some(name)).then_some(PathPart::From(self.segments.len()));
        self.segments.iter().position(is_named).map(PathPart::Segment).or(rest)
    }

    fn add_parameter(&mut self, written: &str) -> Result<(), String> {
        let name = written.strip_prefix('*').unwrap_or(written);
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return Err(format!("{{{written}}} is no parameter: its name has only letters, digits and _"));
        }
        if matches!(name, "client" | "address") {
            return Err(format!("{{{name}}} is a variable of the gateway: give the parameter another name"));
        }
        if self.part(name).is_some() {
            return Err(format!("the parameter {name} stands twice"));
        }
        if name == written {
            self.segments.push(PathSegment::Parameter(name.to_owned()));
        } else {
            self.rest = Some(name.to_owned());
        }
        Ok(())
    }
}

impl PathPart {
    /// Its text in a path that matches, with its escapes.
    pub(super) fn of(self, path: &str) -> &str {
        let below = path.get(1..).unwrap_or_default();
        match self {
            Self::Segment(position) => below.split('/').nth(position),
            Self::From(position) => below.splitn(position + 1, '/').nth(position),
        }
        .unwrap_or_default()
    }
}

fn literal(segment: &str) -> Result<Vec<u8>, String> {
    if segment.contains(['{', '}', '*']) || segment.starts_with(':') {
        return Err(format!(
            "{segment:?} is no segment: write {{name}} for a whole one, or {{*name}} for the rest"
        ));
    }
    if segment.contains(char::is_whitespace) {
        return Err("the path has a space: remove it, or write %20".to_owned());
    }
    if segment.contains(';') {
        return Err("a path has no ;, because matching ignores what follows it in a segment".to_owned());
    }
    let decoded: Vec<u8> = percent_decode_str(segment).collect();
    if matches!(&decoded[..], b"." | b"..") {
        return Err("no request matches . or .., because paths are normalised".to_owned());
    }
    normalise_path(&format!("/{segment}")).map_err(|error| error.message)?;
    Ok(decoded)
}
