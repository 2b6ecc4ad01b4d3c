// One room: its socket, and what the page shows of it.

import { element, find, personElement, postElement, timeOf } from "./dom.js";
import { newKey, socket } from "./synod.js";

/**
 * @import { User } from "./dom.js"
 * @typedef {{ id: string, author: User | null, text: string, is_notice: boolean }} Post
 * @typedef {{ post: Post, seconds: number }} Row
 * @typedef {{ id: string, text: string }} Draft
 */

const POSTS_MAX = 500;
const TYPING_MS = 2000;
const NOT_SENT = "Not sent. Load the page again.";
/** For each room, the texts that it has not confirmed, by their ids. @type {Map<string, Map<string, string>>} */
const outboxes = new Map();

export class Room {
  #socket;
  #outbox;
  #user = /** @type {User | undefined} */ (undefined);
  #previous = /** @type {Row | undefined} */ (undefined);
  #typists = /** @type {Map<string, { name: string, until: number }>} */ (new Map());
  #typedAt = 0;
  #timer = setInterval(() => this.#showTypists(), 500);

  /** @param {string} name @param {(user?: User) => void} onUser Gets no user if the visitor has to sign in. */
  constructor(name, onUser) {
    this.#outbox = outboxes.get(name) ?? new Map();
    outboxes.set(name, this.#outbox);
    clear();
    this.#socket = socket(`/rooms/${name}`, {
      onMessage: ({ Welcome, Confirmation }) => {
        if (Welcome) onUser(Welcome);
        if (Welcome) this.#resend(Welcome);
        if (Confirmation) this.#confirm(Confirmation.id, Confirmation.refusal);
      },
      onRead: (/** @type {{ rows: [number, Row][] }} */ { rows }) => {
        for (const [, row] of rows) this.#showPost(row);
        find("#empty").hidden = this.#previous !== undefined;
      },
      onPublication: ({ Typing, Draft }) => {
        if (Typing) this.#typists.set(Typing.id, { name: Typing.name, until: Date.now() + 1.5 * TYPING_MS });
        if (Draft) this.#showDraft(Draft);
      },
      onPresence: (users) => find("#people").replaceChildren(...[...users.values()].sort().map(personElement)),
      onLive: showConnection,
      onError: ({ cause, message }) => {
        // The page's place in the history is void, as after a restore from a backup.
        if (cause === "restored" || cause === "bad_cursor") location.reload();
        else find("#connection").textContent = `No more posts arrive: ${message}`;
      },
      onClose: ({ code, status }) => {
        showConnection(false);
        // The node could not read a message, as after a deploy. Repeating it would close each new connection too.
        if (code === 1007 || code === 1009) for (const id of this.#outbox.keys()) this.#confirm(id, NOT_SENT);
        if (status === 401) onUser();
      },
    });
  }

  /** Keeps the text until the room has confirmed it. Gives false before the first connection. @param {string} text */
  say(text) {
    if (!this.#user) return false;
    const id = newKey();
    this.#outbox.set(id, text);
    this.#send(this.#user, id, text);
    this.#typedAt = 0;
    find("#log").scrollTop = 0;
    return true;
  }

  announceTyping() {
    if (Date.now() - this.#typedAt > TYPING_MS && this.#socket.send("Typing")) this.#typedAt = Date.now();
  }

  close() {
    this.#socket.close();
    clearInterval(this.#timer);
  }

  /** The room stores a post once for its id, so a new connection repeats all open ones. @param {User} user */
  #resend(user) {
    if (this.#user && this.#user.id !== user.id) return location.reload();
    this.#user = user;
    for (const [id, text] of this.#outbox) this.#send(user, id, text);
  }

  /** @param {User} user @param {string} id @param {string} text */
  #send(user, id, text) {
    this.#socket.send({ Say: { id, text } });
    const postId = `${user.id}/${id}`;
    if (!shown(postId)) find("#unsent").append(Object.assign(postElement(user, text, "Sending…"), { id: postId }));
  }

  /** @param {string} id @param {string | null} refusal */
  #confirm(id, refusal) {
    const post = shown(`${this.#user?.id}/${id}`);
    this.#outbox.delete(id);
    if (post?.parentElement !== find("#unsent")) return;
    post.classList.toggle("refused", refusal !== null);
    find("time", post).textContent = refusal ?? "Sent";
  }

  /** A stored post replaces its draft or its unsent form. @param {Row} row */
  #showPost(row) {
    const { id, author, text, is_notice } = row.post;
    const post = Object.assign(postElement(author, text, timeOf(new Date(1000 * row.seconds))), { id });
    const isSoon = row.seconds - (this.#previous?.seconds ?? 0) < 300;
    post.classList.toggle("continued", author !== null && author.id === this.#previous?.post.author?.id && isSoon);
    post.classList.toggle("notice", is_notice);
    this.#previous = row;
    this.#typists.delete(author?.id ?? "");
    shown(id)?.remove();
    find("#posts").append(post);
    if (find("#posts").childElementCount > POSTS_MAX) find("#posts li").remove();
  }

  /** Each draft has the whole text so far, so a lost one does not matter. @param {Draft} draft */
  #showDraft({ id, text }) {
    const post = shown(id) ?? this.#addDraft(id);
    // A draft can arrive after its stored post.
    if (post.parentElement === find("#drafts")) find(".text", post).textContent = text;
  }

  /** @param {string} id */
  #addDraft(id) {
    const post = Object.assign(postElement(null, "", "Writing…"), { id });
    post.append(Object.assign(element("button", "Stop"), { onclick: () => this.#socket.send({ Stop: { id } }) }));
    return find("#drafts").appendChild(post);
  }

  #showTypists() {
    for (const [id, { until }] of this.#typists)
      if (until < Date.now() || id === this.#user?.id) this.#typists.delete(id);
    const names = [...this.#typists.values()].map((it) => it.name);
    const sentence = `${new Intl.ListFormat("en").format(names)} ${names.length > 1 ? "are" : "is"} typing…`;
    find("#typing").textContent = names.length > 0 ? sentence : "";
  }
}

/** @param {string} id */
const shown = (id) => document.getElementById(id);

function clear() {
  for (const selector of ["#posts", "#drafts", "#unsent", "#people", "#typing"]) find(selector).replaceChildren();
  find("#empty").hidden = true;
  showConnection(false);
}

/** @param {boolean} isLive */
function showConnection(isLive) {
  find("#connection").textContent = isLive ? "Live" : "Connecting…";
  find("#connection").classList.toggle("live", isLive);
}
