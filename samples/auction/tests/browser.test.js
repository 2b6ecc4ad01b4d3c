// Two windows of Chromium at three processes of the auction. AUCTION names the binary. Each test builds on those before it.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { launch, MARKUP, openTab, TIMEOUT_MS } from "../../../runtime/http/dashboard/tests/browser/browser.js";
import { startProgram } from "../../../runtime/http/dashboard/tests/browser/shop.js";

const LOT = "mantel";
/** The accepted bids on that lot, the latest first, as the page has to show them. */
const history = [];
let browser, cluster, ann, bob;

before(async () => {
  [browser, cluster] = await Promise.all([launch(), startProgram(process.env.AUCTION)]);
});
after(() => Promise.all([browser?.close(), cluster?.stop()]));

async function submit({ page }, form, fields) {
  for (const [name, value] of Object.entries(fields)) await page.fill(`${form} [name=${name}]`, String(value));
  await page.click(`${form} [type=submit]`);
}

async function signIn(node, account, name) {
  const [origin, context] = [cluster.gateway(node), await browser.newContext()];
  const user = { name, origin, context, ...(await openTab(context, origin)) };
  await user.page.goto(`${user.origin}/?trial=${cluster.trial}#lot=${LOT}`);
  await submit(user, "#sign-in", { account });
  return user;
}

/** Gives the refusal that the page shows, or "". */
async function bid(user, euros) {
  await submit(user, "#bid", { euros });
  await user.page.locator("#bid [aria-disabled]").waitFor({ state: "detached" });
  return user.page.textContent("#bid output");
}

async function outbid(user, euros) {
  assert.equal(await bid(user, euros), "");
  history.unshift(`${user.name}€${euros}`);
}

async function bothSee(price) {
  for (const user of [ann, bob]) {
    await user.sees("#lot .price", `€${price}`);
    await user.sees("#bids li", `€${price}`);
    assert.deepEqual(await user.page.locator("#bids li").allTextContents(), history);
  }
}

/** A request of the user's page, with its cookie. */
function request(user, method, path, body) {
  const send = async ([path, init]) => {
    const response = await fetch(path, init);
    return { status: response.status, body: await response.json() };
  };
  return user.page.evaluate(send, [path, { method, body: JSON.stringify(body) }]);
}

/** A request to the operator's port. It is repeated while a loaded machine answers 503. */
async function operate(method, path) {
  const end = Date.now() + TIMEOUT_MS;
  for (;;) {
    const response = await fetch(`${cluster.operator("node-1")}${path}&timeout_ms=30000`, { method });
    if (response.ok) return response.json();
    const failure = `${method} ${path}: ${response.status} ${await response.text()}`;
    assert.ok(response.status === 503 && Date.now() < end, failure);
    console.log(failure);
    await delay(500);
  }
}

/** Checks the stored balances, and waits until the pages show them. */
async function balancesAre(...expected) {
  for (const [index, user] of [ann, bob].entries()) {
    await user.sees("#money", `€${expected[index].toLocaleString("en")}`);
    assert.deepEqual((await request(user, "GET", "/api/me")).body, { name: user.name, euros: expected[index] });
  }
}

test("a name has one owner", async () => {
  [ann, bob] = await Promise.all([signIn("node-1", "ann", "Ann"), signIn("node-2", "bob", MARKUP)]);
  await submit(ann, "#join", { nickname: ann.name });
  await ann.sees("#name", ann.name);
  await submit(bob, "#join", { nickname: " A\u200bNN \u2060" });
  await bob.sees("#join output", "That name is taken.");
  await submit(bob, "#join", { nickname: bob.name });
  await balancesAre(5000, 5000);
});

test("the first lots are listed by category", async () => {
  await ann.page.locator("#lots li").nth(5).waitFor();
  await ann.page.getByRole("button", { name: "Clocks" }).click();
  await ann.page.locator("#lots li").nth(2).waitFor({ state: "detached" });
  await ann.page.locator("#lots li[hidden]").first().waitFor({ state: "detached" });
  assert.deepEqual(await ann.page.locator("#lots .category").allTextContents(), ["Clocks", "Clocks"]);
  await ann.page.locator("#totals", { hasText: "Clocks: 2 open, €0 bid" }).waitFor();
});

test("an outbid user is refunded, and a refused bid costs nothing", async () => {
  await outbid(ann, 120);
  await balancesAre(4880, 5000);
  await outbid(bob, 130);
  assert.equal(await bid(ann, 130), "Your bid is too low.");
  assert.equal(await bid(ann, 5001), "You have too little money.");
  await bothSee(130);
  await balancesAre(5000, 4870);
});

