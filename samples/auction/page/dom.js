// Elements, forms and formats. Text reaches the page only as text nodes, never as markup.

/** @import { components } from "../api" */

export const euros = new Intl.NumberFormat("en", { style: "currency", currency: "EUR", maximumFractionDigits: 0 })
  .format;

/** @param {string} selector @param {ParentNode} parent @returns {HTMLElement} */
export function find(selector, parent = document) {
  const found = parent.querySelector(selector);
  if (!found) throw new Error(`the page has no ${selector}`);
  return /** @type {HTMLElement} */ (found);
}

/** @param {keyof HTMLElementTagNameMap} tag @param {(Node | string)[]} children */
export function element(tag, ...children) {
  const created = document.createElement(tag);
  created.append(...children);
  return created;
}

/**
 * Runs one submission of a form at a time, and shows its error.
 * @param {HTMLElement} element @param {(field: (name: string) => string) => Promise<void>} submit
 */
export function onSubmit(element, submit) {
  const form = /** @type {HTMLFormElement} */ (element);
  const [button, output] = [find("[type=submit]", form), find("output", form)];
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (button.ariaDisabled) return;
    const fields = new FormData(form);
    button.ariaDisabled = "true";
    output.className = "";
    output.textContent = "Sending…";
    try {
      await submit((name) => String(fields.get(name)));
      form.reset();
      output.textContent = "";
    } catch (error) {
      output.className = "error";
      output.textContent = error instanceof Error ? error.message : String(error);
    }
    button.ariaDisabled = null;
  };
}

/** Fills a card or the chosen lot. @param {HTMLElement} parent @param {components["schemas"]["Listing"]} listing */
export function showListing(parent, { item, price, ends, is_open }) {
  find(".title", parent).textContent = item.title;
  find(".category", parent).textContent = item.category;
  find(".price", parent).textContent = euros(price || item.euros);
  find("time", parent).setAttribute("datetime", new Date(ends * 1000).toISOString());
  find("time", parent).classList.toggle("ended", !is_open);
  parent.hidden = false;
  showTimesLeft(parent);
}

/** @param {ParentNode} parent */
export function showTimesLeft(parent) {
  for (const time of parent.querySelectorAll("time")) {
    const seconds = Math.ceil((Date.parse(time.dateTime) - Date.now()) / 1000);
    time.textContent = time.classList.contains("ended") ? "Ended" : timeLeft(seconds);
  }
}

/** @param {number} seconds */
function timeLeft(seconds) {
  if (seconds >= 36 * 3600) return `${Math.round(seconds / 86_400)} days left`;
  if (seconds >= 90 * 60) return `${Math.round(seconds / 3600)} hours left`;
  return seconds > 0 ? `${Math.floor(seconds / 60)} min ${seconds % 60} s left` : "Closing";
}
