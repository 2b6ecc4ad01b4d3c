//! Patterns of keys and channels: `*`, `?`, `[a-z]`, `[^a]`, and a backslash before a letter that stands for itself.

use bytes::Bytes;
use synod::internal::cluster::kv::KEY_LIMIT;

use crate::protocol::refusal::Refusal;

/// A pattern.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Pattern(Bytes);

impl Pattern {
    pub(crate) fn new(text: &Bytes) -> Self {
        Self(text.clone())
    }

    /// A pattern of a client. Its length is limited, because the time of a match grows with it.
    pub(crate) fn read(text: &Bytes) -> Result<Self, Refusal> {
        if text.len() > 2 * KEY_LIMIT {
            return Err(Refusal::new(format!("ERR a pattern has at most {} bytes", 2 * KEY_LIMIT)));
        }
        // A slice would keep the whole receive buffer.
        Ok(Self(Bytes::copy_from_slice(text)))
    }

    /// What everything begins with that matches, as far as it is text.
    pub(crate) fn prefix(&self) -> &str {
        let end = self.0.iter().position(|byte| b"*?[\\".contains(byte)).unwrap_or(self.0.len());
        let head = &self.0[..end];
        std::str::from_utf8(head).unwrap_or_else(|error| {
            std::str::from_utf8(&head[..error.valid_up_to()]).expect("it is valid up to there")
        })
    }

    /// As it was written.
    pub(crate) fn text(&self) -> Bytes {
        self.0.clone()
    }

    /// Whether a text matches. Takes no more than the product of both lengths.
    pub(crate) fn matches(&self, text: &[u8]) -> bool {
        let (mut pattern, mut text) = (&self.0[..], text);
        // Where the last star stands, and from where on the text is tried behind it.
        let mut star: Option<(&[u8], &[u8])> = None;
        loop {
            if let [b'*', rest @ ..] = pattern {
                star = Some((rest, text));
                pattern = rest;
                continue;
            }
            match (text, one(pattern, text.first().copied())) {
                ([], _) if pattern.is_empty() => return true,
                ([_, rest @ ..], Some(next)) => (pattern, text) = (next, rest),
                // The last star takes one letter more.
                _ => match star {
                    Some((behind, [_, rest @ ..])) => {
                        star = Some((behind, rest));
                        (pattern, text) = (behind, rest);
                    }
                    _ => return false,
                },
            }
        }
    }
}

/// The pattern behind its first element, if that matches a letter.
fn one(pattern: &[u8], letter: Option<u8>) -> Option<&[u8]> {
    let letter = letter?;
    match pattern {
        [] => None,
        [b'?', rest @ ..] => Some(rest),
        [b'[', rest @ ..] => class(rest, letter),
        [b'\\', escaped, rest @ ..] => (*escaped == letter).then_some(rest),
        [plain, rest @ ..] => (*plain == letter).then_some(rest),
    }
}

/// The pattern behind a class of letters, if the class has this one. A class without an end goes to the end of the pattern.
fn class(pattern: &[u8], letter: u8) -> Option<&[u8]> {
    let (is_negated, mut pattern) = match pattern {
        [b'^', rest @ ..] => (true, rest),
        rest => (false, rest),
    };
    let mut has = false;
    loop {
        match pattern {
            [] => break,
            [b']', rest @ ..] => {
                pattern = rest;
                break;
            }
            [b'\\', escaped, rest @ ..] => {
                has |= *escaped == letter;
                pattern = rest;
            }
            [from, b'-', to, rest @ ..] => {
                has |= (*from.min(to)..=*from.max(to)).contains(&letter);
                pattern = rest;
            }
            [plain, rest @ ..] => {
                has |= *plain == letter;
                pattern = rest;
            }
        }
    }
    (has != is_negated).then_some(pattern)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text, does) in [
            ("*", "", true),
            ("", "", true),
            ("", "a", false),
            ("a*c", "abbc", true),
            ("a*c", "abb", false),
            ("*a*b*", "xxaxxbxx", true),
            ("h?llo", "hello", true),
            ("h?llo", "hllo", false),
            ("h[ae]llo", "hallo", true),
            ("h[^e]llo", "hello", false),
            ("h[a-b]llo", "hbllo", true),
            ("h[b-a]llo", "hbllo", true),
            ("a\\*", "a*", true),
            ("a\\*", "ab", false),
            ("[\\]]", "]", true),
            ("[a", "a", true),
            ("user:*:name", "user:1:name", true),
        ] {
            let matches = Pattern::new(&Bytes::from_static(pattern.as_bytes())).matches(text.as_bytes());
            assert_eq!(matches, does, "{pattern} {text}");
        }
    }

    #[test]
    fn many_stars_take_no_exponential_time() {
        let pattern = Pattern::new(&"*a".repeat(50).into());
        assert!(!pattern.matches("a".repeat(5_000).replace("aaaa", "aaab").as_bytes()));
    }

    #[test]
    fn the_fixed_beginning_narrows_a_search() {
        for (pattern, prefix) in [("a:b*", "a:b"), ("*", ""), ("ab", "ab"), ("ä[b]", "ä")] {
            assert_eq!(Pattern::new(&Bytes::from_static(pattern.as_bytes())).prefix(), prefix);
        }
        assert_eq!(Pattern::new(&Bytes::from_static(b"a\xc3*")).prefix(), "a");
    }
}
