// A picture of many coloured cells. Each colour is one path, so 40,000 cells are a handful of elements.

import { h } from "./dom.js";
import { pointer } from "./pointer.js";

/**
 * @param {string} label
 * @param {{ styles: string[], columns: number, gap: number, hint: string }} grid A class for each cell, row by row.
 * @param {(index: number) => string} describe The caption for the cell that the reader points at.
 */
export function cells(label, { styles, columns, gap, hint }, describe) {
  const { index, attributes } = pointer(label, styles.length, columns);
  const corner = (/** @type {number} */ at) => `M${at % columns} ${Math.floor(at / columns)}`;
  const square = `h${1 - gap}v${1 - gap}h${gap - 1}z`;
  const paths = [...Map.groupBy(styles.keys(), (at) => styles[at])].map(([style, indexes]) =>
    h("path.cell", { class: style, d: indexes.map((at) => corner(at) + square).join("") }),
  );
  const viewBox = `0 0 ${columns} ${Math.ceil(styles.length / columns)}`;
  return [
    h(
      "svg.cells",
      {
        ...attributes,
        viewBox,
        role: "img",
        "aria-label": `${label}. Arrow keys choose a cell.`,
        "shape-rendering": "crispEdges",
      },
      paths,
      index !== null && h("path.cursor", { d: corner(index) + square }),
    ),
    h("p.note.reading", { "aria-live": index === null ? "off" : "polite" }, index === null ? hint : describe(index)),
  ];
}
