// Two windows of Chromium at three processes of the chat. CHAT names the binary. Each test builds on those before it.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch, MARKUP, openTab } from "../../../runtime/dashboard/tests/browser/browser.js";
import { startProgram } from "../../../runtime/dashboard/tests/browser/shop.js";

const NODES = ["node-1", "node-2", "node-3"];
/** The posts of the room `general`, as each page has to show them. */
const history = [];
let browser, cluster, ann, bob;

before(async () => {
  [browser, cluster] = await Promise.all([launch(), startProgram(process.env.CHAT)]);
});
after(() => Promise.all([browser?.close(), cluster?.stop()]));

async function signIn(node, name) {
  const user = { name, ...(await openTab(browser, cluster.app(node))) };
  await user.page.goto(`${cluster.app(node)}/?trial=${cluster.trial}`);
  await user.page.fill("#nickname", name);
  await user.page.click("#sign-in [type=submit]");
  await user.sees("#connection", "Live");
  return user;
}

async function visit(user, node, room) {
  await user.page.goto(`${cluster.app(node)}/#${room}`);
  await user.sees("#room", room);
  await user.sees("#connection", "Live");
}

async function write({ page }, text) {
  await page.fill("#text", text);
  await page.press("#text", "Enter");
}

async function say(user, text) {
  await write(user, text);
  history.push(text);
}

async function seeHistory(...users) {
  for (const user of users) {
    await user.sees("#posts li:last-child", history.at(-1));
    assert.deepEqual(await user.page.locator("#log .text").allTextContents(), history);
  }
}

function seesPeople({ page }, ...users) {
  const areShown = (names) => `${[...document.querySelectorAll("#people bdi")].map((it) => it.textContent)}` === names;
  return page.waitForFunction(areShown, `${users.map((it) => it.name).sort()}`);
}

async function hostOfRoom(room) {
  const path = `/admin/entities/entity?kind=room&id=${room}&timeout_ms=30000`;
  const { host } = await (await fetch(cluster.operator("node-1") + path)).json();
  assert.ok(NODES.includes(host));
  return host;
}

test("two users at different nodes see each other, their typing and their posts", async () => {
  [ann, bob] = await Promise.all([signIn("node-1", "Ann"), signIn("node-2", MARKUP)]);
  for (const user of [ann, bob]) await seesPeople(user, ann, bob);
  await ann.sees("#empty", "No posts yet");
  await ann.page.fill("#text", "Hel");
  await bob.sees("#typing", "Ann is typing");
  await say(ann, "Hello");
  await seeHistory(bob);
  await say(bob, MARKUP);
  await seeHistory(ann, bob);
});

test("a room has its own people and posts, and shows its history to a user who returns", async () => {
  await bob.page.click("#rooms a[href='#help']");
  await seesPeople(ann, ann);
  await bob.sees("#empty", "No posts yet");
  await say(ann, "Where is Bob?");
  await bob.page.goBack();
  await seeHistory(ann, bob);
  await seesPeople(ann, ann, bob);
});

test("the assistant's answer streams to all, and any of them can stop it", async () => {
  await Promise.all([visit(ann, "node-1", "help"), visit(bob, "node-2", "help")]);
  await write(ann, "@assistant what happens when a node dies?");
  await bob.sees("#drafts .text", /\w+ \w+/);
  await bob.page.click("#drafts button");
  for (const user of [ann, bob]) await user.sees("#posts .assistant.notice", "The answer was stopped.");

  await write(bob, "@assistant who are you?");
  await ann.sees("#drafts .text", /\w+/);
  await ann.page.locator("#posts .assistant:not(.notice)").waitFor();
  assert.deepEqual([await ann.page.locator("#posts li").count(), await ann.page.locator("#drafts li").count()], [4, 0]);
});

test("a post whose answer is lost is repeated, and stored once", async () => {
  const eve = await signIn("node-3", "Eve");
  let isCut = false;
  await eve.page.routeWebSocket(/rooms/, (page) => {
    const server = page.connectToServer();
    server.onMessage((frame) => {
      if (isCut || !frame.includes("Only once")) return page.send(frame);
      isCut = true;
      server.onMessage(() => {});
      page.close({ code: 1011 });
    });
  });
  await eve.page.reload();
  await eve.sees("#connection", "Live");
  await say(eve, "Only once");
  await say(eve, "And then this");
  await seeHistory(eve);
  assert.ok(isCut);
  await eve.page.close();
});

/** Ann is at the room's host, and Bob at another node. Bob goes on writing while `end` ends that host. */
async function endHost(how, end) {
  const host = await hostOfRoom("general");
  const other = NODES[(NODES.indexOf(host) + 1) % 3];
  await visit(ann, host, "general");
  await visit(bob, other, "general");
  await seesPeople(bob, ann, bob);

  await say(bob, `Before it is ${how}`);
  end(host);
  for (let number = 1; number <= 3; number++) await say(bob, `Number ${number} after it is ${how}`);
  await seeHistory(bob);
  await seesPeople(bob, bob);
  await ann.sees("#connection", "Connecting");
  return other;
}

test("no post is lost or doubled while the node of the room and of one user is killed", async () => {
  await endHost("killed", (node) => cluster.kill(node));
  await say(ann, "My node was killed");
  cluster.restart();
  await seeHistory(ann, bob);
  for (const user of [ann, bob]) await seesPeople(user, ann, bob);
});

test("nor while that node stops in order", async () => {
  // The development cluster does not start such a node again.
  await visit(ann, await endHost("stopped", (node) => cluster.signal(node, "SIGTERM")), "general");
  await seeHistory(ann, bob);
});

test("the page fits a phone, runs no markup, and loads nothing from elsewhere", async () => {
  await say(bob, "x".repeat(1000));
  await seeHistory(ann, bob);
  for (const user of [ann, bob]) {
    await user.page.setViewportSize({ width: 360, height: 740 });
    assert.equal(await user.overflows(), false);
    assert.equal(await user.isInjected(), false);
    // The tests above cause refusals and lost connections, and open further nodes.
    const expected = /^loads http:\/\/127\.0\.0\.1:|^WebSocket connection to|^Failed to load resource.*\/rooms\//;
    assert.equal(user.errors.filter((error) => !expected.test(error)).join("\n"), "");
  }
  await ann.page.click("#sign-out");
  await ann.sees("#sign-in", "Join the chat");
  await seesPeople(bob, bob);
});