test("a bid whose answer is lost is repeated, and paid once", async () => {
  let attempts = 0;
  await ann.page.route("**/bids/*", async (route) => {
    if (attempts++ > 0) return route.continue();
    await route.fetch({ headers: { ...(await route.request().allHeaders()), origin: ann.origin } });
    await bob.sees("#lot .price", "€140");
    await route.abort();
  });
  await outbid(ann, 140);
  await ann.page.unrouteAll();
  assert.ok(attempts >= 2);
  await bothSee(140);
  await balancesAre(4860, 5000);
});

test("one user can read and spend nothing of another's", async () => {
  const { id } = (await request(ann, "GET", "/sign-in")).body;
  assert.equal((await request(bob, "GET", `/api/me?id=${id}&caller=${id}`)).body.name, bob.name);

  // A bid in Ann's name is Bob's own. Its key tells Ann nothing, and does not block hers.
  const path = `/api/lots/${LOT}/bids/same-key`;
  const inHerName = await request(bob, "PUT", path, { euros: 150, bidder: id, "@caller": id });
  assert.ok(inHerName.status < 300, JSON.stringify(inHerName));
  await balancesAre(5000, 4850);
  await request(ann, "PUT", path, { euros: 160 });
  history.unshift("Ann€160", `${bob.name}€150`);
  await bothSee(160);

  const body = JSON.stringify({ euros: 900 });
  assert.equal((await fetch(`${ann.origin}/api/me`)).status, 401);
  assert.equal((await fetch(ann.origin + path, { method: "PUT", body })).status, 401);
  for (const message of ["user.Profile", "user.Withdraw"]) {
    const url = `${cluster.operator("node-1")}/entities/user/${id}/${message}`;
    assert.equal((await fetch(url, { method: "POST", body })).status, 403);
  }
  await balancesAre(4840, 5000);
});

test("a workflow closes a lot and pays its seller", async () => {
  await ann.page.click("#sell");
  await submit(ann, "#offer", { item: MARKUP, euros: 10, seconds: 3600 });
  await ann.sees("#title", MARKUP);
  assert.equal(await bid(ann, 25), "You cannot bid on your own lot.");
  await bob.page.locator("#lots a", { hasText: MARKUP }).click();
  await bob.sees("#title", MARKUP);
  assert.equal(await bid(bob, 25), "");

  // An operator ends the wait. The simulated test lets the time run out.
  const lot = ann.page.url().split("lot=")[1];
  await operate("POST", `/admin/workflows/cancel?kind=lot&entity=${lot}&id=payout`);
  await ann.sees("#leader", `Sold to ${MARKUP}. The seller has been paid.`);
  await balancesAre(4865, 4975);
  for (const user of [ann, bob]) assert.equal(await user.isInjected(), false);
});

test("a visitor needs the secret to sign in, and a late cookie signs the open page in", async () => {
  const visitor = await openTab(browser, ann.origin);
  await visitor.page.goto(`${ann.origin}/#lot=${LOT}`);
  await submit(visitor, "#sign-in", { account: "ann" });
  await visitor.sees("#sign-in output", "needs its secret");
  await visitor.sees("#bids li", "€160");
  await visitor.page.context().addCookies((await ann.context.cookies()).filter((it) => it.httpOnly));
  await visitor.sees("#name", ann.name);
  assert.deepEqual(await visitor.page.locator("#bids li").allTextContents(), history);
  await visitor.page.close();
});

test("a window bids only for the user that it shows", async () => {
  const join = async (user, nickname) => {
    await submit(user, "#join", { nickname });
    await user.sees("#name", nickname);
  };
  const first = await signIn("node-1", "cyd", "Cyd");
  await join(first, "Cyd");
  const second = await openTab(first.context, bob.origin);
  await second.page.goto(`${bob.origin}/?trial=${cluster.trial}#lot=${LOT}`);
  await second.page.click("#sign-out");
  await first.sees("#sign-in", "Sign in");
  await submit(second, "#sign-in", { account: "dee" });
  await join(second, "Dee");
  await first.sees("#name", "Dee");

  // A login service changes the cookie without the page.
  const bids = [];
  first.page.on("request", (sent) => sent.method() === "PUT" && bids.push(sent.url()));
  // New cards would open the live reads again, and so show the change before the bid.
  await first.page.locator("#lots li").nth(5).waitFor();
  await first.page.locator("#lots li[hidden]").first().waitFor({ state: "detached" });
  await first.context.addCookies((await bob.context.cookies()).filter((it) => it.httpOnly));
  await submit(first, "#bid", { euros: 900 });
  await first.sees("#name", bob.name);
  assert.deepEqual(bids, []);
  await first.context.close();
});

