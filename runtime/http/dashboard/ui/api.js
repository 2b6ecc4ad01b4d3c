// Requests to the node that served the page, and the token that they carry.

/** @import { Routes } from "./routes.js" */
/** @typedef {Record<string, string | number | null | undefined>} Query */

const TOKEN_KEY = "synod-token";
const TIMEOUT_MS = 6000;
/** A request that got 403 is not repeated for so long, so that polling does not fill the node's log. */
const REFUSAL_KEPT_MS = 30_000;

/** @type {Map<string, { error: RequestError, until: number }>} */
const refusals = new Map();
let token = stored("sessionStorage", TOKEN_KEY);

/** A request without a usable answer. `status` is 0 if the node did not answer. */
export class RequestError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * Reads a route. `{name}` in its path is filled from `query`.
 * @template {keyof Routes} Path
 * @param {Path} path
 * @param {Query} [query]
 * @returns {Promise<Routes[Path]>}
 */
export async function get(path, query = {}) {
  const { name, ...rest } = query;
  const url = withQuery(path.replace("{name}", encodeURIComponent(name ?? "")), rest);
  const refusal = refusals.get(url);
  if (refusal && refusal.until > Date.now()) throw refusal.error;
  const { status, text } = await send(url);
  const body = parse(text);
  if (status === 200 && body !== undefined) return body;
  const error = new RequestError(status, String(body?.error ?? `${path} answered with status ${status} and no JSON`));
  if (status === 403) refusals.set(url, { error, until: Date.now() + REFUSAL_KEPT_MS });
  throw error;
}

/**
 * Returns the node's refusal as a value, for a part without which the rest of a page is still useful.
 * @template Value
 * @param {Promise<Value>} request
 * @returns {Promise<Value | RequestError>}
 */
export async function orRefusal(request) {
  try {
    return await request;
  } catch (error) {
    if (error instanceof RequestError && error.status !== 0 && error.status !== 401) return error;
    throw error;
  }
}

/**
 * @param {string} path
 * @param {Query} query Empty values are left out.
 */
export function withQuery(path, query) {
  const given = Object.entries(query).filter(([, value]) => (value ?? "") !== "");
  const pairs = given.map(([key, value]) => `${encodeURIComponent(key)}=${encodeURIComponent(String(value))}`);
  return pairs.length > 0 ? `${path}?${pairs.join("&")}` : path;
}

export function hasToken() {
  return token !== null;
}

/** @param {string | null} value */
export function setToken(value) {
  token = value;
  refusals.clear();
  store("sessionStorage", TOKEN_KEY, value);
}

/**
 * A browser that blocks storage throws. The page then keeps its settings until it is reloaded.
 * @param {"localStorage" | "sessionStorage"} storage
 * @param {string} key
 */
export function stored(storage, key) {
  try {
    return window[storage].getItem(key);
  } catch {
    return null;
  }
}

/**
 * @param {"localStorage" | "sessionStorage"} storage
 * @param {string} key
 * @param {string | null} value
 */
export function store(storage, key, value) {
  try {
    if (value === null) window[storage].removeItem(key);
    else window[storage].setItem(key, value);
  } catch {
    // See `stored`.
  }
}

/** @param {string} url */
async function send(url) {
  if (token !== null && !/^[!-~]+$/.test(token))
    throw new RequestError(401, "a token has only printable ASCII characters");
  const headers = new Headers(token === null ? {} : { Authorization: `Bearer ${token}` });
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  try {
    const response = await fetch(url, { headers, signal, cache: "no-store" });
    return { status: response.status, text: await response.text() };
  } catch {
    throw new RequestError(
      0,
      signal.aborted ? `No answer came within ${TIMEOUT_MS / 1000} s.` : "The connection failed.",
    );
  }
}

/** @param {string} text */
function parse(text) {
  try {
    return /\d{16}/.test(text) ? JSON.parse(text, keepLargeInteger) : JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Keeps all digits of an integer that a double would round, such as an id in an entity's state.
 * @param {string} _key
 * @param {unknown} value
 * @param {{ source?: string }} [context]
 */
function keepLargeInteger(_key, value, context) {
  const source = context?.source ?? "";
  return typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value;
}
