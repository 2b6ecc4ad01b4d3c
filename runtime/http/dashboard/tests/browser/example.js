// Answers of a made-up cluster with much trouble, of a size that no test can start. Every text from users has `mark` in it.

const range = (length) => Array.from({ length }, (_, index) => index);

/** The answer of each route, by its path. */
export function exampleAnswers({ nodes, shards, mark }) {
  const names = range(nodes).map((index) => `node-${index + 1}`);
  const [dead, now] = [names.at(-1), Date.now()];
  const base = { cluster: "example", node: names[0], now_ms: now, silent: [{ node: dead, reason: "down" }] };
  const example = { names, dead, now, mark, shards };
  const parts = { overview, top, samples, consensus, entities, shards: shardList, traffic, stores, statuses, events };
  const own = Object.entries(parts).map(([route, part]) => [`/ui/api/${route}`, { ...base, ...part(example) }]);
  return new Map([...own, ["/topology", topology(example)], ...Object.entries(otherRoutes(example))]);
}

function rate(name, index) {
  const [per_second, errors_per_second] = [900 / (index + 1), index === 1 ? 0.4 : 0];
  return {
    name,
    per_second,
    errors_per_second,
    mean_us: 80 * (index + 1),
    p99_us: 5000,
    total: 91_234,
    total_errors: 7,
  };
}

function top({ names, dead, mark }) {
  const rows = (scope, name) =>
    range(50).map((index) => ({
      key: { scope, shard: index, name: `${name}${index}${mark}`, method: "order.Add" },
      per_second: 180 / (index + 1),
      errors_per_second: 0,
      busy: 0.9 / (index + 1),
    }));
  const cause = { what: `Shard 0 is overloaded by order/0${mark}`, advice: "Limit its callers." };
  const delays = { round_trip_us: 400, sync_us: 900_000, wake_delay_us: 80, slow: "disk" };
  const answering = { state: "slow disk", cores_used: 1.2, cores: 4, cpu_limit: 1.5, delays };
  const silent = { state: "no figures: down", cores_used: null, cores: null, cpu_limit: null, delays: null };
  const times = { per_second: 180, wait_us: 200_000, commit_us: null };
  return {
    summary: `${cause.what}.`,
    causes: [cause, cause],
    pools: [{ ...times, name: "default", refused_per_second: 70, call_us: 205_000, handler_us: 5000 }],
    nodes: names.map((name) => ({ name, ...(name === dead ? silent : answering) })),
    shards: [{ ...times, pool: "default", shard: 0, host: null, busy: 0.9, waiting: 50, is_overloaded: true }],
    entities: rows("default", "order/"),
    methods: rows("default", "kind-"),
    routes: rows("program", "GET /orders/"),
    callers: rows("gateway", "user-"),
    is_redacted: false,
  };
}

function overview({ names, dead, now, mark }) {
  const finding = { level: "warning", advice: "Run `synod nodes`.", since_ms: now - 95_000, service: "tickets" };
  const member = (name, index) => ({
    name,
    state: name === dead ? "down" : "up",
    answer: name === dead ? "down" : "ok",
    duty: ["leader", "voter", "voter"][index] ?? null,
    zone: `rack-${index % 3}${mark}`,
    roles: [`web${mark}`],
    version: "0.2.0",
    http: `127.0.0.1:${8080 + index}`,
    uptime_ms: name === dead ? null : 7_200_000,
    problems: index === 1 ? 1 : 0,
    per_second: 120,
  });
  return {
    verdict: "warning",
    summary: `${dead} is down. One more node may fail.`,
    spare: 1,
    leader: names[0],
    findings: range(7).map((index) => ({ ...finding, what: `printer ${index}${mark} is jammed`, nodes: [names[1]] })),
    nodes: names.map(member),
  };
}

function samples({ now }) {
  const wave = (size) => range(180).map((index) => (index < 20 ? null : size * (2 + Math.sin(index / 9))));
  const errors_per_second = range(180).map((index) => (index > 100 && index < 110 ? 90 : 0));
  const app = { per_second: wave(200), errors_per_second, mean_us: wave(900), p99_us: wave(4000) };
  return { from_ms: now - 900_000, step_ms: 5000, series: { app } };
}

