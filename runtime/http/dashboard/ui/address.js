// The part of the address after `#`, which names a page and its choices, as in `#actors?pool=stock`.

import { withQuery } from "./api.js";

/** @import { Query } from "./api.js" */

export function currentAddress() {
  const [page = "", ...query] = location.hash.slice(1).split("?");
  return { page: page || "overview", query: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

/**
 * @param {string} page
 * @param {Query} [query]
 */
export function addressOf(page, query = {}) {
  return withQuery(`#${page}`, query);
}

/**
 * The current page with some choices changed. A list begins anew, because its cursor belongs to the old choices.
 * @param {Query} changes
 */
export function addressWith(changes) {
  const { page, query } = currentAddress();
  return addressOf(page, { ...query, after: null, ...changes });
}

/**
 * The current page at another node, or null if its address is not a plain host and port.
 * @param {string | null} http
 */
export function addressAt(http) {
  const [, scheme = location.protocol, host] = /^(?:(https?:)\/\/)?([\w.:[\]-]+)\/?$/.exec(http ?? "") ?? [];
  return host ? `${scheme}//${host}/ui${location.hash}` : null;
}
