// The client at a mock of the gateway, on loopback. Run it with `node --test`.

import assert from "node:assert/strict";
import { on, once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fakePage } from "./fakes.js";
import { Client } from "./synod.js";

const OK = [200, "ok"];
const LOST = [0];
const RUNNING = [202, { state: "running" }];
const failure = (status, cause, outcome = "not_executed") => [status, { error: "no", cause, outcome }];

/** A client, and the requests that it sends. */
async function start(t, options = {}) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const api = new Client({ base: `http://127.0.0.1:${server.address().port}`, live: "/live", pauseMs: 1, ...options });
  const [requests, seen, stops] = [on(server, "request"), [], []];
  t.after(() => {
    for (const stop of stops) stop();
    server.close().closeAllConnections();
  });
  const onError = (error) => seen.push(error.cause);
  const watch = (path) => stops[stops.push(api.watch(path, {}, (it) => seen.push(it), onError)) - 1];
  async function next() {
    const [{ url, headers }, response] = (await requests.next()).value;
    const send = (event, data, id) =>
      response.write(`event: ${event}\n${id ? `id: ${id}\n` : ""}data: ${JSON.stringify(data)}\n\n`);
    return { url, headers, response, send, query: Object.fromEntries(new URLSearchParams(url.split("?")[1])) };
  }
  return { api, server, seen, watch, next };
}

async function until(condition) {
  for (let round = 0; !condition(); round++) await delay(2, assert.ok(round < 20_000, `${condition}`));
}

for (const [name, method, input, answers, expected] of [
  ["a key lets any outcome repeat", "put", { key: "k" }, [LOST, failure(504, "timeout", "unknown"), [502], OK], "ok"],
  ["a POST is repeated if it was not executed", "post", {}, [failure(503, "x"), failure(429, "x"), OK], "ok"],
  ["a lost write is not", "put", {}, [LOST], "lost true"],
  ["nor one after a proxy's 504", "post", {}, [[504]], "other true"],
  ["unless the caller says so", "post", { repeat: true }, [LOST, OK], "ok"],
  ["an outcome stays unknown", "put", { repeat: true }, [LOST, failure(403, "forbidden")], "forbidden true"],
  ["a method's Err is final", "put", {}, [[429, { error: { Full: 1 } }]], "refused false"],
  ["a panic is final", "put", {}, [failure(502, "panicked")], "panicked false"],
  ["a token is renewed once", "post", {}, [failure(401, "a"), failure(401, "b")], "b false"],
  ["202 is an answer", "put", {}, [RUNNING], RUNNING[1]],
  ["a workflow can be awaited", "put", { wait: true }, [RUNNING, RUNNING, OK], "ok"],
]) {
  test(name, async (t) => {
    const { api, server } = await start(t, { token: (wasRefused) => (wasRefused ? "fresh" : "old") });
    const sent = [];
    server.on("request", ({ headers }, response) => {
      const [status, body] = answers[sent.push(headers) - 1] ?? OK;
      if (status === 0) return response.destroy();
      response.writeHead(status, { "Content-Type": body ? "application/json" : "text/html" }).end(JSON.stringify(body));
    });
    assert.deepEqual(await api.call(method, "/a", input).catch((it) => `${it.cause} ${it.isUnknown}`), expected);
    assert.equal(sent.length, answers.length);
    assert.ok(sent.every((it) => it["idempotency-key"] && it["idempotency-key"] === sent[0]["idempotency-key"]));
    assert.equal(sent.at(-1).authorization, answers[0][0] === 401 ? "Bearer fresh" : "Bearer old");
  });
}

const LARGE_JSON = String.raw`{"id":18446744073709551615,"all":[-9007199254740993,9007199254740992,9007199254740991],"texts":["\\","\"12345678901234567890"],"floats":[1e+300,0.12345678901234568],"startsWith":1}`;
const LARGE = {
  id: 2n ** 64n - 1n,
  all: [-(2n ** 53n) - 1n, 2n ** 53n, 2 ** 53 - 1],
  texts: ["\\", '"12345678901234567890'],
  floats: [1e300, 0.12345678901234568],
  startsWith: 1,
};