function copies({ names }, shard) {
  return range(3).map((copy) => names[(shard + copy) % names.length]);
}

function consensus(example) {
  const { names, dead, mark, shards } = example;
  const group = (shard) => {
    const members = copies(example, shard).map((node) => ({
      node,
      lag: shard === 3 ? 2500 : 0,
      answers: node !== dead,
    }));
    const leader = shard === 7 ? null : members[0].node;
    return {
      name: `s${shard}`,
      pool: `pool${mark}`,
      shard,
      leader,
      term: 2,
      commit: 9120,
      lag: members[0].lag,
      members,
      stopped: [],
    };
  };
  const members = [...names.slice(0, 3).map((node) => ({ node, lag: 0 })), { node: dead, lag: null }];
  return {
    groups: range(Math.min(shards, 300)).map(group),
    total: shards,
    leaderless: 1,
    omitted: Math.max(0, shards - 300),
    leaders: Object.fromEntries(names.map((name, index) => [name, 18 + (index % 5)])),
    byzantine: [{ name: `ledger${mark}`, leader: names[0], epoch: 0, view: 4, faults: 1, members }],
  };
}

function entities({ names, mark, shards }) {
  const kinds = range(20).map((index) => rate(`kind-${index}${mark}`, index));
  const work = { moving: 1, running: 4, waiting: 20, paused: 1, failing_sends: 0, late_reminders: 0 };
  return {
    kinds,
    pools: [{ name: "default", shards, kinds: kinds.map(({ name }) => name), ...work }],
    projections: [
      { name: `list${mark}`, kind: "order", lag_ms: 45_000, copying: 0, failing: 2, error: `refused${mark}` },
    ],
    actors: names.map((node) => ({ node, actors: 31, restarts: 0, dead_letters: 2, waiting_messages: 0 })),
  };
}

function shardList(example) {
  const { names, dead, shards } = example;
  const shard = (shard) => {
    const nodes = copies(example, shard);
    const entities = shard % 97 === 5 ? 900 : (shard * 37) % 290;
    return { shard, host: shard === 7 ? null : nodes[0], nodes, entities, awake: 3, handled: 40 };
  };
  return {
    pool: "default",
    pools: ["default"],
    without_host: 1,
    hosts: names.map((node, index) => ({
      node,
      hosts: 18 + (index % 5),
      keeps: 61,
      entities: 3100,
      drained: index === 2,
    })),
    shards: range(shards).map(shard),
    moves: [{ shard: 4, reason: "repair", from: [dead], to: [names[1]] }],
  };
}

function traffic({ names, mark }) {
  const breaker = { open_on: names.slice(0, 5), half_open_on: [], ejected: 1, in_progress: 3 };
  const versions = [{ version: 3, nodes: names.slice(1) }];
  return {
    routes: range(3).map((index) => rate(`route-${index}${mark}`, index)),
    calls: [{ ...rate(`provider${mark}`, 1), ...breaker }],
    settings: [{ name: "offer", versions, refused: [{ version: 3, nodes: [names[0]] }] }],
  };
}

function stores({ names, mark }) {
  const store = { level: "quorum", state: "ready", keys: 30_000, hints: 12, bytes: 9e6, moving: false, repairs: 7 };
  const cache = { hit_ratio: 0.93, total_hit_ratio: 0.9, entries: 1000, bytes: 64_000, evictions: 5 };
  return {
    stores: [{ ...rate(`carts${mark}`, 0), ...store }],
    caches: [{ ...rate(`prices${mark}`, 2), ...cache }],
    registers: { [`flags${mark}`]: { [names[0]]: { members: names.slice(0, 3), changing: true, votes: true } } },
    hidden: 2,
  };
}

function statuses({ names, mark }) {
  const byNode = (value) => Object.fromEntries(names.map((name, index) => [name, value(index)]));
  const tickets = byNode((index) => ({ drawn: index, [`printer${mark}`]: { state: `jammed${mark}`, trays: [1, 2] } }));
  const services = { proxy: byNode(() => ({ routes: 3 })), mesh: byNode(() => ({ domain: "shop" })), tickets };
  return { services, own: ["tickets"] };
}

