//! Reads the lines that a node's registry of metrics prints. The registry has no other way to list the members of a family.

use std::borrow::Cow;

/// One sample, such as `synod_calls_total{callee="stock",result="ok"} 7`.
pub(super) struct MetricLine<'a> {
    pub(super) metric: &'a str,
    labels: &'a str,
    pub(super) value: f64,
}

pub(super) fn lines(text: &str) -> impl Iterator<Item = MetricLine<'_>> {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let (series, value) = line.rsplit_once(' ')?;
        let (metric, labels) = series.split_once('{').unwrap_or((series, ""));
        Some(MetricLine { metric, labels, value: value.parse().ok()? })
    })
}

impl<'a> MetricLine<'a> {
    /// The value of a label. Empty if the line lacks it.
    pub(super) fn label(&self, wanted: &str) -> Cow<'a, str> {
        let mut rest = self.labels;
        while let Some((name, after)) = rest.split_once("=\"") {
            let (value, after) = quoted(after);
            if name.trim_start_matches(',') == wanted {
                return value;
            }
            rest = after;
        }
        Cow::Borrowed("")
    }

    /// The value, or 0 for a negative one.
    pub(super) const fn count(&self) -> u64 {
        self.value as u64
    }
}

/// Splits at the closing quote, and undoes the escapes before it.
fn quoted(text: &str) -> (Cow<'_, str>, &str) {
    if let Some((value, rest)) = text.split_once('"').filter(|(value, _)| !value.contains('\\')) {
        return (Cow::Borrowed(value), rest);
    }
    let (mut value, mut letters) = (String::new(), text.chars());
    while let Some(letter) = letters.next() {
        match letter {
            '"' => break,
            '\\' => value.extend(letters.next().map(|escaped| if escaped == 'n' { '\n' } else { escaped })),
            _ => value.push(letter),
        }
    }
    (Cow::Owned(value), letters.as_str())
}
