// Chooses the page, and polls the node for it while the tab is visible.

import { currentAddress } from "./address.js";
import { get, RequestError, setToken } from "./api.js";
import { mount, redraw } from "./dom.js";
import { actors } from "./pages/actors.js";
import { consensus } from "./pages/consensus.js";
import { collection, entity } from "./pages/entity.js";
import { events } from "./pages/events.js";
import { network } from "./pages/network.js";
import { overview } from "./pages/overview.js";
import { services } from "./pages/services.js";
import { status } from "./pages/status.js";
import { stores } from "./pages/stores.js";
import { top } from "./pages/top.js";
import { workflow, workflows } from "./pages/workflows.js";
import { shell } from "./shell.js";

/** @import { Session } from "./shell.js" */

const PAGES = [
  overview,
  top,
  network,
  consensus,
  actors,
  entity,
  collection,
  workflows,
  workflow,
  services,
  stores,
  events,
  status,
];
const INTERVAL_MS = 1000;
/** Each request asks every member, so a large cluster is polled less often. */
const INTERVAL_PER_NODE_MS = 20;
const EXPENSIVE_INTERVAL_MS = 10_000;

/** @type {Session} */
const session = {
  page: overview,
  overview: null,
  render: null,
  failure: null,
  updatedMs: null,
  isPaused: false,
  togglePause() {
    session.isPaused = !session.isPaused;
    if (session.isPaused) cancel();
    else void poll();
    redraw();
  },
  useToken(token) {
    setToken(token);
    Object.assign(session, { overview: null, render: null, failure: null, updatedMs: null, isPaused: false });
    redraw();
    void poll();
  },
};

/** The number of the latest poll. Answers to earlier ones are dropped. */
let round = 0;
let timer = 0;
/** When the content of the page was read. */
let readMs = 0;

function cancel() {
  clearTimeout(timer);
  return ++round;
}

async function poll() {
  const mine = cancel();
  const { page, render } = session;
  const summary = get("/ui/api/overview");
  const kept = page.isExpensive && Date.now() - readMs < EXPENSIVE_INTERVAL_MS ? render : null;
  const content = kept ?? page.load(currentAddress().query, summary);
  const results = await Promise.allSettled([summary, content]);
  if (mine !== round) return;
  const [first, second] = results;
  if (first.status === "fulfilled") session.overview = first.value;
  if (second.status === "fulfilled") session.render = second.value;
  if (second.status === "fulfilled" && !kept) readMs = Date.now();
  const rejected = results.find((result) => result.status === "rejected");
  if (rejected) fail(rejected.reason);
  else Object.assign(session, { failure: null, updatedMs: readMs });
  if (session.failure?.status !== 401 && !session.isPaused && !document.hidden) {
    timer = setTimeout(poll, Math.max(INTERVAL_MS, (session.overview?.nodes.length ?? 0) * INTERVAL_PER_NODE_MS));
  }
  redraw();
  if (session.failure?.status === 401) document.querySelector("input")?.focus();
}

/** @param {unknown} error */
function fail(error) {
  if (!(error instanceof RequestError)) reportError(error);
  session.failure = error instanceof RequestError ? error : new RequestError(500, String(error));
  if (session.failure.status === 401) Object.assign(session, { overview: null, render: null, updatedMs: null });
}

function navigate() {
  const page = PAGES.find(({ name }) => name === currentAddress().page) ?? overview;
  const isOther = page !== session.page;
  if (isOther || page.isExpensive) session.render = null;
  session.page = page;
  redraw();
  if (isOther) {
    scrollTo(0, 0);
    document.querySelector("h1")?.focus({ preventScroll: true });
  }
  void poll();
}

addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", () => {
  if (document.hidden) cancel();
  else if (!session.isPaused) void poll();
});
mount(document.getElementById("app") ?? document.body, () => shell(session, PAGES));
navigate();
