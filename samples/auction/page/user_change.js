// Reloads all tabs of this browser when one of them signs in or out.
//
// They share the cookie of the login, also across ports, but no script can read that one. So a second cookie marks each change.

import { newKey } from "./synod.js";

const CHECK_MS = 500;
const readMark = () => /(?:^|; )user-change=([\w-]+)/.exec(document.cookie)?.[1];
const markAtLoad = readMark();

export const hasUserChanged = () => readMark() !== markAtLoad;

export function announceUserChange() {
  // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API needs HTTPS.
  document.cookie = `user-change=${newKey()}; Path=/; SameSite=Lax`;
  location.reload();
}

export function reloadOnUserChange() {
  const timer = setInterval(() => {
    if (!hasUserChanged()) return;
    clearInterval(timer);
    location.reload();
  }, CHECK_MS);
}
