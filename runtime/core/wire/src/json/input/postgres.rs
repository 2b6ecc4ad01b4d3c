//! Reads the texts in which PostgreSQL writes arrays, times and bytes. Whether a text means that depends on its field.

use crate::encoding::json_reading::from_hex;
use crate::encoding::tokens::Scalar;
use crate::json::input::parser::VALUES_MAX;
use crate::json::input::tree::Input;

/// No array of PostgreSQL has more.
const DIMENSIONS_MAX: usize = 6;

/// The elements of `{a,"b c",NULL}` as cells and nulls.
pub(super) fn array_of(mut rest: &str) -> Option<Input<'static>> {
    let mut open = Vec::<Vec<Input<'static>>>::new();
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
            let array = Input::List(open.pop()?);
            let Some(outer) = open.last_mut() else { return after.is_empty().then_some(array) };
            outer.push(array);
            rest = after;
        }
        rest = rest.strip_prefix(',')?;
    }
}

/// The bytes of `\x00ff`.
pub(super) fn bytes_of(text: &str) -> Option<Input<'static>> {
    let bytes = from_hex(text.strip_prefix("\\x").filter(|hex| hex.len() <= 2 * VALUES_MAX)?)?;
    Some(Input::List(bytes.into_iter().map(|byte| Input::Scalar(Scalar::U64(byte.into()))).collect()))
}

fn take_element(rest: &mut &str) -> Option<Input<'static>> {
    let Some(inside) = rest.strip_prefix('"') else {
        let (word, after) = rest.split_at(rest.find([',', '}', '{', '"', '\\'])?);
        *rest = after;
        let word = Some(word.trim_end_matches(' ')).filter(|it| !it.is_empty())?;
        // In `{(1,1),(0,0);(3,3),(2,2)}`, an array of boxes, commas do not separate the elements.
        if word.strip_prefix('(').is_some_and(|it| it.parse::<f64>().is_ok()) {
            return None;
        }
        let is_null = word.eq_ignore_ascii_case("null");
        return Some(if is_null { Input::NULL } else { Input::Cell(word.to_owned().into()) });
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
    Some(Input::Cell(text.into()))
}

/// `2024-03-04 05:06:07+02` as `2024-03-04T05:06:07+02:00`.
pub fn iso_time(text: &str) -> Option<String> {
    const SHAPE: &str = "0000-00-00 00:00:00";
    let shape = text.get(..SHAPE.len())?.bytes().map(|it| if it.is_ascii_digit() { b'0' } else { it });
    let (date, time) = shape.eq(SHAPE.bytes()).then(|| text.split_once(' '))??;
    let has_only_hours = time.rfind(['+', '-']).is_some_and(|sign| time.len() - sign == 3);
    Some(format!("{date}T{time}{}", if has_only_hours { ":00" } else { "" }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_array_has_its_elements_or_is_none() {
        let array_of = |text: &str| array_of(text).map(|it| it.to_value());
        let texts = json!(["a b", "", null, "NULL", "q\"\\", "{x}", "é"]);
        assert_eq!(array_of(r#"{"a b","",NULL,"NULL","q\"\\","{x}",é}"#), Some(texts));
        assert_eq!(array_of("{{1,2},{3, 4}}"), Some(json!([["1", "2"], ["3", "4"]])));
        assert_eq!(array_of("{}"), Some(json!([])));
        assert_eq!(array_of("{(1,1),(0,0);(3,3),(2,2)}"), None);
        for other in ["", "a", "{", "{a", "{a,}", "{,a}", "{a}}", "{a},", r#"{"a":1}"#, "[0:1]={1,2}"] {
            assert_eq!(array_of(other), None, "{other}");
        }
        assert_eq!(array_of(&format!("{}{}", "{".repeat(7), "}".repeat(7))), None);
    }
}
