//! `If-Match` and `If-None-Match` (RFC 9110 §13): what a request asks of the present state of a key, whose entity tag is the log index of its
//! last write.
//!
//! Decides only. How a write and its conditions become one step is the business of `conditional`. Keys have no dates, so conditions on
//! dates are ignored, as the RFC says.

use actix_web::HttpRequest;
use actix_web::http::header::{HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use synod::protocols::LogIndex;
use synod::services::kv::Expect;

use crate::fault::Fault;
use crate::request::query::malformed;

/// The most tags of one header: each may cost a write an entry of the log.
const TAGS_MAX: usize = 16;

/// What the two headers ask; each may be missing.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Preconditions {
    matches: Option<Tags>,
    none_match: Option<Tags>,
}

/// The value of one of the headers.
#[derive(Debug, PartialEq, Eq)]
enum Tags {
    /// `*`: any state but absence.
    Any,
    /// The tags of its list that may be a key's.
    These(Vec<Tag>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Tag {
    index: LogIndex,
    weak: bool,
}

/// What a read answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// What was asked for.
    Whole,
    /// 304
    NotModified,
    /// 412
    Failed,
}

/// When a write takes place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// When one of these holds. At least one, indexes ascending.
    OneOf(Vec<Expect>),
    /// When none of these holds. Absence is the last.
    NoneOf(Vec<Expect>),
}

/// The entity tag of what was written at an index.
pub(crate) fn entity_tag(index: LogIndex) -> String {
    format!("\"{index}\"")
}

impl Preconditions {
    /// What the request's headers ask.
    pub(crate) fn of(request: &HttpRequest) -> Result<Self, Fault> {
        let tags = |name: HeaderName| {
            let values: Vec<&HeaderValue> = request.headers().get_all(&name).collect();
            if values.is_empty() { Ok(None) } else { Tags::parse(name.as_str(), &values).map(Some) }
        };
        Ok(Self { matches: tags(IF_MATCH)?, none_match: tags(IF_NONE_MATCH)? })
    }

    /// What a read answers whose state has this index.
    pub(crate) fn judge(&self, index: LogIndex) -> Verdict {
        if self.matches.as_ref().is_some_and(|tags| !tags.contain(index, false)) {
            return Verdict::Failed;
        }
        let is_known = self.none_match.as_ref().is_some_and(|tags| tags.contain(index, true));
        if is_known { Verdict::NotModified } else { Verdict::Whole }
    }

    /// When a write takes place; `None` for one without conditions.
    pub(crate) fn plan(&self) -> Option<Plan> {
        let (mut admitted, mut excluded) = (None, Vec::new());
        match &self.matches {
            None => {}
            Some(Tags::Any) => excluded.push(Expect::Absent),
            // Weak tags never match here: the comparison is a strong one.
            Some(Tags::These(tags)) => admitted = Some(indexes(tags.iter().filter(|tag| !tag.weak))),
        }
        match &self.none_match {
            None => {}
            // What has one of the tags is not absent.
            Some(Tags::Any) => admitted = Some(admitted.map_or(vec![Expect::Absent], |_| Vec::new())),
            Some(Tags::These(tags)) => excluded.splice(0..0, indexes(tags.iter())).for_each(drop),
        }
        if let Some(mut admitted) = admitted {
            admitted.retain(|expect| !excluded.contains(expect));
            // Nothing is written at index 0: the write fails, and tells what is there.
            let never = if admitted.is_empty() { Some(Expect::Index(LogIndex::ZERO)) } else { None };
            return Some(Plan::OneOf(admitted.into_iter().chain(never).collect()));
        }
        let asked = self.matches.is_some() || self.none_match.is_some();
        asked.then_some(Plan::NoneOf(excluded))
    }
}

impl Tags {
    fn parse(name: &str, values: &[&HeaderValue]) -> Result<Self, Fault> {
        let rule = "write * or entity tags in quotes, such as \"12\", separated by commas";
        let texts: Option<Vec<&str>> = values.iter().map(|value| value.to_str().ok()).collect();
        let text = texts.ok_or_else(|| malformed(name, rule))?.join(",");
        if text.trim() == "*" {
            return Ok(Self::Any);
        }
        let (mut rest, mut tags, mut count) = (text.as_str(), Vec::new(), 0);
        loop {
            rest = rest.trim_start_matches([' ', '\t', ',']);
            if rest.is_empty() {
                break;
            }
            let (weak, quoted) = rest.strip_prefix("W/").map_or((false, rest), |quoted| (true, quoted));
            let whole = quoted.strip_prefix('"').and_then(|opaque| opaque.split_once('"'));
            let (opaque, after) = whole.ok_or_else(|| malformed(name, rule))?;
            rest = after.trim_start_matches([' ', '\t']);
            if !rest.is_empty() && !rest.starts_with(',') {
                return Err(malformed(name, rule));
            }
            count += 1;
            // Tags are compared as texts: "012" is none of ours.
            let index = opaque.parse().ok().filter(|index: &u64| index.to_string() == opaque);
            tags.extend(index.map(|index| Tag { index: LogIndex(index), weak }));
        }
        match count {
            0 => Err(malformed(name, rule)),
            1..=TAGS_MAX => Ok(Self::These(tags)),
            _ => Err(malformed(name, "it has more than 16 entity tags")),
        }
    }

