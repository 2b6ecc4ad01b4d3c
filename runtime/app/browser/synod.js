// Calls and live reads of a synod program, for browsers. docs/guide/browser-client.md describes it.

/** @template T @template K @typedef {K extends keyof T ? NonNullable<T[K]> : never} At */
/** @template Op, Status @typedef {At<At<At<Op, "responses">, Status>, "content">} Content */
/** @template T, Type @typedef {T extends unknown ? T[Type & keyof T] : never} Media */
/** @template Op @typedef {Media<Content<Op, 200 | 201 | 202>, "application/json">} Answer */
/** @template Op @typedef {Media<Content<Op, 200>, "text/event-stream">} LiveAnswer */
/** @template Op @typedef {Op extends { parameters: infer P } ? Omit<P, "header" | "cookie"> : never} Address */
/** @template Op @typedef {{ body: Media<At<At<Op, "requestBody">, "content">, "application/json"> }} Body */
/** @template Op @typedef {Address<Op> & (Op extends { requestBody: {} } ? Body<Op> : Partial<Body<Op>>)} Input */
/** @template P, M @typedef {{ [K in keyof P]: [At<P[K], M>] extends [never] ? never : K }[keyof P]} PathWith */
/** @template P @typedef {{ [K in keyof P]: [LiveAnswer<At<P[K], "get">>] extends [never] ? never : K }[keyof P]} Live */
/** @typedef {"get" | "put" | "post" | "patch" | "delete"} Method */
/** @typedef {{ path?: Record<string, unknown>, query?: Record<string, unknown> }} AnyAddress */
/** @typedef {{ content: Record<string, any> }} AnyContent */
/** @typedef {{ parameters: AnyAddress, requestBody?: AnyContent, responses: { 200: AnyContent } }} AnyOperation */

/**
 * @typedef {object} ClientOptions
 * @property {string} [base] Precedes each path. Default: the page's origin.
 * @property {string} [live] The path of a route with `live_reads`. Without it, each read has its own connection.
 * @property {(wasRefused: boolean) => string | undefined | Promise<string | undefined>} [token] Runs for each request.
 * @property {(isLive: boolean) => void} [onLive] Runs when `isLive` changes.
 * @property {(url: string, init: RequestInit) => Promise<Response>} [fetch]
 * @property {number} [pauseMs] The first pause before a retry. Default 250.
 * @property {number} [silenceMs] A request or stream that is silent for so long counts as lost. Default 35,000.
 *
 * @typedef {object} CallOptions
 * @property {string} [key] The idempotency key. Default: a random one.
 * @property {boolean} [repeat] Also repeats after an unknown outcome. Default: for GET, and with `key` or `wait`.
 * @property {boolean} [wait] Repeats the start of a workflow while it answers 202.
 * @property {AbortSignal} [signal] Ends all attempts. Default: after a minute.
 *
 * @typedef {{ name: string, url: string, cursor: string, failures: number, isBehind: boolean, hadAnswer?: true,
 *   user?: string, onAnswer: (answer: any) => void, onError?: (error: CallError) => void }} Read
 */

const JSON_TYPE = "application/json";
const READS_MAX = 100;
const NO_STREAM = { error: "The answer is no stream of events: check its path and route.", cause: "not_live" };
const OTHER_USER = { error: "The token now belongs to another user.", cause: "other_user", status: 410 };
const QUERY_BYTES_MAX = 7000; // nginx takes 8 KB in a request's first line

/** A call or live read that failed. */
export class CallError extends Error {
  /** A fixed word. It is "refused" for an `Err` of the method. */
  cause = "";
  /** @param {number} status 0 without an answer. @param {any} body */
  constructor(status, body) {
    super(typeof body?.error === "string" ? body.error : `The request failed with status ${status}.`);
    this.status = status;
    /** @type {unknown} A sentence, or the `Err` of the method. */
    this.error = body?.error;
    this.cause = body?.cause ?? (this.error !== undefined && !body.outcome ? "refused" : "other");
    /** @type {string | undefined} The part of the body that was refused. */
    this.field = body?.field;
    /** Whether the request may have taken effect without its answer. */
    this.isUnknown = body?.outcome ? body.outcome === "unknown" : status < 400 || status >= 500;
  }
}

