// Why the cluster is slow: the causes, and the time of calls, nodes, shards, entities, methods, routes and callers.

import { get } from "../api.js";
import { h } from "../dom.js";
import { count, latency, MISSING, percent, rate } from "../format.js";
import { badge, bar, empty, gaps, nodeLink, section, tiles, verdict, withCode } from "../parts.js";
import { table } from "../table.js";

/** @import { LoadRow, Top } from "../routes.js" */
/** @import { Column } from "../table.js" */

const HANDLER_TABLE = { none: "No entity got a message in the last seconds.", pageRows: 5 };
const REQUEST_TABLE = { none: "No request came in the last seconds.", pageRows: 5 };

/** @type {Column<{ busy: number }>} */
const BUSY = {
  title: "Share of a thread",
  value: (row) => row.busy,
  show: (row) => bar(Math.min(row.busy, 1), 1, percent),
};

/** @type {Column<LoadRow>[]} */
const HANDLER_COLUMNS = [
  { title: "Method", value: (row) => row.key.method },
  { title: "Calls/s", value: (row) => row.per_second, format: rate },
  { title: "Handler", value: meanMicroseconds, format: latency },
  BUSY,
];

/** @type {Column<LoadRow>[]} */
const REQUEST_COLUMNS = [
  { title: "Port", value: (row) => row.key.scope },
  { title: "Requests/s", value: (row) => row.per_second, format: rate },
  { title: "Errors/s", value: (row) => row.errors_per_second, format: rate, isAlarming: true },
  { title: "Mean time", value: meanMicroseconds, format: latency },
];

/** @type {import("../shell.js").Page} */
export const top = {
  name: "top",
  title: "Load",
  question: "Why is it slow? All figures cover the last 5 to 10 seconds.",
  async load() {
    const data = await get("/ui/api/top");
    const refusal = "Entities, methods, routes and callers need a token with `--administer` or `--read ''`.";
    return () => [
      answer(data),
      gaps(data),
      data.pools.map(pool),
      nodes(data),
      shards(data),
      data.is_redacted ? empty(refusal) : [handlers(data), requests(data)],
    ];
  },
};

/** @param {Top} data */
function answer({ summary, causes, silent }) {
  const [first, ...others] = causes;
  if (!first) return verdict(silent.length > 0 ? "info" : "ok", summary);
  const further = others.map(({ what, advice }) => [h("b", {}, withCode(what), ". "), withCode(advice)]);
  return verdict("warning", withCode(summary), withCode(first.advice), ...further);
}

/** @param {Top["pools"][number]} times */
function pool({ name, per_second, refused_per_second, call_us, wait_us, handler_us, commit_us }) {
  return section(
    name === "default" ? "Calls to entities" : `Calls to the pool ${name}`,
    "",
    tiles([
      ["Handled", `${rate(per_second)}/s`, `${rate(refused_per_second)}/s are refused`],
      ["Whole call", latency(call_us), "as the sender sees it"],
      ["Waiting", latency(wait_us), "in queues and links"],
      ["Handler", latency(handler_us), "in the entity's method"],
      ["Commit", latency(commit_us), "only for writes"],
    ]),
  );
}

/** @param {Top} data */
function nodes({ nodes }) {
  return section(
    "Nodes",
    "A commit needs a round trip and a sync at a majority of its replicas.",
    table("Load of nodes", nodes, [
      { title: "Node", value: (row) => row.name, show: (row) => nodeLink(row.name) },
      {
        title: "State",
        value: (row) => row.state,
        show: ({ state, delays }) => badge(delays?.slow ? "warning" : state === "up" ? "ok" : "info", state),
      },
      {
        title: "Cores used",
        value: (row) => row.cores_used,
        format: rate,
        show: (row) =>
          row.cores_used === null ? MISSING : `${row.cores_used.toFixed(2)} of ${row.cpu_limit ?? count(row.cores)}`,
      },
      { title: "Wait for a core", value: (row) => row.delays?.wake_delay_us, format: latency },
      { title: "Disk sync", value: (row) => row.delays?.sync_us, format: latency },
      { title: "Round trip", value: (row) => row.delays?.round_trip_us, format: latency },
    ]),
  );
}

/** @param {Top} data */
function shards({ shards }) {
  /** @param {Top["shards"][number]} shard */
  const state = ({ is_overloaded, waiting }) => {
    if (is_overloaded) return badge("warning", "overloaded");
    return waiting > 0 ? badge("info", "behind") : badge("ok", "keeps up");
  };
  /** @type {Column<Top["shards"][number]>[]} */
  const columns = [
    { title: "Shard", value: (row) => (row.pool === "default" ? `${row.shard}` : `${row.shard} of ${row.pool}`) },
    { title: "Host", value: (row) => row.host, show: (row) => (row.host ? nodeLink(row.host) : MISSING) },
    { title: "State", value: (row) => row.waiting, show: state },
    { title: "Calls/s", value: (row) => row.per_second, format: rate },
    { title: "Commit", value: (row) => row.commit_us, format: latency },
    { title: "Queued", value: (row) => row.waiting, format: count },
    { title: "Oldest", value: (row) => (row.waiting > 0 ? row.wait_us : null), format: latency },
    BUSY,
  ];
  return section(
    "Busiest shards",
    "All entities of a shard share one thread.",
    table("Busiest shards", shards, columns, HANDLER_TABLE),
  );
}

/** @param {Top} data */
function handlers({ entities, methods }) {
  /** @type {Column<LoadRow>[]} */
  const ofEntities = [nameColumn("Entity"), { title: "Shard", value: (row) => `${row.key.shard}` }, ...HANDLER_COLUMNS];
  const ofMethods = [nameColumn("Kind"), ...HANDLER_COLUMNS];
  const none = methods.length > 0 ? "No entity stands out from the others." : HANDLER_TABLE.none;
  return [
    section("Hottest entities", "", table("Hottest entities", entities, ofEntities, { ...HANDLER_TABLE, none })),
    section("Hottest methods", "", table("Hottest methods", methods, ofMethods, HANDLER_TABLE)),
  ];
}

/** @param {Top} data */
function requests({ routes, callers }) {
  return [
    section(
      "Routes",
      "The route with the most total time comes first.",
      table("Load of routes", routes, [nameColumn("Route"), ...REQUEST_COLUMNS], REQUEST_TABLE),
    ),
    section(
      "Busiest callers",
      "A caller is the name in a request's token, or else its address.",
      table("Busiest callers", callers, [nameColumn("Caller"), ...REQUEST_COLUMNS], REQUEST_TABLE),
    ),
  ];
}

/**
 * @param {string} title
 * @returns {Column<LoadRow>}
 */
function nameColumn(title) {
  return { title, value: (row) => row.key.name };
}

/** @param {LoadRow} row */
function meanMicroseconds({ busy, per_second }) {
  return per_second > 0 ? (1e6 * busy) / per_second : null;
}
