// The chosen lot: its price, its history, and the form for a bid.

import { api, expectDone } from "./client.js";
import { element, euros, find, onSubmit, showListing } from "./dom.js";
import { newKey } from "./synod.js";

/** @import { components } from "../api" */

/** @type {(() => void)[]} */
let stops = [];

/** @param {string} id */
export const linkTo = (id) => `#${new URLSearchParams({ lot: id })}`;
export const chosenLot = () => new URLSearchParams(location.hash.slice(1)).get("lot") ?? "";

export function startLot() {
  onSubmit("#bid", async (field) => {
    if (find("#account").hidden) throw new Error("Sign in first.");
    const [path, body] = [{ id: chosenLot(), key: newKey() }, { euros: Number(field("euros")) }];
    expectDone(await api.call("put", "/api/lots/{id}/bids/{key}", { path, body, wait: true }));
  });
  addEventListener("hashchange", () => openLot(() => find("#lot").focus()));
  openLot();
}

/** @param {() => void} [onFirstAnswer] */
export function openLot(onFirstAnswer) {
  const id = chosenLot();
  for (const stop of stops.splice(0)) stop();
  find("#lot").hidden = true;
  find("#bids").replaceChildren();
  find("#bid output").replaceChildren();
  if (!id) return;
  stops = [
    api.watch("/api/lots/{id}", { path: { id } }, (listing) => {
      const isFirst = find("#lot").hidden;
      show(listing);
      if (isFirst) onFirstAnswer?.();
    }),
    // After 410, as after a restore from a backup, the bids on the page may be wrong.
    api.watch("/api/lots/{id}/bids", { path: { id } }, addBids, ({ status }) => status === 410 && openLot()),
  ];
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
