// The position that the reader points at in a figure, with the mouse, a finger or the arrow keys.

import { redraw } from "./dom.js";

/** @import { Attributes } from "./dom.js" */

/** @type {{ figure: string, index: number } | null} */
let pointed = null;

/**
 * @param {string} figure A name that is unique on the page.
 * @param {number} positions They fill the figure row by row.
 * @param {number} columns
 * @returns {{ index: number | null, attributes: Attributes }} The attributes go on the figure's element.
 */
export function pointer(figure, positions, columns = positions) {
  const index = pointed?.figure === figure && pointed.index < positions ? pointed.index : null;
  const pointAt = (/** @type {number | null} */ wanted) => {
    const next = wanted === null ? null : Math.max(0, Math.min(positions - 1, wanted));
    if (next === index) return;
    pointed = next === null ? null : { figure, index: next };
    redraw();
  };
  const onpointermove = (/** @type {PointerEvent} */ { currentTarget, clientX, clientY }) => {
    if (!(currentTarget instanceof Element)) return;
    const { left, top, width, height } = currentTarget.getBoundingClientRect();
    const rows = Math.ceil(positions / columns);
    pointAt(part((clientY - top) / height, rows) * columns + part((clientX - left) / width, columns));
  };
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    const vertical = columns < positions ? columns : undefined;
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: vertical && -vertical, ArrowDown: vertical }[event.key];
    if (!step || event.altKey) return;
    event.preventDefault();
    pointAt(index === null ? (step < 0 ? positions - 1 : 0) : index + step);
  };
  const onpointerleave = (/** @type {PointerEvent} */ event) => event.pointerType === "mouse" && pointAt(null);
  // A blur can come in the middle of an update, when the element is removed.
  const onblur = () => queueMicrotask(() => pointAt(null));
  return {
    index,
    attributes: { tabindex: 0, onpointermove, onpointerdown: onpointermove, onpointerleave, onkeydown, onblur },
  };
}

/**
 * @param {number} share
 * @param {number} parts
 */
function part(share, parts) {
  return Math.max(0, Math.min(parts - 1, Math.floor(share * parts)));
}
