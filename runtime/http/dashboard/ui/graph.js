// The nodes on a circle, with their links. A large cluster shows its working links as an area, and only the others as lines.

import { addressWith } from "./address.js";
import { h } from "./dom.js";
import { latency, plural } from "./format.js";
import { legend } from "./parts.js";

/** @import { Link, Network } from "./links.js" */
/** @typedef {{ x: number, y: number }} Point */

const [WIDTH, HEIGHT, RADIUS] = [520, 380, 150];
const LINES_MAX = 200;
const NAMED_NODES_MAX = 28;
const TIMED_NODES_MAX = 5;
const NAME_LENGTH_MAX = 14;

/**
 * @param {Network} network
 * @param {string | undefined} chosen The node whose links stand out.
 */
export function graph(network, chosen) {
  const { names, parts, links } = network;
  const places = new Map(names.map((name, index) => [name, onCircle(index, names.length)]));
  const place = (/** @type {string} */ name) => places.get(name) ?? { x: 0, y: 0 };
  const working = links.filter(({ kind }) => kind === "linked");
  const isDense = working.length > LINES_MAX;
  const isChosen = (/** @type {Link} */ { from, to }) => from === chosen || to === chosen;
  const partOf = new Map(parts.flatMap((part, index) => part.map((name) => [name, index])));
  const isInPart = (/** @type {Link} */ { from, to }) => partOf.has(from) && partOf.get(from) === partOf.get(to);
  const failing = links.filter((link) => link.kind !== "linked" && (!isDense || isInPart(link) || isChosen(link)));
  const lines = [...(isDense ? working.filter(isChosen) : working), ...failing.slice(0, LINES_MAX)];
  const area = (/** @type {string[]} */ part) => part.map((name) => `${place(name).x},${place(name).y}`).join(" ");
  const label = `${plural(names.length, "node")} with ${plural(working.length, "working link")}. The tables list them.`;
  return h(
    "figure.card.graph",
    {},
    h("figcaption", {}, "Links"),
    h(
      "svg",
      { viewBox: `${-WIDTH / 2} ${-HEIGHT / 2} ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": label },
      h("g", {}, isDense && parts.map((part) => h("polygon.area", { points: area(part) }))),
      h(
        "g",
        { class: isDense && "dense" },
        lines.map((link) => line(link, place(link.from), place(link.to), isChosen(link) ? "chosen" : "")),
      ),
      h(
        "g",
        {},
        names.length <= TIMED_NODES_MAX && working.map((link) => time(link, place(link.from), place(link.to))),
      ),
      h(
        "g",
        {},
        names.map((name) => node(network, name, place(name), chosen)),
      ),
    ),
    legend([
      isDense ? ["area", "connected part"] : ["stroke linked", "works"],
      ["stroke one-way", "one way only"],
      ["stroke broken", "fails"],
      ["dot articulation", "its loss splits the cluster"],
      ["dot unreachable", "unreachable"],
    ]),
    isDense && h("p.note", {}, "Lines show failing links within a part, and all links of the node that you choose."),
  );
}

/**
 * @param {number} index
 * @param {number} total
 */
function onCircle(index, total) {
  const [angle, radius] = [(2 * Math.PI * index) / total, total > 1 ? RADIUS : 0];
  // A triangle is not as tall as its circle, so it moves down to the middle.
  const shift = total === 3 ? RADIUS / 4 : 0;
  return {
    x: Math.round(10 * radius * Math.sin(angle)) / 10,
    y: Math.round(10 * (shift - radius * Math.cos(angle))) / 10,
  };
}

/**
 * @param {Link} link
 * @param {Point} from
 * @param {Point} to
 * @param {string} style
 */
function line({ kind }, from, to, style) {
  const stroke = h("path.link", { class: `${kind} ${style}`, d: `M${from.x} ${from.y}L${to.x} ${to.y}` });
  if (kind !== "one-way") return stroke;
  const degrees = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI;
  const transform = `translate(${(from.x + to.x) / 2} ${(from.y + to.y) / 2}) rotate(${degrees})`;
  return [stroke, h("path.arrow", { d: "M7 0-5 5v-10z", transform })];
}

/**
 * @param {Link} link
 * @param {Point} from
 * @param {Point} to
 */
function time({ rtt }, from, to) {
  // The diagonals of a square cross at their middles.
  const share = Math.abs(from.x + to.x) + Math.abs(from.y + to.y) < 1 ? 0.3 : 0.5;
  return (
    rtt && h("text.time", { x: from.x + share * (to.x - from.x), y: from.y + share * (to.y - from.y) }, latency(rtt))
  );
}

/**
 * @param {Network} network
 * @param {string} name
 * @param {Point} point
 * @param {string | undefined} chosen
 */
function node({ names, unreachable, critical }, name, { x, y }, chosen) {
  const state = unreachable.has(name) ? "unreachable" : critical.has(name) ? "articulation" : "";
  const standsOut = name === chosen || (state !== "" && unreachable.size + critical.size <= 8);
  const radius = Math.max(standsOut ? 5 : 2, Math.min(13, 320 / names.length));
  const side = Math.abs(x) < 1 ? 0 : Math.sign(x);
  const rise = side === 0 ? (y > 0 ? 1 : -1) * (radius + 12) : (y / RADIUS) ** 3 * (radius + 4);
  const anchor = ["end", "middle", "start"][side + 1];
  const short = name.length > NAME_LENGTH_MAX ? `…${name.slice(1 - NAME_LENGTH_MAX)}` : name;
  return h(
    "a.node",
    {
      key: name,
      href: addressWith({ node: name }),
      tabindex: -1,
      class: `${state} ${name === chosen ? "chosen" : ""}`,
    },
    h("title", {}, name),
    h("circle", { cx: x, cy: y, r: radius }),
    (standsOut || names.length <= NAMED_NODES_MAX) &&
      h("text", { x: x + side * (radius + 6), y: y + rise, "text-anchor": anchor }, short),
  );
}
