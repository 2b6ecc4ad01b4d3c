// Tables that the reader can sort, filter and page through. Only one page of rows is in the document.

import { h, redraw } from "./dom.js";
import { compareNames, count, latency, latencyBound, MISSING, rate } from "./format.js";
import { empty } from "./parts.js";

/** @import { Content } from "./dom.js" */
/** @import { Figure } from "./format.js" */
/** @import { Rate } from "./routes.js" */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => string | Figure} value Sorts and filters the rows.
 * @property {(row: Row) => Content} [show] Default: the value.
 * @property {(value: Figure) => string} [format] Makes it a column of numbers, aligned to the right.
 * @property {boolean} [isAlarming] A number above zero stands out.
 */
/** @typedef {{ sorted: string | null, sign: number, filter: string, page: number }} TableState */

/** @type {Map<string, TableState>} */
const states = new Map();

/**
 * @template Row
 * @param {string} label Unique among all tables. The reader's order, filter and page are kept under it.
 * @param {Row[]} rows In the order that applies until the reader sorts.
 * @param {Column<NoInfer<Row>>[]} columns
 * @param {{ none?: string, pageRows?: number }} [options] `none` is shown in place of a table without rows.
 */
export function table(label, rows, columns, { none = "There are none.", pageRows = 15 } = {}) {
  if (rows.length === 0) return empty(none);
  const state = states.get(label) ?? { sorted: null, sign: 1, filter: "", page: 0 };
  states.set(label, state);
  const matching = arranged(rows, columns, state);
  state.page = Math.max(0, Math.min(state.page, Math.ceil(matching.length / pageRows) - 1));
  const shown = matching.slice(state.page * pageRows, (state.page + 1) * pageRows);
  const head = h(
    "thead",
    {},
    h(
      "tr",
      {},
      columns.map((column) => heading(column, state)),
    ),
  );
  const body = h(
    "tbody",
    {},
    shown.map((row) =>
      h(
        "tr",
        {},
        columns.map((column) => cell(column, row)),
      ),
    ),
  );
  return h(
    "div.card.table",
    { key: label },
    (rows.length > pageRows || state.filter !== "") && toolbar(label, state, matching.length, pageRows),
    h("div.scroll", { key: "rows" }, h("table", { "aria-label": label }, head, body)),
  );
}

/**
 * The columns of requests, errors and latency.
 * @param {string} unit
 * @returns {Column<Rate>[]}
 */
export function rateColumns(unit) {
  return [
    { title: `${unit}/s`, value: (row) => row.per_second, format: rate },
    { title: "Errors/s", value: (row) => row.errors_per_second, format: rate, isAlarming: true },
    { title: "Mean time", value: (row) => row.mean_us, format: latency },
    { title: "99th percentile", value: (row) => row.p99_us, format: latencyBound },
  ];
}

/**
 * @template Row
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 * @param {TableState} state
 */
function arranged(rows, columns, { sorted, sign, filter }) {
  const wanted = filter.trim().toLowerCase();
  const matches = (/** @type {Row} */ row) =>
    columns.some(
      ({ value, format }) =>
        !format &&
        String(value(row) ?? "")
          .toLowerCase()
          .includes(wanted),
    );
  const matching = wanted ? rows.filter(matches) : rows;
  const value = columns.find(({ title }) => title === sorted)?.value;
  return value ? matching.toSorted((a, b) => sign * compare(value(a), value(b))) : matching;
}

/**
 * @param {string | Figure} a
 * @param {string | Figure} b
 */
function compare(a, b) {
  if (typeof a === "string" || typeof b === "string") return compareNames(String(a ?? ""), String(b ?? ""));
  return Number(a ?? -1) - Number(b ?? -1);
}

/**
 * @template Row
 * @param {Column<Row>} column
 * @param {TableState} state
 */
function heading({ title, format }, state) {
  const isSorted = state.sorted === title;
  const onclick = () => change(state, { sorted: title, sign: isSorted ? -state.sign : format ? -1 : 1, page: 0 });
  const order = isSorted && (state.sign > 0 ? "ascending" : "descending");
  return h("th", { scope: "col", class: format && "number", "aria-sort": order }, h("button", { onclick }, title));
}

/**
 * @template Row
 * @param {Column<Row>} column
 * @param {Row} row
 */
function cell({ value, show, format, isAlarming }, row) {
  const plain = value(row);
  if (!format) return h("td", {}, show ? show(row) : (plain ?? "") === "" ? MISSING : plain);
  const figure = plain === null || plain === undefined ? null : Number(plain);
  return h("td.number", { class: isAlarming && !!figure && "alarming" }, show ? show(row) : format(figure));
}

/**
 * @param {string} label
 * @param {TableState} state
 * @param {number} total
 * @param {number} pageRows
 */
function toolbar(label, state, total, pageRows) {
  const oninput = (/** @type {Event} */ { target }) => {
    if (target instanceof HTMLInputElement) change(state, { filter: target.value, page: 0 });
  };
  const [first, last] = [state.page * pageRows, Math.min(total, (state.page + 1) * pageRows)];
  // Not `disabled`, which would drop the keyboard's focus at the last page.
  const turn = (/** @type {string} */ text, /** @type {number} */ step) => {
    const isAtEnd = step < 0 ? first === 0 : last === total;
    return h(
      "button",
      { "aria-disabled": String(isAtEnd), onclick: () => change(state, { page: state.page + step }) },
      text,
    );
  };
  return h(
    "div.toolbar",
    { key: "toolbar" },
    h("input", {
      type: "search",
      placeholder: "Filter",
      "aria-label": `Filter ${label}`,
      value: state.filter,
      oninput,
    }),
    h("span.note", {}, total > 0 ? `${count(first + 1)}–${count(last)} of ${count(total)}` : "No row matches"),
    turn("Previous", -1),
    turn("Next", 1),
  );
}

/**
 * @param {TableState} state
 * @param {Partial<TableState>} changes
 */
function change(state, changes) {
  Object.assign(state, changes);
  redraw();
}
