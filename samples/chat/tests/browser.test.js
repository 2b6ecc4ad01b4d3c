// Two windows of Chromium at three processes of the chat. CHAT names the binary. Each test builds on those before it.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch, MARKUP, openTab } from "../../../runtime/http/dashboard/tests/browser/browser.js";
import { startProgram } from "../../../runtime/http/dashboard/tests/browser/shop.js";

const NODES = ["node-1", "node-2", "node-3"];
/** The posts of the room `general`, as each page has to show them. */
const history = [];
let browser, cluster, ann, bob;

before(async () => {
  [browser, cluster] = await Promise.all([launch(), startProgram(process.env.CHAT)]);
});
after(() => Promise.all([browser?.close(), cluster?.stop()]));

async function signIn(node, name) {
  const context = await browser.newContext();
  const user = { name, context, ...(await openTab(context, cluster.app(node))) };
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
  await ann.sees("#drafts .text", /^I am a script that/);
  await ann.page.reload();
  await ann.sees("#drafts .text", /^I am a script that stands in for a language model, and/);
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
  await eve.context.close();
});

/** Gives a function that cuts all sockets of the page, and one that lets new ones through again. */
async function withCuttableSockets({ page, sees }) {
  const open = [];
  let isCut = false;
  await page.routeWebSocket(/rooms/, (socket) => {
    if (isCut) return socket.close({ code: 1011 });
    open.push(socket, socket.connectToServer());
  });
  await page.reload();
  await sees("#connection", "Live");
  const cut = async () => {
    isCut = true;
    await Promise.all(open.splice(0).map((socket) => socket.close({ code: 1011 })));
    await sees("#connection", "Connecting");
  };
  const mend = () => {
    isCut = false;
  };
  return { cut, mend };
}

test("an unsent post reaches its room after a change of the room, and after a reload", async () => {
  await Promise.all([visit(ann, "node-1", "general"), visit(bob, "node-2", "general")]);
  const eve = await signIn("node-3", "Eve");
  const { cut, mend } = await withCuttableSockets(eve);
  await cut();
  await say(eve, "Written before I left");
  await eve.page.click("#rooms a[href='#random']");
  await eve.sees("#rooms .unsent", "general");
  mend();
  await seeHistory(ann, bob);
  await eve.page.locator("#rooms .unsent").waitFor({ state: "detached" });
  await eve.sees("#empty", "No posts yet");
  await seesPeople(ann, ann, bob);

  await visit(eve, "node-3", "general");
  await cut();
  await say(eve, "Written before a reload");
  await eve.page.click("#rooms a[href='#random']");
  await eve.page.reload();
  await eve.sees("#rooms .unsent", "general");
  mend();
  await seeHistory(ann, bob);
  await eve.context.close();
});

test("a stop while the page reconnects is repeated", async () => {
  const eve = await signIn("node-3", "Eve");
  await visit(eve, "node-3", "stops");
  // The stop never reaches the node on its first connection. The test does not race the answer: it counts what is sent.
  const stops = [];
  await eve.page.routeWebSocket(/rooms/, (page) => {
    const server = page.connectToServer();
    page.onMessage((frame) => {
      if (frame.includes("Stop") && stops.push(frame) === 1) page.close({ code: 1011 });
      else server.send(frame);
    });
  });
  await eve.page.reload();
  await eve.sees("#connection", "Live");
  await write(eve, "@Assistant what happens when a node dies?");
  await eve.page.click("#drafts button");
  await eve.page.locator("#posts .assistant").waitFor();
  await eve.page.waitForFunction(() => sessionStorage.getItem("chat-outbox") === "[]");
  assert.deepEqual(stops, Array(2).fill('{"Stop":{"id":"answer-1"}}'));
  await eve.context.close();
});

test("a link to a room with a wrong name shows the rule, and takes no post", async () => {
  for (const name of ["Team-A", "team_a", "büro"]) {
    await ann.page.goto(`${cluster.app("node-1")}/#${name}`);
    await ann.sees("#no-room", "1 to 32 small letters");
    assert.deepEqual([await ann.page.isVisible("#text"), await ann.page.locator("#posts li").count()], [false, 0]);
    await visit(ann, "node-1", "general");
  }
  await seeHistory(ann);
});

test("a text that is too long stays in the field, below the limit in words", async () => {
  await ann.page.focus("#text");
  await ann.page.keyboard.insertText("x".repeat(1503));
  await ann.page.press("#text", "Enter");
  await ann.sees("#composer output", "at most 1000 characters, and this one has 1503");
  assert.equal((await ann.page.inputValue("#text")).length, 1503);
  await say(ann, "😀".repeat(1000));
  await seeHistory(ann, bob);
  assert.equal(await ann.page.textContent("#composer output"), "");
});

test("older posts can be loaded, and the dashboard leads to all rows too", async () => {
  const posts = Array.from({ length: 70 }, (_, index) => `Post ${index + 1}`);
  const eve = await signIn("node-3", "Eve");
  await visit(eve, "node-3", "long");
  await eve.page.evaluate((posts) => {
    for (const post of posts) {
      document.querySelector("#text").value = post;
      document.querySelector("#composer").requestSubmit();
    }
  }, posts);
  await eve.sees("#posts li:last-child", "Post 70");
  await eve.page.reload();
  await eve.sees("#posts li:last-child", "Post 70");
  assert.deepEqual(await eve.page.locator("#log .text").allTextContents(), posts.slice(20));
  await eve.page.click("#older");
  await eve.page.locator("#older").waitFor({ state: "hidden" });
  assert.deepEqual(await eve.page.locator("#log .text").allTextContents(), posts);
  await eve.context.close();

  const dashboard = await openTab(browser, cluster.operator("node-1"), { viewport: { width: 360, height: 740 } });
  const keys = async () => (await dashboard.page.locator("tbody td:first-child").allTextContents()).map(Number);
  await dashboard.show("entity?kind=room&id=long");
  await dashboard.sees("section", "The first 10 of 70 rows");
  await dashboard.page.getByRole("link", { name: "Show all rows" }).click();
  await dashboard.sees(".headline", "The first 50 rows of posts");
  const first = await keys();
  await dashboard.page.getByRole("link", { name: "Further rows" }).click();
  await dashboard.sees(".headline", "The last 20 rows of posts");
  assert.deepEqual(
    [...first, ...(await keys())].map((key) => `Post ${key}`),
    posts,
  );
  assert.deepEqual([await dashboard.overflows(), dashboard.errors], [false, []]);
  await dashboard.page.close();
});

test("a sign-out reaches the other tabs, also at another port, and a blank name is refused in words", async () => {
  const eve = await signIn("node-3", "Eve");
  const others = [];
  for (const node of ["node-3", "node-2"]) {
    others.push(await openTab(eve.context, cluster.app(node)));
    await visit(others.at(-1), node, "general");
  }
  await seesPeople(ann, ann, bob, eve);
  await eve.page.click("#sign-out");
  for (const tab of [eve, ...others]) await tab.sees("#sign-in", "Join the chat");
  await seesPeople(ann, ann, bob);

  await eve.page.goto(`${cluster.app("node-3")}/?trial=${cluster.trial}&again`);
  await eve.page.fill("#nickname", "   ");
  await eve.page.click("#sign-in [type=submit]");
  await eve.sees("#sign-in output", "choose a name of 1 to 64");
  await eve.context.close();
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
