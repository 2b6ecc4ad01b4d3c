//! Reads the texts in which PostgreSQL writes arrays, times, bytes and infinite floats. Whether a text means that depends on its field.

use serde_json::Value;

use crate::wire::from_hex;

/// No array of PostgreSQL has more.
const DIMENSIONS_MAX: usize = 6;

/// Each gives the JSON form of one sort of text, and `None` for all other values.
pub(super) const CONVERSIONS: [fn(&Value) -> Option<Value>; 3] = [iso_time, bytes_of, infinity];

/// The elements of `{a,"b c",NULL}` as texts and nulls.
pub(super) fn array_of(mut rest: &str) -> Option<Value> {
    let mut open = Vec::<Vec<Value>>::new();
    loop {
        rest = rest.trim_start_matches(' ');
        if let Some(inside) = rest.strip_prefix('{').filter(|_| open.len() < DIMENSIONS_MAX) {
            open.push(Vec::new());
            rest = inside;
            if !rest.starts_with('}') {
                continue;
            }
        } else {
            open.last_mut()?.push(take_element(&mut rest)?);
        }
        while let Some(after) = rest.strip_prefix('}') {
            let array = Value::Array(open.pop()?);
            let Some(outer) = open.last_mut() else { return after.is_empty().then_some(array) };
            outer.push(array);
            rest = after;
        }
        rest = rest.strip_prefix(',')?;
    }
}

/// The bytes of `\x00ff`.
pub(super) fn bytes_of(value: &Value) -> Option<Value> {
    from_hex(value.as_str()?.strip_prefix("\\x")?).map(Value::from)
}

fn take_element(rest: &mut &str) -> Option<Value> {
    let Some(inside) = rest.strip_prefix('"') else {
        let (word, after) = rest.split_at(rest.find([',', '}', '{', '"', '\\'])?);
        *rest = after;
        let word = Some(word.trim_end_matches(' ')).filter(|it| !it.is_empty())?;
        return Some(if word.eq_ignore_ascii_case("null") { Value::Null } else { word.into() });
    };
    let (mut text, mut letters) = (String::new(), inside.chars());
    loop {
        match letters.next()? {
            '"' => break,
            '\\' => text.push(letters.next()?),
            letter => text.push(letter),
        }
    }
    *rest = letters.as_str();
    Some(text.into())
}

/// `2024-03-04 05:06:07+02` as `2024-03-04T05:06:07+02:00`.
pub(super) fn iso_time(value: &Value) -> Option<Value> {
    const SHAPE: &str = "0000-00-00 00:00:00";
    let text = value.as_str()?;
    let shape = text.get(..SHAPE.len())?.bytes().map(|it| if it.is_ascii_digit() { b'0' } else { it });
    let (date, time) = shape.eq(SHAPE.bytes()).then(|| text.split_once(' '))??;
    let has_only_hours = time.rfind(['+', '-']).is_some_and(|sign| time.len() - sign == 3);
    Some(format!("{date}T{time}{}", if has_only_hours { ":00" } else { "" }).into())
}

fn infinity(value: &Value) -> Option<Value> {
    let sign = value.as_str()?.strip_suffix("Infinity").filter(|sign| matches!(*sign, "" | "-"))?;
    Some(format!("{sign}inf").into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_array_has_its_elements_or_is_none() {
        let texts = json!(["a b", "", null, "NULL", "q\"\\", "{x}", "é"]);
        assert_eq!(array_of(r#"{"a b","",NULL,"NULL","q\"\\","{x}",é}"#), Some(texts));
        assert_eq!(array_of("{{1,2},{3, 4}}"), Some(json!([["1", "2"], ["3", "4"]])));
        assert_eq!(array_of("{}"), Some(json!([])));
        for other in ["", "a", "{", "{a", "{a,}", "{,a}", "{a}}", "{a},", r#"{"a":1}"#, "[0:1]={1,2}"] {
            assert_eq!(array_of(other), None, "{other}");
        }
        assert_eq!(array_of(&format!("{}{}", "{".repeat(7), "}".repeat(7))), None);
    }
}
