// The posts and stops that their rooms have not confirmed. They outlast a connection, a change of the room and a reload.

import { socket } from "./synod.js";

/**
 * @import { Socket } from "./synod.js"
 * @typedef {object} Command
 * @property {string} room
 * @property {string} userId
 * @property {string} id
 * @property {string} [text] Without it, the command stops the answer with this id.
 * @property {string} [refusal] A refused post stays until its room has shown it.
 */

const STORAGE_KEY = "chat-outbox";
const NOT_SENT = "Not sent. Load the page again.";

let commands = load();
/** A socket for each room that has commands, and is not the open one. @type {Map<string, Socket>} */
const background = new Map();

/** @param {string} room */
export const commandsOf = (room) => commands.filter((it) => it.room === room);
export const roomsWithCommands = () => new Set(commands.map((it) => it.room));

/** Tells the page of each change, by the event `change`. */
export const changes = new EventTarget();

/** @param {Command} command @param {Socket} connection */
export function submit(command, connection) {
  store([...commands, command]);
  send(command, connection);
}

/**
 * A room stores a post once for its id, so each new connection repeats all open commands. Those of another user are dropped.
 * @param {string} room @param {string} userId @param {Socket} connection
 */
export function repeat(room, userId, connection) {
  store(commands.filter((it) => it.userId === userId));
  for (const command of openCommands(room)) send(command, connection);
}

/** @param {string} room @param {string} id @param {string | null} refusal */
export function confirm(room, id, refusal) {
  const settled = (/** @type {Command} */ it) => (refusal === null || !it.text ? [] : [{ ...it, refusal }]);
  store(commands.flatMap((it) => (it.room === room && it.id === id ? settled(it) : [it])));
}

/**
 * Gives up if the node could not read a message, as after a deploy. Repeating it would close each new connection too.
 * @param {string} room @param {number} code
 */
export function handleClose(room, code) {
  if (code === 1007 || code === 1009) for (const { id } of openCommands(room)) confirm(room, id, NOT_SENT);
}

/** @param {string} room */
export function dropRefused(room) {
  store(commands.filter((it) => it.room !== room || !it.refusal));
}

/** Lets all rooms but the open one get their commands by a socket of their own. @param {string | undefined} openRoom */
export function deliverBeside(openRoom) {
  if (openRoom) closeBackground(openRoom);
  for (const room of roomsWithCommands()) {
    if (room !== openRoom && !background.has(room) && openCommands(room).length > 0) openBackground(room);
  }
}

/** @param {string} room */
function openBackground(room) {
  const closeIfDone = () => openCommands(room).length === 0 && closeBackground(room);
  const connection = socket(`/rooms/${room}`, {
    onMessage: ({ Welcome, Confirmation }) => {
      if (Welcome) repeat(room, Welcome.id, connection);
      if (Confirmation) confirm(room, Confirmation.id, Confirmation.refusal);
      closeIfDone();
    },
    onClose: ({ code }) => {
      handleClose(room, code);
      closeIfDone();
    },
  });
  background.set(room, connection);
}

/** @param {string} room */
function closeBackground(room) {
  background.get(room)?.close();
  background.delete(room);
}

/** @param {string} room */
function openCommands(room) {
  return commandsOf(room).filter((it) => !it.refusal);
}

/** @param {Command} command @param {Socket} connection */
function send({ id, text }, connection) {
  connection.send(text ? { Say: { id, text } } : { Stop: { id } });
}

/** @returns {Command[]} */
function load() {
  try {
    return JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "[]");
  } catch {
    return [];
  }
}

/** @param {Command[]} changed */
function store(changed) {
  commands = changed;
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify(commands));
  } catch {
    // A browser that blocks storage keeps them until the next reload.
  }
  changes.dispatchEvent(new Event("change"));
}
