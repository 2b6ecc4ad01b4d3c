// The page's requests. Their types come from /openapi.json, so a changed route or field fails the type check.

/** @import { paths } from "../api" */
/** @template T @typedef {T extends { content: { "application/json": infer Value } } ? Value : never} Json */
/** @template T @typedef {T extends { responses: { 200: infer Ok } } ? Json<Ok> : never} Answer */
/** @template T @typedef {T extends { requestBody?: infer Content } ? Json<Content> : never} Body */

const ATTEMPTS = 60;
export const RETRY_MS = 1000;

/** @param {keyof paths} path @param {Record<string, string>} parameters */
export function address(path, parameters = {}) {
  return path.replace(/{(\w+)}/g, (_, name) => encodeURIComponent(parameters[name] ?? ""));
}

/**
 * @param {NonNullable<paths["/api/lots"]["get"]["parameters"]["query"]>} query
 * @returns {Promise<Answer<paths["/api/lots"]["get"]>>}
 */
export function findLots(query) {
  const given = Object.entries(query).flatMap(([name, value]) => (value ? [[name, String(value)]] : []));
  return send(`${address("/api/lots")}?${new URLSearchParams(given)}`, {});
}

/**
 * Makes one change. All its attempts have the same key, so it takes effect once.
 * @template {keyof paths} Path
 * @param {Path} path @param {Record<string, string>} parameters @param {Body<paths[Path]["put"]>} body
 * @returns {Promise<Answer<paths[Path]["put"]>>}
 */
export function put(path, parameters, body) {
  const key = crypto.randomUUID();
  const headers = { "Content-Type": "application/json", "Idempotency-Key": key };
  return send(address(path, { key, ...parameters }), { method: "PUT", headers, body: JSON.stringify(body) });
}

/** Throws unless the workflow is done. @param {Answer<paths["/api/lots/{id}/bids/{key}"]["put"]>} status */
export function expectDone(status) {
  if (status.state === "failed") throw new Error(status.failure.reason);
  if (status.state !== "done") throw new Error("An operator stopped this request. It may have taken effect.");
}

/** Repeats a request until it has a final answer, and throws a refusal. @param {string} url @param {RequestInit} init */
export async function send(url, init) {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(15_000) }).catch(() => undefined);
    if (response?.status === 204) return;
    const answer = await response?.json().catch(() => undefined);
    // 202: the workflow is still running.
    if (response && answer !== undefined && response.status < 500 && ![202, 429].includes(response.status)) {
      if (response.ok) return answer;
      throw new Error(answer.error, { cause: response.status });
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
  throw new Error("No answer came. The request may still take effect.");
}
