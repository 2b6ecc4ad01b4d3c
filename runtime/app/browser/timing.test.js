// When the client opens and closes its streams, on a fake clock. The other tests' real timers must not meet that clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fakePage, fakeTime } from "./fakes.js";
import { Client } from "./synod.js";

/** A client whose streams never answer, on a clock that the test moves. `open` gives the URLs of its streams. */
function startOffline(t, options) {
  const [requests, advance] = [[], fakeTime(t)];
  const fetch = (url, { signal }) => new Promise(() => requests.push({ url: decodeURIComponent(url), signal }));
  const open = () => requests.filter((it) => !it.signal.aborted).map((it) => it.url);
  return { api: new Client({ fetch, ...options }), requests, open, advance };
}

test("a call does not sleep beyond the rest of its minute", async (t) => {
  const fetch = async () => new Response("", { status: 503, headers: { "Retry-After": "40" } });
  const { api, advance } = startOffline(t, { fetch });
  const failures = [];
  api.call("post", "/a", {}).catch((it) => failures.push(it.status));
  await advance(41_000);
  assert.deepEqual(failures, [503]);
});

test("a list that scrolls is opened again four times a second, under the same names", async (t) => {
  const { api, requests, open, advance } = startOffline(t, { live: "/live" });
  const stops = [];
  for (let row = 0; row < 100; row++) {
    stops.push(api.watch(`/${row}`, {}, () => {}));
    if (stops.length > 2) stops.shift()();
    await advance(20);
  }
  await advance(250);
  assert.ok(requests.length <= 10, `${requests.length} requests`);
  assert.deepEqual(open(), ["/live?r98=/98&r99=/99&last_event_id=own&"]);
});

for (const [name, live, count] of [
  ["a read with its own connection", undefined, 3],
  ["a full connection", "/live", 101],
]) {
  test(`${name} stays open when other reads change`, async (t) => {
    const { api, requests, open, advance } = startOffline(t, { live });
    const stops = Array.from({ length: count }, (_, row) => api.watch(`/${row}`, {}, () => {}));
    await advance(250);
    stops.pop()();
    api.watch("/new", {}, () => {});
    await advance(250);
    assert.deepEqual([requests[0].signal.aborted, open().length], [false, requests.length - 1]);
    assert.match(open().at(-1), /\/new/);
    api.reconnect();
    await advance(10);
    assert.equal(requests[0].signal.aborted, true);
  });
}

for (const [name, options, away, back, isReleased] of [
  ["a page that is left releases its streams", { whileHidden: true }, "pagehide", "pageshow", true],
  ["a hidden page releases its streams", {}, "hide", "show", true],
  ["a hidden page can keep its streams", { whileHidden: true }, "hide", "show", false],
]) {
  test(name, async (t) => {
    const page = fakePage(t);
    const { api, open, advance } = startOffline(t, options);
    api.watch("/a", {}, () => {});
    await advance(10);
    page(away);
    assert.deepEqual(open(), isReleased ? [] : ["/a"]);
    api.watch("/b", {}, () => {});
    await advance(1000);
    assert.deepEqual(open(), isReleased ? [] : ["/a", "/b"]);
    page(back);
    await advance(10);
    assert.deepEqual(open(), ["/a", "/b"]);
  });
}

test("a page that stops its reads when it is left can watch again", async (t) => {
  const page = fakePage(t);
  const { api, open, advance } = startOffline(t);
  api.watch("/a", {}, () => {})();
  page("pagehide");
  page("pageshow");
  api.watch("/b", {}, () => {});
  await advance(10);
  assert.deepEqual(open(), ["/b"]);
});
