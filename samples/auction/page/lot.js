// The chosen lot: its price, its history, and the form for a bid.

import { element, euros, find, onSubmit, showListing } from "./dom.js";
import { watch } from "./live.js";
import { expectDone, put } from "./requests.js";

/** @import { components } from "../api" */

/** @type {(() => void)[]} */
let stops = [];

/** @param {string} id */
export const linkTo = (id) => `#${new URLSearchParams({ lot: id })}`;
export const chosenLot = () => new URLSearchParams(location.hash.slice(1)).get("lot") ?? "";

export function startLot() {
  onSubmit("#bid", async (field) => {
    if (find("#account").hidden) throw new Error("Sign in first.");
    expectDone(await put("/api/lots/{id}/bids/{key}", { id: chosenLot() }, { euros: Number(field("euros")) }));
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
    watch("/api/lots/{id}", { id }, (listing) => {
      const isFirst = find("#lot").hidden;
      show(listing);
      if (isFirst) onFirstAnswer?.();
    }),
    // Each answer has only the bids that this page lacks.
    watch("/api/lots/{id}/bids", { id }, ({ rows }) => {
      for (const [amount, name] of rows) {
        find("#bids").prepend(element("li", element("bdi", name), element("span", euros(amount))));
      }
    }),
  ];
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
