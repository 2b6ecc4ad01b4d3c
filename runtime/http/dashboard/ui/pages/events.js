// The recent events of all nodes, newest first.

import { get } from "../api.js";
import { h } from "../dom.js";
import { clock, duration, list, plural } from "../format.js";
import { badge, choice, gaps, verdict, withCode } from "../parts.js";
import { table } from "../table.js";

/** @import { Events } from "../routes.js" */

const KINDS = new Map([
  ["", "all"],
  ["member", "members"],
  ["election", "elections"],
  ["move", "moves"],
  ["breaker", "breakers"],
  ["setting", "settings"],
  ["problem", "problems"],
]);
const RECENT_MS = 15 * 60_000;

/** @type {import("../shell.js").Page} */
export const events = {
  name: "events",
  title: "Events",
  question: "What happened, and in which order?",
  async load(query) {
    const kind = KINDS.has(query.kind ?? "") ? (query.kind ?? "") : "";
    const data = await get("/ui/api/events", { kind });
    return () => [
      answer(data, kind),
      gaps(data),
      h("div.choices", { key: "choices" }, choice("Show", "kind", [...KINDS], kind)),
      data.events.length > 0 && eventTable("Events", data.events, data.now_ms),
      h(
        "p.note",
        { key: "note" },
        "Nodes keep their latest events in memory, and stamp them with their own clocks. Times are in your browser's zone.",
      ),
    ];
  },
};

/**
 * @param {string} label
 * @param {Events["events"]} rows
 * @param {number} nowMs
 */
export function eventTable(label, rows, nowMs) {
  const time = (/** @type {number} */ atMs) =>
    h("span.name", {}, clock(atMs), h("span.note", {}, ` ${duration(nowMs - atMs)} ago`));
  return table(
    label,
    rows,
    [
      { title: "Time", value: (row) => row.at_ms, show: (row) => time(row.at_ms) },
      { title: "Kind", value: (row) => row.kind, show: (row) => badge(row.level, row.kind) },
      { title: "Event", value: (row) => row.text, show: (row) => withCode(row.text) },
      {
        title: "Seen by",
        value: (row) => row.seen_by.join(" "),
        show: ({ seen_by }) => h("span.note", {}, seen_by.length < 10 ? list(seen_by, 3) : "10 or more nodes"),
      },
    ],
    { none: "Nothing has happened since the nodes started.", pageRows: 50 },
  );
}

/**
 * @param {Events} data
 * @param {string} kind
 */
function answer({ events, now_ms }, kind) {
  const [latest] = events;
  const about = kind && ` about ${KINDS.get(kind)}`;
  if (!latest) return verdict("info", `The nodes have recorded no event${about}.`);
  const recent = events.filter(({ at_ms }) => now_ms - at_ms <= RECENT_MS);
  const bad = recent.filter(({ level }) => level !== "info");
  return verdict(
    "info",
    [`The latest event${about} was ${duration(now_ms - latest.at_ms)} ago: `, withCode(latest.text)],
    `The list has ${plural(recent.length, "event")} from the last 15 minutes, with ${bad.length > 0 ? plural(bad.length, "warning") : "no warning"}.`,
  );
}
