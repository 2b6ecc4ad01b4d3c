//! `EVAL`: results, atomicity, limits, and what a script cannot reach.

use super::*;

/// A script with the key `k` and the argument `7`, and what its reply begins with.
const RESULTS: &[(&str, &str)] = &[
    (
        "return {KEYS[1], ARGV[1] + 0.9, true, false, {}, nil, 1}",
        "*5\r\n$1\r\nk\r\n:7\r\n:1\r\n$-1\r\n*0\r\n",
    ),
    ("return redis.call('set', KEYS[1], 10 / 2)", "+OK\r\n"),
    (
        "return redis.call('incrby', 'k', ARGV[1]) .. tostring(redis.call('get', '{k}none'))",
        "$7\r\n12false\r\n",
    ),
    ("redis.call('expire', KEYS[1], 999) return redis.call('ttl', KEYS[1])", ":999\r\n"),
    ("redis.call('set', '{k}2', 1) return redis.call('keys', '*k*')", "*2\r\n$1\r\nk\r\n$4\r\n{k}2\r\n"),
    ("return redis.pcall('hget', KEYS[1], 'f').err:sub(1, 9)", "$9\r\nWRONGTYPE\r\n"),
    (
        "return cjson.encode({cjson.decode('{\"a\":[1.5,null]}'), 'x\\n'})",
        "$24\r\n[{\"a\":[1.5,null]},\"x\\n\"]\r\n",
    ),
    (
        "local name = '$serde_json::private::Number' return cjson.decode(cjson.encode({[name] = 'x'}))[name]",
        "$1\r\nx\r\n",
    ),
    ("return {redis.sha1hex(''):sub(1, 4), bit.bnot(0)}", "*2\r\n$4\r\nda39\r\n:-1\r\n"),
    ("return redis.error_reply('MINE no')", "-MINE no\r\n"),
];

/// A script, and a part of its error.
const ERRORS: &[(&str, &str)] = &[
    ("return (", "Error compiling script"),
    ("redis.call('hget', KEYS[1], 'f') return 1", "-WRONGTYPE"),
    ("error('mine')", "user_script:1: mine"),
    ("return redis.call('lpush', 'k', 1)", "Unknown Redis command"),
    ("return redis.call('eval', 'return 1', 0)", "Unknown Redis command"),
    ("return redis.call('get', {})", "must be strings or integers"),
    ("return redis.call('set', 'synod/members/a', 1)", "-NOPERM"),
    ("mine = 1", "readonly table"),
    ("string.rep = nil", "readonly table"),
    ("rawset(redis, 'call', 1)", "readonly table"),
    ("getmetatable('').__index = {}", "readonly table"),
    (
        "return string.find(string.rep('a', 1e6), string.rep('a', 1e5) .. 'b', 1, true)",
        "too long for a match",
    ),
    ("local t = {} t[1] = t return cjson.encode(t)", "excessive nesting"),
];

/// What follows a write in a script that has to change nothing.
const EXCESSES: &[(&str, &str)] = &[
    ("while true do pcall(function() while true do end end) end", "limit of 1000 ms"),
    ("return string.rep('a', 9999):find('.-.-.-.-.-b')", "limit of 1000 ms"),
    (
        "local s, t = string.rep('a', 2e6), {} local u = {s .. 1, s .. 2} for i = 1, 3e5 do t[i] = u[i % 2 + 1] end table.sort(t)",
        "limit of 1000 ms",
    ),
    ("return string.rep('a', 1e9)", "bytes of memory"),
    ("for i = 1, 999 do redis.pcall('setrange', '{k}' .. i, 900000, 'x') end", "64 MiB"),
    ("local t = {string.rep('a', 1e6)} for _ = 1, 40 do t = {t, t} end return t", "64 MiB"),
    ("local t = {} t[1] = t return t", "nested too deeply"),
];

async fn error_of(client: &mut Client, script: &str) -> String {
    client.send(&["EVAL", script, "1", "k", "7"]).await;
    client.line("").await
}

#[actix_web::test]
#[ignore = "slow"]
async fn scripts_run_on_a_map_and_on_a_cache_within_their_limits() {
    let directory = tempfile::tempdir().unwrap();
    let served = with_both(directory.path()).await;
    let mut client = served.connect().await;
    for database in [0, 3] {
        client.ask(&format!("SELECT {database}"), "+OK\r\n").await;
        for (script, reply) in RESULTS {
            client.send(&["EVAL", script, "1", "k", "7"]).await;
            client.ask("", reply).await;
        }
        let writing = EXCESSES.iter().map(|(it, part)| (format!("redis.call('del', 'k') {it}"), part));
        for (script, part) in ERRORS.iter().map(|(it, part)| ((*it).to_owned(), part)).chain(writing) {
            let error = error_of(&mut client, &script).await;
            assert!(error.starts_with('-') && error.contains(part), "{script}: {error}");
            client.ask("GET k", "$2\r\n12\r\n").await;
        }
    }
    for name in
        "os io require loadstring load dofile debug getfenv setfenv _G print coroutine buffer".split(' ')
    {
        let error = error_of(&mut client, &format!("return {name}")).await;
        assert!(error.contains("nonexistent global variable"), "{name}: {error}");
    }
    let endless = "EVAL 'while true do end' 0\r\n".repeat(999);
    client.ask(&format!("MULTI\r\n{endless}"), &format!("+OK\r\n{}", "+QUEUED\r\n".repeat(999))).await;
    assert!(client.line("EXEC").await.contains("2 s to compute"));
    for deep in [format!("return {}1", "1+".repeat(100_000)), format!("return {}", "{".repeat(100_000))] {
        assert!(error_of(&mut client, &deep).await.contains("Error compiling script"));
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_script_is_known_by_its_digest_and_publishes_after_its_writes() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let (mut client, mut listener) = (served.connect().await, served.connect().await);
    let digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
    client.ask(&format!("EVALSHA {digest} 0"), "-NOSCRIPT No matching script. Please use EVAL.\r\n").await;
    client.ask("SCRIPT LOAD 'return 1'", &format!("$40\r\n{digest}\r\n")).await;
    client.ask(&format!("MULTI\r\nEVALSHA {digest} 0\r\nEXEC"), "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n").await;
    client.ask(&format!("SCRIPT FLUSH\r\nSCRIPT EXISTS {digest}"), "+OK\r\n*1\r\n:0\r\n").await;
    let refused = "-ERR Write commands are not allowed from read-only scripts.\r\n";
    client.ask("EVAL_RO \"return redis.call('del', 'k')\" 0", refused).await;
    listener.ask("SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
    client.ask("EVAL \"redis.call('publish', 'c', redis.call('incr', 'n')) return 5\" 0", ":5\r\n").await;
    listener.ask("", &encoded(&["message", "c", "1"])).await;
    listener.ask("PING", &encoded(&["pong", ""])).await;
    served.stop().await;
}

#[actix_web::test]
async fn scripts_that_count_together_lose_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let served = with_both(directory.path()).await;
    for database in [0, 3] {
        let count = async || {
            let mut client = served.connect().await;
            client.ask(&format!("SELECT {database}"), "+OK\r\n").await;
            for _ in 0..10 {
                client
                    .ask(
                        "EVAL \"return redis.call('set', 'n', (redis.call('get', 'n') or 0) + 1)\" 0",
                        "+OK\r\n",
                    )
                    .await;
            }
            client
        };
        let mut clients = futures_util::future::join_all((0..10).map(|_| count())).await;
        clients[0].ask("GET n", "$3\r\n100\r\n").await;
    }
    served.stop().await;
}