test("large integers stay exact in requests, answers and errors", async (t) => {
  const { api, server } = await start(t);
  const urls = [];
  server.on("request", (request, response) => {
    const status = urls.push(decodeURIComponent(request.url)) === 3 ? 422 : 200;
    request.pipe(response.writeHead(status, { "Content-Type": "application/json" }));
  });
  const [path, query] = [{ id: LARGE.id }, { a: LARGE.id, b: LARGE }];
  assert.deepEqual(await api.call("post", "/{id}", { path, query, body: LARGE }), LARGE);
  assert.equal(urls[0], `/${LARGE.id}?a=${LARGE.id}&b=${LARGE_JSON}`);
  assert.equal(await api.call("post", "/a", { body: LARGE.id }), LARGE.id);
  await assert.rejects(api.call("post", "/a", { body: { error: LARGE } }), { error: LARGE });
});

test("large integers stay exact in live reads", async (t) => {
  const { seen, watch, next } = await start(t);
  watch("/a");
  (await next()).response.write(`event: r0\ndata: ${LARGE_JSON}\n\n`);
  await until(() => seen.length > 0);
  assert.deepEqual(seen, [LARGE]);
});

test("parameters stay in their place, and a signal ends a call", async (t) => {
  const [{ api, next }, controller] = [await start(t), new AbortController()];
  await assert.rejects(api.call("delete", "/a/{id}", { path: { id: ".." } }), TypeError);
  const query = { a: 0, b: undefined, c: "&" };
  const call = api.call("get", "/a/{id}", { path: { id: "x/?" }, query, signal: controller.signal });
  assert.equal((await next()).url, "/a/x%2F%3F?a=0&c=%26");
  controller.abort();
  await assert.rejects(call, { cause: "lost" });
});

test("reads share a connection, and resume after their last whole event", async (t) => {
  const states = [];
  const { api, seen, watch, next } = await start(t, { onLive: (it) => states.push(it) });
  const [stop] = [watch("/a"), watch("/b")];
  const first = await next();
  first.send("r0", "é\u2028: x", "r0=r01");
  first.send("r1", null, "r1=r02");
  first.response.write(': {"read":"r1","live":false}\n\n');
  first.response.write(': {"read":"r1","live":true}\n\n');
  first.response.end(":\n\nevent: r0\nid: r0=r09\ndata: 1");
  assert.deepEqual((await next()).query, { r0: "/a", r1: "/b", last_event_id: "own&r0=r01&r1=r02" });
  assert.deepEqual([seen, states, api.isLive], [["é\u2028: x", null], [true, false, true, false], false]);
  stop();
  assert.deepEqual((await next()).query, { r1: "/b", last_event_id: "own&r1=r02" });
});

test("a read returns with a fresh token and after a 503, but not after an Err or a restore", async (t) => {
  const { api, seen, watch, next } = await start(t, { token: (wasRefused) => `${wasRefused}` });
  for (const path of ["/a", "/b", "/c"]) watch(path);
  const first = await next();
  first.send("end", { read: "r1", status: 404, cause: "refused" });
  first.send("end", { read: "r2", status: 410, cause: "restored" });
  first.send("end", { read: "r0", status: 401, cause: "invalid_token" });
  const second = await next();
  assert.deepEqual([second.headers.authorization, second.query], ["Bearer true", { r0: "/a", last_event_id: "own&" }]);
  second.response.writeHead(503).end();
  (await next()).send("r0", 1);
  await until(() => api.isLive);
  assert.deepEqual(seen, ["refused", "restored", "invalid_token", "other", 1]);
});

