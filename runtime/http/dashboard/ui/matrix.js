// The round-trip time from each node to each other one: a table for a small cluster, and a picture for a large one.

import { cells } from "./cells.js";
import { h } from "./dom.js";
import { probeText } from "./links.js";
import { legend } from "./parts.js";

/** @import { Network } from "./links.js" */

const TABLE_NODES_MAX = 12;
const TITLE = "Round-trip times";
const LIMITS_US = [1000, 10_000, 100_000];

/** @param {Network} network */
export function matrix(network) {
  const { length } = network.names;
  return h(
    "figure.card.matrix",
    { class: length > 5 && length <= TABLE_NODES_MAX && "wide" },
    h("figcaption", {}, TITLE),
    length <= TABLE_NODES_MAX ? asTable(network) : asPicture(network),
    legend([
      ["heat-0", "under 1 ms"],
      ["heat-1", "under 10 ms"],
      ["heat-2", "under 100 ms"],
      ["heat-3", "slower"],
      ["failed", "fails"],
      ["unknown", "not known"],
    ]),
  );
}

/** @param {Network} network */
function asTable(network) {
  const { names, probe } = network;
  const cell = (/** @type {string} */ from, /** @type {string} */ to) =>
    h("td.cell", { class: styleOf(network, from, to) }, from !== to && probeText(probe(from, to)));
  const head = h(
    "tr",
    {},
    h("td.note", {}, "from ↓ to →"),
    names.map((name) => h("th", { scope: "col" }, name)),
  );
  const rows = names.map((from) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, from),
      names.map((to) => cell(from, to)),
    ),
  );
  return h(
    "div.scroll",
    { tabindex: 0 },
    h("table", { "aria-label": TITLE }, h("thead", {}, head), h("tbody", {}, rows)),
  );
}

/** @param {Network} network */
function asPicture(network) {
  const { names, probe } = network;
  const styles = names.flatMap((from) => names.map((to) => styleOf(network, from, to)));
  const hint = "A row sends, and a column receives. Point at a cell for its nodes and time.";
  return cells(TITLE, { styles, columns: names.length, gap: names.length > 60 ? 0 : 0.125, hint }, (index) => {
    const [from = "", to = ""] = [names[Math.floor(index / names.length)], names[index % names.length]];
    return from === to ? from : `From ${from} to ${to}: ${probeText(probe(from, to))}`;
  });
}

/**
 * @param {Network} network
 * @param {string} from
 * @param {string} to
 */
function styleOf({ probe }, from, to) {
  if (from === to) return "self";
  const { state, rtt } = probe(from, to);
  if (state !== "up") return state === "down" ? "failed" : "unknown";
  return `heat-${LIMITS_US.filter((limit) => (rtt ?? 0) >= limit).length}`;
}
