// Kinds of entities, their shards, workflows and projections, and the actors of each node.

import { addressOf, addressWith } from "../address.js";
import { get, orRefusal, RequestError } from "../api.js";
import { h } from "../dom.js";
import { count, duration, greatest, latency, list, plural, quote, quotedNames, rate, subject, sum } from "../format.js";
import { badge, bar, choice, gaps, nodeLink, refused, section, verdict, verdictOf } from "../parts.js";
import { shardMap } from "../shard_map.js";
import { rateColumns, table } from "../table.js";
import { entityForm } from "./entity.js";

/** @import { ActorList, Entities, Overview, Rate, Shards } from "../routes.js" */

const PROJECTION_LAG_WARNING_MS = 30_000;

/** @type {import("../shell.js").Page} */
export const actors = {
  name: "actors",
  title: "Actors and entities",
  question: "Which kinds are busy, slow or failing, and where are their shards?",
  async load(query) {
    const [data, shards, own] = await Promise.all([
      get("/ui/api/entities"),
      get("/ui/api/shards", { pool: query.pool }),
      orRefusal(get("/admin/actors")),
    ]);
    if (data.pools === null) {
      const unknown = "This node cannot read the pools of entities yet. The first map may have no majority.";
      return () => [verdict("warning", unknown), gaps(data), ownActors(data.node, own)];
    }
    return (cluster) => [
      answer(data, shards, cluster),
      gaps(data),
      ownActors(data.node, own),
      data.pools.length > 0 && [kinds(data), placement(shards, query.host), workflows(data), projections(data)],
      section(
        "Actors of all nodes",
        "Counts since each node's start. A dead letter is a message that could not be delivered.",
        actorTable(data),
      ),
    ];
  },
};

/**
 * @param {Entities} data
 * @param {Shards} shards
 * @param {Overview} cluster
 */
function answer({ kinds, pools, projections }, shards, { findings }) {
  const overload = findings.find(({ kind }) => kind === "overload");
  const failing = quotedNames(kinds.filter((kind) => kind.errors_per_second > 0));
  const behind = quotedNames(projections.filter((it) => it.failing > 0 || it.lag_ms >= PROJECTION_LAG_WARNING_MS));
  const [paused, sends, moving] = [
    sum(pools, (it) => it.paused),
    sum(pools, (it) => it.failing_sends),
    sum(pools, (it) => it.moving),
  ];
  const [busiest, slowest] = [greatest(kinds, (it) => it.per_second), greatest(kinds, (it) => it.mean_us)];
  const where = pools.length > 1 ? ` of the pool ${shards.pool}` : "";
  return verdictOf(
    [
      shards.without_host > 0 && [
        "critical",
        `${plural(shards.without_host, "shard")}${where} ${shards.without_host === 1 ? "has" : "have"} no host, so some entities do not answer.`,
      ],
      overload && ["warning", `${overload.what}.`],
      failing.length > 0 && ["warning", `Messages to ${list(failing)} are failing.`],
      paused > 0 && ["warning", `${plural(paused, "workflow is", "workflows are")} paused until an operator acts.`],
      sends > 0 && ["warning", `${plural(sends, "message")} between entities cannot be delivered.`],
      behind.length > 0 && [
        "warning",
        `The projection${behind.length > 1 ? "s" : ""} ${subject(behind, "is", "are")} failing or far behind.`,
      ],
    ],
    pools.length > 0
      ? ["ok", `No kind is failing, and every shard${where} has a host.`]
      : ["info", "This cluster hosts no entities."],
    pools.length > 0 && [
      busiest
        ? `The busiest kind is ${quote(busiest.name)}, with ${rate(busiest.per_second)} messages a second.`
        : "No entity got a message in the last minute.",
      slowest && ` The slowest is ${quote(slowest.name)}, whose handlers take ${latency(slowest.mean_us)}.`,
      moving > 0 && ` ${plural(moving, "shard is", "shards are")} moving.`,
    ],
  );
}

/**
 * @param {string} node
 * @param {ActorList | RequestError} own
 */
function ownActors(node, own) {
  const title = `Actors of ${node}`;
  if (own instanceof RequestError) return section(title, "", refused(own));
  const { actors, total, unnamed, internal } = own;
  const cut = actors.length < total ? ` These are ${count(actors.length)} of ${count(total)} rows.` : "";
  return section(
    title,
    `Each node's dashboard lists its own. This node also runs ${count(unnamed)} unnamed and ${count(internal)} internal actors.${cut}`,
    table("Actors of this node", actors, [
      { title: "Role", value: (row) => row.role },
      { title: "Name", value: (row) => row.name },
      { title: "State", value: (row) => row.state },
      { title: "Type", value: (row) => row.type },
      { title: "Waiting messages", value: (row) => row.queued, format: count },
    ]),
  );
}

