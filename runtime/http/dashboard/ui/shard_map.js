// All shards of a pool, shaded by their number of entities: labelled tiles for a few, and a picture for thousands.

import { cells } from "./cells.js";
import { h } from "./dom.js";
import { count, list, plural, sum } from "./format.js";
import { legend } from "./parts.js";

/** @import { Shards } from "./routes.js" */
/** @typedef {Shards["shards"][number]} Shard */

const TILES_MAX = 48;
const TITLE = "Map of the shards";

/**
 * @param {Shards} answer
 * @param {string | undefined} chosen The host whose shards stand out.
 */
export function shardMap({ shards, moves }, chosen) {
  const moving = new Map(moves.map((move) => [move.shard, move]));
  const mean = Math.max(1, sum(shards, ({ entities }) => entities) / Math.max(1, shards.length));
  const [usual, large] = [Math.ceil(1.5 * mean), Math.ceil(3 * mean)];
  const styleOf = (/** @type {Shard} */ { shard, host, entities }) => {
    if (host === null) return "failed";
    if (chosen) return host === chosen ? "heat-3" : "unknown";
    if (moving.has(shard)) return "moving";
    return entities === null ? "unknown" : `heat-${[0, usual, large].filter((limit) => entities > limit).length}`;
  };
  const load = (/** @type {Shard} */ { shard, entities }) => {
    const move = moving.get(shard);
    if (move) return move.to.length > 0 ? `moves to ${list(move.to)}` : "moves";
    return entities === null ? "no figures" : plural(entities, "entity", "entities");
  };
  const tile = (/** @type {Shard} */ shard) =>
    h(
      "li.cell",
      { class: styleOf(shard) },
      h("span", {}, `Shard ${shard.shard}`),
      h("b", {}, shard.host ?? "no host"),
      h("span", {}, load(shard)),
    );
  const describe = (/** @type {number} */ index) => {
    const shard = shards[index];
    return shard
      ? `Shard ${shard.shard} on ${shard.host ?? "no host"}: ${load(shard)}. Copies on ${list(shard.nodes, 7)}.`
      : "";
  };
  const columns = shards.length > 1024 ? 128 : shards.length > 256 ? 64 : 32;
  const hint = "Each cell is a shard. Point at one for its host.";
  return h(
    "figure.card.shards",
    {},
    h("figcaption", {}, TITLE),
    shards.length <= TILES_MAX
      ? h("ul.shard-tiles", {}, shards.map(tile))
      : cells(TITLE, { styles: shards.map(styleOf), columns, gap: 0.125, hint }, describe),
    legend(
      chosen
        ? [
            ["heat-3", `on ${chosen}`],
            ["unknown", "elsewhere"],
            ["failed", "no host"],
          ]
        : [
            ["heat-0", "empty"],
            ["heat-1", `up to ${count(usual)} entities`],
            ["heat-2", `up to ${count(large)}`],
            ["heat-3", "more"],
            ["moving", "moving"],
            ["failed", "no host"],
          ],
    ),
  );
}
