// The replicated groups: their leaders, and the members that lag.

import { get } from "../api.js";
import { h } from "../dom.js";
import { compareNames, count, greatest, plural, subject } from "../format.js";
import { badge, bar, gaps, nodeLink, section, separated, verdictOf } from "../parts.js";
import { table } from "../table.js";

/** @import { Consensus, Group } from "../routes.js" */

/** Under load, a healthy member is always some entries behind. */
const LAG_WARNING = 1000;

/** @type {import("../shell.js").Page} */
export const consensus = {
  name: "consensus",
  title: "Consensus",
  question: "Who leads each group, and who lags?",
  async load() {
    const data = await get("/ui/api/consensus");
    return () => [
      answer(data),
      gaps(data),
      section(
        "Groups",
        "A group's members keep copies of one log, and a majority stores each write. The first map holds keys and membership. " +
          "The term grows with each election. Lag counts the entries that a member lacks.",
        groups(data.groups),
      ),
      section("Leaders", "A leader does most of its group's work, so an even spread is best.", leaders(data)),
      data.byzantine.length > 0 &&
        section("Byzantine groups", "These groups also tolerate members that lie.", byzantine(data)),
    ];
  },
};

/** @param {Consensus} data */
function answer({ groups, total, leaderless }) {
  const members = groups.flatMap((group) => group.members.map((member) => ({ ...member, group })));
  const silent = [...new Set(members.filter(({ answers }) => !answers).map(({ node }) => node))];
  const stopped = [...new Set(groups.flatMap((group) => group.stopped))];
  const last = greatest(
    members.filter(({ answers }) => answers),
    ({ lag }) => lag,
  );
  const lag =
    last &&
    `Of the running members, ${last.node} lags most: ${plural(last.lag ?? 0, "entry", "entries")} in ${groupName(last.group)}.`;
  const isFar = (last?.lag ?? 0) >= LAG_WARNING;
  const led = total === 1 ? "The only group has a leader." : `All ${count(total)} groups have a leader.`;
  return verdictOf(
    [
      leaderless > 0 && [
        "critical",
        `${count(leaderless)} of ${plural(total, "group")} cannot take writes, for lack of a leader.`,
      ],
      stopped.length > 0 && [
        "critical",
        `A replica has stopped on ${subject(stopped, "and its log names", "and their logs name")} the cause.`,
      ],
      silent.length > 0 && [
        "warning",
        `${subject(silent, "does not answer, so its", "do not answer, so their")} groups have fewer copies.`,
      ],
      isFar && !!lag && ["warning", lag],
    ],
    total > 0 ? ["ok", led] : ["info", "No node has reported a group yet."],
    leaderless === 0 && silent.length + stopped.length > 0 && led,
    total > 0 && !isFar && (lag ?? "No running member lags."),
  );
}

/** @param {Group} group */
function groupName({ name, pool, shard }) {
  if (shard !== null) return pool === null || pool === "default" ? `shard ${shard}` : `${pool}, shard ${shard}`;
  return name === "kv" ? "the first map (kv)" : name;
}

/** @param {Group[]} rows */
function groups(rows) {
  const members = (/** @type {Group} */ { members, stopped }) =>
    members.map(({ node, lag, answers }) => {
      if (stopped.includes(node)) return badge("critical", `${node} stopped`);
      if (!answers) return badge("critical", `${node} silent`);
      return (lag ?? 0) >= LAG_WARNING ? badge("warning", `${node} lags`) : h("span.name", {}, node);
    });
  // Small lags change with every answer, and rows that follow them would jump.
  const rank = (/** @type {Group} */ { name, leader, lag, members, stopped }) =>
    [
      name === "kv",
      leader === null,
      stopped.length > 0 || members.some(({ answers }) => !answers),
      (lag ?? 0) >= LAG_WARNING,
      true,
    ].indexOf(true);
  return table(
    "Groups",
    rows.toSorted((a, b) => rank(a) - rank(b) || compareNames(groupName(a), groupName(b))),
    [
      { title: "Group", value: groupName },
      {
        title: "Leader",
        value: (row) => row.leader ?? "none",
        show: (row) => (row.leader ? nodeLink(row.leader) : badge("critical", "none")),
      },
      {
        title: "Members",
        value: (row) => row.members.map(({ node }) => node).join(" "),
        show: (row) => separated(members(row)),
      },
      { title: "Term", value: (row) => row.term, format: count },
      { title: "Committed entries", value: (row) => row.commit, format: count },
      { title: "Greatest lag", value: (row) => row.lag, format: count },
    ],
  );
}

/** @param {Consensus} data */
function leaders(data) {
  const rows = Object.entries(data.leaders).sort(([a, first], [b, second]) => second - first || compareNames(a, b));
  const most = rows[0]?.[1] ?? 0;
  return table(
    "Leaders",
    rows,
    [
      { title: "Node", value: ([node]) => node, show: ([node]) => nodeLink(node) },
      { title: "Groups that it leads", value: ([, led]) => led, show: ([, led]) => bar(led, most) },
    ],
    { none: "No node leads a group." },
  );
}

/** @param {Consensus} data */
function byzantine(data) {
  const member = (/** @type {{ node: string, lag: number | null }} */ { node, lag }) =>
    lag === null
      ? badge("critical", `${node} silent`)
      : h("span.name", {}, lag > 0 ? `${node} (lag ${count(lag)})` : node);
  return table("Byzantine groups", data.byzantine, [
    { title: "Group", value: (row) => row.name },
    { title: "Leader", value: (row) => row.leader },
    {
      title: "Members",
      value: (row) => row.members.map(({ node }) => node).join(" "),
      show: (row) => separated(row.members.map(member)),
    },
    { title: "Tolerated faults", value: (row) => row.faults, format: count },
    { title: "Epoch", value: (row) => row.epoch, format: count },
    { title: "View", value: (row) => row.view, format: count },
  ]);
}