/** @param {Entities} data */
function kinds({ kinds, pools }) {
  const unused = pools.flatMap((pool) => pool.kinds).filter((name) => !kinds.some((kind) => kind.name === name));
  /** @type {Rate[]} */
  const idle = unused.map((name) => ({
    name,
    per_second: 0,
    errors_per_second: 0,
    mean_us: null,
    p99_us: null,
    total: 0,
    total_errors: 0,
  }));
  const rows = [...kinds, ...idle];
  return section(
    "Kinds",
    "An entity is an actor with stored state, such as one order. Rates cover the last minute. Times are those of handlers. The page Load adds waiting and commits.",
    table(
      "Kinds",
      rows,
      [
        {
          title: "Kind",
          value: (row) => row.name,
          show: ({ name }) => h("a", { href: addressOf("entity", { kind: name }) }, name),
        },
        ...rateColumns("Messages"),
        { title: "All messages", value: (row) => row.total, format: count },
        { title: "All errors", value: (row) => row.total_errors, format: count },
      ],
      { none: "There is no kind that you may read." },
    ),
    rows.length > 0 &&
      entityForm(
        rows.map(({ name }) => name),
        {},
      ),
  );
}

/**
 * @param {Shards} answer
 * @param {string | undefined} host
 */
function placement(answer, host) {
  const { pool, pools, hosts, shards, moves } = answer;
  const most = Math.max(0, ...hosts.map((row) => row.hosts));
  const hostLink = (/** @type {string} */ node) =>
    h(
      "a.name",
      { href: addressWith({ host: node === host ? null : node }), "aria-current": node === host && "true" },
      node,
    );
  return section(
    "Shards",
    "Each entity belongs to a shard. One node hosts the shard and runs its entities, and others keep copies. Choose a host to mark its shards.",
    pools.length > 1 &&
      h(
        "div.choices",
        { key: "choices" },
        choice(
          "Pool",
          "pool",
          pools.map((name) => [name, name]),
          pool ?? "",
        ),
      ),
    shardMap(answer, host),
    moves.length > 0 &&
      table("Moves", moves, [
        { title: "Moving shard", value: (row) => row.shard },
        { title: "From", value: (row) => list(row.from) },
        { title: "To", value: (row) => list(row.to) },
        { title: "Reason", value: (row) => row.reason },
      ]),
    table("Hosts", hosts, [
      {
        title: "Host",
        value: (row) => row.node,
        show: (row) => [hostLink(row.node), row.drained && [" ", badge("info", "drained")]],
      },
      { title: "Hosted shards", value: (row) => row.hosts, show: (row) => bar(row.hosts, most) },
      { title: "Copies", value: (row) => row.keeps, format: count },
      { title: "Entities", value: (row) => row.entities, format: count },
    ]),
    h(
      "details",
      {},
      h("summary", {}, `List of all ${plural(shards.length, "shard")}`),
      table("Shards", shards, [
        { title: "Shard", value: (row) => row.shard },
        { title: "Host", value: (row) => row.host ?? "none", show: (row) => row.host ?? badge("critical", "none") },
        { title: "Copies on", value: (row) => row.nodes.join(", ") },
        { title: "Entities", value: (row) => row.entities, format: count },
        { title: "In memory", value: (row) => row.awake, format: count },
        { title: "Messages handled", value: (row) => row.handled, format: count },
      ]),
    ),
  );
}

/** @param {Entities} data */
function workflows({ pools }) {
  const link =
    (/** @type {"running" | "waiting" | "paused"} */ state) => (/** @type {Entities["pools"][number]} */ pool) =>
      h("a", { href: addressOf("workflows", { pool: pool.name, state }) }, count(pool[state]));
  return section(
    "Workflows and pending work",
    "Each number of workflows leads to their list. A workflow pauses when a step keeps failing. `synod entities` shows the sends that fail.",
    table("Workflows", pools, [
      { title: "Pool of shards", value: (row) => row.name },
      { title: "Running", value: (row) => row.running, show: link("running"), format: count },
      { title: "Waiting", value: (row) => row.waiting, show: link("waiting"), format: count },
      { title: "Paused", value: (row) => row.paused, show: link("paused"), format: count, isAlarming: true },
      { title: "Failing sends", value: (row) => row.failing_sends, format: count, isAlarming: true },
      { title: "Late reminders", value: (row) => row.late_reminders, format: count, isAlarming: true },
    ]),
  );
}

/** @param {Entities} data */
function projections({ projections }) {
  const state = (/** @type {Entities["projections"][number]} */ { failing, copying, lag_ms }) => {
    if (failing > 0) return badge("critical", `fails in ${plural(failing, "shard")}`);
    if (copying > 0) return badge("info", `rebuilds ${plural(copying, "shard")}`);
    return lag_ms >= PROJECTION_LAG_WARNING_MS ? badge("warning", "behind") : badge("ok", "follows");
  };
  return (
    projections.length > 0 &&
    section(
      "Projections",
      "A projection applies the events of a kind to a read side, such as a table in a database.",
      table("Projections", projections, [
        { title: "Projection", value: (row) => row.name },
        { title: "Kind", value: (row) => row.kind },
        { title: "State", value: (row) => row.failing, show: state },
        { title: "Error", value: (row) => row.error },
        {
          title: "Lag",
          value: (row) => row.lag_ms,
          format: (ms) => ((ms ?? 0) < 1000 ? `${count(ms)} ms` : duration(ms)),
        },
      ]),
    )
  );
}

/** @param {Entities} data */
function actorTable({ actors }) {
  return table("Actors", actors, [
    { title: "Node", value: (row) => row.node, show: (row) => nodeLink(row.node) },
    { title: "Actors", value: (row) => row.actors, format: count },
    { title: "Waiting messages", value: (row) => row.waiting_messages, format: count },
    { title: "Restarts", value: (row) => row.restarts, format: count },
    { title: "Dead letters", value: (row) => row.dead_letters, format: count },
  ]);
}
