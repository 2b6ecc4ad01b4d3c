// One room: its socket, and what the page shows of it.

import { element, find, personElement, postElement, timeOf } from "./dom.js";
import * as outbox from "./outbox.js";
import { Client, newKey, socket } from "./synod.js";

/**
 * @import { User } from "./dom.js"
 * @typedef {{ id: string, author: User | null, text: string, is_notice: boolean }} Post
 * @typedef {{ post: Post, seconds: number }} Row
 * @typedef {{ id: string, text: string | null }} Piece
 */

const POSTS_MAX = 500;
const TYPING_MS = 2000;
/** The user of the page's first connection. @type {User | undefined} */
let user;

export class Room {
  #name;
  #socket;
  #closed = new AbortController();
  #previous = /** @type {Row | undefined} */ (undefined);
  #typists = /** @type {Map<string, { name: string, until: number }>} */ (new Map());
  #typedAt = 0;
  #timer = setInterval(() => this.#showTypists(), 500);

  /** @param {string} name @param {(user?: User) => void} onUser Gets no user if the visitor has to sign in. */
  constructor(name, onUser) {
    this.#name = name;
    showConnection(false);
    this.#showOutbox();
    outbox.changes.addEventListener("change", () => this.#showOutbox(), { signal: this.#closed.signal });
    find("#older").onclick = () => this.#loadOlder();
    this.#socket = socket(`/rooms/${name}`, {
      onMessage: ({ Welcome, Confirmation }) => {
        if (Welcome) onUser(Welcome);
        if (Welcome) this.#begin(Welcome);
        if (Confirmation) outbox.confirm(name, Confirmation.id, Confirmation.refusal);
      },
      onRead: ({ rows }, read) => (read === "pieces" ? this.#showPieces(rows) : this.#showPosts(rows)),
      onPublication: ({ Typing }) => {
        if (Typing) this.#typists.set(Typing.id, { name: Typing.name, until: Date.now() + 1.5 * TYPING_MS });
      },
      onPresence: (users) => find("#people").replaceChildren(...[...users.values()].sort().map(personElement)),
      onLive: (isLive, read) => read === "posts" && showConnection(isLive),
      onError: ({ cause, message }) => {
        // The page's place in the history is void, as after a restore from a backup.
        if (cause === "restored" || cause === "bad_cursor") location.reload();
        else find("#connection").textContent = `No more posts arrive: ${message}`;
      },
      onClose: ({ code, status }) => {
        showConnection(false);
        outbox.handleClose(name, code);
        if (status === 401) onUser();
      },
    });
  }

