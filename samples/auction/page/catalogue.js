// The open lots of a category and the totals of all categories, both live, and the form that adds one.

import { api } from "./client.js";
import { element, euros, find, onSubmit, showListing } from "./dom.js";
import { chosenLot, linkTo, openLot } from "./lot.js";
import { newKey } from "./synod.js";

/** @import { components } from "../api" */

/** @type {components["schemas"]["Category"][]} */
const CATEGORIES = ["Art", "Books", "Clocks"];

/** @type {Map<string, HTMLElement>} */
const cards = new Map();
let stopList = () => {};

export function startCatalogue() {
  for (const prefix of ["", ...CATEGORIES]) {
    const button = find("#categories").appendChild(element("button", prefix || "All"));
    button.ariaPressed = String(!prefix);
    button.onclick = () => {
      for (const other of find("#categories").children) other.ariaPressed = String(other === button);
      watchLots(prefix, "");
    };
  }
  addEventListener("hashchange", markChosen);
  startOffers();
  watchLots("", "");
  api.watch("/api/totals", {}, ({ groups }) => {
    const totals = groups.map(({ key, count, sum }) => `${key}: ${count} open, ${euros(Number(sum))} bid`);
    find("#totals").textContent = totals.join(" · ");
  });
}

function startOffers() {
  const dialog = /** @type {HTMLDialogElement} */ (find("dialog"));
  find("select").append(...CATEGORIES.map((name) => element("option", name)));
  find("#sell").onclick = () => dialog.showModal();
  find("#cancel").onclick = () => dialog.close();
  onSubmit(find("#offer"), async (field) => {
    const id = newKey();
    const category = CATEGORIES.find((name) => name === field("category")) ?? "Art";
    const item = { title: field("item"), category, euros: Number(field("euros")), seconds: Number(field("seconds")) };
    await api.call("put", "/api/lots/{id}", { path: { id }, body: { item }, repeat: true });
    dialog.close();
    location.hash = linkTo(id);
  });
}

/** @param {string} prefix @param {string} after */
function watchLots(prefix, after) {
  stopList();
  const query = { prefix: prefix || undefined, after: after || undefined, limit: 12 };
  stopList = api.watch("/api/lots", { query }, ({ entries, next }) => {
    if (!chosenLot() && entries[0]) {
      history.replaceState(null, "", linkTo(entries[0].id));
      openLot();
    }
    showCards(entries);
    find("#next").hidden = !next && !after;
    find("#next").textContent = next ? "Next page" : "First page";
    find("#next").onclick = () => watchLots(prefix, next ?? "");
  });
}

/**
 * Cards that stay are not moved, so that they keep the focus.
 * @param {{ id: string, answer?: components["schemas"]["Listing"] }[]} entries
 */
function showCards(entries) {
  for (const [id, card] of cards) {
    if (entries.some((entry) => entry.id === id)) continue;
    card.remove();
    cards.delete(id);
  }
  const list = find("#lots");
  for (const [index, { id, answer }] of entries.entries()) {
    const card = cards.get(id) ?? list.insertBefore(newCard(id), list.children[index] ?? null);
    if (!answer) continue;
    find("use", card).setAttribute("href", `#${answer.item.category}`);
    showListing(card, answer);
  }
  find("#no-lots").hidden = entries.length > 0;
  markChosen();
}

/** @param {string} id */
function newCard(id) {
  const card = find("li", document.importNode(/** @type {HTMLTemplateElement} */ (find("template")).content, true));
  find("a", card).setAttribute("href", linkTo(id));
  find("a", card).onclick = () => {
    if (id === chosenLot()) find("#lot").focus();
  };
  card.style.setProperty("--hue", String([...id].reduce((hue, letter) => (hue * 31 + letter.charCodeAt(0)) % 360, 0)));
  cards.set(id, card);
  return card;
}

function markChosen() {
  for (const [id, card] of cards) find("a", card).ariaCurrent = String(id === chosenLot());
}