/** @template [Paths=Record<string, Record<Method, AnyOperation>>] The `paths` of openapi-typescript. */
export class Client {
  #options;
  #reads = /** @type {Set<Read>} */ (new Set());
  #connections = new AbortController();
  #next = { at: Infinity, timer: 0 };
  #count = 0;
  #isLive = false;
  #wasRefused = false;

  /** @param {ClientOptions} options */
  constructor(options = {}) {
    this.#options = { base: "", pauseMs: 250, silenceMs: 35_000, ...options };
  }

  /** Whether all live reads are current, apart from those that have ended or were never admitted. */
  get isLive() {
    return this.#isLive;
  }

  /**
   * Gives the answer, or throws a `CallError`. All attempts have the same key.
   * @template {Method} M @template {PathWith<Paths, M> & string} P
   * @param {M} method @param {P} path @param {Input<At<Paths[P], M>> & CallOptions} input
   * @returns {Promise<Answer<At<Paths[P], M>>>}
   */
  async call(method, path, input) {
    const given = /** @type {AnyAddress & CallOptions & { body?: unknown }} */ (input ?? {});
    const [verb, url, body] = [method.toUpperCase(), address(path, given), JSON.stringify(given.body)];
    const { repeat = verb === "GET" || given.key || given.wait, signal = AbortSignal.timeout(60_000) } = given;
    const headers = new Headers({ Accept: `${JSON_TYPE}, */*`, ...(body && { "Content-Type": JSON_TYPE }) });
    if (verb !== "GET") headers.set("Idempotency-Key", given.key ?? newKey());
    let [error, isUnknown, refusals, owner] = [noAnswer(), false, 0, {}];
    for (let attempt = 0; !signal.aborted; attempt++) {
      const init = this.#authorize({ method: verb, headers, body }, error.status === 401, owner);
      const watchdog = newWatchdog(signal, this.#options.silenceMs);
      const reply = this.#fetch(url, init, watchdog.signal).then(replyOf).finally(watchdog.stop);
      const { status, answer, retryMs } = await reply.catch(() => ({ status: 0, answer: null, retryMs: 0 }));
      const isRunning = status === 202 && given.wait;
      if (status >= 200 && status < 300 && !isRunning) return answer;
      error = status === 0 || isRunning ? noAnswer() : new CallError(status, answer);
      isUnknown ||= error.isUnknown;
      const mayPass = status === 401 ? this.#options.token && refusals++ === 0 : isPassing(error);
      if (!isRunning && (!mayPass || error.cause === "refused" || (isUnknown && !repeat))) break;
      await aborted(newWatchdog(signal, Math.max(retryMs, this.#pause(attempt, 8))).signal);
    }
    throw Object.assign(error, { isUnknown });
  }

  /**
   * Calls `onAnswer` now and after each change. Gives a function that stops the read.
   * @template {Live<Paths> & string} P
   * @param {P} path @param {Address<At<Paths[P], "get">>} input
   * @param {(answer: LiveAnswer<At<Paths[P], "get">>) => void} onAnswer @param {(error: CallError) => void} [onError]
   */
  watch(path, input, onAnswer, onError) {
    const [name, url] = [`r${this.#count++}`, address(path, /** @type {AnyAddress} */ (input))];
    const read = { name, url, cursor: "", failures: 0, isBehind: !this.#isLive, onAnswer, onError };
    this.#reads.add(read);
    this.reconnect();
    return () => void (this.#reads.delete(read) && this.reconnect());
  }

  /** Opens all reads again, with the present cookie or token. Followers miss and repeat no row. */
  reconnect(delayMs = 0) {
    const at = performance.now() + delayMs;
    if (at >= this.#next.at) return;
    clearTimeout(this.#next.timer);
    this.#next = { at, timer: setTimeout(() => this.#connect(), delayMs) };
  }

  /** @param {RequestInit & { headers: Headers }} init @param {boolean} wasRefused */
  async #authorize(init, wasRefused, owner = {}) {
    const token = await this.#options.token?.(wasRefused);
    if (token) init.headers.set("Authorization", `Bearer ${token}`);
    else init.headers.delete("Authorization");
    return keepsUser(owner, init) ? init : Promise.reject(OTHER_USER.error);
  }

  /** @param {string} url @param {Promise<RequestInit>} authorizing @param {AbortSignal} signal */
  async #fetch(url, authorizing, signal) {
    const init = await Promise.race([authorizing.catch(String), aborted(signal).then(() => "No token came.")]);
    if (typeof init === "string") return Response.json({ error: init, cause: "no_token" }, { status: 401 });
    return (this.#options.fetch ?? fetch)(this.#options.base + url, { ...init, signal });
  }

  /** @param {number} failures @param {number} factorMax */
  #pause(failures, factorMax) {
    return this.#options.pauseMs * Math.min(2 ** failures, factorMax) * (1 + Math.random() / 2);
  }

  #connect() {
    this.#next.at = Infinity;
    this.#connections.abort();
    this.#connections = new AbortController();
    this.#report();
    if (this.#reads.size === 0) return;
    const init = this.#authorize({ headers: new Headers({ Accept: "text/event-stream" }) }, this.#wasRefused);
    this.#wasRefused = false;
    const [reads, { live }] = [[...this.#reads], this.#options];
    for (let first = reads[0]; first; first = reads[0]) {
      let count = live ? Math.min(reads.length, READS_MAX) : 1;
      while (count > 1 && sharedQuery(reads.slice(0, count)).length > QUERY_BYTES_MAX) count--;
      const group = reads.splice(0, count);
      const resume = first.cursor && `${first.url.includes("?") ? "&" : "?"}last_event_id=${first.cursor}`;
      this.#listen(live ? `${live}?${sharedQuery(group)}` : first.url + resume, init, group);
    }
  }

  /** @param {string} url @param {Promise<RequestInit>} init @param {Read[]} reads */
  async #listen(url, init, reads) {
    const [{ signal }, { live, silenceMs }] = [this.#connections, this.#options];
    const open = new Map(reads.map((read) => [live ? read.name : "", read]));
    const watchdog = newWatchdog(signal, silenceMs);
    let error = noAnswer();
    try {
      const response = await this.#fetch(url, init, watchdog.signal);
      if (!response.ok) error = new CallError(response.status, (await replyOf(response)).answer);
      else if (/html|json/.test(`${response.headers.get("Content-Type")}`)) error = new CallError(502, NO_STREAM);
      const sent = response.ok ? await init : {};
      for await (const { event = "", id, data, "": state } of error.status ? [] : events(response, watchdog.feed)) {
        if (signal.aborted) break;
        const value = JSON.parse(data ?? (state?.startsWith("{") ? state : "null"));
        const name = event === "end" || !data ? (value?.read ?? "") : event;
        const read = open.get(name);
        if (!(data || value) || !read || !this.#reads.has(read)) continue;
        const end = event === "end" ? value : (id || read.cursor) && !keepsUser(read, sent) && OTHER_USER;
        if (end) {
          open.delete(name);
          this.#fail(read, new CallError(end.status, end));
        } else if (data) {
          const cursor = (live ? new URLSearchParams(id).get(name) : id) ?? read.cursor;
          Object.assign(read, { cursor, failures: 0, isBehind: false, hadAnswer: true });
          queueMicrotask(() => this.#reads.has(read) && read.onAnswer(value));
        } else read.isBehind = !value.live;
        this.#report();
      }
    } catch {} // A connection that breaks off is like one that ends.
    watchdog.stop();
    if (signal.aborted) return;
    for (const read of open.values()) if (this.#reads.has(read)) this.#fail(read, error);
    this.#report();
  }

  /** @param {Read} read @param {CallError} error */
  #fail(read, error) {
    const { status, cause } = error;
    this.#wasRefused ||= status === 401;
    // A deploy may mend `bad_message`, and a later cookie or token 401 and 403.
    const mayPass = isPassing(error) || status >= 500 || cause === "bad_message";
    read.isBehind = read.hadAnswer ?? mayPass;
    if (cause !== "refused" && (mayPass || status === 401 || status === 403)) {
      this.reconnect(this.#pause(status === 429 ? Infinity : read.failures++, status === 0 ? 16 : 64));
    } else this.#reads.delete(read);
    if (status > 0) queueMicrotask(() => read.onError?.(Object.assign(error, { isUnknown: false })));
  }

  /** Callbacks run as microtasks, so that an exception in one ends no connection. */
  #report() {
    const isLive = this.#reads.size > 0 && ![...this.#reads].some((read) => read.isBehind);
    if (isLive !== this.#isLive) queueMicrotask(() => this.#options.onLive?.(isLive));
    this.#isLive = isLive;
  }
}

/** A random id. Unlike `crypto.randomUUID`, it also works without HTTPS. */
export const newKey = () => Array.from(crypto.getRandomValues(new Uint32Array(4)), (it) => it.toString(36)).join("-");

const noAnswer = () => new CallError(0, { error: "No answer came. The request may still take effect.", cause: "lost" });

/** @param {CallError} error */
const isPassing = ({ status, cause }) =>
  [0, 408, 429, 503, 504].includes(status) || (status === 502 && /^connect|^other$/.test(cause));

/** @param {Response} it */
async function replyOf(it) {
  const answer = await (it.status !== 204 && it.headers.get("Content-Type")?.includes("json") ? it.json() : it.text());
  return { status: it.status, answer, retryMs: 1000 * Math.min(Number(it.headers.get("Retry-After")) || 0, 86_400) };
}

/** Keys and cursors belong to the user of the first JWT. @param {{ user?: string }} owner @param {RequestInit} init */
function keepsUser(owner, { headers }) {
  try {
    const claims = new Headers(headers).get("Authorization")?.split(".")[1] ?? "";
    const user = JSON.stringify(JSON.parse(atob(claims.replace(/-/g, "+").replace(/_/g, "/"))), ["iss", "sub"]);
    owner.user ??= user;
    return owner.user === user;
  } catch {
    return true;
  }
}

/** @param {string} template @param {AnyAddress} address */
function address(template, { path = {}, query = {} } = {}) {
  const filled = template.replace(/{([^}]+)}/g, (_, name) => {
    const text = String(path[name] ?? "");
    // Such a segment would lead to another route.
    if (/^\.{0,2}$/.test(text)) throw new TypeError(`The parameter ${name} of ${template} cannot be "${text}".`);
    return encodeURIComponent(text);
  });
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== null);
  const pairs = given.map(([name, value]) => [name, typeof value === "object" ? JSON.stringify(value) : `${value}`]);
  return pairs.length > 0 ? `${filled}?${new URLSearchParams(pairs)}` : filled;
}

/** With `own`, each event's id has only the cursor of its read. @param {Read[]} reads */
function sharedQuery(reads) {
  const cursors = reads.flatMap(({ name, cursor }) => (cursor ? [`${name}=${cursor}`] : [])).join("&");
  return `${new URLSearchParams([...reads.map(({ name, url }) => [name, url]), ["last_event_id", `own&${cursors}`]])}`;
}

/** The fields of each whole event. @param {Response} response @param {() => void} onBytes */
async function* events(response, onBytes) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    onBytes();
    const blocks = (rest + chunk.value).split("\n\n");
    rest = blocks.pop() ?? "";
    for (const block of blocks) yield Object.fromEntries(block.split("\n").map((line) => line.split(/: ?(.*)/s)));
  }
}

/** Its signal aborts with `parent`, or after `ms` without `feed`. @param {AbortSignal} parent @param {number} ms */
function newWatchdog(parent, ms) {
  const controller = new AbortController();
  const [{ signal }, stop] = [controller, () => controller.abort()];
  let timer = setTimeout(stop, parent.aborted ? 0 : ms);
  parent.addEventListener("abort", stop, { signal });
  signal.addEventListener("abort", () => clearTimeout(timer));
  const feed = () => {
    clearTimeout(timer);
    if (!signal.aborted) timer = setTimeout(stop, ms);
  };
  return { signal, stop, feed };
}

/** @param {AbortSignal} signal */
const aborted = (signal) => new Promise((done) => signal.addEventListener("abort", done));
