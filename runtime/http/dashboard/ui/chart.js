// A chart of lines over time. Its legend gives the latest values, or those that the reader points at.

import { h } from "./dom.js";
import { clock } from "./format.js";
import { pointer } from "./pointer.js";

/** @import { Figure } from "./format.js" */
/** @typedef {{ name: string, style: string, values: Figure[], format: (value: Figure) => string }} Line */

const HEIGHT = 100;

/**
 * @param {string} title
 * @param {{ from_ms: number, step_ms: number }} time
 * @param {[Line, ...Line[]]} lines The first one formats the axis.
 */
export function chart(title, { from_ms, step_ms }, lines) {
  const [{ values, format }] = lines;
  const peak = Math.max(0, ...lines.flatMap((line) => line.values.map((value) => value ?? 0)));
  const top = roundUp(peak);
  const { index, attributes } = pointer(title, values.length);
  const at = index ?? values.length - 1;
  const timeAt = (/** @type {number} */ point) => clock(from_ms + point * step_ms);
  const readings = lines.map((line) =>
    h("li", {}, h("span.swatch", { class: line.style }), line.name, h("b", {}, line.format(line.values[at]))),
  );
  const plot = h(
    "svg",
    {
      ...attributes,
      viewBox: `0 0 ${values.length} ${HEIGHT}`,
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": `${title}. The peak is ${format(peak)}. Arrow keys choose a time.`,
    },
    h("path.grid", { d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${values.length}`).join("") }),
    lines.map((line) => h("path.line", { class: line.style, d: path(line, top) })),
    index !== null && h("path.cursor", { d: `M${index + 0.5} 0V${HEIGHT}` }),
  );
  return h(
    "figure.card.chart",
    { key: title },
    h("figcaption", {}, title),
    h("ul.legend", { "aria-live": index === null ? "off" : "polite" }, readings, h("li", {}, `at ${timeAt(at)}`)),
    h(
      "div.values",
      { "aria-hidden": "true" },
      [top, top / 2, 0].map((value) => h("span", {}, value ? format(value) : "0")),
    ),
    plot,
    h(
      "div.times",
      { "aria-hidden": "true" },
      [0, values.length / 2, values.length].map((point) => h("span", {}, timeAt(point))),
    ),
  );
}

/**
 * The next number that halves into a round one.
 * @param {number} peak
 */
function roundUp(peak) {
  if (peak <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(peak));
  return power * ([1, 2, 3, 4, 6, 8].find((factor) => factor * power >= peak) ?? 10);
}

/**
 * A missing value interrupts the line, and a lone one is a dot. Errors are drawn only around those that happened.
 * @param {Line} line
 * @param {number} top
 */
function path({ values, style }, top) {
  const isDrawn = (/** @type {number} */ at) =>
    typeof values[at] === "number" && (style !== "errors" || !!(values[at - 1] || values[at] || values[at + 1]));
  const steps = values.map((value, at) => {
    if (!isDrawn(at)) return "";
    const point = `${at + 0.5} ${(HEIGHT * (1 - (value ?? 0) / top)).toFixed(1)}`;
    return isDrawn(at - 1) ? `L${point}` : `M${point}h.3`;
  });
  return steps.join("");
}
