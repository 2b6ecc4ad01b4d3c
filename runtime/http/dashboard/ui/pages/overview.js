// The first page: the cluster's health, what to do about it, the nodes, and recent traffic.

import { addressOf } from "../address.js";
import { get } from "../api.js";
import { chart } from "../chart.js";
import { h } from "../dom.js";
import { clock, compareNames, count, duration, latency, latencyBound, list, plural, rate, sum } from "../format.js";
import {
  badge,
  choice,
  empty,
  hasFailed,
  icon,
  memberState,
  nodeChoice,
  section,
  tiles,
  verdict,
  withCode,
} from "../parts.js";
import { eventTable } from "./events.js";

/** @import { Finding, Member, Overview, Samples } from "../routes.js" */

const NODE_CARDS_MAX = 12;
const FINDINGS_OPEN = 5;
const RECENT_EVENTS = 5;

/** @type {[seconds: string, text: string][]} */
const RANGES = [
  ["60", "1 min"],
  ["180", "3 min"],
  ["900", "15 min"],
];

/** The title of each series, and what it counts. */
const SERIES = new Map([
  ["app", ["The program's HTTP", "requests"]],
  ["proxy", ["API gateway", "requests"]],
  ["entities", ["Entities", "messages"]],
  ["data", ["Data routes of the operator's port", "requests"]],
  ["calls", ["Calls between services", "calls"]],
  ["stores", ["Stores", "requests"]],
  ["caches", ["Caches", "reads"]],
]);

/** @type {import("../shell.js").Page} */
export const overview = {
  name: "overview",
  title: "Overview",
  question: "Is all well, and how many nodes may still fail?",
  async load(query, summary) {
    const readSamples = async () => {
      const seconds = RANGES.find(([value]) => value === query.seconds)?.[0] ?? defaultRange(await summary);
      return { seconds, samples: await get("/ui/api/samples", { seconds, node: query.node }) };
    };
    const [{ seconds, samples }, { events, now_ms }] = await Promise.all([readSamples(), get("/ui/api/events")]);
    return (cluster) => [
      verdict(cluster.verdict, withCode(cluster.summary)),
      findings(cluster),
      figures(cluster),
      section("Nodes", "", nodes(cluster.nodes)),
      section(
        "Traffic",
        "",
        h(
          "div.choices",
          { key: "choices" },
          choice("Last", "seconds", RANGES, seconds),
          nodeChoice(cluster.nodes, "Node", "all"),
        ),
        charts(samples),
      ),
      section(
        "Latest events",
        "",
        eventTable("Latest events", events.slice(0, RECENT_EVENTS), now_ms),
        events.length > RECENT_EVENTS && h("p", {}, h("a", { href: addressOf("events") }, "All events")),
      ),
    ];
  },
};

/**
 * A young cluster would fill only the edge of a long chart.
 * @param {Overview} cluster
 */
function defaultRange({ nodes }) {
  const ageMs = Math.max(0, ...nodes.map(({ uptime_ms }) => uptime_ms ?? 0));
  return RANGES.find(([seconds]) => Number(seconds) * 1000 >= ageMs)?.[0] ?? "900";
}

/** @param {Overview} cluster */
function findings({ findings, omitted = 0, now_ms }) {
  if (findings.length === 0) return null;
  const items = findings.map((each) => finding(each, now_ms));
  const rest = items.slice(FINDINGS_OPEN);
  return h(
    "div.card.findings",
    { key: "findings" },
    h("ul", { "aria-label": "Problems" }, items.slice(0, FINDINGS_OPEN)),
    rest.length > 0 &&
      h("details", {}, h("summary", {}, plural(rest.length + omitted, "more problem")), h("ul", {}, rest)),
  );
}

/**
 * @param {Finding} finding
 * @param {number} nowMs
 */
