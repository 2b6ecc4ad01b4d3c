//! Makes a Luau state with the library that scripts get, which `library.luau` defines.

use mlua::{Function, Lua, LuaOptions, LuaString, StdLib, Value};

use crate::script::json;
use crate::script::sha1::sha1;

/// Maximum memory of a script.
pub(super) const MEMORY_BYTES_MAX: usize = 32 << 20;

/// A state, and the function that runs a script in it.
pub(super) fn new_state() -> mlua::Result<(Lua, Function)> {
    let lua =
        Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH | StdLib::BIT, LuaOptions::default())?;
    let host = lua.create_table()?;
    host.set("encode", lua.create_function(|lua, value: Value| lua.create_string(json::encode(&value)?))?)?;
    host.set("decode", lua.create_function(|lua, text: LuaString| json::decode(lua, &text.as_bytes()))?)?;
    host.set("null", Value::NULL)?;
    host.set("sha1", lua.create_function(|_, text: LuaString| Ok(sha1(&text.as_bytes())))?)?;
    let log = |_: &Lua, (_level, text): (u8, LuaString)| {
        let text = text.as_bytes();
        tracing::debug!(text = %text[..text.len().min(1_024)].escape_ascii(), "a Redis script logs");
        Ok(())
    };
    host.set("log", lua.create_function(log)?)?;
    let run = lua.load(include_str!("library.luau")).set_name("=library").call(host)?;
    lua.set_memory_limit(MEMORY_BYTES_MAX)?;
    Ok((lua, run))
}
