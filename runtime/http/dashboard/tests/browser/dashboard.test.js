// The dashboard in Chromium, against processes of the shop. SHOP and SYNOD name the two binaries.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { launch, MARKUP, openTab, PAGES, TIMEOUT_MS } from "./browser.js";
import { exampleAnswers } from "./example.js";
import { startShop } from "./shop.js";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

async function tabAt(t, origin, options) {
  const tab = await openTab(browser, origin, options);
  t.after(() => tab.page.close());
  return tab;
}

/** A request that is safe to repeat. Shards and the registry answer 503 while they start. */
async function send(method, url, body) {
  const end = Date.now() + TIMEOUT_MS;
  for (;;) {
    const response = await fetch(url, { method, body });
    const text = await response.text();
    if (response.ok) return text;
    assert.ok(response.status === 503 && Date.now() < end, `${method} ${url}: ${response.status} ${text}`);
    await delay(200);
  }
}

describe("three nodes of the shop", () => {
  let shop;
  before(async () => {
    shop = await startShop();
    for (const path of [
      "stock/batch_init/1/10/3",
      "payment/batch_init/1/90000000000000000",
      "orders/batch_init/1/1/1/9007199254740993",
      // With too many lines for a transaction, the checkout is a workflow. They have no pieces.
      ...Array(61).fill("orders/addItem/0/0/0"),
      "orders/checkout/0",
    ]) {
      await send("POST", `${shop.app("node-1")}/${path}`);
    }
    for (const node of ["node-1", "node-2", "node-3"]) await send("GET", `${shop.operator(node)}/services`);
  });
  after(() => shop?.stop());

  test("every page shows the shop without an error in the console, also on a narrow screen", async (t) => {
    const tab = await tabAt(t, shop.operator("node-1"), { viewport: { width: 360, height: 740 } });
    const expected = [
      ["overview", ".tiles", "3 of 3"],
      ["overview", ".chart", "The program's HTTP"],
      ["top", "[aria-label='Load of nodes']", /node-3.*\d of \d/],
      ["network", ".headline", "All 3 nodes reach each other"],
      ["consensus", ".verdict", "All 13 groups have a leader"],
      ["actors", ".shard-tiles", /Shard 11node-\d/],
      ["actors", "[aria-label='Actors of this node']", /Raft.*failure detector.*shard/],
      // A double would round this cost.
      ["entity?kind=order&id=0", ".value", "18014398509481986"],
      ["workflows", ".headline", "0 workflows are paused"],
      ["services", "td", "shop@node-3"],
      ["stores", ".headline", "no stores"],
      ["stores", "[aria-label='Stores of registers'] tr", /default3 of 3/],
      ["entity?kind=ordre&id=0", ".headline", /^ordre 0: it cannot wake: its host has no such kind\.$/],
      ["events", "td", "node-"],
      ["status", "h2", "registry"],
    ];
    for (const [address, selector, text] of expected) {
      await tab.show(address);
      await tab.sees(selector, text);
      assert.equal(await tab.overflows(), false, `${address} is wider than the screen`);
    }
    assert.deepEqual(tab.errors, []);
  });

  test("links lead to the workflows of a state, and to one of them", async (t) => {
    const tab = await tabAt(t, shop.operator("node-1"), { viewport: { width: 360, height: 740 } });
    await tab.show("actors");
    await tab.page.locator("a[href*='state=waiting']").click();
    await tab.sees(".headline", "0 workflows are waiting");
    await tab.page.locator("nav").getByRole("link", { name: "Workflows" }).click();
    await tab.sees(".headline", "0 workflows are paused");
    await tab.page.getByRole("link", { name: "Ended" }).click();
    const link = tab.page.getByRole("link", { name: "order.Checkout" });
    for (const part of [link, tab.page.locator("td .badge")]) {
      const { x, width } = await part.boundingBox();
      assert.ok(x >= 0 && x + width <= 360, `${await part.innerText()} is out of view`);
    }
    await link.click();
    await tab.sees(".headline", "of order “0” is done");
    assert.equal(await tab.overflows(), false);
    assert.deepEqual(tab.errors, []);
  });

  test("an entity and the list of workflows are read again, and the header has the time of that", async (t) => {
    const [entity, list] = [await tabAt(t, shop.operator("node-1")), await tabAt(t, shop.operator("node-1"))];
    const signalOthers = (name) => ["node-2", "node-3"].map((node) => shop.signal(node, name));
    let reads = 0;
    list.page.on("request", (request) => request.url().includes("/admin/workflows?") && reads++);
    await list.show("workflows?state=ended");
    await list.sees(".headline", "1 workflow has ended");
    const times = new Set();
    for (let polls = 0; polls < 4; polls++) {
      await list.page.waitForResponse(/overview$/);
      times.add(/\d\d:\d\d:\d\d/.exec(await list.page.innerText(".source"))[0]);
    }
    assert.ok(times.size <= reads, `${reads} reads, and the header had ${[...times]}`);
    await list.page.route("**/admin/workflows?*", (route) =>
      route.fulfill({ json: { workflows: [], next: null, incomplete: [] } }),
    );
    await list.sees(".headline", "0 workflows have ended");

    signalOthers("SIGSTOP");
    await entity.page.goto(`${shop.operator("node-1")}/ui#entity?kind=order&id=0`);
    await entity.sees(".verdict", /refused|does not answer/).finally(() => signalOthers("SIGCONT"));
    await entity.sees(".headline", "order 0 has a stored state");
  });

  test("a name with a script is shown as text", async (t) => {
    const [origin, encoded] = [shop.operator("node-1"), encodeURIComponent(MARKUP)];
    const tab = await tabAt(t, origin);
    await send(
      "PUT",
      `${origin}/services/outside/${encodeURIComponent("<script>")}`,
      JSON.stringify({ tags: [MARKUP] }),
    );
    await send("PUT", `${origin}/config/offer?comment=${encoded}`, "discount_percent = 5");
    await tab.show("services?service=outside");
    await tab.sees("[aria-label=Instances] td", /^<script>$/);
    await tab.sees("[aria-label=Instances]", MARKUP);
    await tab.sees("[aria-label=Settings]", MARKUP);
    assert.equal(await tab.isInjected(), false);
    await tab.show(`entity?kind=order&id=${encoded}`);
    await tab.sees(".headline", `order ${MARKUP} has stored nothing`);
    assert.equal(await tab.isInjected(), false);
    assert.deepEqual(tab.errors, []);
  });

  test("the keyboard reaches a page and a form, and updates keep the focus and the typed text", async (t) => {
    const { page, show, sees } = await tabAt(t, shop.operator("node-1"));
    const tabTo = async (selector) => {
      for (let presses = 0; !(await page.locator(`${selector}:focus`).count()); presses++) {
        assert.ok(presses < 40, `Tab does not reach ${selector}`);
        await page.keyboard.press("Tab");
      }
    };
    await show("stores");
    await tabTo("nav a[href='#actors']");
    await page.keyboard.press("Enter");
    await sees("form", "Show state");
    await tabTo("input[name=id]");
    await page.keyboard.type("0");
    const before = await page.innerText(".source");
    await page.locator(".source", { hasNotText: before }).waitFor();
    await page.keyboard.press("Enter");
    await sees(".headline", "order 0 has a stored state");
  });

  test("a cluster of 200 nodes and 4,096 shards gives short pages, and its texts stay text", async (t) => {
    const tab = await tabAt(t, shop.operator("node-1"));
    const answers = exampleAnswers({ nodes: 200, shards: 4096, mark: MARKUP });
    await tab.page.route(
      (url) => answers.has(url.pathname),
      (route) => route.fulfill({ json: answers.get(new URL(route.request().url()).pathname) }),
    );
    for (const name of [...PAGES, "workflows", "workflow"]) {
      await tab.show(name);
      await tab.sees("main", MARKUP);
      assert.equal(await tab.isInjected(), false, name);
      assert.equal(await tab.overflows(), false, name);
      assert.ok((await tab.page.locator("*").count()) < 2000, `${name} has too many elements`);
    }
    await tab.sees("[aria-label=Steps] tr", /reserve.*done.*\d\d:\d\d.*250\sms/);
    await tab.sees("[aria-label=Steps] tr", /chargeopen.*3no bank/);
    await tab.sees(".verdict", /no step has taken: “approve.*as new 2 times/);
    await tab.show("services");
    await tab.sees("[aria-label='Calls in the mesh'] tbody tr", /^web.*stock10(\.0)?27$/);
    await tab.show("network");
    await tab.page.getByRole("button", { name: "Pause" }).click();
    await tab.sees(".source", "paused");
    for (const key of ["ArrowRight", "ArrowDown"]) await tab.page.locator(".cells").press(key);
    await tab.sees(".reading", "From node-2 to node-1: fails");
    await tab.sees("[aria-label='Links to look at'] tr", /node-3node-4works in this direction only/);
    await tab.page.getByLabel("Filter Nodes").fill("node-17");
    await tab.sees(".toolbar", "1–11 of 11");
    await tab.page.getByRole("button", { name: "Node", exact: true }).dblclick();
    await tab.sees("[aria-label=Nodes] tbody tr:first-child", "node-179");
    assert.deepEqual(tab.errors, []);
  });

  test("killed nodes are shown, also without a majority, and so is their return", async (t) => {
    const tab = await tabAt(t, shop.operator("node-1"));
    t.after(shop.restart);
    await tab.show("overview");
    await tab.sees(".tiles", "3 of 3");
    const start = Date.now();
    shop.kill("node-3");
    await tab.sees("[data-node=node-3].critical", /down|no answer/);
    t.diagnostic(`the killed node was shown after ${Date.now() - start} ms`);
    await tab.sees(".findings", "node-3");
    await tab.page.locator(".findings li", { hasText: "register store" }).getByRole("link").first().click();
    await tab.sees("[aria-label='Stores of registers'] tr", /default2 of 3node-3/);
    await tab.show("network");
    await tab.sees(".headline", "node-3 is unreachable");

    shop.kill("node-2");
    await tab.show("overview");
    await tab.sees(".tiles", "1 of 3");
    await tab.sees(".health", "Critical");
    await tab.show("consensus");
    await tab.sees(".headline", "lack of a leader");

    shop.restart();
    await tab.show("overview");
    await tab.sees(".tiles", "3 of 3");
    await tab.show("events?kind=member");
    await tab.sees("tr:has(.warning, .critical)", "node-3");
    assert.deepEqual(tab.errors, []);
  });

  test("the page says when its own node stops answering, and goes on when it is back", async (t) => {
    const tab = await tabAt(t, shop.operator("node-1"));
    t.after(shop.restart);
    await tab.show("overview");
    await tab.sees(".tiles", "3 of 3");
    shop.kill("node-1");
    await tab.sees("[role=alert]", "node-1 does not answer");
    const link = tab.page.locator("[role=alert] a").first();
    assert.equal(await link.getAttribute("href"), `${shop.operator(await link.innerText())}/ui#overview`);
    await tab.sees(".stale", "Nodes");
    shop.restart();
    await tab.sees(".page:not(.stale)", "Nodes");
    await tab.page.locator("[role=alert] .verdict").waitFor({ state: "detached" });
  });
});