test("a token that never comes ends a call, and leaves its reads not live", async (t) => {
  const tokens = ["first"];
  const { api, watch, next } = await start(t, { token: () => tokens.pop() ?? new Promise(() => {}) });
  watch("/a");
  const { send } = await next();
  send("r0", 1);
  await until(() => api.isLive);
  send("end", { read: "r0", status: 401, cause: "invalid_token" });
  await until(() => !api.isLive);
  const call = api.call("put", "/a", { signal: AbortSignal.timeout(1) });
  await assert.rejects(call, { cause: "no_token", isUnknown: false });
});

const jwt = (sub) => `a.${Buffer.from(JSON.stringify({ sub, exp: Math.random() })).toString("base64url")}.c`;

test("a call is repeated with a fresh token, but not for another user", async (t) => {
  const [users, sent] = [["ann???>>>", "ann???>>>"], []];
  const { api, server } = await start(t, { token: () => jwt(users.pop() ?? "bob") });
  server.on("request", ({ headers }, response) => sent.push(headers.accept) && response.destroy());
  await assert.rejects(api.call("put", "/a", { repeat: true }), { cause: "no_token", isUnknown: true });
  assert.deepEqual(sent, ["application/json, */*", "application/json, */*"]);
});

test("a follower ends when the user changes, and other reads go on", async (t) => {
  const users = ["ann", "ann"];
  const { api, seen, watch, next } = await start(t, { token: () => jwt(users.pop() ?? "bob") });
  for (const path of ["/rows", "/sum"]) watch(path);
  for (const round of [1, 2, 3]) {
    api.reconnect();
    const { send } = await next();
    send("r0", "row", "r0=r01");
    send("r1", round);
    await until(() => seen.includes(round));
  }
  assert.deepEqual(seen, ["row", 1, "row", 2, "other_user", 3]);
});

test("a page in place of a stream is an error", async (t) => {
  const { seen, watch, next } = await start(t);
  watch("/a");
  (await next()).response.writeHead(200, { "Content-Type": "text/html" }).end("<p>");
  await until(() => seen.includes("not_live"));
});

test("a silent connection is replaced, also without a shared route", async (t) => {
  const { server, seen, watch } = await start(t, { live: undefined, silenceMs: 200 });
  server.on("request", ({ url }, response) => response.write(`id: r01\ndata: "${url}"\n\n`));
  watch("/a");
  await until(() => seen.includes("/a?last_event_id=r01"));
});

test("many reads take several connections that nginx accepts", async (t) => {
  const { watch, next } = await start(t);
  for (let read = 0; read < 250; read++) watch(`/${"x".repeat(read < 150 ? 1 : 100)}`);
  for (let left = 250; left > 0;) {
    const { url, query } = await next();
    assert.ok(url.length < 8000 && Object.keys(query).length <= 101);
    left -= Object.keys(query).length - 1;
  }
});

for (const [name, retryAfter, input] of [
  ["an hour", "3600", {}],
  ["an hour, with a signal of its own", "3600", { signal: new AbortController().signal }],
  ["a date", new Date(Date.now() + 3_700_000).toUTCString(), {}],
]) {
  test(`a call that would have to wait fails at once: ${name}`, async (t) => {
    const { api, server } = await start(t);
    server.on("request", (_, response) => response.writeHead(429, { "Retry-After": retryAfter }).end());
    const error = await api.call("post", "/a", input).catch((it) => it);
    assert.deepEqual([error.status, error.isUnknown, error.retryMs >= 3_600_000], [429, false, true]);
  });
}

test("a follower of a hidden page is not live, and returns at its cursor", async (t) => {
  const page = fakePage(t);
  const { api, watch, next } = await start(t);
  watch("/a");
  (await next()).send("r0", 1, "r0=r01");
  await until(() => api.isLive);
  page("hide");
  assert.equal(api.isLive, false);
  page("show");
  assert.equal((await next()).query.last_event_id, "own&r0=r01");
});

test("the module has at most 700 lines", () => {
  assert.ok(readFileSync(new URL("synod.js", import.meta.url), "utf8").match(/\n/g).length <= 700);
});
