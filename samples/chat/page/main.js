// Sign-in, the choice of a room, and the field for a new post.

import { element, find } from "./dom.js";
import * as outbox from "./outbox.js";
import { Room } from "./room.js";
import { Client } from "./synod.js";
import { announceUserChange, hasUserChanged, reloadOnUserChange } from "./user_change.js";

const ROOMS = ["general", "help", "random"];
/** The room checks it too. */
const TEXT_CHARS_MAX = 1000;
const dialog = /** @type {HTMLDialogElement} */ (find("dialog"));
const nickname = /** @type {HTMLInputElement} */ (find("#nickname"));
const field = /** @type {HTMLInputElement} */ (find("#text"));
let room = openRoom();

reloadOnUserChange();
outbox.changes.addEventListener("change", markUnsent);
addEventListener("hashchange", () => {
  room?.close();
  room = openRoom();
});
field.oninput = () => {
  checkLength();
  room?.announceTyping();
};
find("#composer").onsubmit = (event) => {
  event.preventDefault();
  const text = field.value.trim().toWellFormed();
  if (!text || !checkLength() || hasUserChanged()) return;
  if (room?.say(text)) field.value = "";
  else find("#composer output").textContent = "Not sent, because the page has not connected yet.";
};
find("#ask").onclick = () => {
  field.value = `@assistant ${field.value.replace(/^@assistant( +|$)/i, "")}`;
  field.focus();
};
find("#sign-in").onsubmit = (event) => {
  event.preventDefault();
  changeUser("post", { name: nickname.value }, "#sign-in output");
};
find("#sign-out").onclick = () => changeUser("delete", undefined, "#composer output");
dialog.oncancel = (event) => event.preventDefault();

/** Any link such as `#my-team` leads to a room. With another name, the page shows the rule and has no room. */
function openRoom() {
  const wanted = location.hash.slice(1) || "general";
  const name = /^[a-z0-9-]{1,32}$/.test(wanted) ? wanted : undefined;
  const link = (/** @type {string} */ it) =>
    Object.assign(element("a", it), { href: `#${it}`, ariaCurrent: it === name ? "page" : null });
  const rooms = new Set([...ROOMS, ...(name ? [name] : []), ...outbox.roomsWithCommands()]);
  find("#rooms").replaceChildren(...[...rooms].map(link));
  markUnsent();
  find("#room").textContent = name ?? "No room";
  find("#no-room").hidden = name !== undefined;
  for (const selector of ["#composer", "#connection"]) find(selector).hidden = !name;
  document.title = name ? `#${name} · Chat` : "Chat";
  outbox.deliverBeside(name);
  return name ? new Room(name, showUser) : undefined;
}

/** @param {import("./dom.js").User} [user] */
function showUser(user) {
  find("#name").textContent = user?.name ?? "";
  find("#account").hidden = !user;
  if (user) dialog.close();
  else if (!dialog.open) dialog.showModal();
}

/** Marks the other rooms that have a post which is unsent or was refused. */
function markUnsent() {
  for (const link of find("#rooms").children) {
    const hasUnsent = outbox.commandsOf(link.textContent ?? "").some((it) => it.text);
    link.classList.toggle("unsent", hasUnsent && !link.ariaCurrent);
  }
}

/** Says whether the text fits. If not, it stays in the field, below the limit in words. */
function checkLength() {
  const length = [...field.value.trim()].length;
  const limit = `A post has at most ${TEXT_CHARS_MAX} characters, and this one has ${length}.`;
  find("#composer output").textContent = length > TEXT_CHARS_MAX ? limit : "";
  return length <= TEXT_CHARS_MAX;
}

/** @param {"post" | "delete"} method @param {object | undefined} body @param {string} output Shows a failure. */
async function changeUser(method, body, output) {
  try {
    await new Client().call(method, "/sign-in", { body, repeat: true });
    announceUserChange();
  } catch (error) {
    find(output).textContent = /** @type {Error} */ (error).message;
  }
}
