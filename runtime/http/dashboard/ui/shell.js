// The frame around every page: navigation, the state of the connection, the theme and the form for a token.

import { addressAt, addressOf } from "./address.js";
import { hasToken, store, stored } from "./api.js";
import { h, redraw } from "./dom.js";
import { clock } from "./format.js";
import { badge, hasFailed, separated, submitted, verdict } from "./parts.js";

/** @import { RequestError } from "./api.js" */
/** @import { Content } from "./dom.js" */
/** @import { Overview } from "./routes.js" */

/**
 * @typedef {object} Page
 * @property {string} name Its name in the address.
 * @property {string} title
 * @property {string} question
 * @property {string} [parent] The page under which the navigation shows it.
 * @property {boolean} [isExpensive] It is read for each new address, and then only every ten seconds.
 * @property {(query: Record<string, string>, overview: Promise<Overview>) => Promise<Render>} load
 */
/** @typedef {(overview: Overview) => Content} Render */
/**
 * @typedef {object} Session
 * @property {Page} page
 * @property {Overview | null} overview
 * @property {Render | null} render
 * @property {RequestError | null} failure Of the last poll.
 * @property {number | null} updatedMs The browser's time at which the content of the last complete poll was read.
 * @property {boolean} isPaused
 * @property {() => void} togglePause
 * @property {(token: string | null) => void} useToken
 */

const THEME_KEY = "synod-theme";
const THEMES = ["system", "light", "dark"];
const VERDICTS = { ok: "Healthy", warning: "Needs attention", critical: "Critical" };

let theme = THEMES.find((name) => name === stored("localStorage", THEME_KEY)) ?? "system";

/**
 * @param {Session} session
 * @param {Page[]} pages
 */
export function shell(session, pages) {
  const { page, overview, failure } = session;
  const needsToken = failure?.status === 401;
  const health = failure?.status === 0 ? "No answer" : overview && VERDICTS[overview.verdict];
  document.title = [health, page.title, overview?.cluster ?? "synod"].filter(Boolean).join(" · ");
  document.documentElement.dataset.theme = theme;
  return [
    h("button.skip", { onclick: () => document.querySelector("h1")?.focus() }, "Skip to the content"),
    header(session),
    h(
      "nav",
      { "aria-label": "Pages" },
      pages.map((each) => !each.parent && pageLink(each, page)),
    ),
    h(
      "main",
      {},
      h("div.alert", { key: "alert", role: "alert" }, failure && !needsToken && failureNotice(session, failure)),
      h("h1", { tabindex: -1 }, page.title),
      h("p.question", {}, page.question),
      needsToken ? tokenForm(session, failure) : content(session),
    ),
  ];
}

/** @param {Session} session */
function header({ overview, failure, updatedMs, isPaused, togglePause, useToken }) {
  const health = overview && badge(overview.verdict, VERDICTS[overview.verdict]);
  const progress = isPaused ? "paused at" : failure ? "last answer at" : "updated";
  return h(
    "header",
    {},
    h("img", { src: "/ui/icon.svg", alt: "", width: 24, height: 24 }),
    h("a.cluster", { href: addressOf("overview") }, overview?.cluster ?? "synod"),
    h(
      "span.health",
      { key: "health", role: "status" },
      failure?.status === 0 ? badge("critical", "No answer") : health,
    ),
    h(
      "span.source",
      {},
      overview && updatedMs !== null && `Seen from ${overview.node}, ${progress} ${clock(updatedMs)}`,
    ),
    h(
      "div.controls",
      {},
      h("button", { onclick: togglePause }, isPaused ? "Resume" : "Pause"),
      h("button", { onclick: nextTheme }, `Theme: ${theme}`),
      hasToken() && h("button", { onclick: () => useToken(null) }, "Forget token"),
    ),
  );
}

function nextTheme() {
  theme = THEMES[THEMES.indexOf(theme) + 1] ?? "system";
  store("localStorage", THEME_KEY, theme);
  redraw();
}

/**
 * @param {Page} page
 * @param {Page} current
 */
function pageLink(page, current) {
  const isCurrent = page.name === (current.parent ?? current.name);
  return h("a", { href: addressOf(page.name), "aria-current": isCurrent && "page" }, page.title);
}

/** @param {Session} session */
function content({ page, overview, render, failure }) {
  if (!overview || !render) return !failure && h("p.empty", { key: "loading" }, "Asking the nodes…");
  return h("div.page", { key: page.name, "data-page": page.name, class: failure && "stale" }, render(overview));
}

/**
 * @param {Session} session
 * @param {RequestError} failure
 */
function failureNotice({ overview, render, updatedMs, isPaused }, failure) {
  const node = overview?.node ?? "The node";
  const others = (overview?.nodes ?? []).filter((member) => member.name !== node && !hasFailed(member));
  const links = others.flatMap(({ name, http }) => (addressAt(http) ? [h("a", { href: addressAt(http) }, name)] : []));
  return verdict(
    "critical",
    failure.status === 0 ? `${node} does not answer.` : `${node} could not fill this page.`,
    [
      failure.status === 0 ? failure.message : `Status ${failure.status}: ${failure.message}.`,
      render && updatedMs && ` The figures below are from ${clock(updatedMs)}.`,
      !isPaused && " The page keeps trying.",
    ],
    links.length > 0 && ["Other nodes serve this page too: ", separated(links.slice(0, 5))],
  );
}

/**
 * @param {Session} session
 * @param {RequestError} failure
 */
function tokenForm({ useToken }, failure) {
  const onsubmit = submitted(({ token = "" }) => useToken(token.trim().replace(/^Bearer\s+/i, "") || null));
  return h(
    "form.card.token",
    { onsubmit },
    h("h2", {}, "This cluster needs a token"),
    h(
      "p",
      {},
      "Any token of the node's file ",
      h("code", {}, "http.tokens"),
      " works. Its read rights decide which names you see. ",
      h("code", {}, "synod token create"),
      " makes one.",
    ),
    h("label", {}, "Token", h("input", { name: "token", type: "password", autocomplete: "off", required: true })),
    h("button.primary", {}, "Show the cluster"),
    h("p.refusal", { role: "alert" }, hasToken() && `The token was refused: ${failure.message}.`),
    h("p.note", {}, "The browser keeps the token until you close this tab."),
  );
}
