// The registry's services and instances, the API gateway's routes, breakers, and versions of settings.

import { addressWith } from "../address.js";
import { get, orRefusal, RequestError } from "../api.js";
import { h } from "../dom.js";
import {
  clock,
  compareNames,
  count,
  list,
  MISSING,
  plural,
  quote,
  quotedNames,
  rate,
  subject,
  sum,
} from "../format.js";
import { meshSection, pairsWith, readMesh } from "../mesh.js";
import { badge, gaps, refused, section, verdictOf } from "../parts.js";
import { rateColumns, table } from "../table.js";

/** @import { ConfigDocument, Instance, Overview, ProxyRoute, Rate, Routes, Service, Traffic, VersionUse } from "../routes.js" */

/** The instances of a larger service are read only when the reader chooses it. */
const UNASKED_INSTANCES_MAX = 200;
const HEALTH = /** @type {const} */ ({ critical: "critical", warning: "warning", passing: "ok" });

/** @type {boolean | undefined} */
let hasGateway;

/** @type {import("../shell.js").Page} */
export const services = {
  name: "services",
  title: "Services and traffic",
  question: "Which instances are healthy, where do requests fail, and which settings are in force?",
  async load(query, summary) {
    const [traffic, registry, config, definitions, mesh] = await Promise.all([
      get("/ui/api/traffic"),
      readRegistry(query.service),
      orRefusal(get("/config")),
      readRoutes(summary),
      readMesh(),
    ]);
    const isRefused = registry instanceof RequestError;
    return () => [
      answer(isRefused ? null : registry.services, traffic, mesh),
      gaps(traffic),
      section(
        "Services",
        "Programs and outside servers register their instances. Calls avoid the critical ones.",
        isRefused ? refused(registry) : serviceTable(registry.services),
      ),
      !isRefused && registry.chosen && instances(registry.chosen),
      mesh && meshSection(mesh),
      section("Routes of the API gateway", "Rates cover the last minute.", routes(traffic.routes, definitions)),
      section(
        "Calls and circuit breakers",
        "An open breaker fails calls at once, to spare a service that keeps failing.",
        calls(traffic),
      ),
      section(
        "Settings",
        "Documents of the configuration centre, and the versions that the nodes use.",
        settings(traffic, config instanceof RequestError ? [] : config.documents),
      ),
    ];
  },
};

/** @param {string | undefined} wanted */
async function readRegistry(wanted) {
  const all = await orRefusal(get("/services"));
  if (all instanceof RequestError) return all;
  const services = all.services.toSorted(
    (a, b) => b.critical - a.critical || b.warning - a.warning || compareNames(a.service, b.service),
  );
  const first = services.slice(0, 1).find((it) => size(it) <= UNASKED_INSTANCES_MAX);
  const name = (services.find(({ service }) => service === wanted) ?? first)?.service;
  return { services, chosen: name && (await orRefusal(get("/services/{name}", { name }))) };
}

/**
 * Only a node with the API gateway has the definitions of its routes.
 * @param {Promise<Overview>} summary
 */
async function readRoutes(summary) {
  const { node } = await summary;
  hasGateway ??= "proxy" in (await get("/ui/api/statuses", { node })).services;
  const definitions = hasGateway && (await orRefusal(get("/proxy/routes")));
  return definitions && !(definitions instanceof RequestError) ? definitions.routes : [];
}

/** @param {Service} service */
function size({ passing, warning, critical }) {
  return passing + warning + critical;
}

/**
 * @param {Service[] | null} registered
 * @param {Traffic} traffic
 * @param {import("../mesh.js").Mesh} mesh
 */
function answer(registered, { routes, calls, settings }, mesh) {
  const [failed, denied] = [pairsWith(mesh, "failed"), pairsWith(mesh, "denied")];
  const all = registered ?? [];
  const dead = all.filter((it) => it.critical === size(it)).map(({ service }) => quote(service));
  const ailing = all
    .filter((it) => it.critical < size(it) && it.passing < size(it))
    .map(({ service }) => quote(service));
  const open = quotedNames(calls.filter((it) => it.open_on.length > 0));
  const failing = quotedNames([...routes, ...calls].filter((it) => it.errors_per_second > 0));
  const refusing = quotedNames(settings.filter((it) => it.refused.length > 0));
  const healthy = `Every instance is healthy: ${plural(sum(all, size), "instance")} of ${plural(all.length, "service")}.`;
  return verdictOf(
    [
      dead.length > 0 && ["critical", `${subject(dead, "has", "have")} no healthy instance.`],
      open.length > 0 && ["warning", `The breaker of calls to ${list(open)} is open.`],
      ailing.length > 0 && ["warning", `${subject(ailing, "has", "have")} unhealthy instances.`],
      failing.length > 0 && ["warning", `Some requests to ${list([...new Set(failing)])} failed in the last minute.`],
      failed !== "" && ["warning", `Some calls ${failed} failed in the last minute.`],
      denied !== "" && ["warning", `The mesh denied calls ${denied} in the last minute.`],
      refusing.length > 0 && ["warning", `Some nodes refuse the settings ${list(refusing)}.`],
      !registered && ["info", "This node cannot list the services now."],
    ],
    all.length > 0 ? ["ok", healthy] : ["info", "No service is registered that you may read."],
    routes.length > 0 && `The API gateway carries ${rate(sum(routes, (it) => it.per_second))} requests a second.`,
  );
}

