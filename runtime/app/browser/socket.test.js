// The client's sockets, with a fake WebSocket and a fake clock. samples/chat tests them in a browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fakePage, fakeTime } from "./fakes.js";
import { socket } from "./synod.js";

const CALLBACKS = ["Open", "Close", "Message", "Publication", "Missed", "Presence", "Read", "Error", "Live"];

class FakeWebSocket extends EventTarget {
  readyState = 0;
  bufferedAmount = 0;
  sent = [];
  send(text) {
    this.sent.push(text);
  }
  /** The peer never confirms it. */
  close() {
    this.readyState = 2;
  }
  accept() {
    this.readyState = 1;
    this.dispatchEvent(new Event("open"));
    return this;
  }
  push(...frames) {
    for (const frame of frames) {
      const data = typeof frame === "string" ? frame : JSON.stringify(frame);
      this.dispatchEvent(new MessageEvent("message", { data }));
    }
    return this;
  }
  end(code = 1006) {
    this.readyState = 3;
    this.dispatchEvent(Object.assign(new Event("close"), { code, reason: "" }));
  }
}

/** A socket, its connections, and the calls of its callbacks. `serve` answers each handshake. */
async function start(t, { url = "ws://chat.test/a?b=1", serve = (it) => it.accept(), reply } = {}) {
  const [advance, connections, calls] = [fakeTime(t), [], []];
  function WebSocket(url) {
    const connection = Object.assign(new FakeWebSocket(), { url, at: Date.now() });
    connections.push(connection);
    queueMicrotask(() => serve(connection));
    return connection;
  }
  const fetch = async () => reply ?? Promise.reject(new TypeError("no answer"));
  const callbacks = CALLBACKS.map((name) => [`on${name}`, (...values) => calls.push([name, ...values])]);
  const client = socket(url, { WebSocket, fetch, ...Object.fromEntries(callbacks) });
  t.after(() => client.close());
  await advance(0);
  const seen = (name) => calls.filter((it) => it[0] === name).map((it) => it[1]);
  return { client, connections, calls, seen, advance };
}

test("each frame reaches its callback, and other frames do no harm", async (t) => {
  const { connections, calls, advance } = await start(t);
  const own = [{ channel: "a", text: "b" }, { read: "a" }, null, 0, []];
  connections[0].push({}, "no JSON", { channel: "c", data: null, later: 1 }, { channel: "c", missed: true }, ...own);
  connections[0].push({ read: "r", data: 1 }, { read: "r", error: "busy", retry: true }, { read: "r", live: true });
  await advance(0);
  assert.deepEqual(calls, [
    ["Open"],
    ["Publication", null, "c"],
    ["Missed", "c"],
    ...own.map((it) => ["Message", it]),
    ["Live", true, "r"],
    ["Read", 1, "r"],
    ["Live", false, "r"],
    ["Live", true, "r"],
  ]);
});

test("large integers stay exact in both directions", async (t) => {
  const { client, connections, seen, advance } = await start(t);
  const id = 2n ** 64n - 1n;
  connections[0].push(`${id}`, `{"channel":"c","data":${id}}`, `{"read":"r","data":${id}}`);
  client.send({ id });
  await advance(0);
  assert.deepEqual(["Message", "Publication", "Read"].flatMap(seen), [id, id, id]);
  assert.deepEqual(connections[0].sent, [`{"id":${id}}`]);
});

test("presence follows differences and whole lists, and is empty after a close", async (t) => {
  const { connections, seen, advance } = await start(t);
  connections[0].push('{"channel": "c", "present": {"ann": 1, "__proto__": 2}}');
  connections[0].push({ channel: "c", present: { bob: 3 }, left: ["ann"] }, { channel: "c", present: { eve: 4 } });
  connections[0].end();
  await advance(0);
  const lists = seen("Presence").map((users) => [...users].join(" "));
  assert.deepEqual(lists, ["ann,1 __proto__,2", "__proto__,2 bob,3", "eve,4", ""]);
});

