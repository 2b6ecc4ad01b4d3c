// Calls, live reads and sockets of a synod program, for browsers. docs/guide/browser-client.md describes it.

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
 * @property {boolean} [whileHidden] Keeps reads open while the page is hidden. Default: they pause.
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
 * @typedef {{ reads: Read[], open: Map<string, Read>, isFull: boolean, controller: AbortController }} Stream
 */

/**
 * @typedef {object} SocketOptions
 * @property {() => void} [onOpen] Runs for each connection. Messages and publications since the last one are lost.
 * @property {(end: SocketEnd) => void} [onClose] Runs when a connection ends or an attempt fails.
 * @property {(value: any) => void} [onMessage] Gets the values of `Socket::send`.
 * @property {(data: any, channel: string) => void} [onPublication]
 * @property {(channel: string) => void} [onMissed] Runs when publications of the channel may have been lost.
 * @property {(users: Map<string, any>, channel: string) => void} [onPresence] Gets all users, and none after a close.
 * @property {(data: any, read: string) => void} [onRead] Gets the answers of `Socket::forward`.
 * @property {(error: CallError, read: string) => void} [onError] Runs when a forwarded read has ended.
 * @property {(isLive: boolean, read: string) => void} [onLive] Runs when a forwarded read is current, or no longer.
 * @property {typeof WebSocket} [WebSocket]
 * @property {(url: string, init: RequestInit) => Promise<Response>} [fetch]
 * @property {number} [pauseMs] The mean of the first pause before a new connection. Default 500.
 * @property {number} [silenceMs] A connection that is silent for so long counts as lost. Default 35,000.
 *
 * @typedef {object} SocketEnd
 * @property {number} code The close code. It is 1006 if the connection was lost or never opened.
 * @property {string} reason
 * @property {number} status After a failed handshake, the status of a plain GET of the URL. Otherwise 0.
 * @property {boolean} isFinal Whether the socket stays closed until you call `reconnect`.
 *
 * @typedef {{ url: string, firstMessage?: BufferSource }} SocketTarget
 * @typedef {{ code: number, reason: string, hadHandshake?: true, openedAt?: number }} ConnectionEnd
 */

const JSON_TYPE = "application/json";
const READS_MAX = 100;
const NO_STREAM = { error: "The answer is no stream of events: check its path and route.", cause: "not_live" };
const OTHER_USER = { error: "The token now belongs to another user.", cause: "other_user", status: 410 };
const QUERY_BYTES_MAX = 7000; // nginx takes 8 KB in a request's first line
const CALL_MS = 60_000;
const STABLE_MS = 10_000; // a connection that ends sooner counts as a failure, so the pauses grow
const UNSENT_BYTES_MAX = 1 << 20;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const CURSORS_AWAITED = '{"cursors":"awaited"}';
const LOST = { code: 1006, reason: "" };
const NO_REPLY = { status: 0, retryMs: 0 };

/** A call or live read that failed. */
export class CallError extends Error {
  /** A fixed word. It is "refused" for an `Err` of the method. */
  cause = "";
  /** The time that the answer's `Retry-After` asks for, or 0. */
  retryMs = 0;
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
  #streams = /** @type {Set<Stream>} */ (new Set());
  #page = /** @type {AbortController | undefined} */ (undefined);
  #isLeft = false;
  #next = { at: Infinity, timer: 0 };
  #connectedAt = -Infinity;
  #mustRenew = false;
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
    const [verb, url, body] = [method.toUpperCase(), address(path, given), toJson(given.body)];
    const { repeat = verb === "GET" || given.key || given.wait, signal = AbortSignal.timeout(CALL_MS) } = given;
    const deadline = given.signal ? Infinity : Date.now() + CALL_MS;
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
      error.retryMs = retryMs;
      isUnknown ||= error.isUnknown;
      const mayPass = status === 401 ? this.#options.token && refusals++ === 0 : isPassing(error);
      if (!isRunning && (!mayPass || error.cause === "refused" || (isUnknown && !repeat))) break;
      if (retryMs > Math.min(deadline - Date.now(), CALL_MS)) break;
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
    this.#page ??= this.#followPage();
    this.#connectSoon();
    return () => void (this.#reads.delete(read) && this.#connectSoon());
  }

  /** Opens all reads again, with the present cookie or token. Followers miss and repeat no row. */
  reconnect(delayMs = 0) {
    this.#mustRenew = true;
    this.#connectIn(delayMs);
  }

