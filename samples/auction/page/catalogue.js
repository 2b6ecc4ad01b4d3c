// The open lots of a category with their live prices, and the form that adds one.

import { api } from "./client.js";
import { element, find, onSubmit, showListing } from "./dom.js";
import { chosenLot, linkTo, openLot } from "./lot.js";
import { newKey } from "./synod.js";

/** @import { components } from "../api" */

/** @type {components["schemas"]["Category"][]} */
const CATEGORIES = ["Art", "Books", "Clocks"];
/** An index has no live reads, so the page asks it for new lots. */
const REFRESH_MS = 3000;

/** @type {Map<string, { card: HTMLElement, stop: () => void }>} */
const cards = new Map();
let query = { prefix: "", after: "" };
let requests = 0;
let timer = 0;

export function startCatalogue() {
  for (const prefix of ["", ...CATEGORIES]) {
    const button = find("#categories").appendChild(element("button", prefix || "All"));
    button.ariaPressed = String(!prefix);
    button.onclick = () => {
      for (const other of find("#categories").children) other.ariaPressed = String(other === button);
      load({ prefix, after: "" });
    };
  }
  addEventListener("hashchange", markChosen);
  startOffers();
  load(query);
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
    load(query);
  });
}

/** @param {typeof query} wanted */
async function load(wanted) {
  query = wanted;
  clearTimeout(timer);
  const request = ++requests;
  const given = { prefix: query.prefix || undefined, after: query.after || undefined, limit: 12 };
  const page = await api.call("get", "/api/lots", { query: given }).catch(() => undefined);
  if (request !== requests) return;
  timer = setTimeout(() => load(query), REFRESH_MS);
  if (!page) return;
  const ids = page.entries.map((entry) => entry.id);
  if (!chosenLot() && ids[0]) {
    history.replaceState(null, "", linkTo(ids[0]));
    openLot();
  }
  showCards(ids);
  find("#next").hidden = !page.next && !query.after;
  find("#next").textContent = page.next ? "Next page" : "First page";
  find("#next").onclick = () => load({ ...query, after: page.next ?? "" });
}

/** Cards that stay are not moved, so that they keep the focus. @param {string[]} ids */
function showCards(ids) {
  for (const [id, { card, stop }] of cards) {
    if (ids.includes(id)) continue;
    stop();
    card.remove();
    cards.delete(id);
  }
  const list = find("#lots");
  for (const [index, id] of ids.entries()) {
    if (!cards.has(id)) list.insertBefore(newCard(id), list.children[index] ?? null);
  }
  find("#no-lots").hidden = ids.length > 0;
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
  const stop = api.watch("/api/lots/{id}", { path: { id } }, (listing) => {
    find("use", card).setAttribute("href", `#${listing.item.category}`);
    showListing(card, listing);
  });
  cards.set(id, { card, stop });
  return card;
}

function markChosen() {
  for (const [id, { card }] of cards) find("a", card).ariaCurrent = String(id === chosenLot());
}