/** @param {Service[]} rows */
function serviceTable(rows) {
  return table(
    "Services",
    rows,
    [
      {
        title: "Service",
        value: (row) => row.service,
        show: ({ service }) => h("a", { href: addressWith({ service }) }, service),
      },
      { title: "Passing", value: (row) => row.passing, format: count },
      { title: "Warning", value: (row) => row.warning, format: count, isAlarming: true },
      { title: "Critical", value: (row) => row.critical, format: count, isAlarming: true },
    ],
    { none: "There are none. `synod service` registers an instance.", pageRows: 10 },
  );
}

/** @param {Routes["/services/{name}"] | RequestError} chosen */
function instances(chosen) {
  if (chosen instanceof RequestError) return section("Instances", "", refused(chosen));
  const rank = (/** @type {Instance} */ { health }) => Object.keys(HEALTH).indexOf(health);
  const labels = (/** @type {Instance} */ { tags, metadata }) => [
    ...tags,
    ...Object.entries(metadata).map((pair) => pair.join("=")),
  ];
  return section(
    `Instances of ${chosen.service}`,
    "",
    table(
      "Instances",
      chosen.instances.toSorted((a, b) => rank(a) - rank(b)),
      [
        { title: "Instance", value: (row) => row.id },
        { title: "Health", value: (row) => row.health, show: (row) => badge(HEALTH[row.health], row.health) },
        { title: "Why", value: (row) => row.reasons.join("; ") },
        {
          title: "Address",
          value: ({ address, port }) =>
            [address?.includes(":") ? `[${address}]` : address, port].filter(Boolean).join(":"),
        },
        { title: "Zone", value: (row) => row.zone },
        { title: "Tags and metadata", value: (row) => labels(row).join(", ") },
        { title: "Weight", value: (row) => row.weight, format: count },
      ],
    ),
  );
}

/**
 * @param {Rate[]} rates
 * @param {ProxyRoute[]} definitions
 */
function routes(rates, definitions) {
  const byName = new Map(definitions.map((route) => [route.name, route]));
  const unused = definitions.filter(({ name }) => !rates.some((row) => row.name === name));
  const idle = unused.map(({ name }) => ({
    name,
    per_second: 0,
    errors_per_second: 0,
    mean_us: null,
    p99_us: null,
    total: 0,
    total_errors: 0,
  }));
  /** @type {import("../table.js").Column<Rate>[]} */
  const defined = [
    {
      title: "Path",
      value: ({ name }) => [byName.get(name)?.methods.join(", "), byName.get(name)?.path].join(" ").trim(),
    },
    {
      title: "Goes to",
      value: ({ name }) =>
        byName
          .get(name)
          ?.targets.map(({ target, percent }) => (percent < 100 ? `${target} (${rate(percent)}%)` : target))
          .join(", "),
    },
  ];
  return table(
    "Routes",
    [...rates, ...idle],
    [
      { title: "Route", value: (row) => row.name },
      ...(definitions.length > 0 ? defined : []),
      ...rateColumns("Requests"),
    ],
    { none: "No request has passed an API gateway. A node runs one at `proxy.listen`." },
  );
}

/** @param {Traffic} traffic */
function calls(traffic) {
  const breaker = (/** @type {Traffic["calls"][number]} */ { open_on, half_open_on }) => {
    if (open_on.length > 0) return badge("critical", `open on ${list(open_on, 3)}`);
    return half_open_on.length > 0
      ? badge("warning", `trying again on ${list(half_open_on, 3)}`)
      : badge("ok", "closed");
  };
  return table(
    "Calls",
    traffic.calls,
    [
      { title: "Called service", value: (row) => row.name },
      { title: "Breaker", value: (row) => row.open_on.length, show: breaker },
      ...rateColumns("Calls"),
      { title: "In progress", value: (row) => row.in_progress, format: count },
      { title: "Ejected instances", value: (row) => row.ejected, format: count, isAlarming: true },
    ],
    { none: "No program has called a service by name." },
  );
}

/**
 * @param {Traffic} traffic
 * @param {ConfigDocument[]} documents
 */
function settings(traffic, documents) {
  const [uses, stored] = [
    new Map(traffic.settings.map((it) => [it.name, it])),
    new Map(documents.map((it) => [it.name, it])),
  ];
  const names = [...new Set([...uses.keys(), ...stored.keys()])].sort(compareNames);
  const rows = names.map((name) => ({ ...stored.get(name), ...uses.get(name), name }));
  const use = (/** @type {VersionUse} */ { version, nodes }) =>
    `${version === 0 ? "the program's default" : `version ${version}`} on ${list(nodes, 3)}`;
  const inForce = (/** @type {(typeof rows)[number]} */ { versions = [], refused = [] }) =>
    versions.length + refused.length === 0
      ? MISSING
      : [
          versions.map((it) => h("div", {}, use(it))),
          refused.map((it) => h("div", {}, badge("warning", `refused: ${use(it)}`))),
        ];
  return table(
    "Settings",
    rows,
    [
      { title: "Document", value: (row) => row.name },
      {
        title: "Released",
        value: ({ released, partial }) =>
          [released && `version ${released.number}`, partial && `version ${partial.number} to some nodes`]
            .filter(Boolean)
            .join(", "),
      },
      { title: "In force", value: (row) => row.versions?.map(use).join(" "), show: inForce },
      { title: "Comment", value: (row) => (row.partial ?? row.released)?.comment },
      { title: "Author", value: (row) => (row.partial ?? row.released)?.author },
      { title: "Written", value: (row) => (row.partial ?? row.released)?.time_ms, format: clock },
    ],
    { none: "There are no documents. `synod config put` stores one." },
  );
}