test("each lot has its own form, and an unknown one is named", async () => {
  const choose = async (lot) => {
    await bob.page.evaluate((lot) => location.assign(`#lot=${lot}`), lot);
    await bob.page.locator(`#lots [aria-current=true][href$="=${lot}"]`).waitFor();
    await bob.page.locator("#bid").waitFor();
  };
  const form = async () => [await bob.page.inputValue("#bid input"), await bob.page.textContent("#bid output")];
  const other = (await request(bob, "GET", "/api/lots")).body.entries.find(({ id }) => id !== LOT).id;
  await choose(LOT);
  let held;
  const isSent = new Promise((done) => {
    held = done;
  });
  await bob.page.route("**/bids/*", held);
  await submit(bob, "#bid", { euros: 3 });
  const route = await isSent;
  await choose(other);
  assert.deepEqual(await form(), ["", ""]);
  await Promise.all([bob.page.waitForResponse(/bids\//), route.continue()]);
  await bob.page.unrouteAll();
  assert.deepEqual(await form(), ["", ""]);
  await choose(LOT);
  await bob.sees("#bid output", "Your bid is too low.");
  assert.equal(await bob.page.inputValue("#bid input"), "3");

  for (const lot of ["nope", ".."]) {
    await bob.page.goto(`${bob.origin}/#lot=${lot}`);
    await bob.sees("#no-lot", `There is no lot “${lot}”.`);
  }
  await choose(LOT);
  assert.equal(await bob.page.isVisible("#no-lot"), false);
});

test("the dashboard takes none of synod's services for the program's own", async () => {
  const dashboard = await openTab(browser, cluster.operator("node-1"));
  await dashboard.show("status");
  for (const name of ["live_reads", "login", "registers"])
    await dashboard.sees("section", new RegExp(`^${name}Part of synod`));
  await dashboard.sees(".verdict", "A service of your own appears here");
  await dashboard.page.close();
});

test("a page says that its node is cut off, and is live again afterwards", async () => {
  for (const user of [ann, bob]) await user.page.goto(`${user.origin}/#lot=${LOT}`);
  await bothSee(160);
  await ann.sees("#connection", "Live");
  const signalOthers = (name) => ["node-2", "node-3"].map((node) => cluster.signal(node, name));
  signalOthers("SIGSTOP");
  await ann.sees("#connection", "Connecting").finally(() => signalOthers("SIGCONT"));
  await ann.sees("#connection", "Live");
  await outbid(bob, 170);
  await bothSee(170);
});

test("two windows bid against each other while the lot's host is killed", async () => {
  const { host } = await operate("GET", `/admin/entities/entity?kind=lot&id=${LOT}`);
  const others = ["node-1", "node-2", "node-3"].filter((node) => node !== host);
  for (const [index, user] of [ann, bob].entries())
    await user.page.goto(`${cluster.gateway(others[index])}/#lot=${LOT}`);
  // A visitor's connection ends with the host, so that page has to catch up by its cursor.
  const visitor = await openTab(browser, cluster.gateway(host));
  await visitor.page.goto(`${cluster.gateway(host)}/#lot=${LOT}`);
  await visitor.sees("#bids li", "€170");
  await bothSee(170);

  bob.page.on("request", (sent) => sent.postData() === '{"euros":200}' && cluster.kill(host));
  for (let euros = 200; euros < 260; euros += 20) {
    await outbid(bob, euros);
    await outbid(ann, euros + 10);
  }
  await bothSee(250);
  await balancesAre(4775, 4975);

  await visitor.sees("#connection", "Connecting");
  cluster.restart();
  await visitor.sees("#bids li", "€250");
  assert.deepEqual(await visitor.page.locator("#bids li").allTextContents(), history);
});

test("the page fits a phone, runs no markup, and loads nothing from elsewhere", async () => {
  for (const user of [ann, bob]) {
    await user.page.setViewportSize({ width: 360, height: 740 });
    assert.equal(await user.overflows(), false);
    assert.equal(await user.isInjected(), false);
    // The tests above cause refusals and lost answers, and open further nodes.
    const expected = /^loads http:\/\/127\.0\.0\.1:|^Failed to load resource.*\/(api|live|sign-in)/;
    assert.equal(user.errors.filter((error) => !expected.test(error)).join("\n"), "");
  }
  await ann.page.click("#sign-out");
  await ann.sees("#sign-in", "Sign in");
  assert.equal((await request(ann, "GET", "/api/me")).status, 401);
});