  /** Keeps the text until the room has confirmed it. Gives false before the first connection. @param {string} text */
  say(text) {
    if (!user) return false;
    outbox.submit({ room: this.#name, userId: user.id, id: newKey(), text }, this.#socket);
    this.#typedAt = 0;
    find("#log").scrollTop = 0;
    return true;
  }

  announceTyping() {
    if (Date.now() - this.#typedAt > TYPING_MS && this.#socket.send("Typing")) this.#typedAt = Date.now();
  }

  close() {
    this.#socket.close();
    this.#closed.abort();
    clearInterval(this.#timer);
    outbox.dropRefused(this.#name);
    for (const selector of ["#posts", "#drafts", "#unsent", "#people", "#typing"]) find(selector).replaceChildren();
    find("#empty").hidden = true;
    showOlderButton();
  }

  /** @param {User} welcomed */
  #begin(welcomed) {
    if (user && user.id !== welcomed.id) return location.reload();
    user = welcomed;
    outbox.repeat(this.#name, user.id, this.#socket);
  }

  /** A confirmed post stays among the unsent ones until its row arrives. */
  #showOutbox() {
    for (const time of find("#unsent").querySelectorAll("time")) time.textContent = "Sent";
    for (const { userId, id, text, refusal } of outbox.commandsOf(this.#name)) {
      if (!text || userId !== user?.id) continue;
      const postId = `${userId}/${id}`;
      if (!shown(postId)) find("#unsent").append(Object.assign(postElement(user, text, ""), { id: postId }));
      const post = shown(postId);
      if (post?.parentElement !== find("#unsent")) continue;
      post.classList.toggle("refused", refusal !== undefined);
      find("time", post).textContent = refusal ?? "Sending…";
    }
  }

  /** @param {[number, Row][]} rows */
  #showPosts(rows) {
    for (const [number, row] of rows) this.#showPost(number, row);
    showOlderButton();
    find("#empty").hidden = this.#previous !== undefined;
  }

  /** A stored post replaces its draft or its unsent form. @param {number} number @param {Row} row */
  #showPost(number, row) {
    this.#typists.delete(row.post.author?.id ?? "");
    shown(row.post.id)?.remove();
    find("#posts").append(rowElement(number, row, this.#previous));
    this.#previous = row;
    if (find("#posts").childElementCount > POSTS_MAX) find("#posts li").remove();
  }

  async #loadOlder() {
    const [number, button] = [firstNumber(), /** @type {HTMLButtonElement} */ (find("#older"))];
    Object.assign(button, { textContent: "Loading…", disabled: true });
    const rows = /** @type {[number, Row][] | undefined} */ (
      await new Client()
        .call("get", "/rooms/{room}/before/{number}", { path: { room: this.#name, number } })
        .catch(() => undefined)
    );
    if (this.#closed.signal.aborted) return;
    // New posts may have pushed the first one out meanwhile, which would leave a gap.
    if (rows && number === firstNumber()) {
      rows.reverse();
      find("#posts").prepend(...rows.map(([number, row], index) => rowElement(number, row, rows[index - 1]?.[1])));
    }
    showOlderButton(rows ? undefined : "The older posts did not load. Try again");
  }

  /** Each piece arrives once and in order, also over a new connection. @param {[unknown, Piece][]} rows */
  #showPieces(rows) {
    for (const [, { id, text }] of rows) {
      const post = shown(id) ?? this.#addDraft(id);
      // A piece can arrive after its stored post.
      if (post.parentElement !== find("#drafts")) continue;
      if (text === null) find(".text", post).replaceChildren();
      else find(".text", post).append(text);
    }
  }

  /** @param {string} id */
  #addDraft(id) {
    const post = Object.assign(postElement(null, "", "Writing…"), { id });
    const button = post.appendChild(element("button", "Stop"));
    button.onclick = () => {
      if (user) outbox.submit({ room: this.#name, userId: user.id, id }, this.#socket);
      Object.assign(button, { textContent: "Stopping…", disabled: true });
    };
    return find("#drafts").appendChild(post);
  }

  #showTypists() {
    for (const [id, { until }] of this.#typists) if (until < Date.now() || id === user?.id) this.#typists.delete(id);
    const names = [...this.#typists.values()].map((it) => it.name);
    const sentence = `${new Intl.ListFormat("en").format(names)} ${names.length > 1 ? "are" : "is"} typing…`;
    find("#typing").textContent = names.length > 0 ? sentence : "";
  }
}

/** @param {string} id */
const shown = (id) => document.getElementById(id);

/** A room numbers its posts from 1. */
const firstNumber = () => Number(document.querySelector("#posts li")?.getAttribute("value") ?? 1);

function showOlderButton(textContent = "Show older posts") {
  Object.assign(find("#older"), { textContent, disabled: false, hidden: firstNumber() === 1 });
}

/** @param {number} number @param {Row} row @param {Row | undefined} previous */
function rowElement(number, { post: { id, author, text, is_notice }, seconds }, previous) {
  const post = Object.assign(postElement(author, text, timeOf(new Date(1000 * seconds))), { id, value: number });
  const isSoon = seconds - (previous?.seconds ?? 0) < 300;
  post.classList.toggle("continued", author !== null && author.id === previous?.post.author?.id && isSoon);
  post.classList.toggle("notice", is_notice);
  return post;
}

/** @param {boolean} isLive */
function showConnection(isLive) {
  find("#connection").textContent = isLive ? "Live" : "Connecting…";
  find("#connection").classList.toggle("live", isLive);
}
