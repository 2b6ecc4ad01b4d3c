// The page's client. Its types come from /openapi.json, so a changed route or field fails the type check.

import { find } from "./dom.js";
import { Client } from "./synod.js";

/** @import { operations, paths } from "../api" */
/** @import { Answer } from "./synod.js" */

/** @type {Client<paths>} */
export const api = new Client({
  live: "/live",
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