  /** Browsers have six HTTP/1 connections to a host, for all tabs and the pages that they keep for the back button. */
  #followPage() {
    const controller = new AbortController();
    onPageEvents(["pagehide", "pageshow", "visibilitychange"], controller.signal, (type) => {
      if (type !== "visibilitychange") this.#isLeft = type === "pagehide";
      this.#connect(); // a page that is left runs no more timers
    });
    return controller;
  }

  /** The changes of a list that scrolls share one new connection. */
  #connectSoon() {
    this.#connectIn(Math.max(0, this.#connectedAt + this.#options.pauseMs - performance.now()));
  }

  /** @param {number} delayMs */
  #connectIn(delayMs) {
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

  /** Closes the streams that have to change, and opens streams for all reads that then have none. */
  #connect() {
    clearTimeout(this.#next.timer);
    this.#next.at = Infinity;
    const isPaused = this.#isLeft || (globalThis.document?.hidden && !this.#options.whileHidden);
    const hasStopped = (/** @type {Stream} */ it) => it.reads.some((read) => !this.#reads.has(read));
    const hasFailed = (/** @type {Stream} */ it) => it.open.size < it.reads.length;
    this.#closeStreams((it) => isPaused || this.#mustRenew || hasStopped(it) || hasFailed(it));
    this.#mustRenew = false;
    if (isPaused) for (const read of this.#reads) read.isBehind = true;
    this.#report();
    if (this.#reads.size === 0) {
      this.#page?.abort();
      this.#page = undefined;
      this.#isLeft = false;
    }
    if (isPaused || this.#waitingReads().length === 0) return;
    this.#closeStreams((it) => !it.isFull);
    this.#openStreams(this.#waitingReads());
  }

  /** @param {(stream: Stream) => boolean} isChosen */
  #closeStreams(isChosen) {
    for (const stream of [...this.#streams].filter(isChosen)) {
      this.#streams.delete(stream);
      stream.controller.abort();
    }
  }

  #waitingReads() {
    const carried = new Set([...this.#streams].flatMap((it) => it.reads));
    return [...this.#reads].filter((read) => !carried.has(read));
  }

  /** @param {Read[]} waiting */
  #openStreams(waiting) {
    const { live } = this.#options;
    const init = this.#authorize({ headers: new Headers({ Accept: "text/event-stream" }) }, this.#wasRefused);
    this.#wasRefused = false;
    this.#connectedAt = performance.now();
    for (let first = waiting[0]; first; first = waiting[0]) {
      let count = live ? Math.min(waiting.length, READS_MAX) : 1;
      while (count > 1 && sharedQuery(waiting.slice(0, count)).length > QUERY_BYTES_MAX) count--;
      const reads = waiting.splice(0, count);
      const open = new Map(reads.map((read) => [live ? read.name : "", read]));
      const stream = { reads, open, isFull: !live || waiting.length > 0, controller: new AbortController() };
      const resume = first.cursor && `${first.url.includes("?") ? "&" : "?"}last_event_id=${first.cursor}`;
      this.#streams.add(stream);
      this.#listen(live ? `${live}?${sharedQuery(reads)}` : first.url + resume, init, stream);
    }
  }

  /** @param {string} url @param {Promise<RequestInit>} init @param {Stream} stream */
  async #listen(url, init, stream) {
    const { open } = stream;
    const [{ signal }, { live, silenceMs }] = [stream.controller, this.#options];
    const watchdog = newWatchdog(signal, silenceMs);
    let error = noAnswer();
    try {
      const response = await this.#fetch(url, init, watchdog.signal);
      if (!response.ok) error = new CallError(response.status, (await replyOf(response)).answer);
      else if (/html|json/.test(`${response.headers.get("Content-Type")}`)) error = new CallError(502, NO_STREAM);
      const sent = response.ok ? await init : {};
      for await (const { event = "", id, data, "": state } of error.status ? [] : events(response, watchdog.feed)) {
        if (signal.aborted) break;
        const value = fromJson(data ?? (state?.startsWith("{") ? state : "null"));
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
    this.#streams.delete(stream);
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
      this.#connectIn(this.#pause(status === 429 ? Infinity : read.failures++, status === 0 ? 16 : 64));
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

/**
 * Opens a WebSocket of JSON messages, and opens it again when it is lost. Followers miss and repeat no row.
 * @param {string | (() => string | Promise<string>)} url A path or URL. A function runs for each attempt.
 * @param {SocketOptions} [options]
 */
export const socket = (url, options = {}) => new Socket(url, options);

/** The result of `socket`. Callbacks run as microtasks, so that an exception in one ends no connection. */
export class Socket {
  #url;
  #options;
  #reads = /** @type {Map<string, { cursor?: string, isLive?: boolean }>} */ (new Map());
  #presence = /** @type {Map<string, Map<string, unknown>>} */ (new Map());
  #connection = /** @type {WebSocket | undefined} */ (undefined);
  #lifetime = new AbortController();
  #attempts = new AbortController();
  #isFinal = false;

  /** @param {string | (() => string | Promise<string>)} url @param {SocketOptions} options */
  constructor(url, options) {
    if (typeof url !== "function") httpUrl(url); // a bad URL throws here, and not in each attempt
    this.#url = typeof url === "function" ? url : () => url;
    this.#options = { pauseMs: 500, silenceMs: 35_000, WebSocket: globalThis.WebSocket, ...options };
    if (!this.#options.WebSocket) throw new TypeError("This runtime has no WebSocket: pass one as that option.");
    onPageEvents(["pagehide", "pageshow", "online"], this.#lifetime.signal, (type) => {
      if (type === "pagehide") this.#attempts.abort();
      else if (!this.#isFinal && (type === "online" ? !this.isOpen : this.#attempts.signal.aborted)) this.reconnect();
    });
    this.reconnect();
  }

  get isOpen() {
    return this.#connection?.readyState === 1;
  }

  /**
   * Sends a value as JSON, at most once. Gives false, and drops it, if the socket is not open or 1 MiB is still unsent.
   * @param {unknown} value
   */
  send(value) {
    if (!this.#connection || !this.isOpen || this.#connection.bufferedAmount > UNSENT_BYTES_MAX) return false;
    this.#connection.send(toJson(value));
    return true;
  }

  /** Opens a new connection now, with the present cookie. */
  reconnect() {
    if (this.#lifetime.signal.aborted) return;
    this.#attempts.abort();
    this.#attempts = new AbortController();
    this.#isFinal = false;
    this.#run(this.#attempts.signal);
  }

  /** Closes the socket for good. No callback runs afterwards. */
  close() {
    this.#lifetime.abort();
    this.#attempts.abort();
  }

  /** @param {AbortSignal} signal */
  async #run(signal) {
    let pauseMs = 0;
    let queryBytesMax = QUERY_BYTES_MAX;
    while (!signal.aborted) {
      const url = await this.#nextUrl(signal);
      if (signal.aborted) return;
      const target = url && this.#withCursors(url, queryBytesMax);
      const end = /** @type {ConnectionEnd} */ (target ? await this.#connect(target, signal) : LOST);
      const { code, reason, openedAt, hadHandshake } = end;
      // A node of release 0.4.0 takes cursors only in the query, which may pass if no proxy is in between.
      queryBytesMax = hadHandshake && openedAt === undefined ? Infinity : QUERY_BYTES_MAX;
      const { status, retryMs } = target && !hadHandshake ? await this.#probe(target.url, signal) : NO_REPLY;
      if (signal.aborted) return;
      this.#isFinal = isFinalCode(code);
      if (openedAt === undefined) this.#emit((to) => to.onClose?.({ code, reason, status, isFinal: false }));
      else if (Date.now() - openedAt >= STABLE_MS) pauseMs = 0;
      if (this.#isFinal) return;
      const isRefused = openedAt !== undefined || (status > 0 && status < 500);
      pauseMs = Math.min(2 * pauseMs || this.#options.pauseMs, this.#options.pauseMs * (isRefused ? 32 : 8));
      await aborted(newWatchdog(signal, retryMs + pauseMs * (0.5 + Math.random())).signal);
    }
  }

  /** The URL, unless the page's function fails or takes too long. @param {AbortSignal} signal */
  async #nextUrl(signal) {
    const watchdog = newWatchdog(signal, this.#options.silenceMs);
    try {
      const given = await Promise.race([this.#url(), aborted(watchdog.signal).then(() => Promise.reject())]);
      return httpUrl(given);
    } catch {
      return undefined;
    } finally {
      watchdog.stop();
    }
  }

  /**
   * Puts the cursors into the query or, if that would be too long, into a first message.
   * @param {URL} url @param {number} queryBytesMax @returns {SocketTarget}
   */
  #withCursors(url, queryBytesMax) {
    const cursors = [...this.#reads].flatMap(([name, { cursor }]) => (cursor ? [{ name, cursor }] : []));
    const whole = new URL(url);
    for (const { name, cursor } of cursors) whole.searchParams.set(`after.${name}`, cursor);
    if (cursors.length === 0 || whole.href.length <= queryBytesMax) return { url: whole.href };
    url.searchParams.set("after.*", "message");
    // It is binary, so that a node of release 0.4.0 does not hand it to the actor.
    const firstMessage = new TextEncoder().encode(JSON.stringify(cursors.map((it) => [it.name, it.cursor])));
    return { url: url.href, firstMessage };
  }

  /**
   * Completes when the connection ends, without waiting for a dead peer to confirm that.
   * @param {SocketTarget} target @param {AbortSignal} signal @returns {Promise<ConnectionEnd>}
   */
  #connect({ url, firstMessage }, signal) {
    const connection = new this.#options.WebSocket(url.replace(/^http/, "ws"));
    const watchdog = newWatchdog(signal, this.#options.silenceMs);
    const whileOpen = { signal: watchdog.signal };
    const end = /** @type {ConnectionEnd} */ ({ ...LOST });
    const begin = () => {
      this.#connection = connection;
      end.openedAt = Date.now();
      this.#emit((to) => to.onOpen?.());
    };
    const onOpen = () => {
      end.hadHandshake = true;
      watchdog.feed();
      if (firstMessage) connection.send(firstMessage);
      else begin();
    };
    const onMessage = (/** @type {MessageEvent} */ { data }) => {
      watchdog.feed();
      if (end.openedAt !== undefined) this.#receive(data);
      else if (data === CURSORS_AWAITED) begin();
      else watchdog.stop(); // the node has begun its reads without the cursors
    };
    const onClose = (/** @type {CloseEvent} */ { code, reason }) => {
      if (end.openedAt !== undefined) Object.assign(end, { code, reason });
      watchdog.stop();
    };
    connection.addEventListener("open", onOpen, whileOpen);
    connection.addEventListener("message", onMessage, whileOpen);
    connection.addEventListener("close", onClose, whileOpen);
    // Node.js 22 sends no `close` after a failed handshake. The listener stays, since the package ws throws without one.
    connection.addEventListener("error", () => end.hadHandshake || watchdog.stop());
    return new Promise((done) => {
      watchdog.signal.addEventListener("abort", () => {
        connection.close(1000);
        if (end.openedAt !== undefined) this.#reportClose(end.code, end.reason);
        done(end);
      });
    });
  }

  /** @param {number} code @param {string} reason */
  #reportClose(code, reason) {
    for (const channel of this.#presence.keys()) this.#emit((to) => to.onPresence?.(new Map(), channel));
    this.#presence.clear();
    for (const read of [...this.#reads.keys()]) this.#changeRead(read, false);
    this.#emit((to) => to.onClose?.({ code, reason, status: 0, isFinal: isFinalCode(code) }));
  }

  /** Browsers hide the status of a handshake, so this sends a plain GET. @param {string} url @param {AbortSignal} signal */
  async #probe(url, signal) {
    if (signal.aborted) return NO_REPLY;
    const watchdog = newWatchdog(signal, this.#options.silenceMs);
    const init = /** @type {const} */ ({ signal: watchdog.signal, credentials: "include", cache: "no-store" });
    const response = await (this.#options.fetch ?? fetch)(url, init).catch(() => undefined);
    watchdog.stop();
    return response ? { status: response.status, retryMs: retryMsOf(response) } : NO_REPLY;
  }

  /** @param {unknown} text */
  #receive(text) {
    const frame = text === "{}" ? undefined : parseJson(text);
    if (frame === undefined) return;
    const { channel, read, data } = frame ?? {};
    if (typeof channel === "string" && data !== undefined) {
      this.#emit((to) => to.onPublication?.(data, channel));
    } else if (typeof channel === "string" && frame.missed === true) {
      this.#emit((to) => to.onMissed?.(channel));
    } else if (typeof channel === "string" && frame.present instanceof Object) {
      this.#changePresence(channel, frame.present, frame.left);
    } else if (typeof read === "string" && data !== undefined) {
      this.#changeRead(read, true, frame.cursor);
      this.#emit((to) => to.onRead?.(data, read));
    } else if (typeof read === "string" && frame.error !== undefined) {
      this.#failRead(read, frame);
    } else if (typeof read === "string" && typeof frame.live === "boolean") {
      this.#changeRead(read, frame.live);
    } else if (typeof read === "string" && frame.stopped === true) {
      this.#reads.delete(read);
    } else this.#emit((to) => to.onMessage?.(frame));
  }

  /** @param {string} read @param {boolean} isLive @param {string} [cursor] */
  #changeRead(read, isLive, cursor) {
    const before = this.#reads.get(read);
    // A connection has at most 100 reads, so the one that changed longest ago is of an earlier connection.
    this.#reads.delete(read);
    this.#reads.set(read, { cursor: cursor ?? before?.cursor, isLive });
    for (const old of [...this.#reads.keys()].slice(0, -READS_MAX)) this.#reads.delete(old);
    if (isLive !== before?.isLive) this.#emit((to) => to.onLive?.(isLive, read));
  }

  /** With `retry`, the node opens the read again. @param {string} read @param {any} frame */
  #failRead(read, frame) {
    const error = Object.assign(new CallError(frame.status ?? 0, frame), { isUnknown: false });
    this.#changeRead(read, false);
    if (error.cause === "restored" || error.cause === "bad_cursor") this.#reads.delete(read);
    if (!frame.retry) this.#emit((to) => to.onError?.(error, read));
  }

  /** A whole list has no `left`. @param {string} channel @param {object} present @param {unknown} left */
  #changePresence(channel, present, left) {
    const users = new Map(Array.isArray(left) ? this.#presence.get(channel) : []);
    for (const user of Array.isArray(left) ? left : []) users.delete(user);
    for (const [user, value] of Object.entries(present)) users.set(user, value);
    this.#presence.set(channel, users);
    this.#emit((to) => to.onPresence?.(new Map(users), channel));
  }

  /** @param {(options: SocketOptions) => void} call */
  #emit(call) {
    queueMicrotask(() => this.#lifetime.signal.aborted || call(this.#options));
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
  const text = await it.text();
  const answer = it.status !== 204 && it.headers.get("Content-Type")?.includes("json") ? fromJson(text) : text;
  return { status: it.status, answer, retryMs: retryMsOf(it) };
}

/** `Retry-After` has seconds or a date. @param {Response} response */
function retryMsOf({ headers }) {
  const text = headers.get("Retry-After") ?? "";
  const ms = Number.isNaN(Number(text)) ? Date.parse(text) - Date.now() : 1000 * Number(text);
  return Math.min(Math.max(ms || 0, 0), 86_400_000);
}

/** Whether the program has ended the socket on purpose. 4401 is the end of a token. @param {number} code */
const isFinalCode = (code) => code === 1000 || code === 1008 || (code >= 4000 && code !== 4401);

/** @param {string} given A path, or a URL of the scheme ws, wss, http or https. */
function httpUrl(given) {
  const url = new URL(String(given).replace(/^ws(s?):/i, "http$1:"), globalThis.location?.href);
  if (!/^https?:$/.test(url.protocol)) throw new TypeError(`A socket cannot open ${url}: use ws, wss, http or https.`);
  url.hash = "";
  return url;
}

/** As `JSON.parse`, but an integer that a number may not hold exactly becomes a `BigInt`. @param {string} text */
function fromJson(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const mark = newKey(); // random, so that no string of the text begins with it
  const isLarge = (/** @type {string} */ it) => /^-?\d+$/.test(it) && !Number.isSafeInteger(Number(it));
  const isMarked = (/** @type {unknown} */ it) => typeof it === "string" && it.startsWith(mark);
  const marked = text.replace(STRING_OR_NUMBER, (it) => (isLarge(it) ? `"${mark}${it}"` : it));
  return JSON.parse(marked, (_, it) => (isMarked(it) ? BigInt(it.slice(mark.length)) : it));
}

/** As `JSON.stringify`, and writes a `BigInt` as an integer. @param {unknown} value */
function toJson(value) {
  const mark = newKey();
  const marked = JSON.stringify(value, (_, it) => (typeof it === "bigint" ? `${mark}${it}` : it));
  return marked?.replace(new RegExp(`"${mark}(-?\\d+)"`, "g"), "$1");
}

/** Gives `undefined` for anything but a text of JSON. @param {unknown} text */
function parseJson(text) {
  try {
    return typeof text === "string" ? fromJson(text) : undefined;
  } catch {
    return undefined;
  }
}

/** Does nothing outside a page. @param {string[]} types @param {AbortSignal} signal @param {(type: string) => void} run */
function onPageEvents(types, signal, run) {
  for (const type of types) globalThis.addEventListener?.(type, () => run(type), { signal });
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
  const pairs = given.map(([name, value]) => [name, typeof value === "object" ? toJson(value) : `${value}`]);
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
