// The answers of the routes that the pages read. Only the type check uses this file.

export type Level = "ok" | "info" | "warning" | "critical";
export type Silence = "down" | "no_answer" | "no_dashboard";
type Figure = number | null;

export interface Answer {
  node: string;
  now_ms: number;
  silent: { node: string; reason: Silence }[];
  hidden?: number;
  omitted?: number;
}

export interface Overview extends Answer {
  cluster: string;
  verdict: "ok" | "warning" | "critical";
  summary: string;
  spare: Figure;
  leader: string | null;
  findings: Finding[];
  nodes: Member[];
}

export interface Finding {
  kind: string;
  level: Level;
  what: string;
  advice: string | null;
  since_ms: Figure;
  service: string;
  nodes: string[];
}

export interface Member {
  name: string;
  state: "joining" | "up" | "leaving" | "down" | "unknown";
  answer: "ok" | Silence;
  duty: "leader" | "voter" | "witness" | null;
  zone: string;
  roles: string[];
  version: string;
  http: string | null;
  uptime_ms: Figure;
  problems: Figure;
  leads: Figure;
  per_second: Figure;
}

export interface Samples extends Answer {
  from_ms: number;
  step_ms: number;
  series: Record<string, Record<"per_second" | "errors_per_second" | "mean_us" | "p99_us", Figure[]>>;
}

export interface Rate {
  name: string;
  per_second: number;
  errors_per_second: number;
  mean_us: Figure;
  p99_us: Figure;
  total: number;
  total_errors: number;
}

export type Direction = "up" | "down" | "unknown";

export interface Topology {
  observer: string;
  nodes: { name: string; state: "answered" | "relayed" | "silent" | "unreachable" }[];
  edges: { a: string; b: string; a_to_b: Direction; b_to_a: Direction; a_rtt_us: Figure; b_rtt_us: Figure }[];
  is_complete: boolean;
  unreachable: string[];
  diameter: Figure;
  connectivity: Figure;
  minimum_cut: string[] | null;
  articulation_points: string[] | null;
  bridges: [string, string][] | null;
  partitions: string[][] | null;
}

export interface Consensus extends Answer {
  groups: Group[];
  total: number;
  leaderless: number;
  leaders: Record<string, number>;
  byzantine: {
    name: string;
    leader: string | null;
    epoch: number;
    view: number;
    faults: number;
    members: { node: string; lag: Figure }[];
  }[];
}

export interface Group {
  name: string;
  pool: string | null;
  shard: Figure;
  leader: string | null;
  term: Figure;
  commit: Figure;
  lag: Figure;
  members: { node: string; lag: Figure; answers: boolean }[];
  stopped: string[];
}

export interface Entities extends Answer {
  kinds: Rate[];
  pools: ({ name: string; kinds: string[] } & Record<PoolFigure, number>)[];
  projections: { name: string; kind: string; lag_ms: number; copying: number; failing: number; error: string | null }[];
  actors: { node: string; actors: number; restarts: number; dead_letters: number; waiting_messages: number }[];
}

export interface ActorList {
  actors: { role: string; name: string; state: string; type: string | null; queued: Figure }[];
  total: number;
  unnamed: number;
  internal: number;
}

type PoolFigure = "shards" | "moving" | "running" | "waiting" | "paused" | "failing_sends" | "late_reminders";

export interface Shards extends Answer {
  pool: string | null;
  pools: string[];
  without_host: number;
  hosts: { node: string; hosts: number; keeps: number; entities: Figure; drained: boolean }[];
  shards: { shard: number; host: string | null; nodes: string[]; entities: Figure; awake: Figure; handled: Figure }[];
  moves: { shard: number; reason: string; from: string[]; to: string[] }[];
}

export interface Traffic extends Answer {
  routes: Rate[];
  calls: (Rate & { open_on: string[]; half_open_on: string[]; ejected: number; in_progress: number })[];
  settings: { name: string; versions: VersionUse[]; refused: VersionUse[] }[];
}

export interface VersionUse {
  version: number;
  nodes: string[];
}

export interface Stores extends Answer {
  stores: (Rate & { level: string | null; state: string | null; moving: boolean } & Record<StoreFigure, number>)[];
  /** By store, and then by the node that reports. */
  registers: Record<string, Record<string, { members: string[]; changing: boolean; votes: boolean }>>;
  caches: (Rate & { hit_ratio: Figure; total_hit_ratio: Figure; entries: number; bytes: number; evictions: number })[];
}

type StoreFigure = "keys" | "hints" | "bytes" | "repairs";

