//! `cjson.encode` and `cjson.decode` for scripts.

use std::fmt;

use mlua::{Error, Lua, Table, Value};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use synod::internal::wire::{HAS_ARBITRARY_PRECISION, JSON_NUMBER};

use crate::script::values::DEPTH_MAX;

/// Maximum size of a text.
const TEXT_BYTES_MAX: usize = 4 << 20;

pub(super) fn encode(value: &Value) -> mlua::Result<Vec<u8>> {
    let mut text = Vec::new();
    write(value, DEPTH_MAX, &mut text)?;
    Ok(text)
}

pub(super) fn decode(lua: &Lua, text: &[u8]) -> mlua::Result<Value> {
    check_size(text.len())?;
    let mut json = serde_json::Deserializer::from_slice(text);
    Reader(lua).deserialize(&mut json).and_then(|value| json.end().map(|()| value)).map_err(Error::runtime)
}

fn write(value: &Value, depth: usize, out: &mut Vec<u8>) -> mlua::Result<()> {
    match value {
        Value::Nil | Value::LightUserData(_) => out.extend(b"null"),
        Value::Boolean(truth) => out.extend(truth.to_string().bytes()),
        Value::Integer(number) => out.extend(number.to_string().bytes()),
        Value::Number(number) if number.is_finite() => out.extend(number.to_string().bytes()),
        Value::String(text) => write_string(&text.as_bytes(), out)?,
        Value::Table(table) => {
            let depth =
                depth.checked_sub(1).ok_or_else(|| Error::runtime("Cannot serialise, excessive nesting"))?;
            write_table(table, depth, out)?;
        }
        other => return Err(Error::runtime(format!("Cannot serialise {}", other.type_name()))),
    }
    check_size(out.len())
}

/// A table whose keys are 1 to n is a list. An empty one is an object, as in cjson.
fn write_table(table: &Table, depth: usize, out: &mut Vec<u8>) -> mlua::Result<()> {
    let (mut count, length) = (0, table.raw_len());
    table.for_each(|_: Value, _: Value| {
        count += 1;
        Ok(())
    })?;
    if length > 0 && count == length {
        for position in 1..=length {
            out.push(if position == 1 { b'[' } else { b',' });
            write(&table.raw_get(position)?, depth, out)?;
        }
        out.push(b']');
        return Ok(());
    }
    out.push(b'{');
    table.for_each(|key: Value, value: Value| {
        match key {
            Value::String(text) => write_string(&text.as_bytes(), out)?,
            Value::Integer(_) | Value::Number(_) => write_string(key.to_string()?.as_bytes(), out)?,
            _ => return Err(Error::runtime("Cannot serialise: a table's key must be a number or string")),
        }
        out.push(b':');
        write(&value, depth, out)?;
        out.push(b',');
        Ok(())
    })?;
    out.pop_if(|last| *last == b',');
    out.push(b'}');
    Ok(())
}

/// Bytes that are no UTF-8 stay as they are, as in cjson.
fn write_string(text: &[u8], out: &mut Vec<u8>) -> mlua::Result<()> {
    check_size(out.len() + text.len())?;
    out.push(b'"');
    for &byte in text {
        match byte {
            b'"' | b'\\' | b'/' => out.extend([b'\\', byte]),
            b'\n' | b'\r' | b'\t' => out.extend(byte.escape_ascii()),
            0..0x20 | 0x7F => out.extend(format!("\\u{byte:04x}").bytes()),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
    Ok(())
}

/// Reads JSON straight into a state, whose limit of memory holds then.
#[derive(Clone, Copy)]
struct Reader<'a>(&'a Lua);

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::NULL)
    }

    fn visit_bool<E>(self, truth: bool) -> Result<Value, E> {
        Ok(Value::Boolean(truth))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Number(number as f64))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(Value::Number(number as f64))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Number(number))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        self.0.create_string(text).map(Value::String).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let list = self.0.create_table().map_err(de::Error::custom)?;
        while let Some(item) = items.next_element_seed(self)? {
            list.raw_push(item).map_err(de::Error::custom)?;
        }
        Ok(Value::Table(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let table = self.0.create_table().map_err(de::Error::custom)?;
        while let Some((name, value)) = fields.next_entry_seed(self, self)? {
            if HAS_ARBITRARY_PRECISION
                && let (Value::String(name), Value::String(digits)) = (&name, &value)
                && *name == JSON_NUMBER
            {
                return digits.to_string_lossy().parse().map(Value::Number).map_err(de::Error::custom);
            }
            table.raw_set(name, value).map_err(de::Error::custom)?;
        }
        Ok(Value::Table(table))
    }
}

fn check_size(bytes: usize) -> mlua::Result<()> {
    if bytes > TEXT_BYTES_MAX {
        Err(Error::runtime(format!("JSON has at most {TEXT_BYTES_MAX} bytes")))
    } else {
        Ok(())
    }
}