test("a node with tokens shows no data without one, and only what a token may read", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "synod-dashboard-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "tokens.toml");
  const create = (...options) =>
    execFileSync(process.env.SYNOD, ["token", "create", "--file", file, ...options], { encoding: "utf8" }).trim();
  const [reader, monitor] = [create("--name", "reader", "--read", ""), create("--name", "monitor")];
  const shop = await startShop("--nodes", "1", "--set", `http.tokens=${file}`);
  t.after(shop.stop);
  const { page, sees } = await tabAt(t, shop.operator("node-1"));
  const accepted = [];
  page.on(
    "response",
    (response) =>
      response.request().resourceType() === "fetch" && response.status() !== 401 && accepted.push(response.url()),
  );
  const enter = async (token) => {
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
  };
  const seesNoData = async () => {
    await sees("form", "This cluster needs a token");
    assert.doesNotMatch(`${await page.title()} ${await page.innerText("body")}`, /node-1|shop/);
  };

  for (const name of [...PAGES, "services"]) {
    const refusal = page.waitForResponse(/overview$/);
    await page.goto(`${shop.operator("node-1")}/ui#${name}`);
    await refusal;
    await seesNoData();
  }
  await enter("wrong");
  await sees(".refusal", "The token was refused");
  assert.deepEqual(accepted, []);

  await enter(reader);
  await sees("td", "shop@node-1");
  await page.reload();
  await sees("td", "shop@node-1");
  await page.goto(`${shop.operator("node-1")}/ui#entity?kind=order&id=0`);
  await sees(".verdict", "needs a token that may administer");

  await page.getByRole("button", { name: "Forget token" }).click();
  await seesNoData();
  await page.goto(`${shop.operator("node-1")}/ui#services`);
  await enter(monitor);
  await sees(".headline", "No service is registered that you may read");
});