function finding({ kind, level, what, advice, since_ms, service, nodes }, nowMs) {
  // The problem of a service ends with its cause or advice, after the last colon.
  const end = advice === null ? what.lastIndexOf(": ") : -1;
  const [title, detail] = end < 0 ? [what, advice] : [what.slice(0, end), what.slice(end + 2)];
  const since = since_ms !== null && `Since ${clock(since_ms)} (${duration(nowMs - since_ms)})`;
  const concerned =
    nodes.some((name) => !what.includes(name)) && (advice === null ? `${service} at ${list(nodes)}` : list(nodes));
  const links = service === "network" && h("p", {}, h("a", { href: addressOf("network") }, "Show all links"));
  const isAboutStore = service === "registers" || service === "stores";
  const stores = isAboutStore && h("p", {}, h("a", { href: addressOf("stores") }, "Show the stores"));
  const isAboutLoad = kind === "overload" || kind === "slow_node";
  const load = isAboutLoad && h("p", {}, h("a", { href: addressOf("top") }, "Show where the time goes"));
  return h(
    "li",
    {},
    icon(level),
    h("div", {}, h("p.what", {}, withCode(title)), detail && h("p", {}, withCode(detail)), links, stores, load),
    h("p.note", {}, [since, concerned].filter(Boolean).join(" · ")),
  );
}

/** @param {Overview} cluster */
function figures({ nodes, spare, leader, findings }) {
  const lacksLinks = findings.some(({ service }) => service === "network");
  const answers = lacksLinks ? "Not all of them reach each other" : "Every member answers";
  const failed = nodes.filter(hasFailed).map(({ name }) => name);
  return tiles([
    [
      "Nodes running",
      `${count(nodes.length - failed.length)} of ${count(nodes.length)}`,
      failed.length > 0 ? `Missing: ${list(failed, 3)}` : answers,
    ],
    [
      "May still fail",
      spare ? plural(spare, "node") : "none",
      spare === null
        ? "A quorum is lost, or unknown"
        : spare > 0
          ? "without stopping a group, shard or store"
          : "The next failure can stop writes",
    ],
    ["Leader", leader ?? "none", leader ? "decides who is a member" : "Members cannot change now"],
    ["Requests", `${rate(sum(nodes, (member) => member.per_second))}/s`, "at all nodes together"],
  ]);
}

/** @param {Member[]} members */
function nodes(members) {
  const sorted = members.toSorted((a, b) => compareNames(a.name, b.name));
  if (sorted.length <= NODE_CARDS_MAX) return h("ul.nodes", {}, sorted.map(nodeCard));
  const troubled = sorted.filter((member) => memberState(member)[0] !== "ok");
  const square = (/** @type {Member} */ member) => {
    const [level, text] = memberState(member);
    return h("a", {
      class: level,
      href: addressOf("network", { node: member.name }),
      title: `${member.name}: ${text}`,
      tabindex: -1,
    });
  };
  return [
    troubled.length > 0 && h("ul.nodes", {}, troubled.slice(0, NODE_CARDS_MAX).map(nodeCard)),
    h(
      "div.card",
      {},
      h("div.squares", { "aria-hidden": "true" }, sorted.map(square)),
      h(
        "p.note",
        {},
        `Each square is a node. ${count(sorted.length - troubled.length)} are up without a problem. `,
        h("a", { href: addressOf("network") }, "List all nodes"),
      ),
    ),
  ];
}

/** @param {Member} member */
function nodeCard(member) {
  const [level, text] = memberState(member);
  const facts = [member.duty, member.zone, member.uptime_ms !== null && `running for ${duration(member.uptime_ms)}`];
  return h(
    "li.card",
    { key: member.name, class: level, "data-node": member.name },
    h("a", { href: addressOf("network", { node: member.name }) }, member.name),
    badge(level, text),
    h("p.note", {}, facts.filter(Boolean).join(" · ")),
  );
}

/** @param {Samples} samples */
function charts(samples) {
  const order = [...SERIES.keys()];
  const all = Object.entries(samples.series).sort(([a], [b]) => order.indexOf(a) - order.indexOf(b));
  const busy = all.filter(([, series]) => series.per_second.some(Boolean) || series.errors_per_second.some(Boolean));
  if (busy.length === 0)
    return empty("No requests came in this time. Charts of rates and latencies appear with the first one.");
  const pairs = busy.map(([name, { per_second, errors_per_second, mean_us, p99_us }]) => {
    const [title = name, unit = "requests"] = SERIES.get(name) ?? [];
    return [
      chart(`${title}: ${unit} a second`, samples, [
        { name: unit, style: "first", values: per_second, format: rate },
        { name: "errors", style: "errors", values: errors_per_second, format: rate },
      ]),
      mean_us.some((value) => value !== null) &&
        chart(`${title}: latency`, samples, [
          { name: "mean", style: "first", values: mean_us, format: latency },
          { name: "99th percentile", style: "second", values: p99_us, format: latencyBound },
        ]),
    ];
  });
  return h("div.charts", {}, pairs);
}