function events({ names, now, mark }) {
  const event = (index) => ({
    at_ms: now - index * 7000,
    kind: "setting",
    level: index % 9 === 1 ? "warning" : "info",
    text: `offer${mark} has version ${500 - index}`,
    seen_by: names.slice(0, 10),
  });
  return { events: range(500).map(event) };
}

/** The first two nodes cannot reach each other, and the third reaches the fourth in one direction only. */
function topology({ names, dead }) {
  const edge = (i, j) => {
    const a_to_b = names[j] === dead || (i === 0 && j === 1) ? "down" : "up";
    const b_to_a = names[j] === dead ? "unknown" : i === 2 && j === 3 ? "down" : a_to_b;
    const rtt = Math.floor((3 * i) / names.length) === Math.floor((3 * j) / names.length) ? 200 + i : 12_000 + j;
    const [a_rtt_us, b_rtt_us] = [a_to_b, b_to_a].map((state) => (state === "up" ? rtt : null));
    return { a: names[i], b: names[j], a_to_b, b_to_a, a_rtt_us, b_rtt_us };
  };
  return {
    nodes: names.map((name) => ({ name, state: name === dead ? "unreachable" : "answered" })),
    edges: range(names.length).flatMap((j) => range(j).map((i) => edge(i, j))),
    is_complete: true,
    unreachable: [dead],
    diameter: 2,
    connectivity: names.length - 3,
    minimum_cut: names.slice(2, -1),
    articulation_points: [],
    bridges: [],
    partitions: [names.slice(0, -1)],
  };
}

function otherRoutes({ names, now, mark }) {
  const instance = (name, index) => ({
    id: `stock@${name}${mark}`,
    address: "127.0.0.1",
    port: 8000 + index,
    tags: [`blue${mark}`],
    weight: 1,
    zone: "",
    metadata: { version: "1.4" },
    health: index === 2 ? "critical" : "passing",
    reasons: index === 2 ? [`no heartbeat${mark}`] : [],
  });
  const released = { number: 3, author: `ci${mark}`, time_ms: now - 60_000, comment: `sale${mark}` };
  const desk = { role: "program", name: `desk${mark}`, state: "running", type: "shop::Desk<u8>", queued: 3 };
  const targets = [{ target: "service stock", percent: 100 }];
  const paused = {
    kind: "order",
    entity: `7${mark}`,
    id: "1",
    workflow: "checkout",
    state: "paused",
    started_ms: now - 5000,
    ended_ms: null,
    end: null,
    reason: `declined${mark}`,
  };
  const step = { result: null, bytes: 0, failures: 0, failure: null, due_ms: null, began_ms: now - 5000 };
  const steps = [
    { ...step, name: `reserve${mark}`, state: "done", result: { shelf: `4${mark}` }, ended_ms: now - 4750 },
    { ...step, name: "deadline", state: "dropped", ended_ms: now },
    { ...step, name: "ship", state: "child" },
    { ...step, name: "charge", state: "open", failures: 3, failure: `no bank${mark}` },
  ];
  return {
    "/services": { services: [{ service: "stock", passing: names.length - 1, warning: 0, critical: 1 }] },
    "/services/stock": { service: "stock", instances: names.map(instance) },
    "/config": { documents: [{ name: "offer", released, partial: null }] },
    "/mesh/traffic": { seconds: 60, calls: [{ from: `web${mark}`, to: "stock", ok: 591, failed: 2, denied: 7 }] },
    "/proxy/routes": { routes: [{ name: `route-0${mark}`, methods: ["GET"], path: "/stock/{*rest}", targets }] },
    "/admin/actors": { actors: [desk], total: 100_000, unnamed: 8, internal: 20 },
    "/admin/workflows/workflow": {
      summary: paused,
      shard: 3,
      host: names[0],
      cancelled: false,
      arguments: { note: `gift${mark}` },
      steps,
      step_count: steps.length,
      result: null,
      untaken_signals: [`approve${mark}`],
      run: 2,
    },
    "/admin/workflows": { workflows: [paused], next: null, incomplete: [] },
  };
}
