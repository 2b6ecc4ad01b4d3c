// Sign-in, the choice of a room, and the field for a new post.

import { element, find } from "./dom.js";
import { Room } from "./room.js";
import { Client } from "./synod.js";

const ROOMS = ["general", "help", "random"];
const dialog = /** @type {HTMLDialogElement} */ (find("dialog"));
const nickname = /** @type {HTMLInputElement} */ (find("#nickname"));
const field = /** @type {HTMLInputElement} */ (find("#text"));
let room = openRoom();

addEventListener("hashchange", () => {
  room.close();
  room = openRoom();
});
field.oninput = () => room.announceTyping();
find("#composer").onsubmit = (event) => {
  event.preventDefault();
  const text = field.value.trim().toWellFormed();
  if (text && room.say(text)) field.value = "";
};
find("#ask").onclick = () => {
  field.value = `@assistant ${field.value.replace(/^@assistant */, "")}`;
  field.focus();
};
find("#sign-in").onsubmit = (event) => {
  event.preventDefault();
  changeUser("post", { name: nickname.value });
};
find("#sign-out").onclick = () => changeUser("delete");
dialog.oncancel = (event) => event.preventDefault();

/** Any link such as `#my-team` leads to a room. */
function openRoom() {
  const name = /^#([a-z0-9-]{1,32})$/.exec(location.hash)?.[1] ?? "general";
  const link = (/** @type {string} */ it) =>
    Object.assign(element("a", it), { href: `#${it}`, ariaCurrent: it === name ? "page" : null });
  find("#rooms").replaceChildren(...[...new Set([...ROOMS, name])].map(link));
  find("#room").textContent = name;
  document.title = `#${name} · Chat`;
  return new Room(name, (user) => {
    find("#name").textContent = user?.name ?? "";
    find("#account").hidden = !user;
    if (user) dialog.close();
    else if (!dialog.open) dialog.showModal();
  });
}

/** The reload drops what the user before has not sent. @param {"post" | "delete"} method @param {object} [body] */
async function changeUser(method, body) {
  try {
    await new Client().call(method, "/sign-in", { body, repeat: true });
    location.reload();
  } catch (error) {
    find("#sign-in output").textContent = /** @type {Error} */ (error).message;
  }
}
