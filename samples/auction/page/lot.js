// The chosen lot: its price, its history, and the form for a bid.

import { api, expectDone } from "./client.js";
import { element, euros, find, onSubmit, showListing } from "./dom.js";
import { newKey } from "./synod.js";

/** @import { components } from "../api" */

/** @type {(() => void)[]} */
let stops = [];
/** Each lot keeps its typed amount, its bid under way and its refusal. @type {Map<string, HTMLElement>} */
const forms = new Map();
const emptyForm = find("#bid").cloneNode(true);

/** @param {string} id */
export const linkTo = (id) => `#${new URLSearchParams({ lot: id })}`;
export const chosenLot = () => new URLSearchParams(location.hash.slice(1)).get("lot") ?? "";

export function startLot() {
  addEventListener("hashchange", () => openLot(() => find("#lot").focus()));
  openLot();
}

/** @param {() => void} [onFirstAnswer] */
export function openLot(onFirstAnswer) {
  const id = chosenLot();
  for (const stop of stops.splice(0)) stop();
  find("#lot").hidden = true;
  find("#no-lot").hidden = true;
  find("#bids").replaceChildren();
  if (!id) return;
  // As a segment of a path, these would lead to another route.
  if (id === "." || id === "..") return showFailure(id, { status: 404, message: "" });
  find("#bid").replaceWith(forms.get(id) ?? newForm(id));
  const onListing = (/** @type {components["schemas"]["Listing"]} */ listing) => {
    const isFirst = find("#lot").hidden;
    show(listing);
    if (isFirst) onFirstAnswer?.();
  };
  stops = [
    api.watch("/api/lots/{id}", { path: { id } }, onListing, (error) => showFailure(id, error)),
    // After 410, as after a restore from a backup, the bids on the page may be wrong.
    api.watch("/api/lots/{id}/bids", { path: { id } }, addBids, ({ status }) => status === 410 && openLot()),
  ];
}

/** @param {string} id */
function newForm(id) {
  const form = /** @type {HTMLElement} */ (emptyForm.cloneNode(true));
  onSubmit(form, async (field) => {
    if (find("#account").hidden) throw new Error("Sign in first.");
    const [path, body] = [{ id, key: newKey() }, { euros: Number(field("euros")) }];
    expectDone(await api.call("put", "/api/lots/{id}/bids/{key}", { path, body, wait: true }));
  });
  forms.set(id, form);
  return form;
}

/** @param {string} id @param {{ status: number, message: string }} error */
function showFailure(id, { status, message }) {
  const sentence = status === 404 ? `There is no lot “${id}”.` : `The lot “${id}” cannot be shown: ${message}`;
  find("#no-lot").textContent = sentence;
  find("#no-lot").hidden = !find("#lot").hidden;
}

/** Each answer has only the bids that this page lacks. @param {{ rows: [number, string][] }} page */
function addBids({ rows }) {
  for (const [amount, name] of rows) {
    find("#bids").prepend(element("li", element("bdi", name), element("span", euros(amount))));
  }
}

/** @param {components["schemas"]["Listing"]} listing */
function show(listing) {
  showListing(find("#lot"), listing);
  find("#no-lot").hidden = true;
  find("#leader").replaceChildren(...standing(listing));
  find("#bid").hidden = !listing.is_open;
  find("#bid input").setAttribute("placeholder", `${Math.max(listing.price + 1, listing.item.euros)} or more`);
}

/** @param {components["schemas"]["Listing"]} listing */
function standing({ leader, is_open, is_paid }) {
  if (!leader) return [is_open ? "Minimum bid" : "Not sold"];
  if (is_open) return ["Best bid, by ", element("bdi", leader)];
  return ["Sold to ", element("bdi", leader), is_paid ? ". The seller has been paid." : "."];
}
