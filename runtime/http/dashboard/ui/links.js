// The answer of `GET /topology`, arranged for look-ups by the graph, the matrix and the tables.

import { compareNames, latency } from "./format.js";

/** @import { Direction, Topology } from "./routes.js" */
/** @typedef {{ state: Direction, rtt: number | null }} Probe One node's report about another. */
/** @typedef {{ from: string, to: string, kind: "linked" | "one-way" | "broken", rtt: number | null }} Link */
/** @typedef {ReturnType<typeof arrange>} Network */

/** @type {Probe} */
const UNKNOWN = { state: "unknown", rtt: null };

/** @param {Topology} topology */
export function arrange(topology) {
  const unreachable = new Set(topology.unreachable);
  const reached = topology.nodes.map(({ name }) => name).filter((name) => !unreachable.has(name));
  const parts = (topology.partitions ?? [reached]).map((part) => part.toSorted(compareNames));
  const names = [...new Set([...parts.flat(), ...reached, ...topology.unreachable.toSorted(compareNames)])];
  /** @type {Map<string, Map<string, Probe>>} */
  const probes = new Map(names.map((name) => [name, new Map()]));
  for (const { a, b, a_to_b, b_to_a, a_rtt_us, b_rtt_us } of topology.edges) {
    probes.get(a)?.set(b, { state: a_to_b, rtt: a_rtt_us });
    probes.get(b)?.set(a, { state: b_to_a, rtt: b_rtt_us });
  }
  return {
    /** Ordered by partition, with the unreachable nodes last. */
    names,
    parts,
    unreachable,
    critical: new Set(topology.articulation_points),
    links: topology.edges.flatMap(linkOf),
    probe: (/** @type {string} */ from, /** @type {string} */ to) => probes.get(from)?.get(to) ?? UNKNOWN,
  };
}

/** @param {Probe} probe */
export function probeText({ state, rtt }) {
  if (state === "up") return rtt === null ? "works" : latency(rtt);
  return state === "down" ? "fails" : "not known";
}

/**
 * A link that works one way only points in that direction.
 * @param {Topology["edges"][number]} edge
 * @returns {Link[]}
 */
function linkOf({ a, b, a_to_b, b_to_a, a_rtt_us, b_rtt_us }) {
  const [isUp, isDown] = [a_to_b === "up" || b_to_a === "up", a_to_b === "down" || b_to_a === "down"];
  if (!isUp && !isDown) return [];
  const [from, to] = b_to_a === "up" && isDown ? [b, a] : [a, b];
  const rtt = Math.max(a_rtt_us ?? 0, b_rtt_us ?? 0) || null;
  return [{ from, to, kind: isDown ? (isUp ? "one-way" : "broken") : "linked", rtt }];
}