    /// Whether the tag of an index is among these, weak ones counted or not.
    fn contain(&self, index: LogIndex, weak: bool) -> bool {
        match self {
            Self::Any => true,
            Self::These(tags) => tags.iter().any(|tag| tag.index == index && (weak || !tag.weak)),
        }
    }
}

/// Conditions on the indexes of these tags, ascending, each once.
fn indexes<'a>(tags: impl Iterator<Item = &'a Tag>) -> Vec<Expect> {
    let mut indexes: Vec<LogIndex> = tags.map(|tag| tag.index).collect();
    indexes.sort_unstable();
    indexes.dedup();
    indexes.into_iter().map(Expect::Index).collect()
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    fn read(headers: &[(&'static str, &str)]) -> Result<Preconditions, Fault> {
        let request =
            headers.iter().fold(TestRequest::get(), |request, header| request.append_header(*header));
        Preconditions::of(&request.to_http_request())
    }

    #[test]
    fn a_read_is_judged_by_the_index_that_was_read() {
        use Verdict::{Failed, NotModified, Whole};
        for (headers, verdict) in [
            (&[][..], Whole),
            (&[("If-Match", "\"7\"")], Whole),
            (&[("If-Match", "W/\"7\"")], Failed),
            (&[("If-Match", "\"6\"")], Failed),
            (&[("If-Match", "\"6\" , ,\"7\"")], Whole),
            (&[("If-Match", "\"6\""), ("If-Match", "\"7\"")], Whole),
            (&[("If-Match", "*")], Whole),
            (&[("If-None-Match", "*")], NotModified),
            (&[("If-None-Match", "W/\"7\"")], NotModified),
            (&[("If-None-Match", "\"a,b\", \"7\"")], NotModified),
            (&[("If-None-Match", "\"07\"")], Whole),
            (&[("If-None-Match", "\"7\""), ("If-Match", "\"8\"")], Failed),
        ] {
            assert_eq!(read(headers).unwrap().judge(LogIndex(7)), verdict, "{headers:?}");
        }
    }

    #[test]
    fn a_write_takes_place_as_both_headers_say() {
        let at =
            |indexes: &[u64]| indexes.iter().map(|&index| Expect::Index(LogIndex(index))).collect::<Vec<_>>();
        let never = || Some(Plan::OneOf(at(&[0])));
        for (headers, plan) in [
            (&[][..], None),
            (&[("If-Match", "\"9\", \"7\", W/\"8\", \"7\"")], Some(Plan::OneOf(at(&[7, 9])))),
            (&[("If-Match", "W/\"8\"")], never()),
            (&[("If-Match", "*")], Some(Plan::NoneOf(vec![Expect::Absent]))),
            (&[("If-None-Match", "*")], Some(Plan::OneOf(vec![Expect::Absent]))),
            (&[("If-None-Match", "\"9\", W/\"7\"")], Some(Plan::NoneOf(at(&[7, 9])))),
            (&[("If-None-Match", "\"other\"")], Some(Plan::NoneOf(vec![]))),
            (&[("If-Match", "\"7\", \"9\""), ("If-None-Match", "\"7\"")], Some(Plan::OneOf(at(&[9])))),
            (
                &[("If-Match", "*"), ("If-None-Match", "\"7\"")],
                Some(Plan::NoneOf(vec![Expect::Index(LogIndex(7)), Expect::Absent])),
            ),
            (&[("If-Match", "*"), ("If-None-Match", "*")], never()),
            (&[("If-Match", "\"7\""), ("If-None-Match", "*")], never()),
        ] {
            assert_eq!(read(headers).unwrap().plan(), plan, "{headers:?}");
        }
    }

    #[test]
    fn what_is_no_list_of_tags_is_refused() {
        let many = "\"1\",".repeat(17);
        for bad in ["", ",", "7", "\"7", "\"7\" \"8\"", "*, \"7\"", "w/\"7\"", &many] {
            assert!(read(&[("If-Match", bad)]).is_err(), "{bad:?}");
        }
    }
}
