// Elements of the page. What users write only ever becomes `textContent`.

/** @typedef {{ id: string, name: string }} User */

const HUES = [20, 50, 150, 190, 245, 300, 345];

/** @template {HTMLElement} [T=HTMLElement] @param {string} selector @param {ParentNode} parent @returns {T} */
export function find(selector, parent = document) {
  const found = parent.querySelector(selector);
  if (!found) throw new Error(`The page has no ${selector}.`);
  return /** @type {T} */ (found);
}

/** @template {keyof HTMLElementTagNameMap} Tag @param {Tag} tag @param {string} textContent */
export const element = (tag, textContent = "") => Object.assign(document.createElement(tag), { textContent });

/** A post of the user, or of the assistant. @param {User | null} author @param {string} text @param {string} note */
export function postElement(author, text, note) {
  const template = /** @type {HTMLTemplateElement} */ (find("template"));
  const post = find("li", document.importNode(template.content, true));
  post.classList.toggle("assistant", !author);
  find(".avatar", post).replaceWith(avatar(author?.name ?? "✦"));
  find("bdi", post).textContent = author?.name ?? "Assistant";
  find("time", post).textContent = note;
  find(".text", post).textContent = text;
  return post;
}

/** @param {string} name */
export function personElement(name) {
  const person = Object.assign(element("li"), { title: name });
  person.append(avatar(name), element("bdi", name));
  return person;
}

/** @param {Date} date */
export function timeOf(date) {
  const isToday = date.toDateString() === new Date().toDateString();
  return date.toLocaleString([], { timeStyle: "short", dateStyle: isToday ? undefined : "medium" });
}

/** @param {string} name */
function avatar(name) {
  const letters = [...name];
  const sum = letters.reduce((sum, letter) => sum + letter.charCodeAt(0), 0);
  const circle = Object.assign(element("span", letters[0]?.toUpperCase()), { className: "avatar", ariaHidden: "true" });
  circle.style.setProperty("--hue", `${HUES[sum % HUES.length]}`);
  return circle;
}
