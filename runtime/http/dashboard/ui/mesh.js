// Who calls whom in the service mesh.

import { addressWith } from "./address.js";
import { get, orRefusal, RequestError } from "./api.js";
import { h } from "./dom.js";
import { count, list, quote, rate } from "./format.js";
import { refused, section } from "./parts.js";
import { table } from "./table.js";

/** @import { MeshTraffic } from "./routes.js" */
/** @typedef {MeshTraffic | RequestError | false} Mesh False if no node serves sidecars. */

/** @type {boolean | undefined} */
let hasMesh;

/** @returns {Promise<Mesh>} */
export async function readMesh() {
  hasMesh ??= "mesh" in (await get("/ui/api/statuses")).services;
  return hasMesh && orRefusal(get("/mesh/traffic"));
}

/**
 * The pairs of services that have such calls, for a sentence. Empty if there are none.
 * @param {Mesh} mesh
 * @param {"failed" | "denied"} result
 */
export function pairsWith(mesh, result) {
  const calls = mesh && !(mesh instanceof RequestError) ? mesh.calls.filter((it) => it[result] > 0) : [];
  return calls.length > 0 ? list(calls.map(({ from, to }) => `from ${quote(from)} to ${quote(to)}`)) : "";
}

/** @param {MeshTraffic | RequestError} mesh */
export function meshSection(mesh) {
  const content = mesh instanceof RequestError ? refused(mesh) : pairs(mesh);
  return section("Who calls whom in the mesh", "The calls that sidecars have reported in the last minute.", content);
}

/** @param {MeshTraffic} traffic */
function pairs({ calls, seconds }) {
  return table(
    "Calls in the mesh",
    calls.toSorted((a, b) => b.denied + b.failed - a.denied - a.failed),
    [
      { title: "Caller", value: (row) => row.from },
      {
        title: "Called service",
        value: (row) => row.to,
        show: ({ to }) => h("a", { href: addressWith({ service: to }) }, to),
      },
      { title: "Calls/s", value: (row) => (row.ok + row.failed + row.denied) / seconds, format: rate },
      { title: "Errors", value: (row) => row.failed, format: count, isAlarming: true },
      { title: "Denied", value: (row) => row.denied, format: count, isAlarming: true },
    ],
    { none: "There were no calls to a service that you may read. `synod sidecar` adds a program to the mesh." },
  );
}
