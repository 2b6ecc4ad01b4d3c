//! Keeps users apart in a template such as `{claim.org}:{id}`, where `a` with `b:c` would reach what `a:b` has as `c`.
//!
//! One variable is free: the last that the client chooses. The verified ones must be readable from the text, each from its end.
//! A token file lists all its clients. So their names may contain a separator, and a text belongs to the longest name that fits.

use hyper::StatusCode;
use synod_http::internal::TokenFile;

use crate::document::template::{Piece, Template, Variable, Variables};
use crate::message::error::ProxyError;

/// A UUID ends by its length, so it may contain its separator.
const UUID: &[u8] = b"00000000-0000-0000-0000-000000000000";

type IsVerified<'a> = &'a dyn Fn(&Variable) -> bool;

/// Whether a separator has to be checked.
pub(super) type SeparatorFilter = fn(&str) -> bool;

/// A value of the token, with the separator that follows or precedes it in the ids of a kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SeparatedValue {
    name: String,
    pub(super) variable: Variable,
    separator: String,
}

impl SeparatedValue {
    pub(super) fn check(&self, variables: Variables<'_>) -> Result<(), ProxyError> {
        let Self { name, variable, separator } = self;
        let value = variable.value(name, variables)?;
        let is_plain = !value.contains(separator.as_str())
            || token_file(variable, variables).is_some()
            || (value.len() == UUID.len() && has_form(value.as_bytes(), UUID));
        if is_plain { Ok(()) } else { Err(refusal(name, separator)) }
    }
}

impl Template {
    pub(super) fn separated_values(&self) -> Vec<SeparatedValue> {
        let value = |(at, next): (usize, usize)| match (&self.0[at], &self.0[next]) {
            (Piece::Variable(name, it), Piece::Text(text)) if it.is_of_token() => {
                Some(SeparatedValue { name: name.clone(), variable: it.clone(), separator: text.clone() })
            }
            _ => None,
        };
        self.delimited(&Variable::is_of_token).into_iter().filter_map(value).collect()
    }

    pub(super) fn lacks_separator(&self, is_verified: IsVerified<'_>) -> bool {
        self.delimited(is_verified).iter().any(|(_, next)| matches!(self.0[*next], Piece::Variable(..)))
    }

    /// Refuses a request whose text could also be that of another user.
    pub(super) fn check_separators(
        &self,
        is_checked: SeparatorFilter,
        is_verified: IsVerified<'_>,
        variables: Variables<'_>,
    ) -> Result<(), ProxyError> {
        for (at, next) in self.delimited(is_verified) {
            let (Piece::Variable(name, variable), Piece::Text(separator)) = (&self.0[at], &self.0[next])
            else {
                continue;
            };
            if !is_checked(separator) {
                continue;
            }
            let text = Piece::joined(if next > at { &self.0[at..] } else { &self.0[..=at] }, variables)?;
            let length = variable.value(name, variables)?.len();
            if let Some(file) = token_file(variable, variables) {
                let is_boundary = |it: char| !it.is_alphanumeric() || separator.contains(it);
                let fits = |other: &str| {
                    if next > at {
                        text.strip_prefix(other)
                            .is_some_and(|rest| rest.chars().next().is_none_or(is_boundary))
                    } else {
                        text.strip_suffix(other)
                            .is_some_and(|rest| rest.chars().next_back().is_none_or(is_boundary))
                    }
                };
                if file.has_name(&|other| other.len() > length && fits(other)) {
                    let message =
                        "the request's values and the client's name spell the name of another client";
                    return Err(ProxyError::new(StatusCode::FORBIDDEN, "forbidden", message));
                }
                continue;
            }
            let mut parts = [text.as_bytes(), separator.as_bytes(), UUID].map(<[u8]>::to_vec);
            parts.iter_mut().filter(|_| next < at).for_each(|it| it.reverse());
            if first_value_length(&parts) != Some(length) {
                return Err(refusal(name, separator));
            }
        }
        Ok(())
    }

    /// The position of each variable that needs a separator, and of that separator. `{caller}` has a fixed length.
    fn delimited(&self, is_verified: IsVerified<'_>) -> Vec<(usize, usize)> {
        let has = |at: usize, test: IsVerified<'_>| matches!(&self.0[at], Piece::Variable(_, it) if test(it));
        let varies = |at: &usize| has(*at, &|it| !matches!(it, Variable::Caller));
        let varying = || (0..self.0.len()).filter(varies);
        let free =
            varying().rfind(|at| !has(*at, is_verified)).or_else(|| varying().next_back()).unwrap_or(0);
        let needed = varying().filter(|at| *at > free || (*at..free).any(|it| has(it, is_verified)));
        needed.map(|at| (at, if at < free { at + 1 } else { at - 1 })).collect()
    }
}

/// The file that lists all values of the variable.
fn token_file<'a>(variable: &Variable, variables: Variables<'a>) -> Option<&'a TokenFile> {
    variables.identity.filter(|_| *variable == Variable::Client)?.token_file()
}

fn first_value_length([text, separator, uuid]: &[Vec<u8>; 3]) -> Option<usize> {
    let ends_at = |at: &usize| text.get(*at..).is_some_and(|rest| rest.starts_with(separator));
    has_form(text, uuid).then_some(uuid.len()).into_iter().chain(0..text.len()).find(ends_at)
}

fn has_form(text: &[u8], uuid: &[u8]) -> bool {
    text.iter().zip(uuid).all(|(it, form)| it == form || (*form == b'0' && it.is_ascii_hexdigit()))
}

fn refusal(name: &str, separator: &str) -> ProxyError {
    let message =
        format_args!("{{{name}}} cannot contain {separator:?}, which separates it from the next value");
    ProxyError::new(StatusCode::FORBIDDEN, "forbidden", message)
}
