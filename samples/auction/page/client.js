// The page's client. Its types come from /openapi.json, so a changed route or field fails the type check.

import { find } from "./dom.js";
import { Client } from "./synod.js";
import { hasUserChanged } from "./user_change.js";

/** @import { operations, paths } from "../api" */
/** @import { Answer } from "./synod.js" */

const OTHER_USER = { error: "Another user has signed in. The page loads again.", outcome: "not_executed" };

/** @type {Client<paths>} */
export const api = new Client({
  live: "/live",
  fetch: (url, init) => (init.method && init.method !== "GET" ? writeAsShownUser(url, init) : fetch(url, init)),
  onLive(isLive) {
    find("#connection").textContent = isLive ? "Live" : "Connecting…";
    find("#connection").classList.toggle("live", isLive);
  },
});

/** Throws unless the workflow is done. @param {Answer<operations["bid"]>} status */
export function expectDone(status) {
  if (status.state === "failed") throw new Error(status.failure.reason);
  if (status.state !== "done") throw new Error("An operator stopped this request. It may have taken effect.");
}

/**
 * Another window may have changed the cookie. So each attempt first asks whose it is: a name has one owner, and never changes.
 * @param {string} url @param {RequestInit} init
 */
async function writeAsShownUser(url, init) {
  const shownName = find("#name").textContent;
  const profile = await fetch("/api/me", { signal: init.signal, cache: "no-store" });
  if (!profile.ok && profile.status !== 401) return profile;
  const name = profile.ok ? ((await profile.json()).name ?? "") : undefined;
  if (!hasUserChanged() && (!shownName || name === shownName)) return fetch(url, init);
  location.reload();
  return Response.json(OTHER_USER, { status: 409 });
}