test("followers resume at their cursors, unless those are void, and nothing is sent twice", async (t) => {
  const { client, connections, seen, advance } = await start(t, { url: async () => "https://chat.test/a?after.x=0#y" });
  connections[0].push({ read: "x", data: 1, cursor: "1" }, { read: "x", data: 2, cursor: "2&" });
  connections[0].push({ read: "y", data: 1, cursor: "1" }, { read: "y", status: 410, cause: "restored", error: "no" });
  assert.equal(client.send("before"), true);
  connections[0].end(1012);
  assert.equal(client.send("between"), false);
  await advance(750);
  assert.equal(connections[1].url, "wss://chat.test/a?after.x=2%26");
  connections[1].bufferedAmount = 2 << 20;
  assert.equal(client.send("jammed"), false);
  assert.deepEqual([connections[0].sent, connections[1].sent, seen("Error")[0].status], [['"before"'], [], 410]);
});

test("a read is behind from a close until its next answer", async (t) => {
  const { connections, seen, advance } = await start(t);
  connections[0].push({ read: "r", data: 1 }, { read: "r", data: 2 }).end();
  await advance(750);
  assert.deepEqual(seen("Live"), [true, false]);
  connections[1].push({ read: "r", data: 2 });
  await advance(0);
  assert.deepEqual(seen("Live"), [true, false, true]);
});

test("only the cursors of the last 100 reads that were not stopped are kept", async (t) => {
  const { connections, seen, advance } = await start(t, { url: "ws://chat.test/" });
  for (let read = 0; read < 150; read++) connections[0].push({ read: `${read}`, data: 1, cursor: "c" });
  connections[0].push({ read: "149", stopped: true }).end();
  await advance(750);
  const names = [...new URL(connections[1].url).searchParams.keys()];
  assert.deepEqual([names.length, names[0], names.at(-1), seen("Message")], [99, "after.50", "after.148", []]);
});

/** A socket that has lost a connection with more cursors than a URL takes. Later handshakes are accepted. */
async function startWithManyCursors(t) {
  const cursors = Array.from({ length: 100 }, (_, read) => [`read-${read}`, "c".repeat(100)]);
  const started = await start(t);
  started.connections[0].push(...cursors.map(([read, cursor]) => ({ read, data: 1, cursor }))).end();
  await started.advance(750);
  started.calls.length = 0;
  return { cursors, ...started };
}

test("cursors that would make the URL too long go into a first message", async (t) => {
  const { client, connections, cursors, calls, advance } = await startWithManyCursors(t);
  assert.equal(connections[1].url, "ws://chat.test/a?b=1&after.*=message");
  assert.deepEqual(JSON.parse(new TextDecoder().decode(connections[1].sent[0])), cursors);
  assert.equal(client.send("early"), false);
  connections[1].push({ cursors: "awaited" }, { read: "read-0", data: 2 });
  await advance(0);
  assert.deepEqual(calls, [["Open"], ["Live", true, "read-0"], ["Read", 2, "read-0"]]);
  assert.equal(client.send("later"), true);
});

for (const [name, answer] of [
  ["sends rows from the start", (it) => it.push({ read: "read-0", data: "repeated", cursor: "start" })],
  ["refuses the binary message", (it) => it.end(1003)],
]) {
  test(`after a node of 0.4.0 that ${name}, both forms of the cursors are tried in turn`, async (t) => {
    t.mock.method(Math, "random", () => 0.5);
    const { client, connections, cursors, calls, advance } = await startWithManyCursors(t);
    answer(connections[1]);
    await advance(1100);
    const query = [...new URL(connections[2].url).searchParams];
    assert.deepEqual(query, [["b", "1"], ...cursors.map(([read, cursor]) => [`after.${read}`, cursor])]);
    assert.deepEqual(calls, [["Close", { code: 1006, reason: "", status: 0, isFinal: false }], ["Open"]]);
    assert.deepEqual([client.isOpen, connections[2].sent], [true, []]);
    connections[2].end();
    await advance(2100);
    assert.equal(connections[3].url, connections[1].url);
  });
}

