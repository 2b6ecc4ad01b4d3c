// Stores with their pending repairs, stores of registers with their members, and caches with their hit ratios.

import { get } from "../api.js";
import { bytes, count, greatest, list, percent, plural, quote, quotedNames, rate, subject, sum } from "../format.js";
import { gaps, hasFailed, section, verdictOf } from "../parts.js";
import { table } from "../table.js";

/** @import { Overview, Stores } from "../routes.js" */
/** @typedef {{ name: string, members: string[], changing: boolean, missing: string[] }} RegisterRow */

/** @type {import("../shell.js").Page} */
export const stores = {
  name: "stores",
  title: "Stores and caches",
  question: "Do replicas wait for repairs, and do the caches hit?",
  async load() {
    const data = await get("/ui/api/stores");
    return (cluster) => [
      answer(data, registerRows(data, cluster)),
      gaps(data),
      section(
        "Stores",
        "A pending repair is a write that waits for an absent replica. Keys and size count every copy, where the level counts them. Rates cover the last minute.",
        storeTable(data),
      ),
      section(
        "Stores of registers",
        "A store of registers answers while most of its members vote. A member that does not answer this node counts as missing.",
        registerTable(registerRows(data, cluster)),
      ),
      section("Caches", "The hit ratio is the share of reads that found their value in the cache.", cacheTable(data)),
    ];
  },
};

/**
 * @param {Stores} data
 * @param {RegisterRow[]} registers
 */
function answer({ stores, caches, silent }, registers) {
  const lacking = quotedNames(registers.filter((it) => it.missing.length > 0));
  const absent = silent.filter(({ reason }) => reason !== "no_dashboard").map(({ node }) => node);
  const failing = quotedNames([...stores, ...caches].filter((it) => it.errors_per_second > 0));
  const [repairing, moving] = [
    quotedNames(stores.filter((it) => it.hints > 0)),
    quotedNames(stores.filter((it) => it.moving)),
  ];
  const read = caches.filter((it) => it.hit_ratio !== null);
  const worst = greatest(read, (it) => 2 - (it.hit_ratio ?? 1));
  const hits =
    worst &&
    (read.length > 1
      ? `The lowest hit ratio is ${percent(worst.hit_ratio)}, in ${quote(worst.name)}.`
      : `The cache ${quote(worst.name)} hits ${percent(worst.hit_ratio)} of its reads.`);
  const others = [registers.length > 0 && "registers", caches.length > 0 && "caches"].filter(Boolean);
  return verdictOf(
    [
      failing.length > 0 && ["warning", `Some requests to ${list(failing)} failed in the last minute.`],
      lacking.length > 0 && ["warning", `Some members of the registers ${list(lacking)} do not vote.`],
      stores.length > 0 &&
        absent.length > 0 && [
          "warning",
          `${subject(absent, "does", "do")} not answer. Requests that reach too few replicas fail.`,
        ],
      repairing.length > 0 && [
        "warning",
        `${plural(
          sum(stores, (it) => it.hints),
          "repair is",
          "repairs are",
        )} pending in ${list(repairing)}.`,
      ],
    ],
    stores.length > 0
      ? ["ok", "No repair is pending."]
      : [
          "info",
          others.length > 0
            ? `This cluster has ${others.join(" and ")}, but no stores with a level of consistency.`
            : "This cluster has no stores and no caches.",
        ],
    moving.length > 0 && `${subject(moving, "moves its", "move their")} keys to other nodes.`,
    caches.length > 0 && (hits ?? "No cache was read in the last minute."),
  );
}

/** @param {Stores} data */
function storeTable({ stores }) {
  // The state `ready` only says that the keys have their places, not that enough replicas run.
  const placement = (/** @type {Stores["stores"][number]} */ { state, moving }) =>
    moving ? "moving keys" : state === "ready" ? "settled" : state;
  return table(
    "Stores",
    stores,
    [
      { title: "Store", value: (row) => row.name },
      { title: "Consistency", value: (row) => row.level },
      { title: "Placement", value: placement },
      { title: "Pending repairs", value: (row) => row.hints, format: count, isAlarming: true },
      { title: "Repairs done", value: (row) => row.repairs, format: count },
      { title: "Keys", value: (row) => (row.level === "strong" ? null : row.keys), format: count },
      { title: "Size", value: (row) => row.bytes || null, format: bytes },
      { title: "Requests/s", value: (row) => row.per_second, format: rate },
      { title: "Errors/s", value: (row) => row.errors_per_second, format: rate, isAlarming: true },
    ],
    { none: "There are none. `synod store create` makes one." },
  );
}

/**
 * Nodes disagree about the members during a change, and a node that is none may know earlier ones. So voters come first.
 * @param {Stores} data
 * @param {Overview} cluster
 * @returns {RegisterRow[]}
 */
function registerRows({ registers }, { nodes }) {
  // A node of release 0.4.0 runs without such a report.
  const running = new Set(nodes.filter((node) => !hasFailed(node)).map((node) => node.name));
  return Object.entries(registers).map(([name, byNode]) => {
    const reports = Object.values(byNode);
    const { members = [], changing = false } = reports.find((it) => it.votes) ?? reports[0] ?? {};
    return {
      name,
      members,
      changing,
      missing: members.filter((member) => !(byNode[member]?.votes ?? running.has(member))),
    };
  });
}

/** @param {RegisterRow[]} rows */
function registerTable(rows) {
  return table(
    "Stores of registers",
    rows,
    [
      { title: "Store", value: (row) => row.name },
      { title: "Voting", value: (row) => `${row.members.length - row.missing.length} of ${row.members.length}` },
      { title: "Missing", value: (row) => list(row.missing) },
      { title: "Members", value: (row) => `${list(row.members, 7)}${row.changing ? ", and they are changing" : ""}` },
    ],
    { none: "There are none." },
  );
}

/** @param {Stores} data */
function cacheTable({ caches }) {
  return table(
    "Caches",
    caches,
    [
      { title: "Cache", value: (row) => row.name },
      { title: "Hit ratio, last minute", value: (row) => row.hit_ratio, format: percent },
      { title: "Since the start", value: (row) => row.total_hit_ratio, format: percent },
      { title: "Reads/s", value: (row) => row.per_second, format: rate },
      { title: "Entries", value: (row) => row.entries, format: count },
      { title: "Size", value: (row) => row.bytes, format: bytes },
      { title: "Evictions", value: (row) => row.evictions, format: count },
    ],
    { none: "There are none. A program adds one with `App::cache`." },
  );
}