export interface Statuses extends Answer {
  services: Record<string, Record<string, unknown>>;
  /** The services of the program. All others are part of synod. */
  own: string[];
}

export interface Events extends Answer {
  events: { at_ms: number; kind: string; level: Level; text: string; seen_by: string[] }[];
}

export interface Service {
  service: string;
  passing: number;
  warning: number;
  critical: number;
}

export interface Instance {
  id: string;
  address: string | null;
  port: Figure;
  tags: string[];
  weight: number;
  zone: string;
  metadata: Record<string, string>;
  health: "passing" | "warning" | "critical";
  reasons: string[];
}

export interface Version {
  number: number;
  author: string;
  time_ms: number;
  comment: string;
}

export interface ConfigDocument {
  name: string;
  released: Version | null;
  partial: Version | null;
}

export interface ProxyRoute {
  name: string;
  methods: string[];
  path: string;
  targets: { target: string; percent: number }[];
}

export type Row = [key: unknown, value: unknown];

export interface Collection {
  name: string;
  count: number;
  /** Whether the count has stopped at its limit. */
  more: boolean;
  rows: Row[];
}

export interface Entity {
  shard: number;
  host: string | null;
  stored: boolean;
  awake: boolean;
  state: unknown;
  error: string | null;
  collections: Collection[];
  reminders: unknown[];
  reminder_count: number;
  pending: unknown[];
  pending_count: number;
  incomplete: string[];
}

export interface WorkflowSummary {
  kind: string;
  entity: string;
  id: string;
  state: string;
  workflow: string | null;
  started_ms: number | null;
  ended_ms: number | null;
  end: string | null;
  reason: string | null;
}

export interface Step {
  name: string;
  state: string;
  result: unknown;
  bytes: number;
  failures: number;
  failure: string | null;
  due_ms: number | null;
  began_ms?: number | null;
  ended_ms?: number | null;
}

export interface Workflow {
  summary: WorkflowSummary;
  shard: number;
  host: string;
  cancelled: boolean;
  arguments: unknown;
  steps: Step[];
  step_count: number;
  result: unknown;
  untaken_signals?: string[];
  run?: number;
}

export interface Workflows {
  workflows: WorkflowSummary[];
  next: string | null;
  incomplete: string[];
}

export interface MeshTraffic {
  seconds: number;
  calls: { from: string; to: string; ok: number; failed: number; denied: number }[];
}

export interface LoadRow {
  key: { scope: string; shard: number; name: string; method: string };
  per_second: number;
  errors_per_second: number;
  busy: number;
}

export interface Top extends Answer {
  summary: string;
  causes: { what: string; advice: string }[];
  pools: {
    name: string;
    per_second: number;
    refused_per_second: number;
    call_us: Figure;
    wait_us: Figure;
    handler_us: Figure;
    commit_us: Figure;
  }[];
  nodes: {
    name: string;
    state: string;
    cores_used: Figure;
    cores: Figure;
    cpu_limit: Figure;
    delays: { round_trip_us: number; sync_us: number; wake_delay_us: number; slow: string | null } | null;
  }[];
  shards: {
    pool: string;
    shard: number;
    host: string | null;
    per_second: number;
    busy: number;
    commit_us: Figure;
    waiting: number;
    wait_us: number;
    is_overloaded: boolean;
  }[];
  entities: LoadRow[];
  methods: LoadRow[];
  routes: LoadRow[];
  callers: LoadRow[];
  is_redacted: boolean;
}

export interface Routes {
  "/ui/api/top": Top;
  "/ui/api/overview": Overview;
  "/ui/api/samples": Samples;
  "/ui/api/consensus": Consensus;
  "/ui/api/entities": Entities | (Omit<Entities, "pools"> & { pools: null });
  "/ui/api/shards": Shards;
  "/ui/api/traffic": Traffic;
  "/ui/api/stores": Stores;
  "/ui/api/statuses": Statuses;
  "/ui/api/events": Events;
  "/topology": Topology;
  "/services": { services: Service[] };
  "/services/{name}": { service: string; instances: Instance[] };
  "/config": { documents: ConfigDocument[] };
  "/mesh/traffic": MeshTraffic;
  "/proxy/routes": { routes: ProxyRoute[] };
  "/admin/actors": ActorList;
  "/admin/entities/entity": Entity;
  "/admin/entities/rows": { rows: Row[]; next: string | null };
  "/admin/entities/ids": { ids: string[]; next: string | null };
  "/admin/entities/schemas": {
    kinds: Record<string, { schemas: string[]; changes: { class: string; path: string; text: string }[] }>;
  };
  "/admin/workflows": Workflows;
  "/admin/workflows/workflow": Workflow;
}
