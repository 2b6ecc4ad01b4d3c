// All live reads of the page, on one connection.

import { find } from "./dom.js";
import { address, RETRY_MS } from "./requests.js";

/** @import { paths } from "../api" */
/** @import { Answer } from "./requests.js" */

/** @type {Map<string, { url: string, onData: (json: string) => void, onEnd: (status: number) => void }>} */
const reads = new Map();
/** @type {EventSource | undefined} */
let source;
/** The cursors of all reads, with which a new connection misses and repeats no row. */
let lastEventId = "";
let count = 0;
let timer = 0;

/**
 * Calls `onAnswer` now and after each change. Gives a function that stops the read.
 * @template {keyof paths} Path
 * @param {Path} path @param {Record<string, string>} parameters
 * @param {(answer: Answer<paths[Path]["get"]>) => void} onAnswer @param {(status: number) => void} onEnd
 */
export function watch(path, parameters, onAnswer, onEnd = () => {}) {
  const name = `r${count++}`;
  reads.set(name, { url: address(path, parameters), onData: (json) => onAnswer(JSON.parse(json)), onEnd });
  reconnect(0);
  return () => {
    reads.delete(name);
    reconnect(0);
  };
}

/** @param {number} delayMs */
function reconnect(delayMs) {
  source?.close();
  clearTimeout(timer);
  timer = setTimeout(connect, delayMs);
}

function connect() {
  const query = new URLSearchParams([...reads].map(([name, read]) => [name, read.url]));
  if (lastEventId) query.set("last_event_id", lastEventId);
  source = new EventSource(`/live?${query}`);
  for (const [name, read] of reads) {
    source.addEventListener(name, (event) => {
      lastEventId = event.lastEventId || lastEventId;
      read.onData(event.data);
    });
  }
  source.addEventListener("end", (event) => {
    const { read, status } = JSON.parse(event.data);
    reads.get(read)?.onEnd(status);
    // The cluster was restored from a backup, so anything on the page may be gone.
    if (status === 410) location.reload();
    if (status === 429 || status >= 500) {
      showConnection("Connecting…");
      clearTimeout(timer);
      timer = setTimeout(() => reconnect(0), 5 * RETRY_MS);
    }
  });
  source.onopen = () => showConnection("Live");
  // By itself, a browser gives up at the 503 of a node that is starting.
  source.onerror = () => {
    showConnection("Connecting…");
    reconnect(RETRY_MS);
  };
}

/** @param {"Live" | "Connecting…"} state */
function showConnection(state) {
  const badge = find("#connection");
  if (badge.textContent !== state) badge.textContent = state;
  badge.classList.toggle("live", state === "Live");
}
