// The answer of every `Service::status`, so that a program's own services appear without code for the dashboard.

import { get } from "../api.js";
import { h } from "../dom.js";
import { compareNames, list, plural, quote, subject } from "../format.js";
import { gaps, nodeChoice, section, verdictOf } from "../parts.js";
import { table } from "../table.js";
import { valueText, valueView } from "../value.js";

/** @import { Overview } from "../routes.js" */

/** @type {import("../shell.js").Page} */
export const status = {
  name: "status",
  title: "Service status",
  question: "What do your own services, and those of synod, report on each node?",
  async load({ node }) {
    const data = await get("/ui/api/statuses", { node });
    const services = Object.entries(data.services);
    const own = new Set(data.own);
    services.sort(([a], [b]) => Number(own.has(b)) - Number(own.has(a)) || compareNames(a, b));
    return (cluster) => [
      answer(
        services.map(([name]) => name),
        data.own,
        cluster,
      ),
      gaps(data),
      h("div.choices", { key: "choices" }, nodeChoice(cluster.nodes, "Node", "all")),
      services.map(([name, byNode]) => service(name, own.has(name) ? "" : "Part of synod.", byNode)),
    ];
  },
};

/**
 * @param {string[]} names
 * @param {string[]} own
 * @param {Overview} cluster
 */
function answer(names, own, { findings }) {
  const troubled = names.filter((name) => findings.some(({ service }) => service === name));
  return verdictOf(
    [
      troubled.length > 0 && [
        "warning",
        `${subject(troubled.map(quote), "reports", "report")} a problem, which the overview describes.`,
      ],
    ],
    names.length > 0
      ? ["ok", `${plural(names.length, "service reports", "services report")} a status, and none a problem.`]
      : ["info", "No service reports a status."],
    own.length > 0
      ? `Your own services come first: ${list(own.map(quote), 10)}.`
      : ["A service of your own appears here when it implements ", h("code", {}, "Service::status"), "."],
  );
}

/**
 * Nodes that report the same share a row.
 * @param {string} name
 * @param {string} explanation
 * @param {Record<string, unknown>} byNode
 */
function service(name, explanation, byNode) {
  const reports = Object.entries(byNode).sort(([a], [b]) => compareNames(a, b));
  const rows = [...Map.groupBy(reports, ([, value]) => valueText(value))].map(([text, same]) => ({
    text,
    nodes: same.map(([node]) => node),
    value: same[0]?.[1],
  }));
  return section(
    name,
    explanation,
    table(
      `Status of ${name}`,
      rows,
      [
        { title: "Nodes", value: (row) => row.nodes.join(" "), show: (row) => list(row.nodes, 6) },
        { title: "Status", value: (row) => row.text, show: (row) => valueView(row.value) },
      ],
      { pageRows: 5 },
    ),
  );
}
