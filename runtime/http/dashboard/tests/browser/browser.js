// Debian's Chromium, and tabs that record every error of a page.

import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";

// `require` looks in NODE_PATH, so the packages can be outside the source tree.
const { chromium } = createRequire(import.meta.url)("playwright-core");

/** Generous, for a loaded machine. A passing test does not wait for it. */
export const TIMEOUT_MS = 90_000;
export const PAGES = ["overview", "top", "network", "consensus", "actors", "services", "stores", "events", "status"];
/** It would set `window.injected` and add elements if a page took it for markup. */
export const MARKUP = "<script>injected=1</script><img id=injected>";

export function launch() {
  const executablePath = process.env.CHROMIUM ?? execFileSync("which", ["chromium"], { encoding: "utf8" }).trim();
  const args = [
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  ];
  return chromium.launch({ executablePath, args, timeout: TIMEOUT_MS });
}

/**
 * A tab with storage of its own, unless `browser` is a context.
 * `errors` collects the console's errors, exceptions, and requests to other origins.
 */
export async function openTab(browser, origin, options = {}) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, ...options });
  const errors = [];
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on("console", (line) => line.type() === "error" && errors.push(`${line.text()} at ${line.location().url}`));
  page.on("pageerror", (error) => errors.push(String(error.stack)));
  page.on("request", (request) => request.url().startsWith(`${origin}/`) || errors.push(`loads ${request.url()}`));
  return {
    page,
    errors,
    /** Opens a page, such as `actors?pool=default`, and waits until it has data. */
    async show(address) {
      await page.goto(`${origin}/ui#${address}`);
      await page.locator(`[data-page=${address.split("?")[0]}]:not(.stale)`).waitFor();
    },
    /** Waits for an element with this text. A failure has the whole text of the page. */
    async sees(selector, hasText) {
      try {
        await page.locator(selector, { hasText }).first().waitFor();
      } catch (cause) {
        throw new Error(`no ${selector} has ${hasText}:\n${await page.innerText("body")}\n${errors}`, { cause });
      }
    },
    isInjected: () => page.evaluate(() => "injected" in window || document.scripts.length !== 1),
    overflows: () => page.evaluate(() => document.documentElement.scrollWidth > document.documentElement.clientWidth),
  };
}
