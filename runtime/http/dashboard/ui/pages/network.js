// The members, the links between them, and the failures that would split them.

import { addressAt, addressWith } from "../address.js";
import { get } from "../api.js";
import { h } from "../dom.js";
import { compareNames, count, duration, greatest, latency, list, MISSING, plural, rate, subject } from "../format.js";
import { graph } from "../graph.js";
import { arrange, probeText } from "../links.js";
import { matrix } from "../matrix.js";
import { badge, hasFailed, memberState, nodeChoice, section, tiles, verdictOf } from "../parts.js";
import { table } from "../table.js";

/** @import { Network, Probe } from "../links.js" */
/** @import { Member, Topology } from "../routes.js" */

/** @type {import("../shell.js").Page} */
export const network = {
  name: "network",
  title: "Nodes and network",
  question: "Who reaches whom, and how fast?",
  async load(query) {
    const topology = await get("/topology");
    const links = arrange(topology);
    const chosen = links.names.find((name) => name === query.node);
    return ({ nodes }) => [
      answer(topology, links),
      figures(topology, links),
      links.names.length > 1 && [
        h("div.choices", { key: "choices" }, nodeChoice(nodes, "Highlight", "no node")),
        h("div.pair", { key: "figures" }, graph(links, chosen), matrix(links)),
        chosen && linksOf(chosen, links),
        failingLinks(topology, links),
      ],
      section(
        "Nodes",
        "Voters keep the first map, which holds keys and membership. An address opens the dashboard at that node.",
        nodeTable(nodes),
      ),
    ];
  },
};

/**
 * @param {Topology} topology
 * @param {Network} network
 */
function answer({ unreachable, articulation_points, is_complete, nodes }, network) {
  const { names, parts } = network;
  const [points, failing] = [articulation_points ?? [], failingAmongReached(network).length];
  const silent = nodes.filter(({ state }) => state === "silent").map(({ name }) => name);
  return verdictOf(
    [
      parts.length > 1 && [
        "critical",
        `The network is split into ${parts.length} parts: ${parts
          .slice(0, 4)
          .map((part) => list(part))
          .join("; ")}.`,
      ],
      unreachable.length > 0 && ["warning", `${subject(unreachable, "is", "are")} unreachable: stopped, or cut off.`],
      points.length > 0 && [
        "warning",
        `One more failure can split the cluster: ${subject(points, "holds", "hold")} it together.`,
      ],
      failing > 0 && ["warning", `${plural(failing, "link fails", "links fail")} between running nodes.`],
      !is_complete && ["info", "Some links have not been probed yet, so some figures may be missing."],
    ],
    [
      "ok",
      names.length > 1
        ? `All ${count(names.length)} nodes reach each other directly.`
        : "The cluster has one node, so it has no links.",
    ],
    silent.length > 0 && `${subject(silent, "is", "are")} reachable, but sent no report.`,
  );
}

/**
 * @param {Topology} topology
 * @param {Network} network
 */
function figures({ diameter, connectivity, minimum_cut }, { names, links }) {
  if (names.length < 2) return null;
  const working = links.filter(({ kind }) => kind === "linked");
  const times = working.flatMap(({ rtt }) => rtt ?? []).sort((a, b) => a - b);
  const slowest = greatest(working, ({ rtt }) => rtt);
  const cut = minimum_cut?.length
    ? `Losing ${list(minimum_cut, 3)} splits the rest`
    : "No loss of nodes splits the rest";
  return tiles([
    ["Median round trip", latency(times[Math.floor(times.length / 2)]), `of ${plural(working.length, "working link")}`],
    ["Slowest round trip", latency(slowest?.rtt), slowest ? `${slowest.from} and ${slowest.to}` : "No link works"],
    ["Diameter", diameter === null ? MISSING : plural(diameter, "hop"), "between the two farthest nodes"],
    [
      "Connectivity",
      count(connectivity),
      connectivity === null ? "Not known yet" : connectivity === 0 ? "No link holds the nodes together" : cut,
    ],
  ]);
}

/** @param {Network} network */
function failingAmongReached({ links, unreachable }) {
  return links.filter(({ kind, from, to }) => kind !== "linked" && !unreachable.has(from) && !unreachable.has(to));
}

/**
 * @param {Topology} topology
 * @param {Network} network
 */
function failingLinks({ bridges }, network) {
  const rows = [
    ...(bridges ?? []).map(([from, to]) => ({
      from,
      to,
      trouble: "works, but is the only path between two parts (a bridge)",
    })),
    ...failingAmongReached(network).map(({ from, to, kind }) => ({
      from,
      to,
      trouble: kind === "broken" ? "fails" : "works in this direction only",
    })),
  ];
  // The link of the last two nodes is always a bridge.
  if (rows.length === 0 || network.names.length - network.unreachable.size < 3) return null;
  return section(
    "Links to look at",
    "Nodes send UDP to each other's `listen.quic`. Check firewalls and routes between these.",
    table("Links to look at", rows, [
      { title: "From", value: (row) => row.from },
      { title: "To", value: (row) => row.to },
      { title: "The link", value: (row) => row.trouble },
    ]),
  );
}

/**
 * @param {string} chosen
 * @param {Network} network
 */
function linksOf(chosen, { names, probe }) {
  const weight = (/** @type {Probe} */ { state, rtt }) => (state === "down" ? Number.MAX_SAFE_INTEGER : (rtt ?? 0));
  const show = (/** @type {Probe} */ it) => (it.state === "down" ? badge("critical", probeText(it)) : probeText(it));
  const rows = names
    .filter((name) => name !== chosen)
    .map((name) => ({ name, out: probe(chosen, name), back: probe(name, chosen) }));
  rows.sort((a, b) => Number([b.out, b.back].some(isDown)) - Number([a.out, a.back].some(isDown)));
  return section(
    `Links of ${chosen}`,
    "",
    table("Links of the chosen node", rows, [
      { title: "Other node", value: (row) => row.name },
      { title: `From ${chosen}`, value: (row) => weight(row.out), show: (row) => show(row.out), format: latency },
      { title: `To ${chosen}`, value: (row) => weight(row.back), show: (row) => show(row.back), format: latency },
    ]),
  );
}

/** @param {Probe} probe */
function isDown({ state }) {
  return state === "down";
}

/** @param {Member[]} members */
function nodeTable(members) {
  const rows = members.toSorted((a, b) => Number(hasFailed(b)) - Number(hasFailed(a)) || compareNames(a.name, b.name));
  return table("Nodes", rows, [
    {
      title: "Node",
      value: (row) => row.name,
      show: (row) => h("a.name", { href: addressWith({ node: row.name }) }, row.name),
    },
    { title: "State", value: (row) => memberState(row)[1], show: (row) => badge(...memberState(row)) },
    { title: "Duty", value: (row) => row.duty },
    { title: "Zone", value: (row) => row.zone },
    { title: "Roles", value: (row) => row.roles.join(", ") },
    { title: "Version", value: (row) => row.version },
    {
      title: "Address",
      value: (row) => row.http,
      show: ({ http }) => (http ? h("a.name", { href: addressAt(http) }, http) : MISSING),
    },
    { title: "Running for", value: (row) => row.uptime_ms, format: duration },
    { title: "Requests/s", value: (row) => row.per_second, format: rate },
  ]);
}
