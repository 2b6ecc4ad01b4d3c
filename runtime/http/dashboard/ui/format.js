// Numbers, times and lists as text. A missing value is a dash.

/** @typedef {number | null | undefined} Figure */

export const MISSING = "–";

const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const ROUNDED = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const SMALL = new Intl.NumberFormat("en", { maximumFractionDigits: 2 });
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

/** Orders names as people do: node-2 before node-10. */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** @param {Figure} value */
export function count(value) {
  return typeof value === "number" ? WHOLE.format(value) : MISSING;
}

/** @param {Figure} value */
export function rate(value) {
  if (typeof value !== "number") return MISSING;
  if (value > 0 && value < 0.01) return "< 0.01";
  return (value < 1 ? SMALL : value < 1000 ? ROUNDED : WHOLE).format(value);
}

/** @param {Figure} ratio */
export function percent(ratio) {
  return typeof ratio === "number" ? `${(Math.floor(ratio * 1000 + 1e-9) / 10).toFixed(1)}%` : MISSING;
}

/** @param {Figure} value */
export function bytes(value) {
  return scaled(value, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]);
}

/** @param {Figure} microseconds */
export function latency(microseconds) {
  return scaled(microseconds, 1000, ["µs", "ms", "s"]);
}

/**
 * A percentile, which the nodes report as the limit of a histogram's bucket.
 * @param {Figure} microseconds
 */
export function latencyBound(microseconds) {
  return typeof microseconds === "number" ? `≤\u00a0${latency(microseconds)}` : MISSING;
}

/** @param {Figure} milliseconds */
export function duration(milliseconds) {
  if (typeof milliseconds !== "number") return MISSING;
  const seconds = Math.max(0, Math.floor(milliseconds / 1000));
  if (seconds < 120) return `${seconds}\u00a0s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)}\u00a0min`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)}\u00a0h`;
  return `${Math.floor(seconds / 86400)}\u00a0days`;
}

/**
 * The time in the browser's zone, with the day unless it is today.
 * @param {Figure} unixMs
 */
export function clock(unixMs) {
  const date = new Date(unixMs ?? Number.NaN);
  if (Number.isNaN(date.getTime())) return MISSING;
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? CLOCK.format(date) : `${DAY.format(date)} ${CLOCK.format(date)}`;
}

/**
 * "1 node" or "3 nodes". Give `many` if an added "s" is wrong, as for "group has" and "groups have".
 * @param {number} number
 * @param {string} one
 */
export function plural(number, one, many = `${one}s`) {
  return `${count(number)} ${number === 1 ? one : many}`;
}

/**
 * "a, b and c", or "a, b, c and 7 more".
 * @param {string[]} names
 */
export function list(names, most = 4) {
  if (names.length > most) return `${names.slice(0, most - 1).join(", ")} and ${count(names.length - most + 1)} more`;
  return names.length > 1 ? `${names.slice(0, -1).join(", ")} and ${names.at(-1)}` : (names[0] ?? "");
}

/**
 * A name from a user, for a sentence in which it could pass for a word.
 * @param {string} name
 */
export function quote(name) {
  return `“${name}”`;
}

/** @param {{ name: string }[]} rows */
export function quotedNames(rows) {
  return rows.map(({ name }) => quote(name));
}

/**
 * The names, followed by the form of the verb that fits their number.
 * @param {string[]} names
 * @param {string} one
 * @param {string} many
 */
export function subject(names, one, many) {
  return `${list(names)} ${names.length === 1 ? one : many}`;
}

/**
 * @template Row
 * @param {Row[]} rows
 * @param {(row: Row) => Figure} figure
 */
export function sum(rows, figure) {
  return rows.reduce((total, row) => total + (figure(row) ?? 0), 0);
}

/**
 * The row with the greatest figure, if any is above zero.
 * @template Row
 * @param {Row[]} rows
 * @param {(row: Row) => Figure} figure
 */
export function greatest(rows, figure) {
  const positive = rows.filter((row) => (figure(row) ?? 0) > 0);
  return positive.sort((a, b) => (figure(b) ?? 0) - (figure(a) ?? 0)).at(0);
}

/**
 * @param {Figure} value
 * @param {number} step
 * @param {string[]} units
 */
function scaled(value, step, units) {
  if (typeof value !== "number") return MISSING;
  let [rest, unit] = [value, 0];
  while (rest >= 999.5 && unit < units.length - 1) [rest, unit] = [rest / step, unit + 1];
  return `${ROUNDED.format(rest)}\u00a0${units[unit]}`;
}
