// The workflows of a pool by state, and the steps of one. The list asks every shard.

import { addressOf, addressWith } from "../address.js";
import { get, orRefusal, RequestError } from "../api.js";
import { h } from "../dom.js";
import { bytes, clock, count, duration, latency, list, plural, quote } from "../format.js";
import { badge, choice, section, verdict, withCode } from "../parts.js";
import { table } from "../table.js";
import { valueText, valueView } from "../value.js";
import { adminRefusal } from "./entity.js";

/** @import { Level, Step, Workflow, WorkflowSummary } from "../routes.js" */

const ROWS_MAX = 200;
const RESULT_CHARS_MAX = 80;
const ADVICE = "Remove the cause, then run `synod workflows resume KIND ENTITY ID`, or `synod workflows resume --all`.";
/** @type {[string, string][]} */
const STATES = [
  ["running", "Running"],
  ["waiting", "Waiting"],
  ["paused", "Paused"],
  ["ended", "Ended"],
];
/** @type {Record<string, Level>} */
const LEVELS = { done: "ok", paused: "warning", failed: "critical", killed: "critical" };

/** @type {import("../shell.js").Page} */
export const workflows = {
  name: "workflows",
  title: "Workflows",
  question: "Which workflows run, wait, need an operator or have ended?",
  isExpensive: true,
  async load({ pool: wanted, after, state = "paused" }) {
    const pools = ((await get("/ui/api/entities")).pools ?? []).map(({ name }) => name);
    const pool = wanted ?? (pools.includes("default") ? "default" : pools[0]);
    const page = await orRefusal(get("/admin/workflows", { state, pool, after, limit: ROWS_MAX }));
    if (page instanceof RequestError) return () => adminRefusal(page);
    const { workflows: rows, next, incomplete } = page;
    const details = [`This was read at ${clock(Date.now())}.`, incomplete.slice(0, 5).join(" ")];
    const isWhole = next === null && !after && incomplete.length === 0;
    const [one, many] = state === "ended" ? ["workflow has", "workflows have"] : ["workflow is", "workflows are"];
    const place = pools.length > 1 ? ` in the pool ${pool}` : "";
    const headline = `${plural(rows.length, one, many)} ${state}${place}${isWhole ? "" : ", in this part of the list"}.`;
    return () => [
      state === "paused" && rows.length > 0
        ? verdict("warning", headline, withCode(ADVICE), ...details)
        : verdict(state === "paused" && isWhole ? "ok" : "info", headline, ...details),
      h(
        "div.choices",
        { key: "choices" },
        choice("State", "state", STATES, state),
        pools.length > 1 &&
          choice(
            "Pool",
            "pool",
            pools.map((name) => [name, name]),
            pool,
          ),
      ),
      rows.length > 0 && summaries(rows),
      next !== null && h("p", {}, h("a", { href: addressWith({ after: next }) }, "Further workflows")),
    ];
  },
};

/** @type {import("../shell.js").Page} */
export const workflow = {
  name: "workflow",
  parent: "workflows",
  title: "Workflow",
  question: "What has one workflow done, and what does it wait for?",
  isExpensive: true,
  async load({ kind, entity, id }) {
    const found = await orRefusal(get("/admin/workflows/workflow", { kind, entity, id }));
    if (found instanceof RequestError) return () => adminRefusal(found);
    const head = standing(found);
    const part = (/** @type {string} */ title, /** @type {unknown} */ value) =>
      value !== null && section(title, "", h("div.card.scroll", {}, valueView(value)));
    return () => [head, steps(found), part("Arguments", found.arguments), part("Result", found.result)];
  },
};

/** @param {WorkflowSummary[]} rows */
function summaries(rows) {
  return table("Workflows by state", rows, [
    // The first two fit a phone.
    { title: "State", value: (row) => row.end ?? row.state, show: (row) => stateBadge(row.end ?? row.state) },
    {
      title: "Workflow",
      value: (row) => row.workflow,
      show: ({ kind, entity, id, workflow }) =>
        h("a", { href: addressOf("workflow", { kind, entity, id }) }, workflow ?? "unreadable"),
    },
    { title: "Kind", value: (row) => row.kind },
    {
      title: "Entity",
      value: (row) => row.entity,
      show: ({ kind, entity }) => h("a", { href: addressOf("entity", { kind, id: entity }) }, entity),
    },
    { title: "Id", value: (row) => row.id },
    { title: "Reason", value: (row) => row.reason },
    { title: "Started", value: (row) => row.started_ms, format: clock },
    { title: "Ended", value: (row) => row.ended_ms, format: clock },
  ]);
}

/** @param {Workflow} found */
function standing({ summary, shard, host, cancelled, run = 0, untaken_signals = [] }) {
  const { kind, entity, id, workflow, reason, started_ms, ended_ms } = summary;
  const state = summary.end ?? summary.state;
  const verb = state === "failed" ? "has" : state === "killed" ? "was" : "is";
  return verdict(
    LEVELS[state] ?? "info",
    `${workflow ?? "Workflow"} ${quote(id)} of ${kind} ${quote(entity)} ${verb} ${state}${cancelled ? ", after a cancel" : ""}.`,
    reason,
    state === "paused" && withCode(ADVICE),
    untaken_signals.length > 0 && `Signals that no step has taken: ${list(untaken_signals.map(quote), 20)}.`,
    [
      started_ms !== null &&
        `It started at ${clock(started_ms)}${ended_ms ? ` and ended at ${clock(ended_ms)}` : ""}. `,
      run > 0 && `It has continued as new ${plural(run, "time")}. `,
      `It belongs to shard ${shard} on ${host}. This was read at ${clock(Date.now())}. `,
      h("a", { href: addressWith({ at: Date.now() }) }, "Read again"),
    ],
  );
}

/** @param {Workflow} found */
function steps({ steps, step_count, summary }) {
  return section(
    "Steps",
    steps.length > 0 && step_count > steps.length ? `The last ${count(steps.length)} of ${count(step_count)}.` : "",
    table(
      "Steps",
      steps,
      [
        { title: "Step", value: (row) => row.name },
        { title: "State", value: (row) => row.state, show: (row) => stateBadge(row.state) },
        { title: "Began", value: (row) => row.began_ms, format: clock },
        { title: "Ended", value: (row) => row.ended_ms, format: clock },
        {
          title: "Took",
          value: tookMs,
          format: (ms) => (typeof ms === "number" && ms > 0 && ms < 120_000 ? latency(ms * 1000) : duration(ms)),
        },
        { title: "Due", value: (row) => row.due_ms, format: clock },
        { title: "Failed attempts", value: (row) => row.failures, format: count, isAlarming: true },
        { title: "Last error", value: (row) => row.failure },
        { title: "Result", value: resultText },
      ],
      {
        none: summary.end ? "It has ended, and its steps are no longer stored." : "No step is stored yet.",
        pageRows: 50,
      },
    ),
  );
}

/** @param {string} state */
function stateBadge(state) {
  return badge(LEVELS[state] ?? "info", state);
}

/** @param {Step} step */
function tookMs({ began_ms, ended_ms }) {
  return began_ms && ended_ms ? ended_ms - began_ms : null;
}

/** @param {Step} step */
function resultText(step) {
  if (step.result === null) return step.bytes > 1 ? `(${bytes(step.bytes)})` : "";
  const text = valueText(step.result);
  return text.length > RESULT_CHARS_MAX ? `${text.slice(0, RESULT_CHARS_MAX)}…` : text;
}