test("a connection lives on heartbeats, and is replaced without them", async (t) => {
  const { connections, seen, advance } = await start(t);
  await advance(30_000);
  connections[0].push({});
  await advance(30_000);
  assert.equal(connections.length, 1);
  await advance(6000);
  connections[0].push("1");
  await advance(0);
  assert.deepEqual([connections.map((it) => it.readyState), seen("Message")], [[2, 1], []]);
});

for (const [code, isFinal] of Object.entries({
  1000: true,
  1008: true,
  4403: true,
  1009: false,
  1013: false,
  4401: false,
})) {
  test(`after the code ${code}, a socket ${isFinal ? "stays closed" : "returns"}`, async (t) => {
    const page = fakePage(t);
    const { client, connections, seen, advance } = await start(t);
    connections[0].end(Number(code));
    await advance(1000);
    page("online");
    await advance(0);
    assert.deepEqual([client.isOpen, seen("Close").map((it) => it.isFinal)], [!isFinal, [isFinal]]);
    client.reconnect();
    await advance(0);
    assert.equal(client.isOpen, true);
  });
}

const refusal = (status, headers) => ({ serve: (it) => it.end(), reply: new Response("", { status, headers }) });

for (const [name, server, status, pauses] of [
  ["is down", { serve: (it) => it.end() }, 0, [500, 1000, 2000, 4000, 4000, 4000]],
  ["is down, and only `error` says so", { serve: (it) => it.dispatchEvent(new Event("error")) }, 0, [500, 1000]],
  ["refuses the login", refusal(401), 401, [500, 1000, 2000, 4000, 8000, 16_000, 16_000]],
  ["is full", refusal(503, { "Retry-After": "10" }), 503, [10_500, 11_000]],
  ["closes at once", { serve: (it) => it.accept().end(1011) }, 0, [500, 1000, 2000, 4000, 8000, 16_000]],
]) {
  test(`the pauses grow while the server ${name}`, async (t) => {
    t.mock.method(Math, "random", () => 0.5);
    const { connections, seen, advance } = await start(t, server);
    await advance(pauses.reduce((sum, it) => sum + it));
    const actual = connections.slice(1).map((it, index) => it.at - connections[index].at);
    assert.deepEqual([actual, seen("Close")[0].status], [pauses, status]);
  });
}

test("pauses are random, and short again after a lasting connection", async (t) => {
  const randoms = [0, 1];
  t.mock.method(Math, "random", () => randoms.shift());
  const { connections, advance } = await start(t);
  connections[0].end();
  await advance(20_000);
  connections[1].end();
  await advance(1000);
  assert.deepEqual(
    connections.map((it) => it.at),
    [0, 250, 20_750],
  );
});

test("a socket closes when its page is left, and returns with it", async (t) => {
  const page = fakePage(t);
  const { client, connections, advance } = await start(t);
  page("pageshow");
  page("hide");
  assert.equal(client.isOpen, true);
  page("pagehide");
  assert.equal(connections[0].readyState, 2);
  await advance(2000);
  assert.equal(connections.length, 1);
  page("pageshow");
  await advance(0);
  assert.deepEqual([connections.length, client.isOpen], [2, true]);
});

test("a closed socket runs no callback and opens no connection", async (t) => {
  const page = fakePage(t);
  const { client, connections, calls, advance } = await start(t);
  connections[0].push("1");
  client.close();
  page("pageshow");
  client.reconnect();
  await advance(2000);
  assert.deepEqual([calls, connections.map((it) => it.readyState)], [[["Open"]], [2]]);
});

test("a bad URL throws, and a function that fails runs again", async (t) => {
  assert.throws(() => socket("ftp://chat.test", { WebSocket: FakeWebSocket }), /use ws, wss/);
  const urls = ["ws://chat.test/"];
  const { client, advance } = await start(t, {
    url: () => (Date.now() > 0 ? urls.pop() : Promise.reject(new Error())),
  });
  await advance(750);
  assert.equal(client.isOpen, true);
});
