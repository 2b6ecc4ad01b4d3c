// Any JSON value as nested lists, for the state of an entity and the status of a service.

import { h } from "./dom.js";
import { count } from "./format.js";

/** @import { Content } from "./dom.js" */

const ENTRIES_MAX = 200;
const DEPTH_MAX = 6;

/**
 * @param {unknown} value
 * @returns {Content}
 */
export function valueView(value, depth = 0) {
  if (typeof value === "string" && value !== "") return h("span.scalar", {}, value);
  const entries = typeof value === "object" && value !== null ? Object.entries(value) : [];
  const isShortList = Array.isArray(value) && valueText(value).length <= 80;
  if (entries.length === 0 || isShortList || depth >= DEPTH_MAX) return h("span.scalar", {}, valueText(value));
  const shown = entries
    .slice(0, ENTRIES_MAX)
    .map(([key, inner]) => [h("dt", {}, key), h("dd", {}, valueView(inner, depth + 1))]);
  const rest = entries.length - shown.length;
  return h("dl.value", {}, shown, rest > 0 && [h("dt", {}, "…"), h("dd", {}, `${count(rest)} more`)]);
}

/**
 * The value as JSON on one line. `JSON.stringify` would refuse large integers, which are `bigint` here.
 * @param {unknown} value
 * @returns {string}
 */
export function valueText(value) {
  if (Array.isArray(value)) return `[${value.map(valueText).join(", ")}]`;
  if (typeof value !== "object" || value === null)
    return typeof value === "string" ? JSON.stringify(value) : String(value);
  return `{${Object.entries(value)
    .map(([key, inner]) => `${JSON.stringify(key)}: ${valueText(inner)}`)
    .join(", ")}}`;
}
